/**
 * The table of all agent settings, and its parser [pure].
 *
 * A setting has Kafka's name if Kafka has the same setting. A numeric setting has its unit in its name, a range, and a
 * default in limits.ts or core/model/limits.ts.
 */
import { GiB, KiB, MiB } from "#core/model/byte-units.ts"
import { TRANSACTION_SETTINGS } from "./transaction-configs.ts"
import { limits } from "#core/model/limits.ts"
import { type BucketClass, FLUSH_DEFAULTS } from "./bucket-class.ts"
import { GROUP_SETTINGS } from "./group-settings.ts"
import { configLimits } from "./limits.ts"
import { ACCESS_SETTINGS, ACL_SETTINGS, SASL_SETTINGS, saslProblems, TLS_SETTINGS } from "./security-settings.ts"
import { MEMBERSHIP_SETTINGS } from "./membership-settings.ts"
import { budgetsOf, MEMORY_SETTINGS } from "./memory-budgets.ts"
import { MIRROR_SETTINGS, REPAIR_SETTINGS, REWRITE_SETTINGS } from "./background-settings.ts"
import { nearestName, type Problem } from "./problem.ts"
import { boolean, integer, parseSetting, type Setting, type ValueOf } from "./setting.ts"
import { THREAD_SETTINGS } from "./thread-settings.ts"
import { BROKER_IDS_MAX } from "#core/model/broker-aliases.ts"

const DAY_MS = 86_400_000

const WRITE_SETTINGS = {
  flushIntervalMs: integer({
    name: "flush.interval.ms",
    defaultValue: limits.flushIntervalMs,
    min: 0,
    max: 60_000,
    doc:
      "The minimum time between two segment writes of a busy agent, except for full segments and those of " +
      "flush.early.percent. An idle agent writes at once. The default is 250, or 25 if all buckets are S3 Express."
  }),
  putBudgetPerSecond: integer({
    name: "put.budget.per.second",
    defaultValue: FLUSH_DEFAULTS.local.putBudgetPerSecond,
    min: 0,
    max: 10_000,
    doc:
      "The maximum number of segments that an agent writes per second, not counting full segments and those of " +
      "flush.early.percent. Each segment costs one PUT per bucket. 0 means no limit. The default is 4, or 40 if " +
      "all buckets are S3 Express, or no limit for directories. If only flush.interval.ms is set, the default is the " +
      "rate that the interval allows."
  }),
  flushEarlyPercent: integer({
    name: "flush.early.percent",
    defaultValue: 10,
    min: 0,
    max: 1_000,
    doc:
      "How many segments an agent may close early for producers that are blocked on them, in percent of the rate " +
      "that flush.interval.ms and put.budget.per.second allow. These segments cost additional PUTs."
  }),
  flushRunsPerSecond: integer({
    name: "flush.runs.per.second",
    defaultValue: 50_000,
    min: 1,
    max: 10_000_000,
    doc:
      "While the cluster commits more runs per second than this, agents write segments less often, which makes fewer " +
      "runs. At 1.5 times this rate, they write one per second, except for full segments and those of flush.early.percent."
  }),
  inlineBytesPerSecond: integer({
    name: "inline.bytes.per.second",
    defaultValue: 8 * MiB,
    min: 0,
    max: 32 * MiB,
    doc:
      "The most bytes per second that one agent writes inline, within the cluster's budget. Near this rate, its " +
      "largest producers write a part of their load to segments. 0 turns inline writes off."
  }),
  inlineBatchesPerSecond: integer({
    name: "inline.batches.per.second",
    defaultValue: 10_000,
    min: 1,
    max: 20_000,
    doc: "Like inline.bytes.per.second, for the number of batches. Each batch adds at most one run to every agent's memory."
  }),
  segmentBytes: integer({
    name: "segment.bytes",
    defaultValue: limits.segmentBytes,
    min: 64 * KiB,
    max: 64 * MiB,
    doc: "The agent writes a segment as soon as its batches reach this size, regardless of flush.interval.ms."
  }),
  segmentsInFlight: integer({
    name: "segments.in.flight",
    defaultValue: configLimits.segmentsInFlight,
    min: 1,
    max: limits.putsInFlightPerBucketMax / 2,
    doc: "The maximum number of segments that one agent is writing or committing at a time for each placement. At this limit, producers wait."
  }),
  requestBytesInFlight: integer({
    name: "request.bytes.in.flight",
    defaultValue: configLimits.requestBytesInFlight,
    min: 1 * MiB,
    max: 16 * GiB,
    doc:
      "The memory for requests that have been read but have no response yet, across all connections. When it is " +
      "used up, the agent stops reading from sockets. Requests over 2 MiB have an additional budget of three " +
      "quarters of this value. It must be at least twice segment.bytes."
  }),
  putTimeoutMs: integer({
    name: "bucket.put.timeout.ms",
    defaultValue: limits.putTimeoutMs,
    min: 100,
    max: limits.putStuckMs - 1,
    doc:
      "A write to a bucket fails if the bucket has not acknowledged the segment within this time. Very large " +
      "segments get more time."
  }),
  putRelayEnabled: boolean({
    name: "put.forwarding.enable",
    defaultValue: true,
    doc:
      "Whether agents outside the sequencer's region let the sequencer's agent write that region's copy of a small " +
      "segment. This saves one round trip between regions for each write to a `quorum` topic."
  })
} as const

