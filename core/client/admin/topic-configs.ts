/** Reads the configs of topics. It works with brokers since Kafka 0.11. */
import { Effect } from "effect"
import { DescribeConfigs, RESOURCE_TYPES } from "#core/protocol/api/32-describe-configs.ts"
import { type ResponseOf } from "#core/protocol/schema.ts"
import { changedError, type Cluster, type ClusterError } from "../cluster.ts"
import { refusalOf, atAnyBroker } from "../leaders.ts"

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

const SOURCE_TOPIC = 1
/** Version 0, the only one in Kafka 0.11 and 1.0, reports only whether a value is the default. */
const NO_SOURCE = -1

/** Fetches the configs of all these topics in one request. `configurationKeys` selects some configs. */
export const topicConfigs = (
  cluster: Cluster,
  topics: ReadonlyArray<string>,
  timeoutMs: number,
  configurationKeys: ReadonlyArray<string> | null = null
): Effect.Effect<TopicConfigs, ClusterError> => {
  const resourceType = RESOURCE_TYPES.topic
  const body = { resources: topics.map((resourceName) => ({ resourceType, resourceName, configurationKeys })) }
  return atAnyBroker(cluster, { api: DescribeConfigs, body, items: topics.length }, timeoutMs).pipe(
    Effect.map(({ results }) => new Map(results.map((result) => [result.resourceName, configsOrError(result)])))
  )
}

type Described = ResponseOf<typeof DescribeConfigs>["results"][number]

const configOf = (config: Described["configs"][number]): TopicConfig => {
  const isOfTopic = config.configSource === NO_SOURCE ? !config.isDefault : config.configSource === SOURCE_TOPIC
  return { name: config.name, value: config.value, from: isOfTopic ? "topic" : "cluster" }
}

const configsOrError = (result: Described): ReadonlyArray<TopicConfig> | ClusterError => {
  const refusal = refusalOf(result.errorCode, `DescribeConfigs of ${result.resourceName}`)
  if (refusal === undefined) return result.configs.map(configOf)
  return result.errorMessage ? changedError(refusal, { cause: result.errorMessage }) : refusal
}
