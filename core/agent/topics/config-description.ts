/** Describes configs for DescribeConfigs and CreateTopics [pure]: every config of a resource, with its value and its source. */
import {
  type BrokerConfig,
  brokerSynonyms,
  type ConfigSource,
  type ConfigSynonym,
  type DynamicConfigs,
  groupSynonyms
} from "#core/config/broker-config.ts"
import { CONFIG_TYPE_IDS, type ConfigDefinition, type ConfigType, shownValue } from "#core/config/config-definition.ts"
import { GROUP_CONFIGS } from "#core/config/group-config.ts"
import { AUTO_INLINE_CONFIG } from "#core/config/inline-config.ts"
import { INLINE_CONFIG, isInlineValue } from "#core/model/topic-placement.ts"
import { type Settings } from "#core/config/settings.ts"
import { MERIDIAN_TOPIC_CONFIGS, TOPIC_CONFIGS } from "#core/config/topic-config.ts"

export type ConfigDescription = Readonly<ReturnType<typeof describe>>

/** Kafka's ids of config sources. */
export const SOURCE_IDS: Readonly<Record<ConfigSource, number>> = {
  topic: 1,
  broker: 2,
  cluster: 3,
  static: 4,
  default: 5,
  group: 8
}

/**
 * Describes the topic configs in `names`, or all of them if `names` is null. Meridian's own configs are marked read-only,
 * although they can be altered. MirrorMaker 2 then omits them when it creates the topic in Kafka, which would refuse it.
 */
export const describeTopicConfigs = (
  configs: ReadonlyMap<string, string>,
  dynamic: DynamicConfigs,
  names: ReadonlyArray<string> | null
): ReadonlyArray<ConfigDescription> =>
  named([...TOPIC_CONFIGS, ...reportedOwnConfigs(configs, dynamic)], names).map((config) => {
    const { name, brokerName } = config
    const byDefault = brokerName === undefined ? [] : brokerSynonyms(brokerName, dynamic)
    const described = describe(config, withOwn({ name, source: "topic" }, configs, byDefault), config.defaultValue)
    return name.startsWith("meridian.") ? { ...described, readOnly: true } : described
  })

/**
 * A cluster's opt-out from inline writes appears as each topic's default, so that a mirror finds it without a permission
 * on the cluster. Tools do not copy defaults to Kafka.
 */
const reportedOwnConfigs = (configs: ReadonlyMap<string, string>, { cluster }: DynamicConfigs) => {
  const hasOptedOut = !isInlineValue(cluster.get(AUTO_INLINE_CONFIG) ?? "true")
  return MERIDIAN_TOPIC_CONFIGS.filter(({ name }) => configs.has(name) || (hasOptedOut && name === INLINE_CONFIG))
}

export const describeGroupConfigs = (
  configs: ReadonlyMap<string, string>,
  { dynamic, settings }: { readonly dynamic: DynamicConfigs; readonly settings: Settings },
  names: ReadonlyArray<string> | null
): ReadonlyArray<ConfigDescription> =>
  named(GROUP_CONFIGS, names).map((config) => {
    const synonyms = withOwn({ name: config.name, source: "group" }, configs, groupSynonyms(config, dynamic, settings))
    return describe(config, synonyms, config.defaultValue)
  })

/** Describes the configs of one agent or of the whole cluster. */
export const describeBrokerConfigs = (
  configs: ReadonlyArray<BrokerConfig>,
  names: ReadonlyArray<string> | null
): ReadonlyArray<ConfigDescription> =>
  named(configs, names).map((config) => ({
    ...describe(config, config.synonyms, null),
    readOnly: config.isReadOnly
  }))

/**
 * Returns Kafka's defaults for a client metrics subscription. Meridian has no subscriptions, because it does not
 * collect client metrics.
 */
export const describeClientMetrics = (names: ReadonlyArray<string> | null): ReadonlyArray<ConfigDescription> =>
  named(CLIENT_METRICS_CONFIGS, names).map((config) => describe(config, [], config.defaultValue))

const CLIENT_METRICS_CONFIGS: ReadonlyArray<ConfigDefinition> = [
  { name: "interval.ms", type: "int", defaultValue: "300000", doc: "Metrics push interval in milliseconds" },
  { name: "match", type: "list", defaultValue: "", doc: "Client match criteria" },
  { name: "metrics", type: "list", defaultValue: "", doc: "Telemetry metric name prefix list" }
]

const named = <C extends { readonly name: string }>(
  configs: ReadonlyArray<C>,
  names: ReadonlyArray<string> | null
): ReadonlyArray<C> => (names === null ? configs : configs.filter(({ name }) => names.includes(name)))

const withOwn = (
  { name, source }: { readonly name: string; readonly source: ConfigSource },
  configs: ReadonlyMap<string, string>,
  byDefault: ReadonlyArray<ConfigSynonym>
): ReadonlyArray<ConfigSynonym> => {
  const value = configs.get(name)
  return value === undefined ? byDefault : [{ name, value, source }, ...byDefault]
}

/** Describes one config. The first of its synonyms has the effective value. */
const describe = (
  { name, type, doc }: { readonly name: string; readonly type: ConfigType; readonly doc: string },
  synonyms: ReadonlyArray<ConfigSynonym>,
  defaultValue: string | null
) => {
  const value = synonyms[0]?.value ?? defaultValue
  const isSensitive = type === "password"
  const shown = value === null || isSensitive ? null : shownValue(type, value)
  return {
    name,
    value: shown,
    readOnly: false,
    configSource: SOURCE_IDS[synonyms[0]?.source ?? "default"],
    isSensitive,
    synonyms: synonyms.map((synonym, index) => ({
      name: synonym.name,
      value: index === 0 || isSensitive ? shown : synonym.value,
      source: SOURCE_IDS[synonym.source]
    })),
    configType: CONFIG_TYPE_IDS[type],
    documentation: doc
  }
}
