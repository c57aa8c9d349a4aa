// librdkafka treats an acknowledgement as one of all earlier batches, so none may follow a retry whose original is at risk.
import { assert, it } from "@effect/vitest"
import { Deferred, Effect } from "effect"
import { clientOfRequest } from "#core/model/client-libraries.ts"
import { ImpliedAcks, isWithheld } from "#core/produce/retries/implied-acks.ts"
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
  settle(state, [{ kind: "raise-format", level: 5 }, commitOf(1, [runOf([idempotent(7, 0, 0)])], where)])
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
  settle(state, [{ kind: "raise-format", level: 5 }, ...writes])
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
  settle(state, [{ kind: "raise-format", level: 5 }])
  const resource = { type: "topic", name: TOPIC }
  applyEffects(state, [{ kind: "configured", resource, configs: [["meridian.placement", "local:west"]] }])
  settle(state, [write(0), write(1)])
  const lost = new LostBatches()
  lost.add(stored(0), 0)
  const outcome = lost.impliedAcks.screen(stored(1), { result: "accepted", baseOffset: 1 }, state)
  assert.deepEqual([outcome.result, needsReview(outcome)], ["originalAtRisk", false])
})

const transactional = (sequence, changes = {}) => ({
  ...stored(sequence),
  summary: { ...idempotent(7, 0, sequence), transaction: { kind: "records", addsPartition: false, ...changes } }
})

/** Returns what the producer gets for each batch after the failures. */
const screenAfter = (failed, ...decided) => {
  const acks = new ImpliedAcks()
  for (const each of failed) acks.noteFailure(each)
  return decided.map(([each, result]) => {
    const outcome = acks.screen(each, { result, baseOffset: 0 }, stateWithTopic())
    return isWithheld(outcome) ? "withheld" : outcome.result
  })
}

it.each(["accepted", "duplicate", "originalAtRisk", "snapshotPending"])(
  "the result %s is withheld once from a transactional batch behind a failed one",
  (result) => {
    const decided = [transactional(1), result]
    assert.deepEqual(screenAfter([transactional(0)], decided, decided), ["withheld", result])
  }
)

it("a failure is remembered while other batches of its producer fail, succeed or change lanes", () => {
  const [first, failed, behind, last] = [0, 1, 2, 3].map((sequence) => transactional(sequence))
  const outcomes = screenAfter([failed, last], [first, "accepted"], [behind, "declined"], [behind, "accepted"])
  assert.deepEqual(outcomes, ["accepted", "declined", "withheld"])
})

it("any refusal of a transactional batch counts as a failure", () => {
  const outcomes = screenAfter([], [transactional(0), "tooLate"], [transactional(1), "accepted"])
  assert.deepEqual(outcomes, ["tooLate", "withheld"])
})

it.each([
  ["transaction protocol 2", transactional(1, { addsPartition: true })],
  ["kafkajs", { ...transactional(1), client: clientOfRequest("Produce", 7) }]
])("a batch of %s is acknowledged behind a failed one", (_, behind) => {
  assert.deepEqual(screenAfter([transactional(0)], [behind, "accepted"]), ["accepted"])
})
