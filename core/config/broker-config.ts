/**
 * Defines the broker configs that DescribeConfigs returns, and which of them are dynamic [pure].
 *
 * Static configs are an agent's settings and facts such as its id, under Kafka's name if there is one. Dynamic configs
 * are mostly defaults for topics and groups. As in Kafka, they are set for the whole cluster (broker "") or for one
 * agent. Some configs are stored without any effect, because tools set them (docs/reference/kafka-compatibility.md). Other Kafka
 * configs are not returned.
 */
import { limits } from "#core/model/limits.ts"
import { memoized } from "#core/model/collections/memoized.ts"
import { CLIENT_LIMIT_CONFIGS, clientLimitsProblem } from "./client-limits.ts"
import { type GroupConfig } from "./group-config.ts"
import { INLINE_CLUSTER_CONFIGS } from "./inline-config.ts"
import { DEFAULT_PLACEMENT_DEFINITION } from "./placement-config.ts"
import { TRANSACTION_CONFIGS } from "./transaction-configs.ts"
import { atLeast, configProblem, type ConfigType, type DynamicConfig } from "./config-definition.ts"
import { CONNECTION_CONFIGS, connectionConfigsProblem } from "./connection-limits.ts"
import { KEPT_BROKER_CONFIGS, LISTENER_CONFIGS } from "./kept-broker-configs.ts"
import { configLimits } from "./limits.ts"
import { PRINCIPAL_CONFIGS } from "./principal-limits.ts"
import { configTypeOf } from "./setting.ts"
import { defaultSettings, type Settings, settingByName, settingsTable } from "./settings.ts"
import { MERIDIAN_TOPIC_CONFIGS, TOPIC_CONFIGS } from "./topic-config.ts"
import { isNotUndefined } from "effect/Predicate"

/**
 * The origin of a config value. `broker` and `cluster` are dynamic values for one agent and for all agents. `static` is
 * an explicit setting or a fact about the agent.
 */
export type ConfigSource = "topic" | "group" | "broker" | "cluster" | "static" | "default"

export interface ConfigSynonym {
  readonly name: string
  readonly value: string
  readonly source: ConfigSource
}

export interface BrokerConfig {
  readonly name: string
  readonly type: ConfigType
  readonly doc: string
  readonly isReadOnly: boolean
  /** The values in order of precedence, so the first one applies. The list is empty if the config is not set. */
  readonly synonyms: ReadonlyArray<ConfigSynonym>
}

interface BrokerFacts {
  readonly nodeId: number
  readonly rack: string
  /** The agent's address, for example `PLAINTEXT://host:port`. */
  readonly advertisedListeners: string
  readonly replicationFactor: number
  readonly settings: Settings
}

export interface DynamicConfigs {
  /** The configs set for this agent only. */
  readonly broker: ReadonlyMap<string, string>
  /** The configs set for all agents. */
  readonly cluster: ReadonlyMap<string, string>
}

/** Returns all broker configs, sorted by name. */
export const brokerConfigs = (facts: BrokerFacts, dynamic: DynamicConfigs): ReadonlyArray<BrokerConfig> => {
  const all = [...settingConfigs(facts.settings), ...dynamicConfigs(dynamic, facts.settings), ...agentConfigs(facts)]
  return [...new Map(all.map((config) => [config.name, config])).values()].toSorted((left, right) =>
    left.name < right.name ? -1 : 1
  )
}

/** Returns the dynamic configs that are set for all agents, sorted by name. */
export const clusterConfigs = ({ cluster }: DynamicConfigs): ReadonlyArray<BrokerConfig> =>
  DYNAMIC_CONFIGS.flatMap((config) => {
    const value = cluster.get(config.name)
    return value === undefined
      ? []
      : [{ ...config, isReadOnly: false, synonyms: [{ name: config.name, value, source: "cluster" as const }] }]
  })

/** Returns a setting's explicit value, if any, and then its default. Returns undefined for an unknown setting. */
export const settingSynonyms = (name: string, settings: Settings): ReadonlyArray<ConfigSynonym> | undefined => {
  const setting = settingByName.get(name)
  if (setting === undefined) return undefined
  const [value, defaultValue] = [String(settings[setting.field]), String(setting.defaultValue)]
  const byDefault = { name, value: defaultValue, source: "default" as const }
  return value === defaultValue ? [byDefault] : [{ name, value, source: "static" }, byDefault]
}

