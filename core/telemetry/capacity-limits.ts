/**
 * The limits that a growing cluster can reach [pure].
 *
 * This table is the source of the metric `meridian_limit_usage_ratio`, of the limits in the cluster status, and of the
 * table in docs/reference/limits.md#monitored-limits. The code that enforces a limit reports its usage with `trackLimit` (limit-usage.ts). The
 * names are label values and JSON values, so they never change after a release.
 */
import { shareLogLimits } from "#core/log/features/shares/limits.ts"
import { logLimits } from "#core/log/limits.ts"
import { MiB } from "#core/model/byte-units.ts"
import { limits } from "#core/model/limits.ts"
import { shareLimits } from "#core/groups/shares/limits.ts"

export interface CapacityLimit {
  /** Each agent reports its own usage of an `agent` limit. Only the sequencer reports a `cluster` limit. */
  readonly scope: "agent" | "cluster"
  readonly title: string
  /** True if the usage changes from moment to moment, so that its average over a minute is reported. */
  readonly isAveraged?: true
  /** The value of the limit, and what happens when it is reached. Only the documentation shows these two. */
  readonly value: string
  readonly effect: string
  readonly fix: string
}

const count = (value: number): string => value.toLocaleString("en-US")

const perGiB = (value: number, unit = ""): string =>
  `${count(value)}${unit} per GiB of the smallest agent, up to ${count(value * logLimits.stateGiBMax)}${unit}`

const FEWER_TOPICS = "give all agents more memory, or delete unused topics"
const MORE_MEMORY = "give the agents more memory, or add agents"