const READ_SETTINGS = {
  cachePerZone: boolean({
    name: "cache.per.zone",
    defaultValue: false,
    doc:
      "Whether every block is read from a bucket once per zone instead of once per region. This costs more bucket " +
      "requests, but avoids traffic between zones."
  }),
  cachePerZoneAuto: boolean({
    name: "cache.per.zone.auto.enable",
    defaultValue: true,
    doc:
      "Whether a block is read once per zone if that is cheaper, which is from 64 KiB in a region with a bucket. " +
      "The default is false if cache.per.zone is set."
  }),
  cacheBytes: integer({
    name: "cache.bytes",
    defaultValue: configLimits.blockCacheBytes,
    min: 1 * MiB,
    max: 256 * GiB,
    doc: "The memory of the block cache, including blocks that are still being loaded."
  }),
  fetchMaxBytes: integer({
    name: "fetch.max.bytes",
    defaultValue: limits.fetchBytesMax,
    min: 1 * KiB,
    max: 64 * MiB,
    doc:
      "The maximum size of a fetch response, even if the client requests more. A first batch that is larger is " +
      "still returned."
  }),
  fetchBytesInFlight: integer({
    name: "fetch.bytes.in.flight",
    defaultValue: limits.fetchBytesInFlight,
    min: 1 * MiB,
    max: 16 * GiB,
    doc:
      "The memory for fetch responses that have not been sent yet, across all connections. One response can use " +
      "at most a quarter of it, and less while slow consumers hold part of it. It must be at least four times " +
      "fetch.max.bytes."
  }),
  fetchSessionSlots: integer({
    name: "max.incremental.fetch.session.cache.slots",
    defaultValue: configLimits.fetchSessions,
    min: 0,
    max: 100_000,
    doc:
      "The maximum number of fetch sessions on an agent. A session remembers a consumer's partitions, so that its " +
      "fetch requests list only what has changed."
  }),
  getTimeoutMs: integer({
    name: "bucket.get.timeout.ms",
    defaultValue: limits.getTimeoutMs,
    min: 100,
    max: 60_000,
    doc:
      "A read from a bucket fails if the bucket has not responded within this time. Reads of more than 4 MiB get " +
      "more time."
  }),
  readHedgeDelayMs: integer({
    name: "bucket.read.hedge.ms",
    defaultValue: limits.readHedgeDelayMs,
    min: 1,
    max: 60_000,
    doc:
      "If the nearest bucket has not responded to a read within this time, the agent also reads from the next " +
      "bucket. Once the agent has measured enough reads of a bucket, it uses their p95 latency instead. It must " +
      "be less than bucket.get.timeout.ms."
  })
} as const

