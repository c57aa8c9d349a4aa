/**
 * All topic configs of Kafka 4.3 [pure], except `internal.segment.bytes`, which exists for Kafka's own tests.
 *
 * Configs are stored and returned as the client wrote them, so tools that read, change and write them back work.
 * Configs that do not apply to object storage (flush.ms, index.interval.bytes, …) are stored but have no effect.
 */
import { INLINE_DEFINITION, inlineConflictProblem } from "./inline-config.ts"
import { PLACEMENT_DEFINITION } from "./placement-config.ts"
import {
  atLeast,
  between,
  type Check,
  type ConfigDefinition,
  configProblem,
  type ConfigType,
  type DynamicConfig,
  eachOneOf,
  invalid,
  listItems,
  oneOf,
  shownValue
} from "./config-definition.ts"
import { configLimits } from "./limits.ts"
import { memoized } from "#core/model/collections/memoized.ts"

type Configs = ReadonlyMap<string, string>

interface TopicConfig extends ConfigDefinition, Pick<DynamicConfig, "behind" | "isWithoutEffect"> {
  /** The dynamic broker config that provides the default. */
  readonly brokerName?: string
}

type CompressionType = "producer" | "uncompressed" | "gzip" | "snappy" | "lz4" | "zstd"

export type TopicSettings = Readonly<ReturnType<typeof parseEffective>>

export type CompactionConfig = Readonly<TopicSettings["compaction"]>

/** Returns an error message if the name or the value is invalid. */
export const validateTopicConfig = (name: string, value: string): string | undefined => {
  const config = topicConfigByName.get(name)
  if (config === undefined) return `Unknown topic config name: ${name}`
  return configProblem(config, value)
}

/** Validates all configs of a topic, individually and in combination with the defaults (see `effectiveTopicConfig`). */
export const topicConfigsProblem = (configs: Configs, defaults: Configs = NO_DEFAULTS): string | undefined => {
  for (const name of configs.keys()) {
    if (!topicConfigByName.has(name)) return `Unknown topic config name: ${name}`
  }
  for (const [name, value] of configs) {
    const problem = validateTopicConfig(name, value)
    if (problem !== undefined) return problem
  }
  const minLag = textOf("min.compaction.lag.ms", configs, defaults)
  const maxLag = textOf("max.compaction.lag.ms", configs, defaults)
  return BigInt(minLag) > BigInt(maxLag)
    ? `conflict topic config setting min.compaction.lag.ms (${minLag}) > max.compaction.lag.ms (${maxLag})`
    : inlineConflictProblem(configs)
}

const NO_DEFAULTS: Configs = new Map()

const effective = memoized((defaults: Configs) => memoized((configs: Configs) => parseEffective(configs, defaults)))

/**
 * Returns the parsed configs that apply to a topic. `defaults` is the result of `effectiveBrokerConfigs`.
 *
 * The result is cached for each pair of maps, so a map must never be changed in place. An invalid value, which another
 * version may have written, is treated as not set.
 */
export const effectiveTopicConfig = (configs: Configs, defaults: Configs = NO_DEFAULTS): TopicSettings =>
  effective(defaults)(configs)

/** Returns how long a topic with these configs can be restored after its deletion. */
export const deleteGraceMsOf = (configs: Configs, defaults: Configs): number =>
  Number(textOf(DELETE_GRACE_CONFIG.name, configs, defaults))

/** Returns the value that applies to a topic that does not set this config. */
export const topicDefaultOf = (name: string, defaults: Configs): string => textOf(name, NO_DEFAULTS, defaults)

const textOf = (name: string, configs: Configs, defaults: Configs): string => {
  const config = topicConfigByName.get(name)!
  const isUsable = (value: string | undefined): value is string =>
    value !== undefined && configProblem(config, value) === undefined
  const own = configs.get(name)
  if (isUsable(own)) return shownValue(config.type, own)
  const byDefault = config.brokerName === undefined ? undefined : defaults.get(config.brokerName)
  return isUsable(byDefault) ? shownValue(config.type, byDefault) : config.defaultValue
}