const TABLE = {
  sequencer_thread: {
    scope: "cluster",
    title: "the sequencer's main thread",
    isAveraged: true,
    value: "one core",
    effect: "All commits slow down",
    fix: "run the sequencer on its own agent (--roles sequence), and use larger batches or fewer busy partitions"
  },
  agent_thread: {
    scope: "agent",
    title: "an agent's main thread",
    isAveraged: true,
    value: "one core",
    effect: "The agent's requests slow down",
    fix: "add agents with the same roles to the region, unless the agent is only the sequencer. More cores help only if worker.threads is 0"
  },
  host_cpu: {
    scope: "agent",
    title: "the CPU that an agent gets from its host",
    isAveraged: true,
    value: "a main thread that is never idle, and waits for a CPU for at least a quarter of the time",
    effect: "The agent's requests slow down, and the sequencer may move",
    fix: "move other processes off the machine, give it more cores, or raise the container's CPU limit"
  },
  worker_threads: {
    scope: "agent",
    title: "an agent's worker threads",
    isAveraged: true,
    value: "`worker.threads` cores. Threads for merging and compaction do not count",
    effect: "The agent's requests slow down",
    fix: "give the agents more cores (and raise worker.threads if it is set), or add agents"
  },
  memory: {
    scope: "agent",
    title: "an agent's memory",
    value: "`memory.bytes`",
    effect: "The kernel kills an agent that exceeds its cgroup's limit",
    fix: "give the agents more memory"
  },
  heap: {
    scope: "agent",
    title: "an agent's JavaScript heap",
    isAveraged: true,
    value: "half of the cgroup's or the machine's memory, up to V8's maximum of 2 to 4 GiB",
    effect: "The agent exits",
    fix: "give all agents more memory, because each holds the whole log state"
  },
  produce_memory: {
    scope: "agent",
    title: "the memory for produce requests",
    isAveraged: true,
    value: "three quarters of `request.bytes.in.flight`",
    effect: "Producers wait",
    fix: MORE_MEMORY
  },
  segments_in_flight: {
    scope: "agent",
    title: "the segments in flight",
    isAveraged: true,
    value: "`segments.in.flight`",
    effect: "Producers wait",
    fix: MORE_MEMORY
  },
  segments_at_risk: {
    scope: "cluster",
    title: "the segments of async topics that have no quorum",
    value: count(logLimits.segmentsAtRiskMax),
    effect: "Writes to `async` topics wait for a quorum",
    fix: "bring back the buckets that are down. If a region is lost for good, run meridian region abandon"
  },
  late_copies: {
    scope: "agent",
    title: "the memory for PUTs to slower buckets",
    isAveraged: true,
    value: "`late.copy.bytes`",
    effect: "The slowest bucket misses copies, which repair writes later",
    fix: MORE_MEMORY
  },
  fetch_memory: {
    scope: "agent",
    title: "the memory for fetch responses",
    isAveraged: true,
    value: "`fetch.bytes.in.flight`",
    effect: "Consumers wait",
    fix: MORE_MEMORY
  },
  client_connections: {
    scope: "agent",
    title: "an agent's client connections",
    value: "`max.connections`",
    effect: "New connections are closed",
    fix: "raise max.connections"
  },
  merge_capacity: {
    scope: "agent",
    title: "an agent's capacity for merging",
    isAveraged: true,
    value: "one plan at a time, at up to `rewrite.bytes.per.second`",
    effect: "The merge backlog and the index grow",
    fix: "add agents with the role background to the region, or give them more memory"
  },
  resident_runs: {
    scope: "cluster",
    title: "the runs in memory",
    isAveraged: true,
    value: `${count(2 * logLimits.residentRunsMax)} if the smallest agent has 1 GiB, up to ${count(2 * logLimits.residentRunsCeiling)} at 4 GiB`,
    effect: "All producers wait for the index flush",
    fix: "check the database's write latency, give all agents more memory, or raise flush.interval.ms"
  },
  segment_rate: {
    scope: "cluster",
    title: "the segments per second",
    value: `${count(logLimits.segmentsRemembered)} in a minute`,
    effect: "A commit that is retried for long is rejected as too old",
    fix: "raise segment.bytes or flush.interval.ms"
  },
  topics: {
    scope: "cluster",
    title: "the topics",
    value: `${perGiB(logLimits.topicsMax)}. Deleted topics count while they can be restored`,
    effect: "Topics cannot be created",
    fix: FEWER_TOPICS
  },
  partitions: {
    scope: "cluster",
    title: "the partitions",
    value: `${perGiB(logLimits.partitionsMax)}. Those of deleted topics count while they can be restored`,
    effect: "Topics and partitions cannot be created",
    fix: FEWER_TOPICS
  },
  deleted_topics: {
    scope: "cluster",
    title: "the deleted topics that can be restored",
    value: `${count(logLimits.keptTopicsMax)} topics, with ${count(logLimits.keptPartitionsMax)} partitions in total`,
    effect: "A topic that is deleted next cannot be restored",
    fix: "wait until earlier deletions become permanent"
  },
  config_bytes: {
    scope: "cluster",
    title: "the size of all configs",
    value: `${perGiB(logLimits.configsBytesMax / MiB, " MiB")}. Each config counts ${logLimits.configOverheadBytes} bytes more than its name and value`,
    effect: "The configs of topics, groups and quotas cannot grow",
    fix: "give all agents more memory, or delete unused configs and topics"
  },
  config_resources: {
    scope: "cluster",
    title: "the groups, quotas and mirrors that have configs",
    value: `${count(limits.configResourcesMax)}, including declared replica assignments and the records of mirrors`,
    effect: "Further groups and quotas cannot get configs, and mirrors cannot be added",
    fix: "delete unused quotas, group configs and mirrors"
  },
  reserved_names: {
    scope: "cluster",
    title: "the names of deleted topics that keep a restriction or belong to a mirror's source",
    value: count(limits.reservedNamesMax),
    effect: "Topics with a pin or `meridian.inline=false` cannot be deleted, and mirrors copy no new topics",
    fix: "release names that no producer uses (meridian topic release)"
  },
  credentials: {
    scope: "cluster",
    title: "the users' credentials",
    value: `${count(logLimits.securityRowsMax.credentials)}, and ${logLimits.securityTableBytesMax / MiB} MiB. A user has one for each SCRAM mechanism`,
    effect: "Users cannot be added",
    fix: "delete unused users"
  },
  acls: {
    scope: "cluster",
    title: "the ACLs",
    value: `${count(logLimits.securityRowsMax.acls)}, and ${logLimits.securityTableBytesMax / MiB} MiB`,
    effect: "ACLs cannot be added",
    fix: "delete unused ACLs, or replace literal ACLs with prefixed ones"
  },
  snapshots: {
    scope: "cluster",
    title: "the snapshots",
    value: `${count(logLimits.snapshotsMax)} snapshots, with ${count(logLimits.snapshotPartitionsMax)} partitions in total`,
    effect: "Snapshots cannot be taken",
    fix: "delete unused snapshots"
  },
  abandoned_ranges: {
    scope: "cluster",
    title: "the abandoned segments and offset ranges",
    value: count(logLimits.abandonedItemsMax),
    effect: "Further lost records cannot be abandoned",
    fix: "delete the affected topics before you abandon their records"
  },
  committed_offsets: {
    scope: "cluster",
    title: "the committed offsets",
    value: `${count(logLimits.offsetsMax)} per GiB of the smallest agent, up to ${count(logLimits.offsetsCeiling)}`,
    effect: "Groups cannot commit offsets for further partitions",
    fix: "give all agents more memory, or delete unused groups"
  },
  group_offsets: {
    scope: "cluster",
    title: "the committed offsets of the largest group",
    value: count(logLimits.groupOffsetsMax),
    effect: "The group cannot commit offsets for further partitions",
    fix: "divide the group's topics among several groups"
  },
  groups: {
    scope: "cluster",
    title: "the consumer groups",
    value: `${count(limits.groupsMax)} groups, and ${logLimits.groupLogsBytesMax / MiB} MiB of members and assignments`,
    effect: "Groups cannot be created or grow",
    fix: "delete unused groups, or lower offsets.retention.minutes"
  },
  share_groups: {
    scope: "cluster",
    title: "the share groups",
    value: `${count(shareLogLimits.groupsMax)} groups, and ${shareLogLimits.groupsBytesMax / MiB} MiB of members and subscriptions`,
    effect: "Share groups cannot be created or grow",
    fix: "delete unused share groups"
  },
  share_group_members: {
    scope: "cluster",
    title: "the members of the largest share group",
    value: count(shareLogLimits.membersMax),
    effect: "Further consumers cannot join the group",
    fix: "run fewer consumers that each fetch more records, or divide the group's topics among several groups"
  },
  share_partitions: {
    scope: "cluster",
    title: "the start offsets of share groups",
    value: `${count(shareLogLimits.partitionsMax)}. A partition counts once for each share group that reads it`,
    effect: "Share groups cannot read further partitions",
    fix: "delete unused share groups, or their offsets in topics that they no longer read"
  },
  share_ranges: {
    scope: "cluster",
    title: "the ranges of locked and released records",
    isAveraged: true,
    value: `${count(shareLogLimits.rangesMax)}. A share group may always have ${shareLogLimits.rangesAssured} in each partition`,
    effect: "Share consumers wait for records, and acknowledgements that split a range fail",
    fix: "acknowledge all records of a fetch together, lower share.partition.max.record.locks, or delete unused share groups"
  },
  share_sessions: {
    scope: "agent",
    title: "an agent's share sessions",
    value: `${count(shareLimits.shareSessionsMax)} sessions, with ${count(shareLimits.shareSessionsPartitionsMax)} partitions in total`,
    effect: "Further share consumers cannot fetch from the agent",
    fix: "add agents to the region, or run fewer share consumers"
  },
  producers: {
    scope: "cluster",
    title: "the producers of one principal",
    value: "`max.producers.per.principal`. A producer counts once for each partition",
    effect: "The principal's new producers are rejected",
    fix: "reuse producers, or raise max.producers.per.principal.overrides and give all agents more memory"
  },
  transactional_ids: {
    scope: "cluster",
    title: "the transactional ids of one principal",
    value: "`max.transactional.ids.per.principal`",
    effect: "The principal's new transactional ids are rejected",
    fix: "reuse transactional ids, or raise max.transactional.ids.per.principal.overrides"
  },
  all_producers: {
    scope: "cluster",
    title: "the producers of all principals",
    value: `${count(logLimits.producersMax)} per GiB of the smallest agent. A producer counts once for each partition`,
    effect: "New producers are rejected",
    fix: "reuse producers, or give all agents more memory"
  },
  transaction_memory: {
    scope: "cluster",
    title: "the memory for transactions",
    value: `${logLimits.transactionalIdBytesMax / MiB} MiB of transactional ids, and ${logLimits.openTransactionsBytesMax / MiB} MiB of partitions and offsets in open transactions`,
    effect: "New transactional ids are rejected, or transactions cannot grow",
    fix: "reuse transactional ids, or use smaller transactions"
  },
  database_connections: {
    scope: "cluster",
    title: "the database's connections",
    value: "PostgreSQL's `max_connections`. The usage is unknown on CockroachDB and behind a pooler",
    effect: "Agents cannot open connections",
    fix: "raise max_connections on the database server"
  }
} as const satisfies Record<string, CapacityLimit>

export type LimitName = keyof typeof TABLE

export const CAPACITY_LIMITS: Readonly<Record<LimitName, CapacityLimit>> = TABLE

export const LIMIT_NAMES = Object.keys(TABLE) as ReadonlyArray<LimitName>
