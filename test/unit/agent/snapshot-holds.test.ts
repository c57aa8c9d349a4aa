/**
 * Goal: an agent delays only the Produce requests that a pending snapshot holds back, and only as long as necessary.
 * Method: the delay runs over a log state in memory, in which the transaction "early" is in the snapshot's way.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { type AgentServices } from "#core/agent/handler.ts"
import { delayWhileHeldBack, inSnapshotText } from "#core/agent/topics/snapshot-holds.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { NOW_MS, TOPIC } from "../log/log-builders.ts"
import { takeSnapshot, WAIT_MS } from "../log/features/snapshots/snapshot-builders.ts"
import {
  type ProducerDriver,
  producerOf,
  stateWithTransactions
} from "../log/features/transactions/transaction-driver.ts"

const start = () => {
  const state = stateWithTransactions()
  const [early, late] = [producerOf(2, state, "early"), producerOf(2, state, "late")]
  early.produce(0)
  takeSnapshot(state, "daily")
  const listeners = new Set<() => void>()
  const onApplied = (listener: () => void) => (listeners.add(listener), () => void listeners.delete(listener))
  const counters = { snapshotDelayedRequests: 0 }
  const services = { log: { state, onApplied, databaseMs: () => NOW_MS }, metrics: { counters } }
  const request = { needMemory: (): void => {} }
  const context = { onEndLongPolls: (endWait: () => void) => void (request.needMemory = endWait) }
  /** Starts the delay of a request, and returns a function that reports whether it has ended. */
  const send = (producers: ReadonlyArray<ProducerDriver>, name = "orders") => {
    const producerIds = producers.map(({ identity }) => identity.producerId)
    const topics = [{ name, topicId: UUID_ZERO }]
    const delay = delayWhileHeldBack(services as unknown as AgentServices, context, producerIds, topics)
    const forked = Effect.forkChild(delay, { startImmediately: true })
    return Effect.map(forked, (fiber) => () => fiber.pollUnsafe() !== undefined)
  }
  return { state, early, late, listeners, counters, request, send }
}

describe("a pending snapshot", () => {
  it.effect("delays neither plain requests, nor other topics, nor the transaction that it waits for", () =>
    Effect.gen(function* () {
      const { early, late, counters, send } = start()
      for (const sent of [send([]), send([late], "other"), send([early])]) assert.isTrue((yield* sent)())
      assert.equal(counters.snapshotDelayedRequests, 0)
    })
  )

  it.effect.each(["the open transaction ends", "the wait is over", "memory is needed"])(
    "delays a new transaction until %s",
    (event) =>
      Effect.gen(function* () {
        const { early, late, listeners, counters, request, send } = start()
        const hasEnded = yield* send([late])
        for (const listener of listeners) listener()
        yield* TestClock.adjust(WAIT_MS - 1)
        assert.isFalse(hasEnded())
        if (event === "the open transaction ends") early.end("committed")
        if (event === "memory is needed") request.needMemory()
        for (const listener of listeners) listener()
        yield* TestClock.adjust(event === "the wait is over" ? 1 : 0)
        assert.deepEqual([hasEnded(), listeners.size, counters.snapshotDelayedRequests], [true, 0, 1])
      })
  )

  it("is named when its topic cannot be deleted", () => {
    const { state } = start()
    assert.include(inSnapshotText(state, state.topicById(TOPIC)!), "topic orders is in snapshot daily")
  })
})