const UPKEEP_SETTINGS = {
  retentionCheckMs: integer({
    name: "log.retention.check.interval.ms",
    defaultValue: limits.retentionCheckMs,
    min: 1,
    max: DAY_MS,
    doc: "How often partitions are checked for records that exceed retention.ms or retention.bytes."
  }),
  clockWarmupEnabled: boolean({
    name: "clock.warmup.enable",
    defaultValue: true,
    doc:
      "Whether an agent watches the database's clock for 10 minutes after its start, before it deletes anything " +
      "for its age. Until then, retention.ms, delete.retention.ms and other expiry times have no effect on that agent. " +
      "With false, as in the playground, the agent deletes at once what both that clock and its own show as expired."
  }),
  freeEnabled: boolean({
    name: "storage.free.enable",
    isShared: true,
    defaultValue: true,
    doc: "Whether garbage collection deletes the segments and index pages of deleted records."
  }),
  freeIntervalMs: integer({
    name: "storage.free.interval.ms",
    isShared: true,
    defaultValue: 300_000,
    min: 100,
    max: DAY_MS,
    doc:
      "The pause between two garbage collection rounds, which look for segments that are no longer referenced. " +
      "There is no pause while work is left over."
  }),
  freeDelayMs: integer({
    name: "storage.free.delay.ms",
    isShared: true,
    defaultValue: 90_000_000,
    min: 1_000,
    max: 365 * DAY_MS,
    doc:
      "How long garbage collection keeps a segment that is no longer referenced. A database backup older than " +
      "this may refer to deleted segments, so set it to the age of the oldest backup that you would restore."
  }),
  erasureDeadlineMs: integer({
    name: "storage.erasure.deadline.ms",
    isShared: true,
    defaultValue: 14 * DAY_MS,
    min: DAY_MS / 4,
    max: 730 * DAY_MS,
    doc:
      "The time within which the bytes of a deleted record leave the buckets. It must be at least twice " +
      "storage.free.delay.ms, and the default rises to that value. A shorter deadline rewrites more live records."
  }),
  formatUpgradeDelayMs: integer({
    name: "format.upgrade.delay.ms",
    isShared: true,
    defaultValue: limits.formatUpgradeDelayMs,
    min: 1_000,
    max: 365 * DAY_MS,
    doc:
      "The cluster starts to write formats that older versions cannot read once no agent of an older version has " +
      "run for this long. Until then, you can roll back an upgrade."
  }),
  scrubIntervalMs: integer({
    name: "scrub.interval.ms",
    isShared: true,
    defaultValue: configLimits.scrubIntervalMs,
    min: 0,
    max: 365 * DAY_MS,
    doc:
      "How often a full scrub compares the objects in every bucket with the segments that should exist. With 0, " +
      "only new segments are checked. The interval is at most two thirds of the difference between " +
      "storage.erasure.deadline.ms and storage.free.delay.ms, which is 8.6 days by default."
  }),
  scrubVerifyIntervalMs: integer({
    name: "scrub.verify.interval.ms",
    isShared: true,
    defaultValue: configLimits.scrubVerifyIntervalMs,
    min: 0,
    max: 365 * DAY_MS,
    doc:
      "How often each region reads all of its own copies to find damage. Each full scrub reads a part of them, at up " +
      "to repair.bytes.per.second. With 0, or without full scrubs, only the reads of consumers find damage."
  }),
  scrubDeletesOrphans: boolean({
    name: "scrub.delete.orphans",
    isShared: true,
    defaultValue: false,
    doc:
      "Whether the scrub deletes the uncommitted segments from before a rebuild at once, instead of after about three " +
      "days. It never deletes those that the rebuild has skipped, which `meridian metadata refused` lists."
  })
} as const

