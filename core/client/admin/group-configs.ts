/** Reads and sets the configs of a group. It works with brokers since Kafka 4.0. */
import { Effect } from "effect"
import { DescribeConfigs } from "#core/protocol/api/32-describe-configs.ts"
import { IncrementalAlterConfigs } from "#core/protocol/api/44-incremental-alter-configs.ts"
import { type Cluster, type ClusterError } from "../cluster.ts"
import { checkErrorCode, retrying, unavailable } from "../leaders.ts"

export interface GroupConfigValue {
  /** Null if the config has no value, or if the broker does not reveal it. */
  readonly value: string | null
  /** False if the value comes from the cluster's configs or defaults. */
  readonly isOwn: boolean
}

const GROUP = 32
const SOURCE_GROUP = 8
const SET = 0
const NO_RESULT = "the response does not contain the group"

export const fetchGroupConfigs = (
  cluster: Cluster,
  groupId: string,
  timeoutMs: number
): Effect.Effect<ReadonlyMap<string, GroupConfigValue>, ClusterError> => {
  const operation = DescribeConfigs.name
  const body = { resources: [{ resourceType: GROUP, resourceName: groupId, configurationKeys: null }] }
  return retrying(
    cluster,
    { operation, timeoutMs },
    Effect.fnUntraced(function* ({ from }) {
      const [result] = (yield* cluster.request(from, { api: DescribeConfigs, versionMin: 1, body })).results
      if (result === undefined) return yield* unavailable(operation, NO_RESULT)
      yield* checkErrorCode(result.errorCode, operation)
      return new Map(
        result.configs.map(({ name, value, configSource }) => [name, { value, isOwn: configSource === SOURCE_GROUP }])
      )
    })
  )
}

/** The group's other configs stay as they are. */
export const setGroupConfig = (
  cluster: Cluster,
  { groupId, name, value }: { readonly groupId: string; readonly name: string; readonly value: string },
  timeoutMs: number
): Effect.Effect<void, ClusterError> => {
  const operation = IncrementalAlterConfigs.name
  const configs = [{ name, value, configOperation: SET }]
  const body = { resources: [{ resourceType: GROUP, resourceName: groupId, configs }], validateOnly: false }
  return retrying(cluster, { operation, timeoutMs }, ({ from }) =>
    Effect.flatMap(cluster.request(from, { api: IncrementalAlterConfigs, body }), ({ responses: [result] }) =>
      result === undefined
        ? Effect.fail(unavailable(operation, NO_RESULT))
        : checkErrorCode(result.errorCode, operation)
    )
  )
}