const parseEffective = (configs: Configs, defaults: Configs) => {
  // Kafka's "no limit" is Long.MAX_VALUE. Meridian uses the largest integer that a double holds exactly.
  const text = (name: string): string => textOf(name, configs, defaults)
  const numberOf = (name: string): number => Math.min(Number(text(name)), Number.MAX_SAFE_INTEGER)
  const policies = listItems(text("cleanup.policy"))
  const compressionType = text("compression.type") as CompressionType
  return {
    maxMessageBytes: numberOf("max.message.bytes"),
    isCompacted: policies.includes("compact"),
    /** Whether old records are deleted, by age and size. */
    isDeletedFrom: policies.includes("delete"),
    timestampType: text("message.timestamp.type") === "LogAppendTime" ? ("append" as const) : ("create" as const),
    timestampBeforeMaxMs: numberOf("message.timestamp.before.max.ms"),
    timestampAfterMaxMs: numberOf("message.timestamp.after.max.ms"),
    /** Whether produced batches may be accepted without reading their records. */
    isHeaderTrusted: text(RECORD_VALIDATION_CONFIG.name) === "false",
    compressionType,
    /** The level for gzip and zstd. Undefined selects the codec's default. */
    compressionLevel: levelOf(compressionType, numberOf),
    /** -1 means no time limit. */
    retentionMs: numberOf("retention.ms"),
    /** -1 means no size limit. */
    retentionBytes: numberOf("retention.bytes"),
    compaction: {
      deleteRetentionMs: numberOf("delete.retention.ms"),
      minLagMs: numberOf("min.compaction.lag.ms"),
      maxLagMs: numberOf("max.compaction.lag.ms"),
      dirtyRatioMin: numberOf("min.cleanable.dirty.ratio"),
      segmentBytes: numberOf("segment.bytes"),
      segmentMs: numberOf("segment.ms")
    }
  }
}

/** Returns the compression level. The zstd level is capped, because compression blocks the event loop. */
const levelOf = (codec: CompressionType, numberOf: (name: string) => number): number | undefined => {
  if (codec === "zstd") return Math.min(numberOf("compression.zstd.level"), configLimits.zstdLevelMax)
  const level = codec === "gzip" ? numberOf("compression.gzip.level") : -1
  return level === -1 ? undefined : level
}

const LONG_MAX = "9223372036854775807"
const DAY_MS = "86400000"
const WEEK_MS = "604800000"

const gzipLevel: Check = (parsed, name) => {
  const level = Number(parsed)
  const isLevel = level === -1 || (level >= 1 && level <= 9)
  return isLevel ? undefined : invalid(name, parsed, "Value must be between 1 and 9 or equal to -1")
}

const throttledReplicas: Check = (parsed, name) => {
  const items = listItems(parsed)
  if (parsed === "*" || items.every((item) => /^\d+:\d+$/.test(item))) return undefined
  const format = "[partitionId]:[brokerId],[partitionId]:[brokerId],..."
  const rule = `${name} must be the literal '*' or a list of replicas in the following format: ${format}`
  return invalid(name, `[${items.join(", ")}]`, rule)
}

const noTieredStorage: Check = (parsed) =>
  parsed.toLowerCase() === "true"
    ? "Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage."
    : undefined

/**
 * Returns a function that defines configs that are accepted for compatibility but have no effect. `reason` explains
 * why.
 */
const withoutEffect =
  (reason: string) =>
  (name: string, type: ConfigType, defaultValue: string, options: Partial<TopicConfig> = {}): TopicConfig => ({
    name,
    type,
    defaultValue,
    isWithoutEffect: true,
    doc: `Has no effect. ${reason}`,
    ...options
  })

const noFileDeletion = withoutEffect("Garbage collection decides when segments are deleted from object storage.")
const noFlush = withoutEffect("Records are in a bucket or in the database before they are acknowledged.")
const noFollowers = withoutEffect("There are no followers.")
const noIndexFiles = withoutEffect("There are no index files.")
const noLocalTier = withoutEffect("There is no local storage tier.")
const noInSyncReplicas = withoutEffect("The bucket quorum of the topology determines durability.")
const noLogFiles = withoutEffect("There are no log files.")
const noRemoteLog = withoutEffect("Meridian does not use Kafka's tiered storage.")
const noRollJitter = withoutEffect("The agent's settings determine when a segment closes.")
const noElection = withoutEffect("Leaders store no data, so an election cannot lose any.")

