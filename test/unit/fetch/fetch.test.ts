/**
 * Goal: a fetch waits for no more than its answer may hold, and says of a topic that was deleted meanwhile what Kafka says.
 * Method: the handler over a log made by hand, on a clock that the test moves.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect, Fiber, Layer } from "effect"
import { type Client, clientOfSoftware, UNKNOWN_CLIENT } from "#core/model/client-libraries.ts"
import { leaderEpoch, splitBatches } from "#core/records/batch-header.ts"
import { TestClock } from "effect/testing"
import { NOTHING_ABANDONED } from "#core/log/features/risks/segment-risks.ts"
import { FetchResponseBudget } from "#core/fetch/response-budget.ts"
import { Budget } from "#core/model/budget.ts"
import { TopicTraffic } from "#core/agent/topic-traffic.ts"
import { type AgentServices } from "#core/agent/handler.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { fetch } from "#core/agent/handlers/01-fetch.ts"
import { layer, RunReader } from "#core/fetch/run-reader.ts"
import { defaultSettings } from "#core/config/settings.ts"
import { type AppliedEntry, type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { FetchSessions } from "#core/fetch/fetch-sessions.ts"
import { PartitionWatches } from "#core/fetch/partition-watches.ts"
import { configLimits } from "#core/config/limits.ts"
import { limits } from "#core/model/limits.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { SegmentStore } from "#core/ports/segment-store.ts"
import { type Fetch } from "#core/protocol/api/01-fetch.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { noBlockPeers, unpublishedMetrics } from "../../fakes/stand-in-layers.ts"
import { makeSegment, runCheck } from "./made-segment.ts"

const TOPIC_ID = "0000000000000000000000000000000a"

/** A topic "t" whose one partition has one run; and what deletes it. */
const makeTopic = (configs = new Map<string, string>()) => {
  const { bytes, runs } = makeSegment([{ batches: [1], baseOffset: 0, valueBytes: 1_000 }])
  const partitions: Array<PartitionState> = []
  const topic: TopicState = { topicId: TOPIC_ID, name: "t", createdAtMs: 0, configs, partitions }
  partitions.push({
    topic,
    partition: 0,
    logStartOffset: 0,
    logStartPosition: 0,
    writtenBytes: bytes.length,
    sizeBytes: bytes.length,
    bytePositionOf: () => 0,
    expectedSequence: () => undefined,
    producers: undefined,
    rewrittenRanges: [],
    highWatermark: 1,
    residentOffset: 0,
    runCount: 1,
    run: () => runs[0]!,
    runIndexOf: () => 0
  })
  const listeners = new Set<(applied: AppliedEntry) => void>()
  let isThere = true
  const log = {
    barrier: Effect.void,
    state: {
      abandoned: NOTHING_ABANDONED,
      configsOf: () => new Map(),
      topicById: () => (isThere ? topic : undefined),
      topicByName: () => (isThere ? topic : undefined)
    },
    onApplied: (listener: (applied: AppliedEntry) => void) => {
      listeners.add(listener)
      return () => listeners.delete(listener)
    }
  } as unknown as AgentServices["log"]
  const remove = Effect.sync(() => {
    isThere = false
    for (const listener of listeners) {
      listener({
        seq: 1,
        grown: [],
        effects: [{ kind: "topic-deleted", topicId: TOPIC_ID }]
      } as unknown as AppliedEntry)
    }
  })
  const store = Layer.succeed(
    SegmentStore,
    SegmentStore.of({
      write: () => Effect.die("not here"),
      read: (_, range, isValid) =>
        Effect.gen(function* () {
          const read = Buffer.from(bytes.subarray(range.offset, range.offset + range.length))
          assert.isTrue(yield* runCheck(isValid, read))
          return read
        })
    })
  )
  return { log, remove, store }
}

type Made = ReturnType<typeof makeTopic>

interface Asked {
  readonly version: number
  readonly maxWaitMs: number
  readonly minBytes: number
  readonly maxBytes: number
}

