/** Mutations of the recovery after a restore: of what it tells, what it brings back, and what stays afterwards. */
import { type Mutation } from "./mutation.ts"

const RECOVER = "bin/commands/metadata/recover.ts"
const SURVEY = "replication/recovery/survey.ts"
const QUEUE = "replication/recovery/segment-queue.ts"
const SEQUENCES = "replication/recovery/sequence-check.ts"
const OF_ACCOUNTING = { scenario: "restore", caughtBy: ["accounted"] } as const
const OF_RESTORE = { scenario: "restore", caughtBy: ["restored"] } as const

export const RESTORE_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "freed-segments-unnoticed",
    doc: "a recovery does not look whether the segments of a backup are still there",
    edits: [{ file: SURVEY, find: "run === undefined || isGone(run.segment)", replace: "run === undefined" }],
    scenario: "restore",
    caughtBy: ["restored", "healthy"]
  },
  {
    name: "sequences-by-creation",
    doc: "a recovery drops a batch that is out of order although its producer never sends it again",
    edits: [
      { file: SEQUENCES, find: "queue.readAhead(untilMs))) return false", replace: "queue.readAhead(untilMs))) break" }
    ],
    ...OF_ACCOUNTING
  },
  {
    name: "retries-restored-twice",
    doc: "a recovery does not recognize the retry of a batch that it has restored",
    edits: [{ file: "replication/recovery/retries.ts", find: "left.crc === right.crc", replace: "false" }],
    ...OF_ACCOUNTING
  },
  {
    name: "merged-records-untold",
    doc: "a recovery is silent about records since the backup that only merged segments hold",
    edits: [{ file: SURVEY, find: "readEndOffset(search, old,", replace: "readEndOffset(search, old.slice(0, 0)," }],
    ...OF_RESTORE
  },
  {
    name: "gaps-without-consent",
    doc: "--accept alone gives records up",
    edits: [{ file: RECOVER, find: "flags.accept && !isStopped", replace: "flags.accept" }],
    ...OF_ACCOUNTING
  },
  {
    name: "moved-segments-skipped",
    doc: "a recovery takes a segment with one copy for one that was never acknowledged",
    edits: [
      {
        file: QUEUE,
        find: 'listed.filter(({ address }) => segmentStatusOf(parts.state, address) === "unknown")',
        replace:
          'listed.filter(({ address, copies }) => copies.length > 1 && segmentStatusOf(parts.state, address) === "unknown")'
      }
    ],
    ...OF_ACCOUNTING
  },
  {
    name: "new-topics-dropped",
    doc: "a recovery commits the records of topics that the backup lacks as refused",
    edits: [
      {
        file: "replication/recovery/recovered-topics.ts",
        find: "if (isPurged(state, topicId)) return",
        replace: "if (state.topicById(topicId) === undefined) return"
      }
    ],
    ...OF_RESTORE
  },
  {
    name: "moved-history-forgotten",
    doc: "a recovery ignores that the backup's records were moved out of a lost region",
    edits: [{ file: SURVEY, find: "isIntact && topics.size === 0", replace: "isIntact" }],
    scenario: "swarm",
    features: ["local", "move", "region-loss", "restore"],
    caughtBy: ["given-up", "acknowledged-lost", "torn"]
  },
  {
    name: "moved-writes-untold",
    doc: "a recovery does not list the records after the backup that only a move's outputs have",
    edits: [{ file: "replication/rewrite/rewrite-planning.ts", find: "? movedOutIdOf :", replace: "? outputIdOf :" }],
    scenario: "swarm",
    features: ["local", "move", "region-loss", "restore"],
    caughtBy: ["given-up", "acknowledged-lost", "torn"]
  },
  {
    name: "pinned-part-aborts-transaction",
    doc: "a recovery aborts the quorum records of a transaction whose pinned records are lost",
    edits: [
      {
        file: "replication/recovery/transaction-replay.ts",
        find: '? "stranded" : "broken"',
        replace: '? "broken" : "broken"'
      }
    ],
    scenario: "swarm",
    features: ["local", "transactions", "restore"],
    caughtBy: ["lost-write"]
  },
  {
    name: "hidden-loss-unnoticed",
    doc: "a recovery does nothing if all segments after the backup are in a lost region",
    edits: [
      {
        file: RECOVER,
        find: "const { acceptsGaps } = replay",
        replace: "if (replay.total === 0) return\n  const { acceptsGaps } = replay"
      }
    ],
    scenario: "swarm",
    features: ["local", "mirror", "forward", "region-loss", "restore"],
    // Every topic is pinned to the lost region. The source then sees reused producer ids.
    suits: ({ region, topics, mirrorSettings }) =>
      [mirrorSettings, ...topics.map(({ configs }) => configs)].every(
        (configs) => configs?.["meridian.placement"] === `local:${region}`
      ),
    // If the buckets have an archive, the agents refuse the unrecovered database, and never start.
    caughtBy: ["acknowledged-before-log", "healthy", "liveness"]
  },
  {
    name: "lost-outputs-deleted",
    doc: "agents delete orphans from before their epoch unasked",
    edits: [
      {
        file: "replication/copies/scrub/background-scrub.ts",
        find: "this.#sinceMs + limits.orphanHorizonMs",
        replace: "-1"
      }
    ],
    ...OF_RESTORE
  }
]
