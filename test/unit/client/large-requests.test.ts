/**
 * Goal: a request that grows with the cluster may outlast the request timeout, and a silent broker is still detected in about that time.
 * Method: a cluster in memory whose broker takes a set time for one API, with a test clock.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Deferred, Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { describeAcls } from "#core/client/admin/acls.ts"
import { type Cluster, makeCluster } from "#core/client/cluster.ts"
import { consume } from "#core/client/reading/consumer.ts"
import { fetchOnce } from "#core/client/reading/fetch-once.ts"
import { listGroups, fetchGroupOffsets } from "#core/client/admin/groups.ts"
import { clientLimits } from "#core/client/limits.ts"
import { listOffsetsAt } from "#core/client/admin/list-offsets.ts"
import { topicConfigs } from "#core/client/admin/topic-configs.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { listSourceTopics } from "#replication/mirror/source/source-cluster.ts"
import { advanceUntil } from "../../support/until.ts"
import { FakeCluster, TOPIC } from "./fake-cluster.ts"

const REQUEST_TIMEOUT_MS = 5_000
const SLOW_MS = 12_000
const STEP_MS = 250
const MANY = clientLimits.clientSmallRequestItemsMax + 1
const PLACES = Array.from({ length: MANY }, (_, partition) => ({ topic: TOPIC, partition, offset: 0 }))
const NAMES = Array.from({ length: MANY }, (_, index) => `topic-${index}`)

/** A broker that takes `delayMs` for each request of one API, and a client of it. */
const slowBroker = Effect.fnUntraced(function* (api: string, delayMs: number) {
  const fake = new FakeCluster([1], MANY)
  fake.delaysMs.set(api, delayMs)
  fake.put(fake.logs[0]!, buildBatch({ records: [{ key: null, value: null }] }))
  const options = { bootstrap: [{ host: "broker", port: 1 }], clientId: "tester", requestTimeoutMs: REQUEST_TIMEOUT_MS }
  return { fake, cluster: yield* Effect.provide(makeCluster(options), fake.layer) }
})

const finished = Effect.fnUntraced(function* <A, E, R>(effect: Effect.Effect<A, E, R>) {
  const fiber = yield* Effect.forkChild(effect, { startImmediately: true })
  yield* advanceUntil("the request ends", () => fiber.pollUnsafe() !== undefined, { stepMs: STEP_MS, withinMs: 90_000 })
  return yield* Fiber.join(fiber)
})

/** With a timeout of 0 for all attempts, each request is sent once. */
const REQUESTS: ReadonlyArray<
  readonly [api: string, about: string, (cluster: Cluster) => Effect.Effect<unknown, Error>]
> = [
  ["Metadata", "all topics", (cluster) => listSourceTopics(cluster, {})],
  [
    "Metadata",
    "many topics",
    (cluster) =>
      Effect.andThen(
        Effect.sync(() => cluster.follow(NAMES)),
        cluster.viewAfter(1)
      )
  ],
  ["DescribeConfigs", "many topics", (cluster) => topicConfigs(cluster, NAMES, 0)],
  ["DescribeAcls", "all ACLs", (cluster) => describeAcls(cluster, 0)],
  ["ListGroups", "all groups", (cluster) => listGroups(cluster, 0)],
  [
    "OffsetFetch",
    "all partitions of a group",
    Effect.fnUntraced(function* (cluster: Cluster) {
      const offsets = yield* fetchGroupOffsets(cluster, yield* listGroups(cluster, 0))
      assert.deepStrictEqual([...offsets], [["billing", []]])
    })
  ],
  ["ListOffsets", "many partitions", (cluster) => listOffsetsAt(cluster, PLACES, "latest", 0)],
  ["Fetch", "many partitions, once", (cluster) => fetchOnce(cluster, PLACES, { partitionBytes: 256, timeoutMs: 0 })],
  [
    "Fetch",
    "many partitions of a reader",
    Effect.fnUntraced(function* (cluster: Cluster) {
      const fetched = yield* Deferred.make<void>()
      const from = new Map(PLACES.map(({ partition }) => [partition, 0]))
      const reading = consume(cluster, {
        topic: TOPIC,
        from,
        onFetched: () => Effect.asVoid(Deferred.succeed(fetched, undefined))
      })
      yield* Effect.raceFirst(Effect.scoped(reading), Deferred.await(fetched))
    })
  ]
]

describe("a large request", () => {
  for (const [api, about, request] of REQUESTS) {
    it.effect(`succeeds at a slow broker: ${api} of ${about}`, () =>
      Effect.gen(function* () {
        const { fake, cluster } = yield* slowBroker(api, 1)
        yield* finished(cluster.viewAfter(0))
        fake.delaysMs.set(api, SLOW_MS)
        yield* finished(request(cluster))
      })
    )
  }

  it.effect("fails after one probe when the broker freezes, and the next one gets a new connection", () =>
    Effect.gen(function* () {
      const { fake, cluster } = yield* slowBroker("DescribeConfigs", SLOW_MS)
      const request = yield* Effect.forkChild(Effect.flip(topicConfigs(cluster, NAMES, 0)))
      yield* advanceUntil("the request is sent", () => fake.asked.includes("1 DescribeConfigs"))
      fake.set(1, "frozen")
      const frozenAtMs = yield* Clock.currentTimeMillis
      assert.match((yield* finished(Fiber.join(request))).message, /DescribeConfigs to broker:1: TimedOut/)
      const tookMs = (yield* Clock.currentTimeMillis) - frozenAtMs
      assert.isAtMost(tookMs, clientLimits.clientProbeMs + REQUEST_TIMEOUT_MS + STEP_MS)
      fake.set(1, "up")
      fake.delaysMs.clear()
      const againAtMs = yield* Clock.currentTimeMillis
      yield* finished(topicConfigs(cluster, NAMES, 0))
      assert.isAtMost((yield* Clock.currentTimeMillis) - againAtMs, 2 * STEP_MS)
    })
  )

  it.effect("does not delay small requests, and has a limit of its own", () =>
    Effect.gen(function* () {
      const { cluster } = yield* slowBroker("DescribeConfigs", 2 * clientLimits.clientLargeRequestMs)
      const request = yield* Effect.forkChild(Effect.flip(topicConfigs(cluster, NAMES, 0)))
      yield* TestClock.adjust(STEP_MS)
      yield* finished(listOffsetsAt(cluster, PLACES.slice(0, 1), "latest", 0))
      assert.match((yield* finished(Fiber.join(request))).message, /within 60000 ms/)
    })
  )
})

it.effect("a small request keeps the request timeout", () =>
  Effect.gen(function* () {
    const { cluster } = yield* slowBroker("DescribeConfigs", SLOW_MS)
    assert.match((yield* finished(Effect.flip(topicConfigs(cluster, [TOPIC], 0)))).message, /within 5000 ms/)
  })
)