const CONNECTION_SETTINGS = {
  connectionsMax: integer({
    name: "max.connections",
    defaultValue: configLimits.connectionsMax,
    min: 1,
    max: 1_000_000,
    doc: "The maximum number of client connections to one agent. Further connections are closed at once."
  }),
  opensGuestListeners: boolean({
    name: "guest.listeners.auto.enable",
    defaultValue: true,
    doc:
      "Whether an agent opens a guest listener for each protocol and each other region that has none in the topology " +
      "or the flags. Clients need guest listeners to fail over."
  }),
  producerBrokerIds: integer({
    name: "producer.broker.ids",
    isShared: true,
    defaultValue: 16,
    min: 1,
    max: BROKER_IDS_MAX,
    doc:
      "The number of broker ids, and so of connections, over which a region's agents spread a busy idempotent " +
      "producer of librdkafka 2.10 or later that uses no transactions and writes to many partitions. " +
      "Each id adds five requests in flight. 1 gives each agent one id."
  }),
  leaderZoneEnabled: boolean({
    name: "leader.zone.enable",
    isShared: true,
    defaultValue: true,
    doc:
      "Whether a client's leaders are agents of its own zone, which is found from zone=NAME in its client id, or " +
      "else from the agents' --client-subnet flags. It applies only while all agents enable it."
  }),
  leaderSpreadEnabled: boolean({
    name: "leader.spread.enable",
    isShared: true,
    defaultValue: true,
    doc:
      "Whether the clients of one partition get different leaders, by their client id. With false, a partition has one " +
      "leader in each zone, and the sequencer commits fewer runs. It applies only while all agents enable it."
  }),
  leaderSpreadByAddress: boolean({
    name: "leader.spread.by.address",
    isShared: true,
    defaultValue: false,
    doc:
      "Whether clients with the same client id are also spread, by their address. A producer that agents see from " +
      "two addresses, as with NAT, can then reorder its records. It applies only while all agents enable it."
  }),
  connectionIdleMs: integer({
    name: "connections.max.idle.ms",
    defaultValue: configLimits.connectionIdleMs,
    min: 1_000,
    max: DAY_MS,
    doc: "The agent closes a connection that has sent nothing for this long."
  }),
  requestBytesMax: integer({
    name: "socket.request.max.bytes",
    defaultValue: limits.requestBytesMax,
    min: 1 * KiB,
    max: limits.requestBytesMax,
    doc: "The maximum size of a request. The agent closes a connection that sends a larger one."
  })
} as const

const TOPIC_SETTINGS = {
  autoCreateTopics: boolean({
    name: "auto.create.topics.enable",
    isShared: true,
    defaultValue: true,
    doc: "Whether a topic is created automatically when a client requests one that does not exist."
  }),
  numPartitions: integer({
    name: "num.partitions",
    isShared: true,
    defaultValue: 1,
    min: 1,
    max: limits.partitionsPerTopicMax,
    doc: "The number of partitions of a topic that is created without a partition count."
  }),
  defaultReplicationFactor: integer({
    name: "default.replication.factor",
    defaultValue: 0,
    min: 0,
    max: limits.replicationFactorMax,
    doc:
      "The replication factor reported for a topic that is created without one. It does not affect how records " +
      "are stored. 0 means one replica for each zone of the region that has agents."
  })
} as const

/** All settings, keyed by the field of `Settings` that holds the value. */
export const SETTINGS = {
  ...MEMORY_SETTINGS,
  ...THREAD_SETTINGS,
  ...WRITE_SETTINGS,
  ...READ_SETTINGS,
  ...REPAIR_SETTINGS,
  ...UPKEEP_SETTINGS,
  ...CONNECTION_SETTINGS,
  ...TOPIC_SETTINGS,
  ...GROUP_SETTINGS,
  ...TRANSACTION_SETTINGS,
  ...ACCESS_SETTINGS,
  ...SASL_SETTINGS,
  ...REWRITE_SETTINGS,
  ...MIRROR_SETTINGS,
  ...MEMBERSHIP_SETTINGS,
  ...ACL_SETTINGS,
  ...TLS_SETTINGS
} as const satisfies Record<string, Setting>