const ask = (made: Made, { version, ...asked }: Asked, client: Client = UNKNOWN_CLIENT) =>
  Effect.gen(function* () {
    const services = {
      log: made.log,
      cluster: { isAdvertised: () => true },
      runs: yield* RunReader,
      metrics: yield* Metrics,
      traffic: new TopicTraffic(1, () => true),
      clients: { rowOf: () => undefined },
      clock: yield* Clock.Clock,
      settings: defaultSettings,
      fetchBudget: new Budget(limits.fetchBytesInFlight),
      responseBudget: new FetchResponseBudget(limits.fetchBytesInFlight / 2),
      fetchSessions: new FetchSessions({
        slots: 1,
        watches: new PartitionWatches(made.log),
        nowMs: () => 0,
        randomId: () => 1
      })
    } as unknown as AgentServices
    const request = {
      ...asked,
      rackId: "",
      forgottenTopicsData: [],
      replicaId: -1,
      replicaState: { replicaId: -1, replicaEpoch: -1 },
      isolationLevel: 0,
      sessionId: 0,
      sessionEpoch: -1,
      topics: [
        {
          topic: version < 13 ? "t" : "",
          topicId: version < 13 ? UUID_ZERO : TOPIC_ID,
          partitions: [{ partition: 0, currentLeaderEpoch: -1, fetchOffset: 0, partitionMaxBytes: 1_000_000 }]
        }
      ]
    } as unknown as RequestOf<typeof Fetch>
    const context = {
      apiVersion: version,
      client,
      history: {},
      hold: () => {},
      onEndLongPolls: () => {}
    } as unknown as RequestContext
    const answer = (yield* fetch.make(services)(request, context)) as ResponseInput<typeof Fetch>
    return answer.responses[0]!.partitions[0]!
  }).pipe(
    Effect.provide(
      Layer.mergeAll(
        layer({ cacheBytes: configLimits.blockCacheBytes }).pipe(Layer.provide(Layer.merge(made.store, noBlockPeers))),
        unpublishedMetrics
      )
    )
  )

describe("a fetch that waits", () => {
  it.effect("is answered at once where it has as much as its answer may hold, whatever it asks for", () =>
    Effect.gen(function* () {
      const patient = { version: 12, maxWaitMs: 30_000, minBytes: 1_000_000, maxBytes: 500 }
      const waiting = yield* Effect.forkChild(ask(makeTopic(), patient), { startImmediately: true })
      yield* TestClock.adjust(1)
      const exit = waiting.pollUnsafe()
      assert.isDefined(exit, "500 bytes are there")
      assert.isAbove((yield* Fiber.join(waiting)).records!.length, 0)
    })
  )

  it.effect("gets the same error for a deleted topic, by name and by id", () =>
    Effect.gen(function* () {
      // 13 asks by id. A real broker does not say UNKNOWN_TOPIC_ID here (test/compat/differential).
      const errorCode = errorCodes.UNKNOWN_TOPIC_OR_PARTITION
      for (const version of [12, 13]) {
        const made = makeTopic()
        const patient = { version, maxWaitMs: 30_000, minBytes: 1_000_000, maxBytes: 50_000_000 }
        const waiting = yield* Effect.forkChild(ask(made, patient), { startImmediately: true })
        yield* TestClock.adjust(1)
        assert.isUndefined(waiting.pollUnsafe())
        yield* made.remove
        assert.deepInclude(yield* Fiber.join(waiting), { errorCode, highWatermark: -1 })
      }
    })
  )
})

it.effect("a Java consumer gets the batches of a mirror topic without an epoch that the source would end early", () =>
  Effect.gen(function* () {
    const java = clientOfSoftware("apache-kafka-java", "4.3.1")
    const mirrored = makeTopic(new Map([["meridian.mirror", "old"]]))
    const epochsOf = (made: Made, client: Client) =>
      Effect.map(ask(made, { version: 12, maxWaitMs: 0, minBytes: 1, maxBytes: 50_000 }, client), ({ records }) =>
        splitBatches(Buffer.concat(records as Array<Buffer>)).map((batch) => leaderEpoch(batch, 0))
      )
    for (const client of [java, UNKNOWN_CLIENT]) assert.deepEqual(yield* epochsOf(mirrored, client), [-1])
    assert.deepEqual(yield* epochsOf(mirrored, clientOfSoftware("kgo", "1.22.6")), [0])
    assert.deepEqual(yield* epochsOf(makeTopic(), java), [0])
  })
)
