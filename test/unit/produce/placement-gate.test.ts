// Goal: an agent whose log state is stale never writes the first records of a pinned topic outside its region.
// Method: a segment buffer whose barriers the test completes.
import { assert, it } from "@effect/vitest"
import { Deferred, Effect } from "effect"
import { type CommitLogError, unavailable } from "#core/log/commit-log.ts"
import { pending, PURGED, setUp, TOPIC } from "./buffer-world.ts"

const start = Effect.gen(function* () {
  const barriers: Array<Deferred.Deferred<void, CommitLogError>> = []
  const renew = Effect.suspend(() => {
    barriers.push(Deferred.makeUnsafe())
    return Deferred.await(barriers.at(-1)!)
  })
  const partition = { highWatermark: 0, expectedSequence: () => undefined }
  const [lease, topic] = [
    { isValid: () => true, renew },
    { name: "orders", partitions: [partition] }
  ]
  const world = yield* setUp({ flushIntervalMs: 0, lease, topic })
  const end = (index: number, result: Effect.Effect<void, CommitLogError> = Effect.void) =>
    Effect.all([world.settle, Effect.suspend(() => Deferred.complete(barriers[index]!, result)), world.settle])
  return { ...world, barriers, lease, topic, partition, end }
})

it.effect.each([false, true])("a batch is refused if the barrier reveals a pin (inline: %s)", (isInline) =>
  Effect.gen(function* () {
    const { append, place, makeInline, end, writes, commits } = yield* start
    if (isInline) makeInline(TOPIC)
    const outcome = append(pending(0))
    place(TOPIC, "local:west")
    yield* end(0)
    assert.match((outcome.value![0] as CommitLogError).message, /pinned to west/)
    assert.isEmpty([...writes, ...commits])
  })
)

it.effect("a batch does not rely on a barrier that started before it arrived", () =>
  Effect.gen(function* () {
    const { append, place, end } = yield* start
    const [first, second] = [append(pending(0)), append(pending(0))]
    yield* end(0)
    place(TOPIC, "local:west")
    yield* end(1)
    assert.isUndefined(first.value)
    assert.match((second.value![0] as CommitLogError).message, /pinned to west/)
  })
)

it.effect("a failed barrier refuses the batch, and its producer's next batch", () =>
  Effect.gen(function* () {
    const { append, end, writes } = yield* start
    const outcomes = [0, 1].map((sequence) => append(pending(0, "create", 7, sequence)))
    yield* end(0, Effect.fail(unavailable("definite", "the database is down")))
    for (const { value } of outcomes) assert.include(value![0], { outcome: "definite" })
    assert.isEmpty(writes)
  })
)

it.effect("once the topic has a record, a batch needs no barrier, but stays behind the delayed ones", () =>
  Effect.gen(function* () {
    const { append, end, partition, barriers, write, commits } = yield* start
    append(pending(0, "create", 7, 0))
    partition.highWatermark = 1
    append(pending(0, "create", 7, 1))
    yield* end(0)
    yield* write(0)
    const sequences = commits[0]!.command.runs[0]!.batches.map(({ baseSequence }) => baseSequence)
    assert.deepEqual(sequences, [0, 1])
    assert.lengthOf(barriers, 1)
  })
)

it.effect("another topic of the same request does not wait", () =>
  Effect.gen(function* () {
    const { append, settle, write, commits } = yield* start
    const other = "b".repeat(32)
    append(pending(0), { ...pending(0), topicId: other })
    yield* settle
    yield* write(0)
    const topicIds = commits[0]!.command.runs.map(({ topicId }) => topicId)
    assert.deepEqual(topicIds, [other])
  })
)

it.effect("all batches that arrive during a barrier share the next one", () =>
  Effect.gen(function* () {
    const { append, place, end, barriers } = yield* start
    const outcomes = Array.from({ length: 100 }, () => append(pending(0)))
    place(TOPIC, "local:west")
    yield* Effect.andThen(end(0), end(1))
    assert.lengthOf(barriers, 2)
    assert.isTrue(outcomes.every(({ value }) => value !== undefined))
  })
)

it.effect.each([0, 1])(
  "a batch is refused if the barrier reveals that its topic lost its name (%s records)",
  (records) =>
    Effect.gen(function* () {
      const { append, end, lease, topic, partition, writes } = yield* start
      partition.highWatermark = records
      lease.isValid = () => records === 0
      const outcome = append(pending(0))
      topic.name = "restored"
      yield* end(0)
      assert.isEmpty(writes)
      assert.match((outcome.value![0] as CommitLogError).message, /deleted/)
    })
)

it.effect("a batch of a purged topic reaches no bucket", () =>
  Effect.gen(function* () {
    const { append, settle, writes } = yield* start
    const outcome = append({ ...pending(0), topicId: PURGED })
    yield* settle
    assert.isEmpty(writes)
    assert.include(outcome.value![0], { result: "unknownTopic" })
  })
)

it.effect("a renewed lease also releases the batches that arrived during its barrier", () =>
  Effect.gen(function* () {
    const { append, end, lease, partition, barriers, write, commits } = yield* start
    partition.highWatermark = 1
    lease.isValid = () => false
    for (const sequence of [0, 1]) append(pending(0, "create", 7, sequence))
    lease.isValid = () => true
    yield* end(0)
    yield* write(0)
    assert.lengthOf(commits[0]!.command.runs[0]!.batches, 2)
    assert.lengthOf(barriers, 1)
  })
)
