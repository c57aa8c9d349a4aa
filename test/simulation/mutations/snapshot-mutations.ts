/** Mutations that each remove one guard of snapshots. */
import { type Mutation } from "./mutation.ts"

const RULES = "core/log/features/snapshots/feature.ts"
const STATE = "core/log/features/snapshots/snapshots.ts"

export const SNAPSHOT_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "snapshot-without-waiting",
    doc: "a snapshot is taken while transactions have records open in its topics",
    edits: [{ file: RULES, find: "if (obstaclesOf(state) === undefined) emit", replace: "if (true) emit" }],
    scenario: "snapshots",
    caughtBy: ["snapshot-whole"]
  },
  {
    name: "snapshot-holds-forever",
    doc: "a pending snapshot holds back transactions after its wait is over",
    edits: [{ file: STATE, find: "waitMs - Math.abs(databaseMs - requestedAtMs)", replace: "waitMs" }],
    scenario: "snapshots",
    caughtBy: ["snapshot-hold"]
  },
  {
    name: "snapshot-records-deleted",
    doc: "the sequencer accepts a log start above the start of a snapshot",
    edits: [
      {
        file: "core/log/features/topics/topic-rules.ts",
        find: "offset > overlay.snapshots.logStartMaxOf(topicId, index)",
        replace: "false"
      }
    ],
    scenario: "snapshots",
    caughtBy: ["snapshot-kept"]
  },
  {
    name: "snapshot-compacted",
    doc: "a compaction plan that was made before a snapshot is sealed after it",
    edits: [
      {
        file: "core/log/features/rewrites/rewrites.ts",
        find: '  if (compactsSnapshot(state, rewrite.plan)) return "refused"\n',
        replace: ""
      }
    ],
    scenario: "snapshots",
    caughtBy: ["snapshot-kept"]
  }
]