/** All topic configs, sorted by name as Kafka lists them. */
export const TOPIC_CONFIGS: ReadonlyArray<TopicConfig> = [
  {
    name: "cleanup.policy",
    type: "list",
    defaultValue: "delete",
    brokerName: "log.cleanup.policy",
    check: eachOneOf("compact", "delete"),
    doc: "What happens to old records: delete, compact, or both."
  },
  {
    name: "compression.gzip.level",
    type: "int",
    defaultValue: "-1",
    brokerName: "compression.gzip.level",
    check: gzipLevel,
    doc: "The gzip level used when the broker compresses batches."
  },
  {
    name: "compression.lz4.level",
    type: "int",
    defaultValue: "9",
    brokerName: "compression.lz4.level",
    check: between(1, 17),
    doc: "Accepted for compatibility. The broker's LZ4 encoder has only one level."
  },
  {
    name: "compression.type",
    type: "string",
    defaultValue: "producer",
    brokerName: "compression.type",
    check: oneOf("uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"),
    doc: "The compression codec of stored batches. The value producer keeps the codec that the client used."
  },
  {
    name: "compression.zstd.level",
    type: "int",
    defaultValue: "3",
    brokerName: "compression.zstd.level",
    check: between(-131_072, 22),
    doc: `The zstd level used when the broker compresses batches. Levels above ${configLimits.zstdLevelMax} are treated as ${configLimits.zstdLevelMax}.`
  },
  {
    name: "delete.retention.ms",
    type: "long",
    defaultValue: DAY_MS,
    brokerName: "log.cleaner.delete.retention.ms",
    check: atLeast(0),
    doc: "How long tombstones stay in a compacted topic."
  },
  noFileDeletion("file.delete.delay.ms", "long", "60000", {
    brokerName: "log.segment.delete.delay.ms",
    check: atLeast(0)
  }),
  noFlush("flush.messages", "long", LONG_MAX, { brokerName: "log.flush.interval.messages", check: atLeast(1) }),
  noFlush("flush.ms", "long", LONG_MAX, {
    brokerName: "log.flush.interval.ms",
    behind: { name: "log.flush.scheduler.interval.ms", value: LONG_MAX },
    check: atLeast(0)
  }),
  noFollowers("follower.replication.throttled.replicas", "list", "", { check: throttledReplicas }),
  noIndexFiles("index.interval.bytes", "int", "4096", { brokerName: "log.index.interval.bytes", check: atLeast(0) }),
  noFollowers("leader.replication.throttled.replicas", "list", "", { check: throttledReplicas }),
  noLocalTier("local.retention.bytes", "long", "-2", { brokerName: "log.local.retention.bytes", check: atLeast(-2) }),
  noLocalTier("local.retention.ms", "long", "-2", { brokerName: "log.local.retention.ms", check: atLeast(-2) }),
  {
    name: "max.compaction.lag.ms",
    type: "long",
    defaultValue: LONG_MAX,
    brokerName: "log.cleaner.max.compaction.lag.ms",
    check: atLeast(1),
    doc: "The maximum time that a record may stay uncompacted."
  },
  {
    name: "max.message.bytes",
    type: "int",
    defaultValue: String(configLimits.batchBytesMax),
    brokerName: "message.max.bytes",
    check: atLeast(0),
    doc: "The maximum size of a record batch, including its header."
  },
  {
    name: "message.timestamp.after.max.ms",
    type: "long",
    defaultValue: "3600000",
    brokerName: "log.message.timestamp.after.max.ms",
    check: atLeast(0),
    doc: "How far a record's timestamp may be ahead of the broker's clock."
  },
  {
    name: "message.timestamp.before.max.ms",
    type: "long",
    defaultValue: LONG_MAX,
    brokerName: "log.message.timestamp.before.max.ms",
    check: atLeast(0),
    doc: "How far a record's timestamp may be behind the broker's clock."
  },
  {
    name: "message.timestamp.type",
    type: "string",
    defaultValue: "CreateTime",
    brokerName: "log.message.timestamp.type",
    check: oneOf("CreateTime", "LogAppendTime"),
    doc: "Whether records keep the producer's timestamp or get the time of their commit."
  },
  {
    name: "min.cleanable.dirty.ratio",
    type: "double",
    defaultValue: "0.5",
    brokerName: "log.cleaner.min.cleanable.ratio",
    check: between(0, 1),
    doc: "The fraction of uncompacted bytes at which a partition is compacted."
  },
  {
    name: "min.compaction.lag.ms",
    type: "long",
    defaultValue: "0",
    brokerName: "log.cleaner.min.compaction.lag.ms",
    check: atLeast(0),
    doc: "The minimum time that a record stays uncompacted."
  },
  noInSyncReplicas("min.insync.replicas", "int", "1", { brokerName: "min.insync.replicas", check: atLeast(1) }),
  noLogFiles("preallocate", "boolean", "false", { brokerName: "log.preallocate" }),
  noRemoteLog("remote.log.copy.disable", "boolean", "false"),
  noRemoteLog("remote.log.delete.on.disable", "boolean", "false"),
  {
    name: "remote.storage.enable",
    type: "boolean",
    defaultValue: "false",
    check: noTieredStorage,
    isWithoutEffect: true,
    doc: "Cannot be enabled, because all data is already in object storage."
  },
  {
    name: "retention.bytes",
    type: "long",
    defaultValue: "-1",
    brokerName: "log.retention.bytes",
    doc: "The partition size above which old records are deleted. -1 means no limit."
  },
  {
    name: "retention.ms",
    type: "long",
    defaultValue: WEEK_MS,
    brokerName: "log.retention.ms",
    behind: { name: "log.retention.hours", value: "168" },
    check: atLeast(-1),
    doc: "The age at which records are deleted. -1 means no limit."
  },
  {
    name: "segment.bytes",
    type: "int",
    defaultValue: "1073741824",
    brokerName: "log.segment.bytes",
    check: atLeast(1_048_576),
    doc:
      "How many uncompacted bytes compaction waits for, up to 16 MiB. The agent's settings determine the size of " +
      "segments."
  },
  noIndexFiles("segment.index.bytes", "int", "10485760", { brokerName: "log.index.size.max.bytes", check: atLeast(4) }),
  noRollJitter("segment.jitter.ms", "long", "0", {
    brokerName: "log.roll.jitter.ms",
    behind: { name: "log.roll.jitter.hours", value: "0" },
    check: atLeast(0)
  }),
  {
    name: "segment.ms",
    type: "long",
    defaultValue: WEEK_MS,
    brokerName: "log.roll.ms",
    behind: { name: "log.roll.hours", value: "168" },
    check: atLeast(1),
    doc: "How long compaction waits for segment.bytes to accumulate, up to one hour."
  },
  noElection("unclean.leader.election.enable", "boolean", "false", { brokerName: "unclean.leader.election.enable" })
]

