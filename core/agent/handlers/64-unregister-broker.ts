/**
 * UnregisterBroker (key 64), v0 (KIP-500).
 *
 * An agent is unregistered automatically: at once when it is stopped, or otherwise when it has not renewed its
 * membership for `membership.ttl.ms`. A live agent cannot be removed.
 */
import { Effect } from "effect"
import { UnregisterBroker } from "#core/protocol/api/64-unregister-broker.ts"
import { defineHandler, onCluster } from "../handler.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"

const PERMISSION = onCluster<typeof UnregisterBroker>("Alter", (denial) => ({ throttleTimeMs: 0, ...denial }))

export const unregisterBroker = defineHandler(
  UnregisterBroker,
  PERMISSION,
  ({ cluster }) =>
    ({ brokerId }, { listener }) => {
      const isAlive = cluster.brokers(listener).some(({ nodeId }) => nodeId === brokerId)
      return Effect.succeed({
        throttleTimeMs: 0,
        errorCode: isAlive ? errorCodes.POLICY_VIOLATION : errorCodes.BROKER_ID_NOT_REGISTERED,
        errorMessage: isAlive
          ? `agent ${brokerId} is running: stop it, and it unregisters automatically`
          : `Broker ID ${brokerId} is not currently registered`
      })
    }
)
