/**
 * Goal: an agent uses the buckets of its own cluster and no others, whoever comes first, and such as were emptied only where
 * another one still knows the cluster.
 * Method: the result on plain values; then memory buckets behind fault plans, with applies of which only what is asked is there.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber, Latch } from "effect"
import { TestClock } from "effect/testing"
import { UnpackedEntries } from "#core/log/features/inline/inline-runs.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import * as faulty from "../../../fakes/faulty-object-store.ts"
import * as memory from "#backends/object/memory.ts"
import { findKeyProblem } from "#backends/object/request-check.ts"
import * as faultyMetadata from "../../../fakes/faulty-metadata-store.ts"
import * as memoryMetadata from "#backends/metadata/memory.ts"
import { FollowedLog } from "#core/log/tail/followed-log.ts"
import { encodeSegmentList, periodOf } from "#core/log/format/segment-list.ts"
import { limits } from "#core/model/limits.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { type ObjectStore } from "#core/ports/object-store.ts"
import { parseSegmentKey, segmentKey } from "#core/segment/segment-key.ts"
import { exchangedName } from "#replication/buckets/incarnation.ts"
import {
  CLUSTER_KEY,
  type Inspection,
  decodeIdentity,
  encodeIdentity,
  claimOf
} from "#replication/buckets/bucket-identity.ts"
import { bucketLimits } from "#replication/buckets/limits.ts"
import { make, type OpenedBucket } from "#replication/buckets/ownership.ts"

const OURS = "0a".repeat(16)
const THEIRS = "0b".repeat(16)
const BODY = [Buffer.from("x")]
const NOW_MS = 10_000_000_000
/** Of the log's first segment that is told below. */
const FIRST_MS = NOW_MS - 50_000_000
const segmentAt = (createdAtMs: number): string =>
  segmentKey({ segmentId: "0d".repeat(16), createdAtMs, bucketSet: QUORUM_SET })
const SEGMENT = segmentAt(NOW_MS)

const markOf = (clusterId: string, emptySinceMs = 0) => ({ clusterId, id: "0c".repeat(16), emptySinceMs })
const identified = (clusterId: string): Inspection => ({ kind: "marked", ...markOf(clusterId) })
const empty: Inspection = { kind: "unmarked", segment: undefined }
const used: Inspection = { kind: "unmarked", segment: SEGMENT }
const away: Inspection = { kind: "unknown", why: "away" }
const fresh = { clusterId: OURS, hasSegments: false, isAsOld: () => false }
const young = { clusterId: OURS, hasSegments: true, isAsOld: () => false }
const old = { clusterId: OURS, hasSegments: true, isAsOld: () => true }

describe("the result", () => {
  const of = (looks: ReadonlyArray<Inspection>, cluster = old) => {
    const result = claimOf(0, looks, cluster)
    return result.kind === "take" && result.isSuspicious ? "take, told" : result.kind
  }

  it("refuses another cluster's, whatever else there is", () => {
    assert.strictEqual(of([identified(THEIRS), identified(OURS)]), "refuse")
    assert.strictEqual(of([identified(THEIRS)], fresh), "refuse")
    assert.strictEqual(of([identified(OURS), identified(THEIRS)]), "ours")
  })

  it("takes empty ones for a new cluster, and refuses segments that its log cannot know, whatever comes", () => {
    assert.strictEqual(of([empty, away], fresh), "take")
    assert.strictEqual(of([used, empty], fresh), "refuse")
    assert.strictEqual(of([used, identified(OURS)], fresh), "refuse")
    assert.strictEqual(of([used, identified(OURS)], young), "refuse")
  })

  it("takes an empty one of an old cluster, and says so, where another bucket knows the cluster", () => {
    assert.strictEqual(of([empty, identified(OURS), away]), "take, told")
    assert.strictEqual(of([empty, away]), "wait")
    assert.strictEqual(of([empty, empty]), "refuse")
    assert.strictEqual(of([empty, identified(THEIRS)]), "refuse")
  })

  it("takes one that lost its mark for one that was emptied: what it holds may have been put since", () => {
    assert.strictEqual(of([used, identified(OURS), away]), "take, told")
    assert.strictEqual(of([used, away]), "wait")
    assert.strictEqual(of([used, used]), "refuse")
    assert.strictEqual(of([used, empty]), "refuse")
  })
})

