// `region abandon` finds every intact old copy, among damaged and deleted ones. The tests run three agents in one
// process on a stepped clock, move a topic to us-west-2, and lose that region's bucket.
import { assert, it } from "@effect/vitest"
import { Deferred, Effect } from "effect"
import { changeConfigs } from "#core/log/change-configs.ts"
import { LAST_MERGE_GENERATION } from "#core/log/state/generations.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { withLimits } from "../../support/limits.ts"
import { flushAll } from "../rewritten-cluster.ts"
import { EAST, EUROPE, eventually, startAsyncCluster, WEST } from "./async-cluster.ts"

/** The topic "eu" has the values from 0 to `count` - 1 at those offsets, each in a segment of its own. */
const startWithTopic = Effect.fnUntraced(function* (count: number) {
  yield* withLimits({ abandonRetryMs: 10 })
  const cluster = yield* startAsyncCluster({ isRewriting: true })
  const { log, west, create, produce, stores, catchUp } = cluster
  const resource = { type: "topic", name: yield* create("eu", "quorum") }
  for (let value = 0; value < count; value++) yield* produce(west, "eu", value)
  const [partition] = log.state.topicByName("eu").partitions
  const configure = (...added) =>
    Effect.andThen(
      changeConfigs({ log }, resource, (configs) => new Map([...configs, ...added])),
      catchUp
    )
  return {
    ...cluster,
    partition,
    configure,
    runs: Array.from({ length: count }, (_, index) => partition.run(index)),
    moveTo: Effect.fnUntraced(function* (region) {
      yield* configure(["meridian.placement", `local:${region}`])
      yield* flushAll(cluster)
      yield* eventually("the records have moved", () => log.state.moves.misplacedOf(partition).length === 0)
    }),
    /** Changes one byte of the object in every bucket that has it. A negative position counts from the end. */
    damage: Effect.fnUntraced(function* (key, position) {
      for (const { store } of stores) {
        if (!(yield* Effect.isSuccess(store.head(key)))) continue
        const bytes = Buffer.from((yield* store.get(key)).bytes)
        bytes[position < 0 ? bytes.length + position : position] ^= 1
        yield* store.replace(key, [bytes])
      }
    })
  }
})

const summaryOf = ({ losses, restored }) => ({
  lost: losses.flatMap(({ topics }) => topics.flatMap(({ ranges }) => ranges.map((range) => range.offsetCount))),
  restored: restored.map(({ offsetCount }) => offsetCount)
})

it.effect.each(["moved", "compacted"])(
  "%s records are not given up if the last move's copy is damaged, and an earlier move's is intact",
  (kind) =>
    Effect.gen(function* () {
      const { partition, runs, stores, configure, moveTo, damage, lose, abandon, read } = yield* startWithTopic(3)
      yield* moveTo(EAST)
      yield* moveTo(WEST)
      if (kind === "compacted") {
        yield* configure(["cleanup.policy", "compact"], ["max.compaction.lag.ms", "1"])
        yield* eventually("they are compacted", () => partition.rewrittenRanges[0].generation > LAST_MERGE_GENERATION)
        yield* configure(["cleanup.policy", "delete"])
      }
      const inEast = yield* stores[0].store.list({ prefix: `segments/local=${EAST}/`, limit: 100 })
      assert.isNotEmpty(inEast)
      for (const { key } of inEast) yield* damage(key, runs[0].byteOffset + 30)
      lose(WEST)
      yield* configure(["meridian.placement", "quorum"])
      for (const isDryRun of [true, false])
        assert.deepEqual(summaryOf(yield* abandon({ isDryRun })), { lost: [], restored: [3] })
      assert.deepEqual(yield* read("eu"), [0, 1, 2])
    })
)

it.effect.each([1, 4])(
  "a run that lost its deleted records in move number %i is restored from its longer old copy",
  (moves) =>
    Effect.gen(function* () {
      const { log, partition, configure, moveTo, lose, abandon, read } = yield* startWithTopic(3)
      // The earlier moves join the records into one run, and the later ones take it beyond the generations of merging.
      for (let move = 0; move < moves; move++) yield* moveTo([EAST, EUROPE][move % 2])
      const start = { topicId: partition.topic.topicId, partition: 0, offset: 1, position: 0 }
      yield* log.submit({ kind: "delete-records", starts: [start] })
      yield* moveTo(WEST)
      lose(WEST)
      yield* configure(["meridian.placement", "quorum"])
      assert.deepEqual(summaryOf(yield* abandon({ isDryRun: false })), { lost: [], restored: [2] })
      assert.deepEqual(yield* read("eu", 1), [1, 2])
    })
)

