/** Mutations of the sequence checks for idempotent producers. */
import { type Edit, type Mutation } from "./mutation.ts"

const SEGMENT_RULES = "core/log/features/segments/segment-rules.ts"
const SEGMENT_LANE = "core/produce/segment-lane.ts"
const LIMITS = "core/log/limits.ts"
const PRODUCER_STATES = "core/log/state/producer-states.ts"
const BATCH_RESULTS = "test/simulation/checkers/batch-results.ts"
const PRODUCER = "test/simulation/workload/producer.ts"

/** The second opinion accepts whatever is no repetition that it remembers. */
const ACCEPTED_BY_TRUTH: Edit = {
  file: BATCH_RESULTS,
  find: '  return isAllAccepted(ofEpoch, batch) ? "duplicateWithoutOffset" : "outOfOrderSequence"\n',
  replace: '  return ofEpoch.length > 0 ? "accepted" : "duplicateWithoutOffset"\n'
}

const DUPLICATES_UNKNOWN: Edit = { file: SEGMENT_RULES, find: "  if (at >= 0) ", replace: "  if (at >= 1_000) " }
const SEQUENCES_IGNORED: Edit = {
  file: SEGMENT_RULES,
  find: '  return batchResult === "accepted" ? undefined : refusal(batchResult)\n',
  replace: "  return undefined\n"
}

export const SEQUENCE_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "duplicates-accepted",
    doc: "a batch that comes again is appended again",
    edits: [DUPLICATES_UNKNOWN],
    scenario: "default",
    caughtBy: ["results"]
  },
  {
    name: "duplicates-accepted-by-both",
    doc: "the same, and the second opinion thinks so too",
    edits: [
      DUPLICATES_UNKNOWN,
      SEQUENCES_IGNORED,
      { file: BATCH_RESULTS, find: '  if (isRepeated) return "duplicate"\n', replace: "" },
      ACCEPTED_BY_TRUTH
    ],
    scenario: "default",
    caughtBy: ["doubled", "order"]
  },
  {
    name: "old-duplicates-refused",
    doc: "a batch that comes again after five others is refused, as by Kafka; the second opinion agrees",
    edits: [
      {
        file: PRODUCER_STATES,
        find: '? "duplicateWithoutOffset" : "outOfOrderSequence"\n',
        replace: '? "outOfOrderSequence" : "outOfOrderSequence"\n'
      },
      {
        file: BATCH_RESULTS,
        find: '? "duplicateWithoutOffset" : "outOfOrderSequence"\n',
        replace: '? "outOfOrderSequence" : "outOfOrderSequence"\n'
      }
    ],
    scenario: "default",
    caughtBy: ["fenced"]
  },
  {
    name: "old-duplicates-before-the-first",
    doc: "what lies before a producer's first accepted sequence is claimed to be there",
    edits: [
      {
        file: PRODUCER_STATES,
        find: "  return steps + batch.offsetCount <= state.acceptedCount\n",
        replace: "  return steps < ACCEPTED_COUNT_MAX && state.acceptedCount > 0\n"
      }
    ],
    scenario: "default",
    caughtBy: ["results"]
  },
  {
    name: "old-duplicates-before-the-first-by-both",
    doc: "the same, and the second opinion thinks so too",
    edits: [
      {
        file: PRODUCER_STATES,
        find: "  return steps + batch.offsetCount <= state.acceptedCount\n",
        replace: "  return steps < ACCEPTED_COUNT_MAX && state.acceptedCount > 0\n"
      },
      {
        file: BATCH_RESULTS,
        find: "  return isAllAccepted(ofEpoch, batch) ?",
        replace:
          "  const end = (batch.baseSequence + batch.offsetCount - 1) % SEQUENCES\n" +
          "  return (next - 1 - end + 2 * SEQUENCES) % SEQUENCES < SEQUENCES / 2 || isAllAccepted(ofEpoch, batch) ?"
      }
    ],
    scenario: "default",
    caughtBy: ["acknowledged-lost"]
  },
  {
    name: "order-ignored-by-both",
    doc: "batches may come in any order, and segments are committed as buckets answer; the second opinion agrees",
    edits: [
      SEQUENCES_IGNORED,
      { file: SEGMENT_LANE, find: "  yield* Deferred.await(previous)\n", replace: "" },
      ACCEPTED_BY_TRUTH,
      // What comes again is known, so that nothing is doubled before anything is out of order.
      { file: LIMITS, find: "  producerBatchesRemembered: 5,\n", replace: "  producerBatchesRemembered: 500,\n" },
      {
        file: LIMITS,
        find: "logLimits.producerBatchesRemembered === 5,",
        replace: "logLimits.producerBatchesRemembered === 500,"
      },
      { file: PRODUCER, find: "const OLD_BATCH_CHANCE = 0.08\n", replace: "const OLD_BATCH_CHANCE = 0\n" }
    ],
    scenario: "buckets",
    caughtBy: ["order", "healthy"]
  }
]
