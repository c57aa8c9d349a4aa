/**
 * DescribeCluster (key 60), v0-2 (KIP-700).
 *
 * Returns the agents that this listener's clients should use. v1 adds an endpoint type, of which only brokers (1) are
 * supported. v2 adds fenced brokers, which are never returned.
 */
import { Effect } from "effect"
import { DescribeCluster } from "#core/protocol/api/60-describe-cluster.ts"
import { uuidToBase64, UUID_ZERO } from "#core/model/uuid.ts"
import { defineHandler, OPEN } from "../handler.ts"
import { DONE, errorCodes } from "#core/protocol/error-codes.ts"
import { AUTHORIZED_OPERATIONS_UNKNOWN } from "#core/security/rules/operation-set.ts"
import { clusterOperationsOf } from "#core/security/requests/access-checks.ts"

const ENDPOINT_BROKERS = 1
const ENDPOINT_CONTROLLERS = 2

export const describeCluster = defineHandler(DescribeCluster, OPEN, ({ cluster, log }) =>
  Effect.fnUntraced(function* ({ endpointType, includeClusterAuthorizedOperations }, { apiVersion, listener }, access) {
    const base = { endpointType: ENDPOINT_BROKERS, clusterAuthorizedOperations: AUTHORIZED_OPERATIONS_UNKNOWN }
    if (apiVersion >= 1 && endpointType !== ENDPOINT_BROKERS) {
      const isController = endpointType === ENDPOINT_CONTROLLERS
      const errorCode = isController ? errorCodes.MISMATCHED_ENDPOINT_TYPE : errorCodes.UNSUPPORTED_ENDPOINT_TYPE
      const errorMessage = `endpoint type ${endpointType} is not served here: use 1 (brokers)`
      return { ...base, errorCode, errorMessage, clusterId: "", controllerId: -1, brokers: [] }
    }
    const brokers = cluster.brokers(listener)
    return {
      ...base,
      ...DONE,
      ...(includeClusterAuthorizedOperations && { clusterAuthorizedOperations: clusterOperationsOf(access) }),
      clusterId: uuidToBase64(log.state.clusterId ?? UUID_ZERO),
      controllerId: cluster.leaderOf(listener, "controller", 0).nodeId,
      brokers: brokers.map(({ nodeId, host, port, rack }) => ({ brokerId: nodeId, host, port, rack, isFenced: false }))
    }
  })
)