it.effect("records are not given up if only the footer of their old segment is damaged", () =>
  Effect.gen(function* () {
    const { runs, configure, moveTo, damage, lose, abandon, read } = yield* startWithTopic(2)
    yield* moveTo(WEST)
    yield* damage(segmentKey(runs[0].segment), -1)
    lose(WEST)
    yield* configure(["meridian.placement", "quorum"])
    assert.deepEqual(summaryOf(yield* abandon()), { lost: [], restored: [2] })
    assert.deepEqual(yield* read("eu"), [0, 1])
  })
)

it.effect("a long search restores what it has found, so that a repeated command has less to search", () =>
  Effect.gen(function* () {
    yield* withLimits({ oldCopiesSearchedMs: 0, restoredPartitionsAtOnce: 1 })
    const { log, west, create, produce, stores, configure, moveTo, lose, abandon, read } = yield* startWithTopic(2)
    const resource = { type: "topic", name: yield* create("later", "quorum") }
    const place = (placement) => changeConfigs({ log }, resource, () => new Map([["meridian.placement", placement]]))
    yield* produce(west, "later", 7)
    const [later] = log.state.topicByName("later").partitions
    const lastKey = segmentKey(later.run(0).segment)
    yield* moveTo(WEST)
    yield* place(`local:${WEST}`)
    yield* moveTo(WEST)
    yield* eventually("both topics have moved", () => log.state.moves.misplacedOf(later).length === 0)
    lose(WEST)
    yield* configure(["meridian.placement", "quorum"])
    yield* place("quorum")
    assert.deepEqual(summaryOf(yield* abandon({ isDryRun: true })), { lost: [], restored: [2, 1] })
    // The command is interrupted when its search reaches the second topic, as it is by its timeout.
    const timeout = yield* Deferred.make<void>()
    const hang = Effect.andThen(Deferred.succeed(timeout, undefined), Effect.never)
    const buckets = stores.map(({ store, ...bucket }) => ({
      ...bucket,
      store: { ...store, get: (key, range) => (key === lastKey ? hang : store.get(key, range)) }
    }))
    yield* Effect.raceFirst(abandon({ buckets }), Deferred.await(timeout))
    assert.deepEqual(summaryOf(yield* abandon()), { lost: [], restored: [1] })
    assert.deepEqual([yield* read("eu"), yield* read("later")], [[0, 1], [7]])
  })
)

/** Of 30 old segments, the first region's bucket still has three, and the last region's has two others. */
const startWithDeletedSegments = Effect.fnUntraced(function* () {
  yield* withLimits({ oldSegmentsCheckedAtOnce: 1 })
  const cluster = yield* startWithTopic(30)
  const { runs, stores, moveTo, lose, abandon } = cluster
  yield* moveTo(WEST)
  lose(WEST)
  const keysExcept = (...kept) => runs.flatMap(({ segment }, at) => (kept.includes(at) ? [] : [segmentKey(segment)]))
  yield* stores[0].store.deleteMany(keysExcept(5, 6, 20))
  yield* stores[2].store.deleteMany(keysExcept(12, 29))
  const dryRunWith = (override) =>
    abandon({
      isDryRun: true,
      buckets: stores.map((bucket) => ({ ...bucket, store: { ...bucket.store, ...override(bucket.store) } }))
    })
  return { dryRunWith }
})

it.effect("the search does not send requests for each deleted segment, which would exceed its timeout", () =>
  Effect.gen(function* () {
    const { dryRunWith } = yield* startWithDeletedSegments()
    const requested = new Set<string>()
    const response = yield* dryRunWith((store) => ({
      get: (key, range) => (requested.add(key), store.get(key, range))
    }))
    assert.deepEqual(summaryOf(response).restored, [5])
    assert.equal(requested.size, 1 + 5)
  })
)

it.effect("an old segment does not count as deleted if it is beyond the end of a listing, or the listing fails", () =>
  Effect.gen(function* () {
    const { dryRunWith } = yield* startWithDeletedSegments()
    const failing = (store) => ({
      list: (request) => (request.after === undefined ? store.list(request) : store.head("absent"))
    })
    assert.deepEqual(summaryOf(yield* dryRunWith(failing)).restored, [5])
    yield* withLimits({ listKeysMax: 2 })
    assert.deepEqual(summaryOf(yield* dryRunWith(() => ({}))).restored, [5])
  })
)
