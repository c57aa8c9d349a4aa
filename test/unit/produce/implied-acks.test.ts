// librdkafka treats an acknowledgement as one of all earlier batches, so none may follow a retry whose original is at risk.
import { assert, it } from "@effect/vitest"
import { Deferred, Effect } from "effect"
import { ImpliedAcks } from "#core/produce/retries/implied-acks.ts"
import { needsReview } from "#core/produce/retries/retry-review.ts"
import { LostBatches } from "#core/produce/retries/lost-batches.ts"
import { applyEffects, commitOf, idempotent, runOf, settle, stateWithTopic, TOPIC } from "../log/log-builders.ts"
import { pending, setUp } from "./buffer-world.ts"

const batch = (sequence, producerId = 7) => pending(0, "create", producerId, sequence)

/** Each step has a batch, the sequencer's result, and the result that the producer must get. */
const check = Effect.fnUntraced(function* (...steps) {
  const world = yield* setUp({ flushIntervalMs: 0, results: steps.map(([, decided]) => decided) })
  for (const [index, [sent, decided, expected = decided]] of steps.entries()) {
    const outcome = world.append(sent)
    yield* world.settle
    yield* Effect.all([world.written(index), world.settle])
    yield* Effect.all([Deferred.succeed(world.commits[index].done, undefined), world.settle])
    assert.equal(outcome.value[0].result, expected, `step ${index}`)
  }
})

it.effect("the batches behind a waiting retry are acknowledged only after it", () =>
  check(
    [batch(1), "originalAtRisk"],
    [batch(2, 8), "accepted"],
    [batch(2), "duplicate", "originalAtRisk"],
    [batch(3), "accepted", "originalAtRisk"],
    [batch(1), "duplicate"],
    [batch(2), "duplicate"],
    [batch(3), "duplicate"],
    [batch(4), "accepted"]
  )
)

it.effect("a producer whose retry succeeded on another agent repeats only one batch", () =>
  check([batch(1), "originalAtRisk"], [batch(2), "accepted", "originalAtRisk"], [batch(2), "duplicate"])
)

it.each([
  [{}, "accepted"],
  [{ atRiskIn: "west", ackedBuckets: ["west"] }, "originalAtRisk"]
])("a retry that did not reach the sequencer matters only while segments are at risk (%o)", (where, expected) => {
  const state = stateWithTopic()
  settle(state, [commitOf(1, [runOf([idempotent(7, 0, 0)])], where)])
  const lost = new LostBatches()
  lost.add(batch(0), 0)
  assert.equal(lost.impliedAcks.screen(batch(1), { result: "accepted" }, state).result, expected)
})

const stored = (sequence) => ({ topicId: TOPIC, partition: 0, summary: idempotent(7, 0, sequence) })

const AT_RISK = { atRiskIn: "west", ackedBuckets: ["west"] }

it.each([
  ["is at risk", AT_RISK, {}, "originalAtRisk"],
  ["is in the region to which the topic was pinned", { bucketSet: "local=west" }, {}, "originalAtRisk"],
  ["has a quorum, while another producer's batch is at risk", {}, AT_RISK, "accepted"]
])("the batches behind a failed retry whose original %s", (_, original, other, expected) => {
  const state = stateWithTopic()
  const write = (id, producerId, sequence, where) => commitOf(id, [runOf([idempotent(producerId, 0, sequence)])], where)
  const writes = [write(1, 7, 0, original), write(2, 7, 1), write(3, 7, 2), write(4, 8, 0, other)]
  settle(state, [...writes])
  const lost = new LostBatches()
  lost.add(stored(0), 0)
  for (const baseOffset of [1, 2]) {
    assert.equal(
      lost.impliedAcks.screen(stored(baseOffset), { result: "accepted", baseOffset }, state).result,
      expected
    )
  }
})

it("the batch behind a failed retry of a pinned topic is not acknowledged, because the bucket may be a new one", () => {
  const state = stateWithTopic()
  const write = (sequence) => commitOf(1 + sequence, [runOf([idempotent(7, 0, sequence)])], { bucketSet: "local=west" })
  const resource = { type: "topic", name: TOPIC }
  applyEffects(state, [{ kind: "configured", resource, configs: [["meridian.placement", "local:west"]] }])
  settle(state, [write(0), write(1)])
  const lost = new LostBatches()
  lost.add(stored(0), 0)
  const outcome = lost.impliedAcks.screen(stored(1), { result: "accepted", baseOffset: 1 }, state)
  assert.deepEqual([outcome.result, needsReview(outcome)], ["originalAtRisk", false])
})

it("a failure is remembered while other batches of its producer fail, succeed or change lanes", () => {
  const acks = new ImpliedAcks()
  const screen = (sequence, result) => acks.screen(stored(sequence), { result }, stateWithTopic()).result
  for (const sequence of [1, 3]) acks.noteFailure(stored(sequence), true)
  const outcomes = [screen(0, "accepted"), screen(2, "declined"), screen(2, "accepted")]
  assert.deepEqual(outcomes, ["accepted", "declined", "originalAtRisk"])
})
