/** Mutations of the rules that keep a producer's batches in order when segments are slow or fail. */
import { amplifier, SEGMENTS_FAIL, withProducers, withScenario } from "./amplifiers.ts"
import { type Mutation } from "./mutation.ts"

const SEGMENT_LANE = "core/produce/segment-lane.ts"

/**
 * Each producer sends two batches `gapMs` apart, and then restarts. A segment fails after about 100 ms, and its producer
 * reads the error 100 ms later.
 */
const failFirstBatches = (gapMs: number): Mutation["edits"] => [
  SEGMENTS_FAIL,
  withScenario({ activeMs: [15_000, 15_000], settings: { flushIntervalMs: 5, putBudgetPerSecond: 0 } }),
  withProducers({ isIdempotent: true, acks: -1, countsUnknown: true, restartChance: 1, partitions: 1 }),
  amplifier({
    file: "test/simulation/workload/producer.ts",
    find: "if (actor.random.chance(0.6)) nextBatchMs = world.nowMs + actor.random.between(0, 2 * options.pauseMs)",
    replace: `nextBatchMs = world.nowMs + (waiting === 0 ? ${gapMs} : 700)`
  })
]

export const LANE_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "followers-not-doomed",
    doc: "what was handed in behind a lost batch of the same producer is committed",
    edits: [
      {
        file: SEGMENT_LANE,
        find: "  lane.services.metrics.counters.segmentsFailed++\n  failFollowers(lane, segment)\n",
        replace: "  lane.services.metrics.counters.segmentsFailed++\n"
      },
      ...failFirstBatches(30)
    ],
    scenario: "calm",
    caughtBy: ["fenced"]
  },
  {
    name: "commit-order",
    doc: "segments are committed in the order in which buckets answer",
    edits: [{ file: SEGMENT_LANE, find: "  yield* Deferred.await(previous)\n", replace: "" }],
    scenario: "buckets",
    caughtBy: ["fenced", "order"]
  },
  {
    name: "lost-first-batch-forgotten",
    doc: "what arrives behind a new producer's lost first batch is taken for its first one",
    edits: [
      {
        file: "core/produce/retries/lost-batches.ts",
        find: "    this.#lost.set(key, isEarlier ? { producerEpoch, baseSequence, atMs } : { ...known, atMs })\n",
        replace: ""
      },
      ...failFirstBatches(150)
    ],
    scenario: "calm",
    caughtBy: ["fenced"]
  }
]