/** The settings grouped by their heading in the reference. */
export const SETTING_SECTIONS: Readonly<Record<string, Readonly<Record<string, Setting>>>> = {
  Memory: MEMORY_SETTINGS,
  Threads: THREAD_SETTINGS,
  Writing: WRITE_SETTINGS,
  Reading: READ_SETTINGS,
  Repair: REPAIR_SETTINGS,
  "Retention, scrub, upgrades": UPKEEP_SETTINGS,
  Connections: { ...CONNECTION_SETTINGS, ...TLS_SETTINGS },
  "New topics": TOPIC_SETTINGS,
  Authentication: { ...ACCESS_SETTINGS, ...SASL_SETTINGS },
  "Consumer groups": GROUP_SETTINGS,
  Transactions: TRANSACTION_SETTINGS,
  "Merging and compaction": REWRITE_SETTINGS,
  Mirrors: MIRROR_SETTINGS,
  "Commit log and membership": MEMBERSHIP_SETTINGS,
  Authorization: ACL_SETTINGS
}

export type Settings = {
  readonly [Field in keyof typeof SETTINGS]: ValueOf<(typeof SETTINGS)[Field]>
} & {
  /** Present if `acl.mode` is stated, so that `off` is the user's choice. */
  readonly hasAclMode?: true
}

/** All settings as a list, each with the name of its field. */
export const settingsTable: ReadonlyArray<Setting & { readonly field: keyof typeof SETTINGS }> = (
  Object.entries(SETTINGS) as Array<[keyof typeof SETTINGS, Setting]>
).map(([field, setting]) => ({ ...setting, field }))

export const settingByName: ReadonlyMap<string, Setting & { readonly field: keyof typeof SETTINGS }> = new Map(
  settingsTable.map((setting) => [setting.name, setting])
)

type SettingsResult =
  | { readonly ok: true; readonly settings: Settings }
  | { readonly ok: false; readonly problems: ReadonlyArray<Problem> }

export const defaultSettings: Settings = Object.fromEntries(
  settingsTable.map((setting) => [setting.field, setting.defaultValue])
) as unknown as Settings

/** Returns the defaults for an agent that writes to buckets of this class. */
export const defaultSettingsOf = (bucketClass: BucketClass): Settings => ({
  ...defaultSettings,
  ...FLUSH_DEFAULTS[bucketClass]
})

/** Parses settings that are keyed by name, and reports all problems at once. */
export const parseSettings = (
  written: Readonly<Record<string, unknown>>,
  bucketClass: BucketClass = "local"
): SettingsResult => {
  const problems: Array<Problem> = []
  const values: Record<string, unknown> = {}
  for (const [name, value] of Object.entries(written)) {
    const setting = settingByName.get(name)
    if (setting === undefined) {
      problems.push({ path: name, message: `no such setting${nearestSetting(name)}` })
      continue
    }
    const parsed = parseSetting(setting, value)
    if ("problem" in parsed) problems.push({ path: name, message: parsed.problem })
    else values[setting.field] = parsed.value
  }
  const hasOwnBudget = SETTINGS.putBudgetPerSecond.name in written || !(SETTINGS.flushIntervalMs.name in written)
  const explicit = values as Partial<Settings>
  const budgets = budgetsOf(explicit.memoryBytes ?? defaultSettings.memoryBytes, explicit)
  const cachePerZoneAuto = explicit.cachePerZone === undefined
  const stated = explicit.aclMode === undefined ? {} : { hasAclMode: true as const }
  const parsed = { ...defaultSettingsOf(bucketClass), ...budgets, cachePerZoneAuto, ...stated, ...explicit }
  const settings = {
    ...parsed,
    putBudgetPerSecond: hasOwnBudget ? parsed.putBudgetPerSecond : budgetOfInterval(parsed, bucketClass),
    erasureDeadlineMs: explicit.erasureDeadlineMs ?? Math.max(parsed.erasureDeadlineMs, erasureDeadlineMinOf(parsed))
  }
  if (problems.length === 0) problems.push(...relationProblems(settings), ...saslProblems(settings))
  return problems.length === 0 ? { ok: true, settings } : { ok: false, problems }
}

