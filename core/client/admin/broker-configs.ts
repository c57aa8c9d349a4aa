/** Reads the configs and the features of a cluster's brokers. It works with brokers since Kafka 0.11. */
import { Effect } from "effect"
import { DescribeConfigs, RESOURCE_TYPES } from "#core/protocol/api/32-describe-configs.ts"
import { type ResponseOf } from "#core/protocol/schema.ts"
import { type Cluster, type ClusterError } from "../cluster.ts"
import { API_VERSIONS_REQUEST } from "../connection.ts"
import { checkErrorCode, retrying, unavailable, atAnyBroker } from "../leaders.ts"

interface BrokerConfigValue {
  readonly name: string
  /** Null if the config has no value, or if the broker hides it. Kafka hides the values of names that it does not know. */
  readonly value: string | null
  /** Whether the config is set, and not to the broker's default. */
  readonly isChosen: boolean
}

export type BrokerConfigs = ReadonlyArray<BrokerConfigValue>

const SOURCE_DEFAULT = 5

/** Returns the configs of each broker, because static configs and overrides can differ between them. */
export const describeBrokers = (
  cluster: Cluster,
  timeoutMs: number
): Effect.Effect<ReadonlyArray<BrokerConfigs>, ClusterError> => {
  const operation = "DescribeConfigs of a broker"
  return retrying(cluster, { operation, timeoutMs }, ({ brokers }) =>
    Effect.forEach(
      brokers,
      Effect.fnUntraced(function* ([nodeId, address]) {
        const resources = [{ resourceType: RESOURCE_TYPES.broker, resourceName: `${nodeId}`, configurationKeys: null }]
        const body = (version: number) => ({ resources, includeSynonyms: version > 0 })
        const [result] = (yield* cluster.request(address, { api: DescribeConfigs, body })).results
        if (result === undefined) return yield* unavailable(operation, "the response lacks the broker")
        yield* checkErrorCode(result.errorCode, operation)
        return result.configs.map(valueOf)
      }),
      { concurrency: "unbounded" }
    )
  )
}

type Described = ResponseOf<typeof DescribeConfigs>["results"][number]["configs"][number]

const valueOf = ({ name, value, isSensitive, isDefault, configSource, synonyms }: Described): BrokerConfigValue => {
  const byDefault = synonyms.find((each) => each.source === SOURCE_DEFAULT && each.name === name)
  const isSet = !isDefault && configSource !== SOURCE_DEFAULT
  return { name, value, isChosen: isSet && (value === null ? isSensitive : value !== byDefault?.value) }
}

/** Returns the levels of the cluster's enabled features. Kafka has none before 2.7. */
export const describeFeatures = (
  cluster: Cluster,
  timeoutMs: number
): Effect.Effect<ReadonlyMap<string, number>, ClusterError> =>
  atAnyBroker(cluster, API_VERSIONS_REQUEST, timeoutMs, (response) => [response]).pipe(
    Effect.map(({ finalizedFeatures }) => new Map(finalizedFeatures.map((each) => [each.name, each.maxVersionLevel])))
  )
