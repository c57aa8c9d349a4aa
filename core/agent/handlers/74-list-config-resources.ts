/**
 * ListConfigResources (key 74), v0-1 (KIP-1142).
 *
 * Lists the resources that have configs: all topics and brokers, and the groups whose configs were changed. v0 requests
 * only client metrics subscriptions, of which there are none. There are no broker loggers either.
 */
import { Effect } from "effect"
import { ListConfigResources } from "#core/protocol/api/74-list-config-resources.ts"
import { type ResponseInput } from "#core/protocol/schema.ts"
import { defineHandler, onCluster } from "../handler.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { ERROR_UNCONFIRMED } from "#core/log/kafka-error.ts"
import { RESOURCE_TYPES } from "#core/protocol/api/32-describe-configs.ts"
import { confirmState } from "#core/server/topic-lookup.ts"

type Listed = ResponseInput<typeof ListConfigResources>["configResources"][number]

const ALL_TYPES: ReadonlyArray<number> = Object.values(RESOURCE_TYPES)

const refused = (errorCode: number) => ({ errorCode, configResources: [] })

const PERMISSION = onCluster<typeof ListConfigResources>("DescribeConfigs", ({ errorCode }) => refused(errorCode))

export const listConfigResources = defineHandler(ListConfigResources, PERMISSION, ({ log, cluster }) =>
  Effect.fnUntraced(function* (request, { apiVersion, listener }) {
    const types = apiVersion === 0 ? [RESOURCE_TYPES.clientMetrics] : request.resourceTypes
    if (types.some((type) => !ALL_TYPES.includes(type))) return refused(errorCodes.UNSUPPORTED_VERSION)
    if ((yield* confirmState(log)) === "unconfirmed") return refused(ERROR_UNCONFIRMED)
    const isRequested = (type: number): boolean => types.length === 0 || types.includes(type)
    const listed = (type: number, names: () => ReadonlyArray<string>): ReadonlyArray<Listed> =>
      isRequested(type) ? names().map((resourceName) => ({ resourceName, resourceType: type })) : []
    const configResources = [
      ...listed(RESOURCE_TYPES.group, () => log.state.configured("group").map(({ name }) => name)),
      ...listed(RESOURCE_TYPES.broker, () => cluster.brokers(listener).map(({ nodeId }) => String(nodeId))),
      ...listed(RESOURCE_TYPES.topic, () => log.state.topics().map(({ name }) => name))
    ]
    return { errorCode: errorCodes.NONE, configResources }
  })
)