/**
 * Returns ` (did you mean "x"?)` for the setting with the smallest edit distance, or else for the one that shares the
 * most words. Returns an empty string if no setting is similar. `shown` converts a name to the caller's spelling.
 */
export const nearestSetting = (written: string, shown = (name: string): string => name): string => {
  const names = [...settingByName.keys()]
  const words = written.toLowerCase().split(/[^a-z]+/)
  const likeness = (name: string): number => {
    const own = name.split(".")
    return own.filter((word) => words.includes(word)).length / Math.max(own.length, words.length)
  }
  const [byWords] = names.filter((name) => likeness(name) >= 1 / 2).toSorted((a, b) => likeness(b) - likeness(a))
  const nearest = nearestName(written, names) ?? byWords
  return nearest === undefined ? "" : ` (did you mean ${JSON.stringify(shown(nearest))}?)`
}

/**
 * Derives the PUT budget from an explicit flush interval, so that the default budget does not prevent flushing that
 * often.
 */
const budgetOfInterval = ({ flushIntervalMs }: Settings, bucketClass: BucketClass): number =>
  FLUSH_DEFAULTS[bucketClass].putBudgetPerSecond === 0 || flushIntervalMs === 0 ? 0 : Math.ceil(1_000 / flushIntervalMs)

/** An erasure needs the delay of garbage collection, several of its rounds, and time to rewrite records. */
const erasureDeadlineMinOf = ({ freeDelayMs, freeIntervalMs }: Settings): number =>
  freeDelayMs + Math.max(freeDelayMs, 24 * freeIntervalMs)

/** Checks the constraints between settings. limits.ts asserts the same constraints for the defaults. */
const relationProblems = (settings: Settings): ReadonlyArray<Problem> => {
  const { segmentBytes, fetchMaxBytes, groupMinSessionTimeoutMs, getTimeoutMs } = settings
  const problems: Array<Problem> = []
  const report = (field: keyof typeof SETTINGS, message: string): void =>
    void problems.push({ path: SETTINGS[field].name, message: `${String(settings[field])} ${message}` })
  if (segmentBytes * 2 > settings.requestBytesInFlight) {
    const why = `is less than twice segment.bytes (${segmentBytes}), but one segment must fill while another is written`
    report("requestBytesInFlight", `${why}: raise it to at least ${segmentBytes * 2}`)
  }
  if (fetchMaxBytes * 4 > settings.fetchBytesInFlight) {
    const why = `is less than four times fetch.max.bytes (${fetchMaxBytes}), but one response can use at most a quarter`
    report("fetchBytesInFlight", `${why}: raise it to at least ${fetchMaxBytes * 4}`)
  }
  if (groupMinSessionTimeoutMs > settings.groupMaxSessionTimeoutMs) {
    const why = `is less than group.min.session.timeout.ms (${groupMinSessionTimeoutMs})`
    report("groupMaxSessionTimeoutMs", `${why}, so no member could join a group: raise it`)
  }
  if (settings.erasureDeadlineMs < erasureDeadlineMinOf(settings)) {
    const { freeDelayMs, freeIntervalMs } = settings
    const why = `cannot be met with storage.free.delay.ms (${freeDelayMs}) and storage.free.interval.ms (${freeIntervalMs})`
    report("erasureDeadlineMs", `${why}: lower those, or raise it to at least ${erasureDeadlineMinOf(settings)}`)
  }
  if (settings.readHedgeDelayMs >= getTimeoutMs) {
    const why = `is not less than bucket.get.timeout.ms (${getTimeoutMs})`
    report("readHedgeDelayMs", `${why}, so no read would ever be hedged: lower it`)
  }
  return problems
}
