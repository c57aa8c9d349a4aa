/**
 * Goal: a request for very many offsets does not block others. Method: the handler over a log state in memory.
 */
import { assert, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { vi } from "vitest"
import { type AgentServices } from "#core/agent/handler.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { offsetFetch } from "#core/agent/handlers/09-offset-fetch.ts"
import { type OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { type ResponseInput } from "#core/protocol/schema.ts"
import { stateWithTopic } from "../log/log-builders.ts"

it.effect("offsets of many groups are answered in several turns, those of one group in one", () =>
  Effect.gen(function* () {
    const state = stateWithTopic()
    const looked = vi.spyOn(state, "group")
    const fetch = offsetFetch.make({ log: { state, barrier: Effect.void } } as unknown as AgentServices)
    const partitionIndexes = Array.from({ length: 10_000 }, (_, index) => index)
    const groups = ["a", "b", "c"].map((groupId) => ({
      groupId,
      memberId: null,
      memberEpoch: -1,
      topics: [{ name: "orders", partitionIndexes }]
    }))
    const asked = fetch({ groups } as never, { apiVersion: 8 } as RequestContext)
    const fiber = yield* Effect.forkChild(asked, { startImmediately: true })
    assert.deepStrictEqual([...new Set(looked.mock.calls.flat())], ["a"])
    const answer = (yield* Fiber.join(fiber)) as ResponseInput<typeof OffsetFetch>
    assert.deepStrictEqual(
      answer.groups!.map(({ groupId, topics }) => [groupId, topics![0]!.partitions!.length]),
      groups.map(({ groupId }) => [groupId, partitionIndexes.length])
    )
  })
)

it.effect("a response repeats partitions as Kafka does, but at most 100 times", () =>
  Effect.gen(function* () {
    const fetch = offsetFetch.make({
      log: { state: stateWithTopic(), barrier: Effect.void }
    } as unknown as AgentServices)
    const topic = { name: "orders", partitionIndexes: [0, 1, ...Array(1_000).fill(0)] }
    const group = { groupId: "g", memberId: null, memberEpoch: -1, topics: [topic, topic] }
    const { groups } = yield* fetch({ groups: [group, group] } as never, { apiVersion: 8 } as RequestContext)
    const partitions = groups.flatMap(({ topics }) => topics.flatMap((each) => each.partitions))
    assert.deepStrictEqual(
      partitions.map(({ partitionIndex }) => partitionIndex),
      [0, 1, ...Array(100).fill(0)]
    )
  })
)
