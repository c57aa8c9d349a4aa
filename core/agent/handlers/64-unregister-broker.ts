/**
 * UnregisterBroker (key 64), v0 (KIP-500).
 *
 * An agent is unregistered automatically: at once when it is stopped, or otherwise when it has not renewed its
 * membership for `membership.ttl.ms`. A live agent cannot be removed.
 */
import { Effect } from "effect"
import { UnregisterBroker } from "#core/protocol/api/64-unregister-broker.ts"
import { defineHandler, onCluster } from "../handler.ts"
import { errorCodes, refusal } from "#core/protocol/error-codes.ts"

const PERMISSION = onCluster<typeof UnregisterBroker>("Alter", (denial) => denial)

export const unregisterBroker = defineHandler(UnregisterBroker, PERMISSION, ({ cluster }) =>
  Effect.fnUntraced(function* ({ brokerId }, { listener }) {
    return cluster.brokers(listener).some(({ nodeId }) => nodeId === brokerId)
      ? refusal(errorCodes.POLICY_VIOLATION, `agent ${brokerId} is running: stop it, and it unregisters automatically`)
      : refusal(errorCodes.BROKER_ID_NOT_REGISTERED, `Broker ID ${brokerId} is not currently registered`)
  })
)