/**
 * Returns the values of a dynamic config in order of precedence. If the config is also a setting, `settings` provides
 * its default.
 */
export const brokerSynonyms = (
  name: string,
  { broker, cluster }: DynamicConfigs,
  settings?: Settings
): ReadonlyArray<ConfigSynonym> => {
  const synonyms: Array<ConfigSynonym> = []
  const own = broker.get(name)
  if (own !== undefined) synonyms.push({ name, value: own, source: "broker" })
  const common = cluster.get(name)
  if (common !== undefined) synonyms.push({ name, value: common, source: "cluster" })
  const written = settings === undefined ? undefined : settingSynonyms(name, settings)
  if (written !== undefined) return [...synonyms, ...written]
  const { defaultValue, behind } = dynamicConfigByName.get(name)!
  if (defaultValue !== undefined) synonyms.push({ name, value: defaultValue, source: "default" })
  else if (behind !== undefined && synonyms.length > 0) synonyms.push({ ...behind, source: "default" })
  return synonyms
}

/**
 * Returns the fallback values of a group config, in order of precedence. Configs of a single agent are ignored, because
 * any agent may become the coordinator.
 */
export const groupSynonyms = (
  { name, brokerName = name, defaultValue }: GroupConfig,
  { cluster }: DynamicConfigs,
  settings: Settings
): ReadonlyArray<ConfigSynonym> =>
  dynamicConfigByName.has(brokerName)
    ? brokerSynonyms(brokerName, { cluster, broker: new Map() }, settings)
    : [{ name: brokerName, value: defaultValue, source: "default" }]

/**
 * Validates all dynamic configs of one broker or of the cluster, in the same order as Kafka. Unlike Kafka, it rejects
 * unknown names, because there are no plugins that could use them.
 */
export const brokerConfigsProblem = (
  configs: ReadonlyMap<string, string>,
  scope: "cluster" | "broker",
  settings: Settings = defaultSettings
): string | undefined => {
  const names = [...configs.keys()]
  const refuse = (problem: string, isRefused: (name: string) => boolean): string | undefined => {
    const refused = names.filter(isRefused)
    return refused.length === 0 ? undefined : `${problem}: [${refused.join(", ")}]`
  }
  return (
    refuse(
      "Cannot update these configs dynamically",
      (name) => !dynamicConfigByName.has(name) && !LISTENER_CONFIGS.has(name)
    ) ??
    refuse("These security configs can be dynamically updated only per-listener using the listener prefix", (name) =>
      LISTENER_CONFIGS.has(name)
    ) ??
    [...configs].map(([name, value]) => configProblem(dynamicConfigByName.get(name)!, value)).find(isNotUndefined) ??
    connectionConfigsProblem(configs) ??
    clientLimitsProblem(configs, settings) ??
    refuse(
      "Cannot update these configs at default cluster level, broker id must be specified",
      (name) => scope === "cluster" && dynamicConfigByName.get(name)!.scope === "broker"
    ) ??
    refuse(
      "These configs apply to the whole cluster, so set them without a broker id (--entity-default)",
      (name) => scope === "broker" && dynamicConfigByName.get(name)!.scope === "cluster"
    )
  )
}

const merged = memoized((cluster: ReadonlyMap<string, string>) =>
  memoized((broker: ReadonlyMap<string, string>) => new Map([...cluster, ...broker]))
)

/** Overlays the agent's own configs on the cluster's. The same two input maps always return the same map object. */
export const effectiveBrokerConfigs = ({ broker, cluster }: DynamicConfigs): ReadonlyMap<string, string> =>
  broker.size === 0 ? cluster : merged(cluster)(broker)

const PRODUCER_ID_EXPIRATION = "producer.id.expiration.ms"

/**
 * Returns `producer.id.expiration.ms`. It reads only the cluster-wide value, because all agents must expire the same
 * producers at the same log entry.
 */
export const producerExpirationMsOf = (cluster: ReadonlyMap<string, string>): number =>
  Number(cluster.get(PRODUCER_ID_EXPIRATION) ?? configLimits.producerIdExpirationMs)

