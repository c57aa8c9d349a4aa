/**
 * The limits that a growing cluster can reach [pure].
 *
 * This table is the source of the metric `meridian_limit_usage_ratio`, of the limits in the cluster status, and of the
 * table in docs/reference/limits.md#monitored-limits. The code that enforces a limit reports its usage with `trackLimit` (limit-usage.ts). The
 * names are label values and JSON values, so they never change after a release.
 */

export interface CapacityLimit {
  /** Each agent reports its own usage of an `agent` limit. Only the sequencer reports a `cluster` limit. */
  readonly scope: "agent" | "cluster"
  readonly title: string
  /** True if the usage changes from moment to moment, so that its average over a minute is reported. */
  readonly isAveraged?: true
  /** True if clients wait at this limit. Its usage is averaged too, and the status has a problem while it stays reached. */
  readonly slowsClients?: true
  readonly fix: string
}

const FEWER_TOPICS = "give all agents more memory, or delete unused topics"
const MORE_MEMORY = "give the agents more memory, or add agents"

const TABLE = {
  sequencer_thread: {
    scope: "cluster",
    title: "the sequencer's main thread",
    slowsClients: true,
    fix: "run the sequencer on its own agent (--roles sequence), and use larger batches or fewer busy partitions"
  },
  agent_thread: {
    scope: "agent",
    title: "an agent's main thread",
    slowsClients: true,
    fix: "add agents with the same roles to the region, unless the agent is only the sequencer. More cores help only if worker.threads is 0"
  },
  host_cpu: {
    scope: "agent",
    title: "the CPU that an agent gets from its host",
    slowsClients: true,
    fix: "move other processes off the machine, give it more cores, or raise the container's CPU limit"
  },
  worker_threads: {
    scope: "agent",
    title: "an agent's worker threads",
    slowsClients: true,
    fix: "give the agents more cores (and raise worker.threads if it is set), or add agents"
  },
  memory: {
    scope: "agent",
    title: "an agent's memory",
    fix: "give the agents more memory"
  },
  heap: {
    scope: "agent",
    title: "an agent's JavaScript heap",
    isAveraged: true,
    fix: "give all agents more memory, because each holds the whole log state"
  },
  produce_memory: {
    scope: "agent",
    title: "the memory for produce requests",
    slowsClients: true,
    fix: MORE_MEMORY
  },
  segments_in_flight: {
    scope: "agent",
    title: "the segments in flight",
    slowsClients: true,
    fix: MORE_MEMORY
  },
  bucket_puts: {
    scope: "agent",
    title: "the unfinished PUTs to a quorum of buckets",
    slowsClients: true,
    fix: "check the buckets' latency and request limits, or add agents"
  },
  segments_at_risk: {
    scope: "cluster",
    title: "the segments of async topics that have no quorum",
    fix: "bring back the buckets that are down. If a region is lost for good, run meridian region abandon"
  },
  inline_budget: {
    scope: "agent",
    title: "the budget of inline writes",
    isAveraged: true,
    fix: "let the largest producers send larger batches (meridian clients names the settings), or raise meridian.inline.max.bytes.per.second and inline.bytes.per.second if the database has room"
  },
  inline_allowance: {
    scope: "agent",
    title: "the spending cap on automatic inline writes",
    fix: "let the largest producers send larger batches (meridian clients names the settings), or raise or delete meridian.inline.auto.bytes.per.second"
  },
  late_copies: {
    scope: "agent",
    title: "the memory for PUTs to slower buckets",
    isAveraged: true,
    fix: MORE_MEMORY
  },
  fetch_memory: {
    scope: "agent",
    title: "the memory for fetch responses",
    slowsClients: true,
    fix: MORE_MEMORY
  },
  block_reads: {
    scope: "agent",
    title: "the reads from buckets and other agents",
    slowsClients: true,
    fix: "check the nearest bucket's latency, give the agents more memory, or add agents"
  },
  commands: {
    scope: "agent",
    title: "the queue of commands for the log",
    slowsClients: true,
    fix: "check the database's write latency, send fewer transactions and administrative changes, or add agents"
  },
  client_quotas: {
    scope: "agent",
    title: "a client's quota",
    slowsClients: true,
    fix: "lower the client's load (meridian clients lists the rates), or raise its quota"
  },
  client_connections: {
    scope: "agent",
    title: "an agent's client connections",
    fix: "raise max.connections"
  },
  merge_capacity: {
    scope: "agent",
    title: "an agent's capacity for merging",
    isAveraged: true,
    fix: "add agents with the role background to the region, or give them more memory"
  },
  resident_runs: {
    scope: "cluster",
    title: "the runs in memory",
    slowsClients: true,
    fix: "check the database's write latency, give all agents more memory, or raise flush.interval.ms"
  },
  segment_rate: {
    scope: "cluster",
    title: "the segments per second",
    fix: "raise segment.bytes or flush.interval.ms"
  },
  topics: {
    scope: "cluster",
    title: "the topics",
    fix: FEWER_TOPICS
  },
  partitions: {
    scope: "cluster",
    title: "the partitions",
    fix: FEWER_TOPICS
  },
  deleted_topics: {
    scope: "cluster",
    title: "the deleted topics that can be restored",
    fix: "wait until earlier deletions become permanent"
  },
  config_bytes: {
    scope: "cluster",
    title: "the size of all configs",
    fix: "give all agents more memory, or delete unused configs and topics"
  },
  config_resources: {
    scope: "cluster",
    title: "the groups, quotas and mirrors that have configs",
    fix: "delete unused quotas, group configs and mirrors"
  },
  reserved_names: {
    scope: "cluster",
    title: "the names of deleted topics that keep a restriction or belong to a mirror's source",
    fix: "release names that no producer uses (meridian topic release)"
  },
  credentials: {
    scope: "cluster",
    title: "the users' credentials",
    fix: "delete unused users"
  },
  acls: {
    scope: "cluster",
    title: "the ACLs",
    fix: "delete unused ACLs, or replace literal ACLs with prefixed ones"
  },
  snapshots: {
    scope: "cluster",
    title: "the snapshots",
    fix: "delete unused snapshots"
  },
  abandoned_ranges: {
    scope: "cluster",
    title: "the abandoned segments and offset ranges",
    fix: "delete the affected topics before you abandon their records"
  },
  committed_offsets: {
    scope: "cluster",
    title: "the committed offsets",
    fix: "give all agents more memory, or delete unused groups"
  },
  group_offsets: {
    scope: "cluster",
    title: "the committed offsets of the largest group",
    fix: "divide the group's topics among several groups"
  },
  groups: {
    scope: "cluster",
    title: "the consumer groups",
    fix: "delete unused groups, or lower offsets.retention.minutes"
  },
  share_groups: {
    scope: "cluster",
    title: "the share groups",
    fix: "delete unused share groups"
  },
  share_group_members: {
    scope: "cluster",
    title: "the members of the largest share group",
    fix: "run fewer consumers that each fetch more records, or divide the group's topics among several groups"
  },
  share_partitions: {
    scope: "cluster",
    title: "the start offsets of share groups",
    fix: "delete unused share groups, or their offsets in topics that they no longer read"
  },
  share_ranges: {
    scope: "cluster",
    title: "the ranges of locked and released records",
    isAveraged: true,
    fix: "acknowledge all records of a fetch together, lower share.partition.max.record.locks, or delete unused share groups"
  },
  share_sessions: {
    scope: "agent",
    title: "an agent's share sessions",
    fix: "add agents to the region, run fewer share consumers, or raise group.share.max.share.sessions"
  },
  producers: {
    scope: "cluster",
    title: "the producers of one principal",
    fix: "reuse producers, or raise max.producers.per.principal.overrides and give all agents more memory"
  },
  transactional_ids: {
    scope: "cluster",
    title: "the transactional ids of one principal",
    fix: "reuse transactional ids, or raise max.transactional.ids.per.principal.overrides"
  },
  all_producers: {
    scope: "cluster",
    title: "the producers of all principals",
    fix: "reuse producers, or give all agents more memory"
  },
  transaction_memory: {
    scope: "cluster",
    title: "the memory for transactions",
    fix: "reuse transactional ids, or use smaller transactions"
  },
  database_connections: {
    scope: "cluster",
    title: "the database's connections",
    fix: "raise max_connections on the database server"
  }
} as const satisfies Record<string, CapacityLimit>

export type LimitName = keyof typeof TABLE

export const CAPACITY_LIMITS: Readonly<Record<LimitName, CapacityLimit>> = TABLE

export const LIMIT_NAMES = Object.keys(TABLE) as ReadonlyArray<LimitName>
