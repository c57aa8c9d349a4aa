/**
 * All group configs of Kafka 4.3, and the broker configs that provide their defaults and limits [pure].
 *
 * The configs of streams groups are only stored (docs/reference/kafka-compatibility.md).
 */
import {
  atLeast,
  between,
  type Check,
  type ConfigDefinition,
  configProblem,
  type DynamicConfig,
  invalid,
  oneOf,
  shownValue
} from "./config-definition.ts"

type Configs = ReadonlyMap<string, string>

export interface GroupConfig extends ConfigDefinition {
  /** The broker config that provides the default, if there is one. */
  readonly brokerName?: string
  /** The defaults of the broker configs that limit the value. */
  readonly min?: number
  readonly max?: number
  /** The highest value that Kafka accepts for those broker configs. */
  readonly ceiling?: number
  /** The broker config that provides the maximum, if its name does not follow the usual pattern. */
  readonly maxName?: string
  /** The config is stored and returned, but has no effect. docs/reference/kafka-compatibility.md explains why. */
  readonly isWithoutEffect?: true
}

const NONE: Configs = new Map()

/** Validates all configs of a group. `cluster` holds the cluster-wide dynamic broker configs, here and below. */
export const groupConfigsProblem = (configs: Configs, cluster: Configs = NONE): string | undefined => {
  for (const name of configs.keys()) {
    if (!groupConfigByName.has(name)) return `Unknown group config name: ${name}`
  }
  for (const [name, value] of configs) {
    const problem = configProblem(groupConfigByName.get(name)!, value)
    if (problem !== undefined) return problem
  }
  const [exceeded] = GROUP_CONFIGS.flatMap(({ name }) =>
    configs.has(name) ? (exceededLimitOf(name, configs.get(name)!, cluster) ?? []) : []
  )
  const [timeout] = ["consumer", "share", "streams"]
    .filter((kind) => configs.has(`${kind}.session.timeout.ms`) || configs.has(`${kind}.heartbeat.interval.ms`))
    .flatMap((kind) => timeoutProblem(configs, cluster, kind) ?? [])
  return exceeded?.problem ?? timeout
}

/** Returns the value for a group that does not set this config. It ignores the agents' `group.consumer.*` settings. */
export const groupDefaultOf = (name: string, cluster: Configs): string => {
  const { type, brokerName = name, defaultValue } = groupConfigByName.get(name)!
  return shownValue(type, cluster.get(brokerName) ?? defaultValue)
}

type End = "min" | "max"

const limitNameOf = ({ name, maxName }: GroupConfig, end: End): string =>
  (end === "max" ? maxName : undefined) ?? `group.${name.replace(".", `.${end}.`)}`

/** Returns the lowest or the highest value to which a group's config can be set. */
export const groupLimitOf = (name: string, end: End, cluster: Configs): number => {
  const config = groupConfigByName.get(name)!
  return Number(cluster.get(limitNameOf(config, end)) ?? config[end] ?? (end === "min" ? 0 : Infinity))
}

/** Returns the broker config that does not allow this value of a group config. The message is Kafka's, plus the range. */
export const exceededLimitOf = (
  name: string,
  value: string,
  cluster: Configs
): { readonly name: string; readonly problem: string } | undefined => {
  const [min, max] = [groupLimitOf(name, "min", cluster), groupLimitOf(name, "max", cluster)]
  if (!(Number(value) < min || Number(value) > max)) return undefined
  const [end, relation] = Number(value) < min ? (["min", "greater"] as const) : (["max", "less"] as const)
  const limit = limitNameOf(groupConfigByName.get(name)!, end)
  const problem = `${name} must be ${relation} than or equal to ${limit}. The allowed range is ${min} to ${max}.`
  return { name: limit, problem }
}

const timeoutProblem = (configs: Configs, cluster: Configs, kind: string): string | undefined => {
  const valueOf = (name: string): number => Number(configs.get(name) ?? groupDefaultOf(name, cluster))
  const [session, heartbeat] = [`${kind}.session.timeout.ms`, `${kind}.heartbeat.interval.ms`]
  return valueOf(session) <= valueOf(heartbeat) ? `${session} must be greater than ${heartbeat}` : undefined
}

/** Validates the defaults and limits together. Unlike in Kafka, a default may be outside the limits. */
export const groupDefaultsProblem = (cluster: Configs): string | undefined => {
  const empty = LIMITED.find(({ name }) => groupLimitOf(name, "min", cluster) > groupLimitOf(name, "max", cluster))
  return empty === undefined
    ? timeoutProblem(NONE, cluster, "share")?.replaceAll("share.", "group.share.")
    : `${limitNameOf(empty, "max")} must be greater than or equal to ${limitNameOf(empty, "min")}`
}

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
    defaultValue: "1000",
    check: atLeast(0),
    max: 15_000,
    doc: "The minimum time between two assignments of the group."
  },
  {
    name: "heartbeat.interval.ms",
    defaultValue: "5000",
    check: atLeast(1),
    min: 5_000,
    max: 15_000,
    doc: "The heartbeat interval of the group's members."
  },
  {
    name: "session.timeout.ms",
    defaultValue: "45000",
    check: atLeast(1),
    min: 45_000,
    max: 60_000,
    doc: "A member is removed from the group if it sends no heartbeat for this long."
  }
]

const timeouts = (kind: "consumer" | "share" | "streams"): ReadonlyArray<GroupConfig> =>
  TIMES.map(({ name, ...config }) => ({
    ...config,
    name: `${kind}.${name}`,
    type: "int",
    brokerName: `group.${kind}.${name}`,
    ...(kind === "streams" && { isWithoutEffect: true, doc: LATER }),
    ...(kind === "share" && name === "assignment.interval.ms" && { isWithoutEffect: true, doc: ALL_ASSIGNED })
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
    ceiling: 25,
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
    ceiling: 10_000,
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
    ceiling: 3_600_000,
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

export const groupConfigByName: ReadonlyMap<string, GroupConfig> = new Map(
  GROUP_CONFIGS.map((config) => [config.name, config])
)

const LIMITED = GROUP_CONFIGS.filter(({ name, max }) => max !== undefined && !name.startsWith("streams."))

/** The defaults of consumer groups are missing here, because they are settings. */
export const GROUP_BROKER_CONFIGS: ReadonlyArray<DynamicConfig> = LIMITED.flatMap((config) => {
  const define = (name: string, defaultValue: number | string, role: string): DynamicConfig => ({
    name,
    type: "int",
    defaultValue: String(defaultValue),
    check: (parsed) => config.check!(parsed, name) ?? between(0, config.ceiling ?? Infinity)(parsed, name),
    doc: `The ${role} of the group config ${config.name}.`
  })
  const hasDefault = config.name.startsWith("share.") && config.isWithoutEffect !== true
  return [
    define(limitNameOf(config, "min"), config.min ?? 0, "minimum"),
    define(limitNameOf(config, "max"), config.max!, "maximum"),
    ...(hasDefault ? [define(config.brokerName!, config.defaultValue, "default")] : [])
  ]
})