const DELETE_GRACE_CONFIG: TopicConfig = {
  name: "meridian.delete.grace.ms",
  type: "long",
  defaultValue: DAY_MS,
  brokerName: "meridian.delete.grace.ms",
  check: between(0, 365 * Number(DAY_MS)),
  doc: "How long a deleted topic can be restored."
}

const RECORD_VALIDATION_CONFIG: TopicConfig = {
  name: "meridian.record.validation.enable",
  type: "boolean",
  defaultValue: "true",
  doc:
    "Whether the records of produced batches are decompressed and validated. If false, only the size, CRC and header " +
    "of a batch are checked, and a faulty producer can store records that consumers cannot read."
}

/**
 * The configs that only Meridian has. A topic reports one only if it is set, because tools copy the reported configs to
 * Kafka.
 */
export const MERIDIAN_TOPIC_CONFIGS: ReadonlyArray<TopicConfig> = [
  DELETE_GRACE_CONFIG,
  INLINE_DEFINITION,
  PLACEMENT_DEFINITION,
  RECORD_VALIDATION_CONFIG
]

export const topicConfigByName: ReadonlyMap<string, TopicConfig> = new Map(
  [...TOPIC_CONFIGS, ...MERIDIAN_TOPIC_CONFIGS].map((config) => [config.name, config])
)
