/**
 * Goal: a request for the configs of many resources does not block the agent.
 * Method: the handler over a log state, beside a fiber that counts its turns.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { type AgentServices } from "#core/agent/handler.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { describeConfigs } from "#core/agent/handlers/32-describe-configs.ts"
import { defaultSettings } from "#core/config/settings.ts"
import { type DescribeConfigs, RESOURCE_TYPES } from "#core/protocol/api/32-describe-configs.ts"
import { type ResponseInput } from "#core/protocol/schema.ts"
import { stateWithTopic } from "../log/log-builders.ts"

describe("configs of many resources", () => {
  it.effect("are described in many turns of the event loop", () =>
    Effect.gen(function* () {
      const services = {
        log: { state: stateWithTopic(), barrier: Effect.void },
        cluster: { selfNodeId: 1 },
        settings: defaultSettings
      } as unknown as AgentServices
      const resources = Array.from({ length: 2_000 }, (_, n) => ({
        resourceType: RESOURCE_TYPES.group,
        resourceName: `g-${n}`,
        configurationKeys: null
      }))
      let turns = 0
      const others = yield* Effect.forkChild(
        Effect.forever(
          Effect.andThen(
            Effect.yieldNow,
            Effect.sync(() => void (turns += 1))
          )
        )
      )
      const request = { resources, includeSynonyms: true, includeDocumentation: true }
      const context = { apiVersion: 4, listener: "kafka" } as unknown as RequestContext
      const answer = yield* describeConfigs.make(services)(request, context)
      yield* Fiber.interrupt(others)
      assert.lengthOf((answer as ResponseInput<typeof DescribeConfigs>).results, resources.length)
      assert.isAtLeast(turns, 5)
    })
  )
})
