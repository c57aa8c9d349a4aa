/** Mutations of a rebuild: of its verdict, of the precautions after an incomplete one, and of the salvage. */
import type { Ending } from "../faults/database-loss.ts"
import { type Mutation } from "./mutation.ts"

const RECOVER = "bin/commands/metadata/recover.ts"
const SALVAGE = "replication/recovery/salvage.ts"

/** The seeds that rebuild the database after this ending, and have no other fault. */
const after = (ending: Ending, ...features: NonNullable<Mutation["features"]>) =>
  ({
    scenario: "swarm",
    features: ["database-loss", ...features],
    suits: ({ loss, faults, knobs }) =>
      loss.method === "rebuild" &&
      loss.ending.prelude === ending.prelude &&
      loss.ending.survivors === ending.survivors &&
      faults.length === 0 &&
      knobs.recentRowBytesMax !== 500
  }) satisfies Partial<Mutation>

const CRASH: Ending = { prelude: "nothing", survivors: "none" }

const VERDICTS: ReadonlyArray<Mutation> = [
  {
    name: "later-markers-ignored",
    doc: "the final statement of a deposed sequencer proves the archive complete",
    edits: [
      { file: "replication/archive/completeness.ts", find: ": compareEpochs(marker, name) > 0", replace: ": false" }
    ],
    ...after({ prelude: "a takeover", survivors: "the sequencer" }),
    caughtBy: ["verdict"]
  },
  {
    name: "statement-without-rows-in-flight",
    doc: "a final statement omits the rows in flight, which other agents may have read and acknowledged",
    edits: [
      {
        file: "replication/archive/final-statement.ts",
        find: "[...recent.after(0), ...rowsInFlight]",
        replace: "recent.after(0)"
      }
    ],
    ...after({ prelude: "unanswered appends", survivors: "the sequencer" }),
    caughtBy: ["verdict"]
  },
  {
    name: "always-complete",
    doc: "the verdict is complete without a proof",
    edits: [
      {
        file: "replication/recovery/verdict.ts",
        find: "return incomplete(proof.why)",
        replace: 'return { kind: "complete", why: proof.why, rowsInFlight: [] }'
      }
    ],
    ...after(CRASH),
    caughtBy: ["verdict"]
  },
  {
    name: "gaps-without-consent",
    doc: "--accept alone continues an incomplete log",
    edits: [
      {
        file: "bin/commands/metadata/from-archive.ts",
        find: 'kind === "incomplete" && acceptGaps !== true',
        replace: "false"
      }
    ],
    ...after(CRASH),
    caughtBy: ["verdict"]
  }
]

const PRECAUTIONS: ReadonlyArray<Mutation> = [
  {
    name: "offsets-not-skipped",
    doc: "an incomplete log assigns the offsets of the lost rows again",
    edits: [{ file: RECOVER, find: "Precautions.skipOffsets(parts)", replace: "Effect.void" }],
    ...after(CRASH),
    caughtBy: ["offsets-once"]
  },
  {
    name: "transactions-not-fenced",
    doc: "the transactions of an incomplete log stay open, although they may have lost batches",
    edits: [{ file: RECOVER, find: "Precautions.fenceTransactions(parts)", replace: "Effect.void" }],
    scenario: "transactions-restore",
    caughtBy: ["torn", "aborted-read"]
  },
  {
    name: "rows-after-hole-stay",
    doc: "a recovery does not delete the rows and index pages after the end of its log",
    edits: [{ file: RECOVER, find: "cutAfter(store, tail, onProgress)", replace: "Effect.succeed(0)" }],
    scenario: "restore",
    caughtBy: ["restored", "healthy"]
  }
]

const SALVAGES: ReadonlyArray<Mutation> = [
  {
    name: "refused-batches-dropped",
    doc: "a salvage does not copy the batches that the log refuses",
    edits: [{ file: SALVAGE, find: "      if (reason !== undefined) keep(reason, batch)\n", replace: "" }],
    scenario: "transactions-restore",
    caughtBy: ["accounted"]
  },
  {
    name: "salvage-unpins-records",
    doc: "a salvage submits the records of a local set for a topic that is not pinned there",
    edits: [
      { file: SALVAGE, find: "found.command.runs.filter((run) => isPlaced(found, run))", replace: "found.command.runs" }
    ],
    scenario: "placements-restore",
    caughtBy: ["resident"]
  },
  {
    name: "single-copies-skipped",
    doc: "a salvage takes a segment with one copy for one that was never acknowledged",
    edits: [
      {
        file: SALVAGE,
        find: "openSegments(buckets, range, isOfProducers)",
        replace: "openSegments(buckets, range, (stored) => stored.copies.length > 1 && isOfProducers(stored))"
      }
    ],
    scenario: "placements-restore",
    caughtBy: ["accounted"]
  }
]

export const RESTORE_MUTATIONS: ReadonlyArray<Mutation> = [...VERDICTS, ...PRECAUTIONS, ...SALVAGES]