interface Store {
  /** What answers under the name now. */
  inner: ObjectStore
  readonly plan: faulty.FaultPlan
}

const makeStores = (): ReadonlyArray<Store> =>
  ["one", "two"].map((bucket) => ({ inner: memory.make({ bucket }), plan: new faulty.FaultPlan() }))

const exchangeable = (place: Store): ObjectStore => ({
  bucket: place.inner.bucket,
  put: (key, chunks) => Effect.suspend(() => place.inner.put(key, chunks)),
  replace: (key, chunks) => Effect.suspend(() => place.inner.replace(key, chunks)),
  get: (key, range) => Effect.suspend(() => place.inner.get(key, range)),
  head: (key) => Effect.suspend(() => place.inner.head(key)),
  list: (options) => Effect.suspend(() => place.inner.list(options)),
  deleteMany: (keys) => Effect.suspend(() => place.inner.deleteMany(keys))
})

let lastId = 0
const entropy = Entropy.of({ uuid: () => (++lastId).toString(16).padStart(32, "0") })

/** An agent's buckets, after its first look; `records`: of the one topic in its log. */
const running = Effect.fnUntraced(function* (stores: ReadonlyArray<Store>, clusterId: string, records?: number) {
  const opened = stores.map((place): OpenedBucket => {
    const store = faulty.make(exchangeable(place), place.plan)
    return { bucket: { name: store.bucket, region: "r", zone: "r", store }, counters: {} as never, isOpen: () => true }
  })
  const partitions = [{ highWatermark: records ?? 0, logStartOffset: 0, runCount: 0 }]
  const storedTopics = () => (records === undefined ? [] : [{ partitions }])
  const rewrites = { open: [], unlisted: [] }
  const state = {
    shard: 0,
    seq: 1,
    clusterId,
    storedTopics,
    rewrites,
    unpacked: new UnpackedEntries(),
    indexedSeq: 1,
    segments: { forgottenMs: 0 }
  }
  const database: { isAway: boolean } = { isAway: false }
  const metadata = faultyMetadata.make(yield* memoryMetadata.make, () => (database.isAway ? FAILS : undefined))
  if ((records ?? 0) > 0) {
    const key = { shard: 0, bucketSet: QUORUM_SET, periodMs: periodOf(FIRST_MS), throughSeq: 1 }
    const first = { segmentId: "0e".repeat(16), createdAtMs: FIRST_MS, segmentBytes: 1 }
    yield* metadata.writeSegmentLists([encodeSegmentList(key, [first])])
  }
  const log = { store: metadata, tail: { state }, logClock: { nowMs: () => NOW_MS } }
  const { buckets, incarnationOf, exchangedAtMs, keep } = make(opened)
  yield* keep.pipe(
    Effect.provideService(FollowedLog, log as unknown as FollowedLog["Service"]),
    Effect.provideService(Entropy, entropy)
  )
  return { buckets, incarnationOf, exchangedAtMs, metadata, database }
})

const FAILS = { kind: "fail-before", reason: "Unavailable", outcome: "definite" } as const
const agent = (stores: ReadonlyArray<Store>, clusterId: string, records?: number) =>
  Effect.map(running(stores, clusterId, records), ({ buckets }) => buckets)

const states = (buckets: Effect.Success<ReturnType<typeof agent>>) =>
  buckets.map(({ isOpen, refusedWhy }) => (isOpen() ? "open" : refusedWhy() === undefined ? "waits" : "refused"))

