/**
 * Goal: a principal with too many producers harms only itself, and only temporarily.
 * Method: the admission, the sequencer and the log state run together. The producers invent their ids.
 */
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { assert, it } from "@effect/vitest"
import { brokerConfigsProblem } from "#core/config/broker-config.ts"
import { encodeCheckpoint, restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { logLimits } from "#core/log/limits.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { makeProducerAdmission } from "#core/produce/admission/producer-admission.ts"
import { ANONYMOUS } from "#core/security/rules/principal.ts"
import { ownerOf } from "#core/security/rules/producer-owner.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { digest } from "../../support/log-digest.ts"
import { unpublishedMetrics } from "../../fakes/stand-in-layers.ts"
import { applyEffects, idempotent, TOPIC } from "../log/log-builders.ts"
import { changeLimits } from "../../support/limits.ts"
import { newProducers, ProducerWorld } from "./producer-world.ts"

const [LEAKY, STEADY] = ["User:leaky", "User:CN=steady,O=shop"]
const OVERRIDES = "max.producers.per.principal.overrides"
const { producerEarlyExpirationMs, producerSweepMs, producersPerPartition } = logLimits

/** STEADY has one producer, and LEAKY all ten that it may. */
const filled = (configs = {}): ProducerWorld => {
  const world = new ProducerWorld({ configs: { "max.producers.per.principal": "10", ...configs } })
  world.send(STEADY, [{ id: 1 }])
  world.send(LEAKY, newProducers(100, 10))
  return world
}

it("refuses only new producers, and only those of the principal at its limit", () => {
  const world = filled()
  assert.include(world.send(LEAKY, [{ id: 200 }, { id: 100, partition: 1 }]), { refused: 2 })
  assert.include(world.send(LEAKY, [{ id: 100, sequence: 1 }, { id: 101 }]), { appended: 1, duplicates: 1 })
  assert.include(world.send(STEADY, [{ id: 2 }]), { appended: 1 })
})

it("refuses the new producers of every principal while the cluster is at its limit", ({ onTestFinished }) => {
  onTestFinished(changeLimits({ producersMax: 11 }))
  const world = filled()
  assert.include(world.send(STEADY, [{ id: 2 }, { id: 1, sequence: 1 }]), { refused: 1, appended: 1 })
})

it("makes room by expiring that principal's idle producers, but only once they can no longer retry", () => {
  const world = filled()
  world.pass(producerEarlyExpirationMs)
  assert.strictEqual(world.countOf(LEAKY), 10)
  world.send(LEAKY, [{ id: 100, sequence: 1 }])
  world.pass(producerSweepMs)
  assert.strictEqual(world.countOf(LEAKY), 1)
  assert.include(world.send(LEAKY, [{ id: 200 }]), { appended: 1 })
  assert.include(world.send(STEADY, [{ id: 1 }]), { duplicates: 1 })
})

it("lets no batch overtake a refused one when there is room again", () => {
  const world = filled()
  world.pass(producerEarlyExpirationMs)
  assert.include(world.send(LEAKY, [{ id: 200 }]), { refused: 1 })
  world.pass(producerSweepMs)
  assert.include(world.send(LEAKY, [{ id: 200, sequence: 1 }]), { refused: 1 })
  assert.include(world.send(LEAKY, [{ id: 200 }, { id: 200, sequence: 1 }]), { appended: 2 })
})

it("evicts from a full partition the producers of the principal that filled it", () => {
  const world = new ProducerWorld()
  world.send(STEADY, [{ id: 1 }])
  world.send(ANONYMOUS, [{ id: 2 }])
  world.send(LEAKY, newProducers(100, producersPerPartition + 5))
  world.send(STEADY, [{ id: 3 }])
  assert.strictEqual(world.countOf(LEAKY), producersPerPartition - 3)
  assert.include(world.send(STEADY, [{ id: 1 }]), { duplicates: 1 })
  assert.include(world.send(ANONYMOUS, [{ id: 2 }]), { duplicates: 1 })
})

it("limits anonymous clients by an override only", () => {
  const world = filled()
  world.send(ANONYMOUS, newProducers(300, 20))
  world.pass(2 * producerEarlyExpirationMs)
  assert.include(world.send(ANONYMOUS, newProducers(300, 21)), { duplicates: 20, appended: 1 })
  const overridden = filled({ [OVERRIDES]: `${ANONYMOUS}:0; ${STEADY}:1;${LEAKY}:11` })
  const refused = [ANONYMOUS, STEADY, LEAKY].map((who, id) => overridden.send(who, [{ id: 500 + id }]).refused)
  assert.deepStrictEqual(refused, [1, 1, 0])
})

it("keeps its counts across a checkpoint, and drops a deleted topic's producers", () => {
  const { state } = filled()
  const restored = createLogState(0)
  restoreLogState(restored, encodeCheckpoint(state))
  applyEffects(state, [])
  restoreLogState(restored, encodeCheckpoint(state))
  assert.strictEqual(digest(restored), digest(state))
  assert.strictEqual(restored.producersByOwner.of(ownerOf(LEAKY)), 10)
  applyEffects(restored, [{ kind: "topic-deleted", topicId: TOPIC }])
  assert.deepStrictEqual([...restored.producersByOwner.entries()], [])
})

it("identifies a principal by the same number in every version", () => {
  assert.strictEqual(ownerOf(LEAKY), 0x41482d2fbfe1)
})

it("explains why an override is invalid", () => {
  for (const value of ["leaky:5", "User:leaky", "User:a:-1", "User:a:5,User:b:6"]) {
    const problem = brokerConfigsProblem(new Map([[OVERRIDES, value]]), "cluster")
    assert.include(problem, "is not User:NAME:COUNT")
  }
})

it.effect("appends an entry while all producers are refused, so that the log's time advances", () =>
  Effect.gen(function* () {
    const { state } = filled()
    let submitted = 0
    const submit = () => Effect.sync(() => submitted++ as never)
    const admission = yield* makeProducerAdmission({ state, submit }, yield* Metrics)
    yield* TestClock.adjust(3 * producerSweepMs)
    assert.strictEqual(submitted, 0)
    admission.admits({ topicId: TOPIC, partition: 0, summary: { ...idempotent(7, 0, 0), owner: ownerOf(LEAKY)! } })
    yield* TestClock.adjust(3 * producerSweepMs)
    assert.strictEqual(submitted, 1)
  }).pipe(Effect.provide(unpublishedMetrics))
)
