/**
 * Goal: a client cannot give a mirror topic a partition that its source lacks.
 * Method: a rollback reaches the log after the agent has validated a CreatePartitions request for a promoted topic.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { type AgentServices } from "#core/agent/handler.ts"
import { createPartitions } from "#core/agent/handlers/37-create-partitions.ts"
import { encodePromotion, ownershipOf, promotionResourceOf } from "#core/log/features/ownership/topic-ownership.ts"
import { type Command } from "#core/log/format/command.ts"
import { type Configs } from "#core/log/format/resource.ts"
import { sortedConfigs } from "#core/log/state/resource-configs.ts"
import { MIRROR_CONFIG, MIRROR_HOLD_CONFIG, MIRROR_RESUMED_CONFIG } from "#core/model/mirror-config.ts"
import { type CreatePartitions } from "#core/protocol/api/37-create-partitions.ts"
import { errorName } from "#core/protocol/error-codes.ts"
import { type ResponseInput } from "#core/protocol/schema.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { stateWithTransactions } from "../log/features/transactions/transaction-driver.ts"
import { createTopicOf, settle, TOPIC } from "../log/log-builders.ts"

const PROMOTION = encodePromotion({
  topicId: TOPIC,
  mirror: "old",
  topic: "orders",
  sourceTopic: "orders",
  sourceTopicId: "id",
  term: 0,
  isFedBack: true,
  offsets: [0, 0],
  sourceOffsets: [0, 0],
  aborted: [0, 0]
})

const INITIAL = createTopicOf("orders").configs

const configure = (...after: Configs): Command => ({
  kind: "configure-topics",
  changes: [{ topicId: TOPIC, before: INITIAL, after }]
})

const rollBackAt = (offsets: string) => configure([MIRROR_CONFIG, "old"], [MIRROR_RESUMED_CONFIG, offsets])

const HOLD = configure([MIRROR_HOLD_CONFIG, "1 first"])
const GROWTH: Command = { kind: "create-partitions", topicId: TOPIC, partitions: 3, mayBeDone: false }

describe("a request for a third partition of a promoted topic", () => {
  it.effect.each([
    { name: "a rollback", owner: "mirrored", earlier: [rollBackAt("0,0")], error: "POLICY_VIOLATION", count: 2 },
    { name: "a hold", owner: "returning", earlier: [HOLD], error: "NONE", count: 3 },
    { name: "its first delivery and a hold", owner: "returning", earlier: [GROWTH, HOLD], error: "NONE", count: 3 },
    { name: "an equal request", owner: "local", earlier: [GROWTH], error: "INVALID_PARTITIONS", count: 3 },
    {
      name: "its first delivery and a rollback",
      owner: "mirrored",
      earlier: [GROWTH, rollBackAt("0,0,0")],
      error: "NONE",
      count: 3
    }
  ])("gets $error after $name", ({ earlier, error, count, owner }) =>
    Effect.gen(function* () {
      const state = stateWithTransactions()
      const resource = promotionResourceOf(TOPIC)
      settle(state, [{ kind: "configure", resource, before: [], after: sortedConfigs(PROMOTION) }])
      const unread = [...earlier]
      const submit = (command: Command) => Effect.sync(() => settle(state, [...unread.splice(0), command]).at(-1))
      const services = { log: { state, barrier: Effect.void, submit } } as unknown as AgentServices
      const request = {
        topics: [{ name: "orders", count: 3, assignments: null }],
        timeoutMs: 1_000,
        validateOnly: false
      }
      const response = yield* createPartitions.make(services)(request, { apiVersion: 3 } as RequestContext)
      assert.equal(errorName((response as ResponseInput<typeof CreatePartitions>).results[0]!.errorCode), error)
      assert.lengthOf(state.topicById(TOPIC)!.partitions, count)
      assert.equal(ownershipOf(state.topicById(TOPIC)!).kind, owner)
    })
  )
})
