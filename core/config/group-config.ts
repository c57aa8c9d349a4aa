/**
 * All group configs of Kafka 4.3 [pure].
 *
 * The configs of streams groups are only stored (docs/reference/kafka-compatibility.md).
 */
import {
  brokerSynonyms,
  type ConfigSynonym,
  type DynamicConfigs,
  dynamicConfigByName,
  settingSynonyms
} from "./broker-config.ts"
import { atLeast, type Check, type ConfigDefinition, configProblem, invalid, oneOf } from "./config-definition.ts"
import { type Settings } from "./settings.ts"

interface GroupConfig extends ConfigDefinition {
  /** The broker config that provides the default, if there is one. */
  readonly brokerName?: string
  readonly min?: number
  readonly max?: number
  /** The broker config that provides the maximum, if its name does not follow the usual pattern. */
  readonly maxName?: string
  /** The interval or timeout of a consumer group that this config sets. */
  readonly time?: ConsumerGroupTime
  /** The config is stored and returned, but has no effect. docs/reference/kafka-compatibility.md explains why. */
  readonly isWithoutEffect?: true
}

type ConsumerGroupTime = "assignmentIntervalMs" | "heartbeatIntervalMs" | "sessionTimeoutMs"

/** Validates all configs of a group. */
export const groupConfigsProblem = (configs: ReadonlyMap<string, string>): string | undefined => {
  for (const name of configs.keys()) {
    if (!groupConfigByName.has(name)) return `Unknown group config name: ${name}`
  }
  for (const [name, value] of configs) {
    const problem = configProblem(groupConfigByName.get(name)!, value)
    if (problem !== undefined) return problem
  }
  return findLimitProblem(configs) ?? timeoutProblem(configs)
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
    : (settingSynonyms(brokerName, settings) ?? [{ name: brokerName, value: defaultValue, source: "default" }])

/** Returns the intervals and timeouts that the group's own configs set, falling back to the cluster's configs. */
export const consumerGroupTimes = (
  own: ReadonlyMap<string, string>,
  cluster: ReadonlyMap<string, string>
): { readonly [Time in ConsumerGroupTime]?: number } => {
  const times: { [Time in ConsumerGroupTime]?: number } = {}
  for (const { name, brokerName = name, time } of CONSUMER_GROUP_CONFIGS) {
    const value = own.get(name) ?? cluster.get(brokerName)
    if (value !== undefined) times[time!] = Number(value)
  }
  return times
}

/**
 * Checks the minimum and maximum of each config. In Kafka these limits are broker settings, and the error messages use
 * the names of those settings. In Meridian the limits are fixed at Kafka's defaults, so the messages add the range.
 */
const findLimitProblem = (configs: ReadonlyMap<string, string>): string | undefined =>
  GROUP_CONFIGS.values()
    .map(({ name }) => exceededLimitOf(name, String(valueOf(configs, name)), new Map()))
    .find((exceeded) => exceeded !== undefined)?.problem

/** Returns the broker config that does not allow this value of a group config, if there is one. */
export const exceededLimitOf = (
  name: string,
  value: string,
  _cluster: ReadonlyMap<string, string>
): { readonly name: string; readonly problem: string } | undefined => {
  const { min = 0, max = Infinity, maxName } = groupConfigByName.get(name)!
  const [kind, ...rest] = name.split(".")
  const nameOf = (end: "min" | "max"): string => ["group", kind, end, ...rest].join(".")
  const exceeded = (limit: string, relation: string) => ({
    name: limit,
    problem: `${name} must be ${relation} than or equal to ${limit}. The allowed range is ${min} to ${max}.`
  })
  if (Number(value) < min) return exceeded(nameOf("min"), "greater")
  return Number(value) > max ? exceeded(maxName ?? nameOf("max"), "less") : undefined
}

const timeoutProblem = (configs: ReadonlyMap<string, string>): string | undefined => {
  for (const kind of ["consumer", "share", "streams"]) {
    const [session, heartbeat] = [`${kind}.session.timeout.ms`, `${kind}.heartbeat.interval.ms`]
    if (valueOf(configs, session) <= valueOf(configs, heartbeat)) return `${session} must be greater than ${heartbeat}`
  }
  return undefined
}

const valueOf = (configs: ReadonlyMap<string, string>, name: string): number =>
  Number(configs.get(name) ?? groupConfigByName.get(name)!.defaultValue)

const offsetReset: Check = (parsed, name) => {
  const isKnown =
    /^(earliest|latest)$/i.test(parsed) || /^by_duration:P(?=.)(\d+D)?(T(?=.)(\d+H)?(\d+M)?([\d.]+S)?)?$/i.test(parsed)
  const rule = `Invalid value \`${parsed}\` for configuration ${name}. The value must be either 'earliest', 'latest' or of the format 'by_duration:<PnDTnHnMn.nS>'.`
  return isKnown ? undefined : invalid(name, parsed, rule)
}

const LATER = "Has no effect. Streams groups are not supported yet."
const ALL_ASSIGNED = "Has no effect, because every member of a share group is assigned all partitions at once."

/** The intervals and timeouts that every kind of group has. Their names lack the prefix of the kind. */
const TIMES: ReadonlyArray<Omit<GroupConfig, "type">> = [
  {
    name: "assignment.interval.ms",
    time: "assignmentIntervalMs",
    defaultValue: "1000",
    check: atLeast(0),
    max: 15_000,
    doc: "The minimum time between two assignments of the group."
  },
  {
    name: "heartbeat.interval.ms",
    time: "heartbeatIntervalMs",
    defaultValue: "5000",
    check: atLeast(1),
    min: 5_000,
    max: 15_000,
    doc: "The heartbeat interval of the group's members."
  },
  {
    name: "session.timeout.ms",
    time: "sessionTimeoutMs",
    defaultValue: "45000",
    check: atLeast(1),
    min: 45_000,
    max: 60_000,
    doc: "A member is removed from the group if it sends no heartbeat for this long."
  }
]

const timeouts = (kind: "consumer" | "share" | "streams"): ReadonlyArray<GroupConfig> =>
  TIMES.map(({ name, time, ...config }) => ({
    ...config,
    name: `${kind}.${name}`,
    type: "int",
    brokerName: `group.${kind}.${name}`,
    ...(kind === "consumer" && { time: time! }),
    ...(kind === "streams" && { isWithoutEffect: true, doc: LATER }),
    ...(kind === "share" && time === "assignmentIntervalMs" && { isWithoutEffect: true, doc: ALL_ASSIGNED })
  }))

const later = (
  name: string,
  type: GroupConfig["type"],
  defaultValue: string,
  options: Partial<GroupConfig> = {}
): GroupConfig => ({ name, type, defaultValue, isWithoutEffect: true, doc: LATER, ...options })

const SHARE_CONFIGS: ReadonlyArray<GroupConfig> = [
  {
    name: "share.auto.offset.reset",
    type: "string",
    defaultValue: "latest",
    check: offsetReset,
    doc: "Where the group starts in a partition: earliest, latest, or by_duration: with an ISO 8601 duration."
  },
  {
    name: "share.delivery.count.limit",
    type: "int",
    defaultValue: "5",
    brokerName: "group.share.delivery.count.limit",
    check: atLeast(2),
    min: 2,
    max: 10,
    doc: "A record is discarded after this many deliveries."
  },
  {
    name: "share.isolation.level",
    type: "string",
    defaultValue: "read_uncommitted",
    check: oneOf("read_committed", "read_uncommitted"),
    doc: "With read_committed, the group gets no records of open or aborted transactions."
  },
  {
    name: "share.partition.max.record.locks",
    type: "int",
    defaultValue: "2000",
    brokerName: "group.share.partition.max.record.locks",
    check: atLeast(100),
    min: 100,
    max: 4_000,
    doc: "The most records of one partition that are locked or wait for another delivery."
  },
  {
    name: "share.record.lock.duration.ms",
    type: "int",
    defaultValue: "30000",
    brokerName: "group.share.record.lock.duration.ms",
    check: atLeast(1_000),
    min: 15_000,
    max: 60_000,
    doc: "A record is delivered again if its consumer does not acknowledge it within this time."
  },
  {
    name: "share.renew.acknowledge.enable",
    type: "boolean",
    defaultValue: "true",
    doc: "Whether a consumer may renew the lock of a record."
  }
]

/** All group configs, sorted by name as Kafka lists them. */
export const GROUP_CONFIGS: ReadonlyArray<GroupConfig> = [
  ...timeouts("consumer"),
  ...timeouts("share"),
  ...timeouts("streams"),
  ...SHARE_CONFIGS,
  later("streams.initial.rebalance.delay.ms", "int", "3000", {
    brokerName: "group.streams.initial.rebalance.delay.ms",
    check: atLeast(0)
  }),
  later("streams.num.standby.replicas", "int", "0", {
    brokerName: "group.streams.num.standby.replicas",
    check: atLeast(0),
    max: 2,
    maxName: "group.streams.max.standby.replicas"
  })
].toSorted((left, right) => (left.name < right.name ? -1 : 1))

const CONSUMER_GROUP_CONFIGS = GROUP_CONFIGS.filter(({ time }) => time !== undefined)

export const groupConfigByName: ReadonlyMap<string, GroupConfig> = new Map(
  GROUP_CONFIGS.map((config) => [config.name, config])
)