describe("buckets", () => {
  it("bear a mark under a key that stores take and that is no segment's", () => {
    assert.isUndefined(findKeyProblem(CLUSTER_KEY))
    assert.isUndefined(parseSegmentKey(CLUSTER_KEY))
  })

  it.effect("of a new cluster are taken once: its own agents share them, another cluster's get nothing", () =>
    Effect.gen(function* () {
      const stores = makeStores()
      const [first, second, stranger] = yield* Effect.all(
        [agent(stores, OURS), agent(stores, OURS), agent(stores, THEIRS)],
        { concurrency: "unbounded" }
      )
      yield* TestClock.adjust(5_000)
      assert.deepStrictEqual(
        [states(first), states(second)],
        [
          ["open", "open"],
          ["open", "open"]
        ]
      )
      assert.deepStrictEqual(states(stranger), ["refused", "refused"])
      yield* first[0]!.bucket.store.put("k", BODY)
      const { store } = stranger[0]!.bucket
      for (const call of [store.put("l", BODY), store.get("k"), store.head("k"), store.deleteMany(["k"])]) {
        const error = yield* Effect.flip(call as Effect.Effect<unknown, { readonly message: string }>)
        assert.include(error.message, OURS)
      }
      assert.strictEqual((yield* stores[0]!.inner.head("k")).objectBytes, 1)
    })
  )

  it.effect.each(["probe", "check"])("of a new cluster are not taken for emptied by the late answer to a %s", (who) =>
    Effect.gen(function* () {
      const stores = makeStores()
      const bucket = stores[0]!.inner
      // The first look decides nothing.
      stores[0]!.inner = { ...bucket, list: () => Effect.as(bucket.head("none"), []) }
      const { buckets, metadata } = yield* running(stores, OURS)
      const probe = Effect.ignore(buckets[0]!.probe!)
      const [asked, answered] = [yield* Latch.make(), yield* Latch.make()]
      const late = Effect.andThen(asked.open, answered.await)
      stores[0]!.inner = { ...bucket, get: (key) => Effect.ensuring(bucket.get(key), late) }
      const asking = yield* Effect.forkChild(who === "probe" ? probe : TestClock.adjust(bucketLimits.bucketReopenMs))
      yield* asked.await
      stores[0]!.inner = bucket
      yield* bucket.put(CLUSTER_KEY, [encodeIdentity(markOf(OURS))])
      yield* probe
      yield* answered.open
      yield* Fiber.join(asking)
      yield* TestClock.adjust(60_000)
      assert.deepStrictEqual(states(buckets), ["open", "open"])
      assert.strictEqual(yield* metadata.progress(exchangedName("one")), 0)
    })
  )

  it.effect("that all lost what the log refers to are refused, without a mark, and used once they are back", () =>
    Effect.gen(function* () {
      const stores = makeStores()
      const buckets = yield* agent(stores, OURS, 5)
      assert.deepStrictEqual(states(buckets), ["refused", "refused"])
      assert.deepStrictEqual(yield* stores[0]!.inner.list({ prefix: "", limit: 10 }), [])
      for (const { inner } of stores) yield* inner.put(CLUSTER_KEY, [encodeIdentity(markOf(OURS))])
      yield* TestClock.adjust(5_000)
      assert.deepStrictEqual(states(buckets), ["open", "open"])
    })
  )

  it.effect("without a mark that hold older segments than the log knows are refused, also when it knows some", () =>
    Effect.gen(function* () {
      for (const records of [undefined, 0, 5]) {
        const stores = makeStores()
        yield* stores[0]!.inner.put(segmentAt(FIRST_MS - 2 * limits.orphanHorizonMs), BODY)
        yield* stores[1]!.inner.put(CLUSTER_KEY, [encodeIdentity(markOf(OURS))])
        const buckets = yield* agent(stores, OURS, records)
        yield* TestClock.adjust(60_000)
        assert.deepStrictEqual(states(buckets), ["refused", "open"], String(records))
      }
    })
  )

  it.effect("without a mark that hold what the log knows as old are taken beside one that has it", () =>
    Effect.gen(function* () {
      const stores = makeStores()
      yield* stores[0]!.inner.put(segmentAt(FIRST_MS - limits.orphanHorizonMs / 2), BODY)
      const buckets = yield* agent(stores, OURS, 5)
      assert.deepStrictEqual(states(buckets), ["refused", "refused"])
      // As the refusal says.
      yield* stores[1]!.inner.put(CLUSTER_KEY, [Buffer.from(`{"clusterId":"${OURS}"}`)])
      yield* TestClock.adjust(5_000)
      assert.deepStrictEqual(states(buckets), ["open", "open"])
    })
  )

  it.effect("that do not answer are not put into before they have", () =>
    Effect.gen(function* () {
      const stores = makeStores()
      const remove = stores[0]!.plan.add({ fault: { kind: "bucket-vanished" } })
      const buckets = yield* agent(stores, OURS)
      assert.deepStrictEqual(states(buckets), ["waits", "open"])
      remove()
      stores[0]!.plan.add({ operation: "put", times: 1, fault: { kind: "lose-reply" } })
      yield* TestClock.adjust(30_000)
      assert.deepStrictEqual(states(buckets), ["open", "open"])
      yield* buckets[0]!.bucket.store.put("k", BODY)
    })
  )

  it.effect("that cannot be given an identity say why", () =>
    Effect.gen(function* () {
      const stores = makeStores()
      stores[0]!.plan.add({ operation: "put", fault: { kind: "storage-full" } })
      const buckets = yield* agent(stores, OURS)
      assert.match(
        (yield* Effect.flip(buckets[0]!.probe!)).message,
        /it cannot be given this cluster's identity: injected fault/
      )
    })
  )

  it.effect("whose mark is damaged are refused", () =>
    Effect.gen(function* () {
      const stores = makeStores()
      yield* stores[0]!.inner.put(CLUSTER_KEY, [Buffer.from("{}")])
      assert.deepStrictEqual(states(yield* agent(stores, OURS)), ["refused", "open"])
    })
  )

  it.effect("whose mark came damaged once are not taken for another cluster's", () =>
    Effect.gen(function* () {
      const stores = makeStores()
      const buckets = yield* agent(stores, OURS)
      stores[0]!.plan.add({ operation: "get", times: 1, fault: { kind: "corrupt", byteIndex: 20 } })
      yield* Effect.ignore(buckets[0]!.probe!)
      assert.deepStrictEqual(states(buckets), ["open", "open"])
      yield* buckets[0]!.probe!
    })
  )
})

