/**
 * Goal: the log explains why a client is refused, at most once per client and interval, because clients retry constantly.
 * Method: the refusal log and the Fetch handler, on a test clock.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { TestClock } from "effect/testing"
import { RefusalLog } from "#core/server/refusal-log.ts"
import { serverLimits } from "#core/server/limits.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { LogCollector } from "../../support/log-collector.ts"
import { fetchFrame, makeFetchAgent, readAnswer } from "../fetch/fetch-agent.ts"

const makeRefusals = Effect.map(Clock.Clock, (clock) => {
  const refusals = new RefusalLog(clock)
  const logs = new LogCollector()
  let port = 50_000
  const refuse = (clientId: string) =>
    Effect.provide(refusals.transactionTooLarge({ clientId, peer: `10.0.0.7:${port++}` }, "payments-1"), logs.layer)
  return { entries: logs.entries, refuse }
})

describe("a refused client", () => {
  it.effect("is logged once with the reason and the fix, however often it retries", () =>
    Effect.gen(function* () {
      const { entries, refuse } = yield* makeRefusals
      for (let attempt = 0; attempt < 5; attempt++) yield* refuse("payments")
      assert.lengthOf(entries, 1)
      assert.strictEqual(entries[0]!.event, "transaction.too_large")
      assert.include(entries[0]!.fields, { clientId: "payments", transactionalId: "payments-1" })
      assert.include(entries[0]!.fields["fix"], "smaller")
      yield* refuse("refunds")
      assert.lengthOf(entries, 2, "another client")
    })
  )

  it.effect("is logged again after the interval, or after many other clients have displaced it", () =>
    Effect.gen(function* () {
      const { entries, refuse } = yield* makeRefusals
      yield* refuse("payments")
      yield* TestClock.adjust(serverLimits.refusalLogMs)
      yield* refuse("payments")
      assert.lengthOf(entries, 2)
      for (let client = 0; client < serverLimits.refusedClientsMax; client++) yield* refuse(`client-${client}`)
      yield* refuse("payments")
      assert.lengthOf(entries, 3 + serverLimits.refusedClientsMax)
    })
  )
})

describe("a reader of __consumer_offsets", () => {
  it.effect("is named in the log with what to do instead", () =>
    Effect.gen(function* () {
      const agent = makeFetchAgent(1)
      const topicId = "b".repeat(32)
      agent.apply([{ kind: "create-topic", topicId, name: "__consumer_offsets", partitions: 1, configs: [] }])
      const logs = new LogCollector()
      const topics = [{ topicId, partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1_000 }] }]
      for (let attempt = 0; attempt < 3; attempt++) {
        const asked = agent.dispatch(fetchFrame({ sessionId: 0, sessionEpoch: -1, topics }))
        const answer = readAnswer(yield* Effect.provide(asked, logs.layer))
        const { errorCode } = answer.responses[0]!.partitions[0]!
        assert.strictEqual(errorCode, errorCodes.TOPIC_AUTHORIZATION_FAILED)
      }
      assert.lengthOf(logs.entries, 1)
      assert.match(logs.lines().join(), /fetch\.internal_topic_refused.*"clientId":"test".*lag of consumer groups/)
    })
  )
})
