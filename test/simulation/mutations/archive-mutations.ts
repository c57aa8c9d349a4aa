/** Mutations of the archive and of the rebuild. */
import { type Mutation } from "./mutation.ts"

export const ARCHIVE_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "replay-without-rewritten-pages",
    doc: "a replay of the archive does not write the index pages of a rewrite",
    edits: [
      {
        file: "replication/archive/replay.ts",
        find: "const written = writePages(store, pagesOfRewrite(state, rewrite))",
        replace: "const written = Effect.void"
      }
    ],
    scenario: "swarm",
    features: ["merging"],
    caughtBy: ["archived", "healthy"]
  },
  {
    name: "base-without-dropped-layers",
    doc: "a base drops a layer, but does not copy the pages again that are still needed",
    edits: [
      {
        file: "replication/archive/base-writer.ts",
        find: "      this.#covered = subtract(this.#covered, index.ranges)\n",
        replace: ""
      }
    ],
    scenario: "calm",
    caughtBy: ["archived"]
  },
  {
    name: "old-database-outlives-rebuild",
    doc: "the sequencer ignores that a rebuild has claimed the next timeline, and keeps writing to the old database",
    edits: [
      {
        file: "replication/archive/history-check.ts",
        find: "if (!isKnownToExist(successor)) return",
        replace: "if (successor) return"
      }
    ],
    scenario: "swarm",
    features: [],
    caughtBy: ["archived"]
  },
  {
    name: "only-the-sequencer-archives",
    doc: "an agent that outlives the sequencer and the database does not archive its rows",
    edits: [{ file: "replication/archive/rescue.ts", find: "rows.length === 0 || hold.isActive()", replace: "true" }],
    scenario: "swarm",
    features: ["database-loss"],
    suits: ({ loss, faults, knobs }) =>
      loss.ending.survivors === "all but the sequencer" && faults.length === 0 && knobs.recentRowBytesMax !== 500,
    caughtBy: ["archived"]
  }
]
