/** Mutations of log compaction. */
import { type Mutation } from "./mutation.ts"

const of = (name: string, doc: string, edit: Mutation["edits"][number]): Mutation => ({
  name,
  doc,
  edits: [edit],
  scenario: "storage",
  caughtBy: ["compacted"]
})

export const COMPACTION_MUTATIONS: ReadonlyArray<Mutation> = [
  of("latest-value-removed", "compaction removes the record that the key map names", {
    file: "replication/rewrite/compaction/cleaner/cleaner.ts",
    find: "cursor.keyEnd) > cursor.offset) continue",
    replace: "cursor.keyEnd) >= cursor.offset) continue"
  }),
  of("tombstone-removed-early", "a tombstone goes with the next pass, whatever its horizon", {
    file: "replication/rewrite/compaction/cleaner/cleaner.ts",
    find: "if (isExpired && !isDirty) continue",
    replace: "if (!isDirty) continue"
  }),
  of("pass-left-unfinished", "a pass counts as complete after its first plan", {
    file: "replication/rewrite/compaction/progress.ts",
    find: "partition.logStartOffset) < last.pass.endOffset ? last : undefined",
    replace: "partition.logStartOffset) < 0 ? last : undefined"
  }),
  {
    ...of("compaction-lag-ignored", "records are compacted however young they are", {
      file: "replication/rewrite/compaction/planner.ts",
      find: "minLagMs === 0 ? Infinity",
      replace: "minLagMs >= 0 ? Infinity"
    })
  }
]
