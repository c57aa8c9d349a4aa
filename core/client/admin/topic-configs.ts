/** Reads the configs of topics. It works with brokers since Kafka 0.11. */
import { Effect } from "effect"
import { DescribeConfigs } from "#core/protocol/api/32-describe-configs.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { api, array, bool, int16, int32, int8, type ResponseOf, string } from "#core/protocol/schema.ts"
import { isUnsupportedVersion } from "../client-error.ts"
import { changedError, type Cluster, type ClusterError } from "../cluster.ts"
import { refusalOf, retrying } from "../leaders.ts"

export interface TopicConfig {
  readonly name: string
  /** Null if the broker does not reveal the value. */
  readonly value: string | null
  /**
   * `topic` means that the config is set on this topic. Otherwise the value comes from the cluster's configs or
   * defaults.
   */
  readonly from: "topic" | "cluster"
}

/** The configs by topic name. A topic that cannot be described has an error instead of its configs. */
export type TopicConfigs = ReadonlyMap<string, ReadonlyArray<TopicConfig> | ClusterError>

const TOPIC = 2
const SOURCE_TOPIC = 1

/** Fetches the configs of all these topics in one request. `configurationKeys` selects some configs. */
export const topicConfigs = (
  cluster: Cluster,
  topics: ReadonlyArray<string>,
  timeoutMs: number,
  configurationKeys: ReadonlyArray<string> | null = null
): Effect.Effect<TopicConfigs, ClusterError> => {
  const operation = "DescribeConfigs"
  const items = topics.length
  const body = {
    resources: topics.map((resourceName) => ({ resourceType: TOPIC, resourceName, configurationKeys }))
  }
  return retrying(cluster, { operation, timeoutMs }, ({ from }) =>
    Effect.catchIf(cluster.request(from, { api: DescribeConfigs, body, items }), isUnsupportedVersion, () =>
      cluster.request(from, { api: OldDescribeConfigs, body, items })
    )
  ).pipe(Effect.map(({ results }) => new Map(results.map((result) => [result.resourceName, configsOrError(result)]))))
}

type Described = ResponseOf<typeof DescribeConfigs | typeof OldDescribeConfigs>["results"][number]

const configOf = (config: Described["configs"][number]): TopicConfig => {
  const isOfTopic = "configSource" in config ? config.configSource === SOURCE_TOPIC : !config.isDefault
  return { name: config.name, value: config.value, from: isOfTopic ? "topic" : "cluster" }
}

const configsOrError = (result: Described): ReadonlyArray<TopicConfig> | ClusterError => {
  const refusal = refusalOf(result.errorCode, `DescribeConfigs of ${result.resourceName}`)
  if (refusal === undefined) return result.configs.map(configOf)
  const { errorMessage, errorCode } = result
  return errorCode === errorCodes.NONE || !errorMessage ? refusal : changedError(refusal, { cause: errorMessage })
}

/**
 * DescribeConfigs (key 32) v0, the only version in Kafka 0.11 and 1.0. Our main definition of this API starts at v1,
 * which is also the oldest version that Kafka 4.0 and later support.
 *
 *     request  => [resources]
 *       resources => resource_type resource_name [configuration_keys]        null: all keys
 *     response => throttle_time_ms [results]
 *       results => error_code error_message resource_type resource_name [configs]
 *         configs => name value read_only is_default is_sensitive
 */
export const OldDescribeConfigs = api({
  key: 32,
  name: "DescribeConfigs",
  versions: "0-0",
  flexible: "none",
  request: { resources: DescribeConfigs.request.fields.resources },
  response: {
    throttleTimeMs: int32({ default: 0 }),
    results: array({
      errorCode: int16(),
      errorMessage: string({ nullable: true }),
      resourceType: int8(),
      resourceName: string(),
      configs: array({
        name: string(),
        value: string({ nullable: true }),
        readOnly: bool(),
        isDefault: bool(),
        isSensitive: bool()
      })
    })
  }
})
