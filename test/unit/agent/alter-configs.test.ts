/** Goal: a config that older agents would ignore cannot be set during an upgrade. Method: a validation over a log state. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { alterResources } from "#core/agent/topics/alter-configs.ts"
import { defaultSettings } from "#core/config/settings.ts"
import { RESOURCE_TYPES } from "#core/protocol/api/32-describe-configs.ts"
import { errorName } from "#core/protocol/error-codes.ts"
import { stateWithTopic } from "../log/log-builders.ts"

const validate = (formatLevel: number, name: string, value: string) => {
  const log = { state: Object.assign(stateWithTopic(), { formatLevel }), barrier: Effect.void, ownBarrier: Effect.void }
  const alteration = {
    resourceType: RESOURCE_TYPES.broker,
    resourceName: "",
    values: [{ name, value }],
    change: () => new Map([[name, value]])
  }
  return Effect.map(
    alterResources({ log, settings: defaultSettings }, { authorize: () => true }, [alteration], { validateOnly: true }),
    ({ responses }) => errorName(responses[0].errorCode)
  )
}

it.effect("the limits for clients need format level 7", () =>
  Effect.gen(function* () {
    const LOCK = "group.share.max.record.lock.duration.ms"
    assert.equal(yield* validate(6, LOCK, "900000"), "INVALID_REQUEST")
    assert.equal(yield* validate(7, LOCK, "900000"), "NONE")
    assert.equal(yield* validate(6, "log.retention.ms", "900000"), "NONE")
  })
)