const topicDefaults: ReadonlyArray<DynamicConfig> = [...TOPIC_CONFIGS, ...MERIDIAN_TOPIC_CONFIGS].flatMap((config) => {
  const { name, brokerName, behind, defaultValue, doc, ...rest } = config
  if (brokerName === undefined) return []
  const value = behind === undefined ? { defaultValue } : { behind }
  return [{ ...rest, ...value, name: brokerName, doc: `The default for the topic config ${name}. ${doc}` }]
})

/** All dynamic broker configs, sorted by name. */
export const DYNAMIC_CONFIGS: ReadonlyArray<DynamicConfig> = [
  ...topicDefaults,
  {
    name: "group.consumer.assignment.interval.ms",
    type: "int" as const,
    defaultValue: "1000",
    check: atLeast(0),
    doc: "The default for the group config consumer.assignment.interval.ms."
  },
  ...CLIENT_LIMIT_CONFIGS,
  ...CONNECTION_CONFIGS,
  ...PRINCIPAL_CONFIGS,
  ...TRANSACTION_CONFIGS,
  DEFAULT_PLACEMENT_DEFINITION,
  ...INLINE_CLUSTER_CONFIGS,
  {
    name: PRODUCER_ID_EXPIRATION,
    type: "int" as const,
    defaultValue: String(configLimits.producerIdExpirationMs),
    check: atLeast(1),
    doc: "How long the cluster keeps the state of an idle producer."
  },
  ...KEPT_BROKER_CONFIGS
].toSorted((left, right) => (left.name < right.name ? -1 : 1))

export const dynamicConfigByName: ReadonlyMap<string, DynamicConfig> = new Map(
  DYNAMIC_CONFIGS.map((config) => [config.name, config])
)

const NOTHING_STORED: DynamicConfigs = { broker: new Map(), cluster: new Map() }

/**
 * Lists the dynamic configs. A config that has no effect is listed only if it is set. For a security config that has no
 * effect, the list shows the agent's actual setting or default instead of the stored value. The stored value would
 * suggest to an auditor a protection that does not exist.
 */
const dynamicConfigs = (dynamic: DynamicConfigs, settings: Settings): ReadonlyArray<BrokerConfig> =>
  DYNAMIC_CONFIGS.flatMap(({ name, type, doc, isSecurity }) => {
    const stored = brokerSynonyms(name, dynamic, settings)
    if (KEPT.has(name) && stored.every(({ source }) => source === "default")) return []
    const synonyms = isSecurity ? brokerSynonyms(name, NOTHING_STORED, settings) : stored
    return [{ name, type, doc, isReadOnly: false, synonyms }]
  })

const KEPT: ReadonlySet<string> = new Set(KEPT_BROKER_CONFIGS.map(({ name }) => name))

/** Tools enable their ACL features only if the broker reports an authorizer class. */
const STANDARD_AUTHORIZER = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

const agentConfigs = (facts: BrokerFacts): ReadonlyArray<BrokerConfig> => [
  fixed("node.id", facts.nodeId, "The agent's id, which is derived from its name."),
  fixed("broker.id", facts.nodeId, "The agent's id, which is derived from its name."),
  fixed("broker.rack", facts.rack, "The agent's zone."),
  fixed("advertised.listeners", facts.advertisedListeners, "The addresses advertised to clients."),
  fixed("default.replication.factor", facts.replicationFactor, "The replication factor that topics report."),
  facts.settings.aclMode === "off"
    ? fixed("authorizer.class.name", "", "ACLs are not enforced.", "default")
    : fixed("authorizer.class.name", STANDARD_AUTHORIZER, "ACLs have the same semantics as in this Kafka class."),
  fixed(
    "producer.id.block.size",
    limits.producerIdBlock,
    "The number of producer ids that an agent reserves at a time.",
    "default"
  )
]

const settingConfigs = (settings: Settings): ReadonlyArray<BrokerConfig> =>
  settingsTable.map((setting) => ({
    name: setting.name,
    type: configTypeOf(setting),
    doc: setting.doc,
    isReadOnly: true,
    synonyms: settingSynonyms(setting.name, settings)!
  }))

const fixed = (name: string, value: string | number, doc: string, source: ConfigSource = "static"): BrokerConfig => {
  const type = typeof value === "number" ? "int" : "string"
  return { name, type, doc, isReadOnly: true, synonyms: [{ name, value: String(value), source }] }
}
