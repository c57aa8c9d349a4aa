// Each placement has its own lane. The tests control when each write and commit completes, and check that lanes do not
// wait for each other, and that a partition's batches stay in order when its placement changes.
import assert from "node:assert/strict"
import { it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { createLogState } from "#core/log/state/log-state.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { type CommitPath, QuorumLanePath } from "#core/produce/commit-path.ts"
import { LaneRouter } from "#core/produce/lanes.ts"
import { produceLimits } from "#core/produce/limits.ts"
import { DECLINED } from "#core/produce/produced-batch.ts"
import { isMirroredId } from "#core/segment/segment-id.ts"
import { LogCollector } from "../../support/log-collector.ts"
import { BATCH, offsetsOf, pending, setUp, TOPIC } from "./buffer-world.ts"
import { unreleasedBytes } from "../../support/unreleased-bytes.ts"

const LOGS = "b".repeat(32)
const ofLogs = (...args) => ({ ...pending(...args), topicId: LOGS })

const twoPlacements = Effect.gen(function* () {
  const world = yield* setUp({ flushIntervalMs: 0 })
  world.place(LOGS, "local:eu")
  return { ...world, sets: () => world.writes.map(({ bucketSet }) => bucketSet) }
})

it.effect("a request for two placements is split into two segments, and gets its outcomes in its own order", () =>
  Effect.gen(function* () {
    const { append, settle, sets, write, commit, commits } = yield* twoPlacements
    const outcome = append(pending(0), ofLogs(0), pending(1))
    yield* settle
    assert.deepEqual(sets(), ["quorum", "local=eu"])
    yield* Effect.all([write(1), commit(0)])
    assert.deepEqual(
      commits[0].command.runs.map(({ topicId }) => topicId),
      [LOGS]
    )
    assert.equal(outcome.value, undefined)
    yield* Effect.all([write(0), commit(1)])
    assert.deepEqual(offsetsOf(outcome), [1, 0, 2])
  })
)

it.effect("a failed write of one placement does not fail the same producer's batches of another", () =>
  Effect.gen(function* () {
    const { append, settle, write, commit, fail } = yield* twoPlacements
    const [logs, payments] = [append(ofLogs(0, "create", 7, 0)), append(pending(0, "create", 7, 0))]
    yield* settle
    yield* Effect.all([fail(0), write(1), commit(0)])
    assert.equal(logs.value[0]._tag, "QuorumNotReached")
    assert.equal(payments.value[0].result, "accepted")
  })
)

it.effect("after a change of placement, a partition's batches wait until its earlier ones are committed", () =>
  Effect.gen(function* () {
    const { append, place, settle, sets, write, commit } = yield* twoPlacements
    const first = append(pending(0))
    place(TOPIC, "local:eu")
    const second = append(pending(0))
    place(TOPIC, "quorum")
    const third = append(pending(0))
    yield* settle
    yield* write(0)
    assert.deepEqual(sets(), ["quorum"])
    yield* Effect.all([commit(0), write(1)])
    assert.deepEqual(sets(), ["quorum", "local=eu"])
    yield* Effect.all([commit(1), write(2), commit(2)])
    assert.deepEqual(sets(), ["quorum", "local=eu", "quorum"])
    assert.deepEqual([first, second, third].map(offsetsOf), [[0], [1], [2]])
  })
)

it.effect("a partition with nothing in flight changes its lane at once", () =>
  Effect.gen(function* () {
    const { append, place, settle, sets } = yield* twoPlacements
    append(pending(0))
    place(TOPIC, "local:eu")
    append(pending(1))
    yield* settle
    assert.deepEqual(sets(), ["quorum", "local=eu"])
  })
)

it.effect("a held batch is refused if its producer's earlier batch fails in the old lane", () =>
  Effect.gen(function* () {
    const { append, place, settle, sets, fail } = yield* twoPlacements
    append(pending(0, "create", 7, 0))
    place(TOPIC, "local:eu")
    const held = append(pending(0, "create", 7, 1))
    yield* settle
    yield* fail(0)
    assert.equal(held.value[0].outcome, "definite")
    assert.deepEqual(sets(), ["quorum"])
  })
)

it.effect("a held batch keeps its pooled bytes, and releases them when it is written or the agent stops", () =>
  Effect.gen(function* () {
    const before = unreleasedBytes()
    yield* Effect.gen(function* () {
      const { append, place, settle, sets, write, commit } = yield* twoPlacements
      for (const placement of ["quorum", "local:eu", "quorum"]) {
        const batch = bufferPool.allocate(BATCH.length)
        BATCH.copy(batch)
        place(TOPIC, placement)
        append({ ...pending(0), batch })
        bufferPool.release(batch)
      }
      yield* Effect.all([settle, write(0), commit(0)])
      assert.deepEqual(sets(), ["quorum", "local=eu"])
    }).pipe(Effect.scoped)
    assert.equal(unreleasedBytes(), before)
  })
)

it.effect("only the quorum lane takes the relay's path, and counts as hanging while its commit depends on a PUT", () =>
  Effect.gen(function* () {
    const submitted: Array<unknown> = []
    const submit = ({ ackedBuckets }) => Effect.suspend(() => (submitted.push(ackedBuckets), Effect.never))
    const path: CommitPath = () =>
      Effect.succeed({ copies: { ackedBuckets: ["a"] }, submit, remainingPuts: Effect.never })
    const { append, settle, sets } = yield* Effect.provideService(twoPlacements, QuorumLanePath, path)
    append(pending(0), ofLogs(0))
    yield* Effect.all([settle, TestClock.adjust(produceLimits.laneStalledMs)])
    assert.deepEqual([sets(), submitted], [["local=eu"], [["a"]]])
    assert.match(append(pending(1)).value[0].message, /the buckets of placement quorum are failing/)
  })
)

it.effect("a lane whose buckets hang refuses new batches at once, and tries again when no write is waiting", () =>
  Effect.gen(function* () {
    const { append, settle, sets, fail, write, commit } = yield* twoPlacements
    append(pending(0), ofLogs(0))
    yield* Effect.all([settle, write(0), commit(0), TestClock.adjust(produceLimits.laneStalledMs)])
    assert.match(append(ofLogs(1)).value[0].message, /the buckets of placement local:eu are failing/)
    yield* fail(1)
    const probe = append(ofLogs(1))
    yield* settle
    assert.equal(append(ofLogs(2)).value[0].outcome, "definite")
    yield* Effect.all([write(2), commit(1)])
    assert.equal(probe.value[0].result, "accepted")
    assert.equal(append(ofLogs(2)).value, undefined)
    yield* settle
    assert.deepEqual(sets(), ["quorum", "local=eu", "local=eu", "local=eu"])
  })
)

it.effect("an agent with one placement lets batches wait for slow buckets", () =>
  Effect.gen(function* () {
    const { append, settle } = yield* twoPlacements
    append(pending(0))
    yield* Effect.all([settle, TestClock.adjust(produceLimits.laneStalledMs)])
    assert.equal(append(pending(1)).value, undefined)
  })
)

it.effect("a defect in the response to one request does not repeat it, or leave the segment's others waiting", () =>
  Effect.gen(function* () {
    const { buffer, send, write, commit } = yield* twoPlacements
    let calls = 0
    buffer.append([pending(0)], () => assert.fail(`defect ${++calls}`))
    const other = yield* send(pending(0))
    yield* Effect.all([write(0), commit(0)])
    assert.deepEqual([calls, other.value?.[0].outcome], [1, "indefinite"])
  }).pipe(Effect.provide(new LogCollector().layer))
)

const recordingLane = (defersHeld = false) => {
  const appends = []
  return { appends, defersHeld, append: (batches) => void appends.push(batches) }
}
const routerOf = (laneOf) =>
  new LaneRouter({ state: createLogState(0), nowMs: () => 0, gate: (batches, route) => route(batches), laneOf })

it("declined batches keep their order if the lane resolves a later append first", () => {
  const [forwarding, local] = [recordingLane(), recordingLane()]
  let lane = forwarding
  const router = routerOf(() => lane)
  const [first, otherPartition, second, third] = [pending(0), pending(1), pending(0), pending(0)]
  router.append([first, otherPartition], () => undefined)
  router.append([second], () => undefined)
  lane = local
  router.append([third], () => undefined)
  for (const each of forwarding.appends.toReversed().flat()) each.resolve(DECLINED)
  const entered = local.appends.flat().map(({ batch }) => [first, second, third].indexOf(batch))
  assert.deepEqual(entered, [0, 1, 2, -1])
})

it.each([
  { producerId: 7, second: "outOfOrderSequence", routedAgain: [0, 1], results: [] },
  { producerId: -1, second: "accepted", routedAgain: [], results: ["held", "accepted"] }
])("a hold that ends between two batches of producer $producerId does not silently reorder them", (expected) => {
  const [lane, results] = [recordingLane(true), []]
  const router = routerOf(() => lane)
  const batches = [0, 1].map((sequence) => pending(0, "create", expected.producerId, sequence))
  for (const batch of batches) router.append([batch], ([{ result }]) => results.push(result))
  for (const [at, result] of ["held", expected.second].entries()) lane.appends[at][0].resolve({ ...DECLINED, result })
  const routedAgain = lane.appends.slice(2).flatMap((append) => append.map(({ batch }) => batches.indexOf(batch)))
  assert.deepEqual([routedAgain, results], [expected.routedAgain, expected.results])
})

it("a declined batch behind one that the router holds again is routed again too, without an error", () => {
  const [lane, results] = [recordingLane(true), []]
  const router = routerOf(() => lane)
  const batches = [0, 1].map((sequence) => pending(0, "create", 7, sequence))
  for (const batch of batches) router.append([batch], (outcomes) => results.push(...outcomes))
  for (const [at, result] of ["held", "declined"].entries()) lane.appends[at][0].resolveDecided({ ...DECLINED, result })
  assert.deepEqual([lane.appends[2].map(({ batch }) => batch), results], [batches, []])
})

it("the bytes of a batch that may be deferred stay valid after its lane has copied them", () => {
  const [lane, batch] = [recordingLane(true), bufferPool.allocate(100_000)]
  routerOf(() => lane).append([{ ...pending(0), batch }], () => undefined)
  bufferPool.release(batch)
  lane.appends[0][0].noteCopied()
  bufferPool.checkNotReleased(batch)
  lane.appends[0][0].resolve({ ...DECLINED, result: "accepted" })
  assert.throws(() => bufferPool.retain(batch), /after its last release/)
})

it.effect.each([false, true])("a segment's id shows a salvage whether a mirror has written it: %s", (isForMirrors) =>
  Effect.gen(function* () {
    const { send, writes } = yield* setUp({ flushIntervalMs: 0, isForMirrors })
    yield* send(pending(0))
    assert.equal(isMirroredId(writes[0].segmentId), isForMirrors)
  })
)

it.effect("the creation times of a lane's segments rise, unless the clock is set back far", () =>
  Effect.gen(function* () {
    let nowMs = 0
    const { send, write, commit, commits } = yield* setUp({ flushIntervalMs: 0, nowMs: () => nowMs })
    const farBackMs = 1_000 - produceLimits.creationAheadMsMax
    for (const [index, clockMs] of [1_000, 1_000, 990, 1_010, farBackMs].entries()) {
      nowMs = clockMs
      yield* Effect.all([send(pending(0)), write(index), commit(index)])
    }
    assert.deepEqual(
      commits.map(({ command }) => command.createdAtMs),
      [1_000, 1_001, 1_002, 1_010, farBackMs]
    )
  })
)
