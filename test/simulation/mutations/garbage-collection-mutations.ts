/** Mutations of garbage collection: which segments it considers live, when and where it deletes, and a later restore. */
import { type Mutation } from "./mutation.ts"
import { RESTORE_MUTATIONS } from "./restore-mutations.ts"

const FOLDER = "replication/garbage-collection"
const REWRITE = "replication/rewrite"
const MARK = `${FOLDER}/mark.ts`
const ROUND = `${FOLDER}/round.ts`
const SUMMARY = `${FOLDER}/summary.ts`
const SWEEP = `${FOLDER}/sweep.ts`

const LOSES_SEGMENTS = ["referred-kept", "freed", "listed", "healed"]

export const GARBAGE_COLLECTION_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "kept-topics-freed",
    doc: "a deleted topic does not count as live during its grace period",
    edits: [{ file: SUMMARY, find: "state.storedTopics()", replace: "state.topics()" }],
    scenario: "storage",
    caughtBy: LOSES_SEGMENTS
  },
  {
    name: "first-run-freed",
    doc: "the first run of an offset range does not count as live",
    edits: [
      {
        file: MARK,
        find: "runs.forEach(({ segment }) => segments",
        replace: "runs.slice(1).forEach(({ segment }) => segments"
      }
    ],
    scenario: "storage",
    caughtBy: LOSES_SEGMENTS
  },
  {
    name: "neighbours-stay",
    doc: "the eraser does not have the live runs of a segment with deleted records rewritten",
    edits: [{ file: `${REWRITE}/erasure/check.ts`, find: "yield* shared.submit(check)", replace: "" }],
    scenario: "erasure",
    caughtBy: ["erased"]
  },
  {
    name: "deleted-records-copied",
    doc: "a rewrite copies the deleted records of the run that contains the log start offset",
    edits: [{ file: `${REWRITE}/rewrite-planning.ts`, find: "!omitsDeleted ||", replace: "true ||" }],
    scenario: "erasure",
    caughtBy: ["erased"]
  },
  {
    name: "early-orphans-stay",
    doc: "the orphans from the first minutes of a timeline are never deleted",
    edits: [
      { file: "replication/copies/scrub/background-scrub.ts", find: "scrub.orphanWaitMs)", replace: "Infinity)" }
    ],
    scenario: "erasure",
    caughtBy: ["erased", "orphans-gone"]
  },
  {
    name: "freed-at-once",
    doc: "garbage is deleted without the delay",
    edits: [{ file: `${FOLDER}/round.ts`, find: "timestampMs + waitMs <=", replace: "timestampMs <=" }],
    scenario: "storage",
    caughtBy: ["freed"]
  },
  {
    name: "freed-in-some-buckets",
    doc: "garbage is forgotten although a bucket did not delete it",
    edits: [
      { file: ROUND, find: "Effect.forEach(inUse, deleteIn,", replace: "Effect.forEach(inUse.slice(1), deleteIn," }
    ],
    scenario: "storage",
    caughtBy: ["freed"]
  },
  {
    name: "freed-by-an-older-log",
    doc: "garbage is deleted although a bucket was used with a later log",
    edits: [{ file: ROUND, find: "if (later !== undefined) return", replace: "if (later === null) return" }],
    scenario: "storage",
    caughtBy: ["referred-kept"]
  },
  {
    name: "summaries-trusted-beyond-their-seq",
    doc: "a sweep decides about segments that entered the log after a summary was made",
    edits: [
      { file: SWEEP, find: "throughSeq <= marker.indexedSeq", replace: "true" },
      { file: SWEEP, find: "createdAtMs < marker.pendingFromMs", replace: "true" }
    ],
    scenario: "storage",
    caughtBy: LOSES_SEGMENTS
  },
  {
    name: "newest-summary-covers-all",
    doc: "a sweep ignores that the summaries of other agents are older than its own",
    edits: [
      { file: MARK, find: "indexedSeq: Math.min(", replace: "indexedSeq: Math.max(" },
      { file: MARK, find: "pendingFromMs: Math.min(", replace: "pendingFromMs: Math.max(" }
    ],
    scenario: "storage-parallel",
    caughtBy: LOSES_SEGMENTS
  },
  {
    name: "extents-keep-their-first-time",
    doc: "the time range of an extent does not grow with the runs that it absorbs",
    edits: [{ file: `${FOLDER}/extents.ts`, find: "last.beforeMs = beforeMs", replace: "" }],
    scenario: "storage",
    caughtBy: LOSES_SEGMENTS
  },
  {
    name: "changes-not-scheduled",
    doc: "a summary forgets deleted references without a task for their time range",
    edits: [{ file: `${FOLDER}/summaries.ts`, find: "if (live !== extent) changed.push(extent)", replace: "" }],
    scenario: "storage",
    caughtBy: ["freed"]
  },
  ...RESTORE_MUTATIONS
]