describe("while an agent runs, a bucket", () => {
  it.effect("that is exchanged for another cluster's gets nothing more, and is used again when it is back", () =>
    Effect.gen(function* () {
      const stores = makeStores()
      for (const { inner } of stores) yield* inner.put(CLUSTER_KEY, [encodeIdentity(markOf(OURS))])
      const { buckets, incarnationOf, metadata } = yield* running(stores, OURS, 5)
      yield* TestClock.adjust(20_000)
      assert.deepStrictEqual(states(buckets), ["open", "open"])
      const right = stores[0]!.inner
      stores[0]!.inner = memory.make({ bucket: "one" })
      yield* stores[0]!.inner.put(CLUSTER_KEY, [encodeIdentity(markOf(THEIRS))])
      assert.include((yield* Effect.flip(buckets[0]!.probe!)).message, THEIRS)
      assert.deepStrictEqual(states(buckets), ["refused", "open"])
      assert.isUndefined(incarnationOf("one"))
      assert.strictEqual((yield* Effect.flip(buckets[0]!.bucket.store.put("k", BODY))).reason, "Unavailable")
      yield* TestClock.adjust(20_000)
      assert.strictEqual(yield* metadata.progress(exchangedName("one")), NOW_MS, "what it was given may be elsewhere")
      assert.strictEqual(yield* metadata.progress(exchangedName("two")), 0)
      stores[0]!.inner = right
      yield* buckets[0]!.probe!
      assert.deepStrictEqual(states(buckets), ["open", "open"])
    })
  )

  it.effect("that comes back empty is another one: taken when that is noted, and not before", () =>
    Effect.gen(function* () {
      const stores = makeStores()
      yield* stores[0]!.inner.put(CLUSTER_KEY, [encodeIdentity(markOf(OURS))])
      const { buckets, incarnationOf, exchangedAtMs, metadata, database } = yield* running(stores, OURS, 5)
      yield* TestClock.adjust(20_000)
      const before = incarnationOf("one")
      stores[0]!.inner = memory.make({ bucket: "one" })
      database.isAway = true
      yield* Effect.flip(buckets[0]!.probe!)
      assert.deepStrictEqual(states(buckets), ["waits", "open"])
      assert.strictEqual(exchangedAtMs("one"), Infinity)
      yield* TestClock.adjust(60_000)
      assert.deepStrictEqual(yield* stores[0]!.inner.list({ prefix: "", limit: 10 }), [])
      database.isAway = false
      yield* TestClock.adjust(60_000)
      assert.deepStrictEqual(states(buckets), ["open", "open"])
      const after = incarnationOf("one")
      assert.notStrictEqual(after?.id, before?.id)
      assert.strictEqual(after?.emptySinceMs, NOW_MS)
      assert.strictEqual(exchangedAtMs("one"), NOW_MS)
      assert.strictEqual(yield* metadata.progress(exchangedName("one")), NOW_MS)
    })
  )

  it.effect("that comes back empty lacked what others have, also where agents put into it before they noticed", () =>
    Effect.gen(function* () {
      const stores = makeStores()
      for (const { inner } of stores) yield* inner.put(CLUSTER_KEY, [encodeIdentity(markOf(OURS))])
      const { buckets, incarnationOf, metadata } = yield* running(stores, OURS, 5)
      stores[0]!.inner = memory.make({ bucket: "one" })
      yield* buckets[0]!.bucket.store.put(SEGMENT, BODY)
      yield* Effect.flip(buckets[0]!.probe!)
      yield* TestClock.adjust(20_000)
      assert.deepStrictEqual(states(buckets), ["open", "open"])
      assert.strictEqual(incarnationOf("one")?.emptySinceMs, NOW_MS)
      assert.strictEqual(yield* metadata.progress(exchangedName("one")), NOW_MS)
    })
  )

  it.effect("is not taken where all have lost everything at once", () =>
    Effect.gen(function* () {
      const stores = makeStores()
      for (const { inner } of stores) yield* inner.put(CLUSTER_KEY, [encodeIdentity(markOf(OURS))])
      const buckets = yield* agent(stores, OURS, 5)
      for (const store of stores) store.inner = memory.make({ bucket: store.inner.bucket })
      // Agents write on until they notice.
      for (const { bucket } of buckets) yield* bucket.store.put(SEGMENT, BODY)
      for (const { probe } of buckets) yield* Effect.flip(probe!)
      yield* TestClock.adjust(60_000)
      assert.deepStrictEqual(states(buckets), ["refused", "refused"])
      assert.strictEqual((yield* stores[0]!.inner.list({ prefix: "", limit: 10 })).length, 1)
    })
  )
})

describe("a mark", () => {
  it("reads back as it was written; one of an older program has no incarnation", () => {
    const identity = markOf(OURS, 7)
    assert.deepStrictEqual(decodeIdentity(encodeIdentity(identity)), identity)
    const old = Buffer.from(`{"clusterId":"${OURS}"}\n`)
    assert.deepStrictEqual(decodeIdentity(old), { clusterId: OURS, id: "", emptySinceMs: 0 })
    for (const text of ["", "{}", "[]", `{"clusterId":"${OURS}","incarnation":"x"}`]) {
      assert.isUndefined(decodeIdentity(Buffer.from(text)))
    }
  })
})
