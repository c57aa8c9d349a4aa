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

const limitOf =
  (scope: CapacityLimit["scope"]) =>
  (title: string, fix: string, traits: Partial<CapacityLimit> = {}): CapacityLimit => ({ scope, title, fix, ...traits })

const ofAgent = limitOf("agent")
const ofCluster = limitOf("cluster")
const AVERAGED = { isAveraged: true } as const
const SLOWS_CLIENTS = { slowsClients: true } as const

const FEWER_TOPICS = "give all agents more memory, or delete unused topics"
const MORE_MEMORY = "give the agents more memory, or add agents"

export const CAPACITY_LIMITS = {
  sequencer_thread: ofCluster(
    "the sequencer's main thread",
    "run the sequencer on its own agent (--roles sequence), and use larger batches or fewer busy partitions",
    SLOWS_CLIENTS
  ),
  agent_thread: ofAgent(
    "an agent's main thread",
    "add agents with the same roles to the region, unless the agent is only the sequencer. More cores help only if worker.threads is 0",
    SLOWS_CLIENTS
  ),
  host_cpu: ofAgent(
    "the CPU that an agent gets from its host",
    "move other processes off the machine, give it more cores, or raise the container's CPU limit",
    SLOWS_CLIENTS
  ),
  worker_threads: ofAgent(
    "an agent's worker threads",
    "give the agents more cores (and raise worker.threads if it is set), or add agents",
    SLOWS_CLIENTS
  ),
  memory: ofAgent("an agent's memory", "give the agents more memory"),
  heap: ofAgent(
    "an agent's JavaScript heap",
    "give all agents more memory, because each holds the whole log state",
    AVERAGED
  ),
  produce_memory: ofAgent("the memory for produce requests", MORE_MEMORY, SLOWS_CLIENTS),
  segments_in_flight: ofAgent("the segments in flight", MORE_MEMORY, SLOWS_CLIENTS),
  bucket_puts: ofAgent(
    "the unfinished PUTs to a quorum of buckets",
    "check the buckets' latency and request limits, or add agents",
    SLOWS_CLIENTS
  ),
  segments_at_risk: ofCluster(
    "the segments of async topics that have no quorum",
    "bring back the buckets that are down. If a region is lost for good, run meridian region abandon"
  ),
  inline_budget: ofAgent(
    "the budget of inline writes",
    "let the largest producers send larger batches (meridian clients names the settings), or raise meridian.inline.max.bytes.per.second and inline.bytes.per.second if the database has room",
    AVERAGED
  ),
  inline_allowance: ofAgent(
    "the spending cap on automatic inline writes",
    "let the largest producers send larger batches (meridian clients names the settings), or raise or delete meridian.inline.auto.bytes.per.second"
  ),
  late_copies: ofAgent("the memory for PUTs to slower buckets", MORE_MEMORY, AVERAGED),
  fetch_memory: ofAgent("the memory for fetch responses", MORE_MEMORY, SLOWS_CLIENTS),
  block_reads: ofAgent(
    "the reads from buckets and other agents",
    "check the nearest bucket's latency, give the agents more memory, or add agents",
    SLOWS_CLIENTS
  ),
  commands: ofAgent(
    "the queue of commands for the log",
    "check the database's write latency, send fewer transactions and administrative changes, or add agents",
    SLOWS_CLIENTS
  ),
  client_quotas: ofAgent(
    "a client's quota",
    "lower the client's load (meridian clients lists the rates), or raise its quota",
    SLOWS_CLIENTS
  ),
  client_connections: ofAgent("an agent's client connections", "raise max.connections"),
  merge_capacity: ofAgent(
    "an agent's capacity for merging",
    "add agents with the role background to the region, or give them more memory",
    AVERAGED
  ),
  resident_runs: ofCluster(
    "the runs in memory",
    "check the database's write latency, give all agents more memory, or raise flush.interval.ms",
    SLOWS_CLIENTS
  ),
  segment_rate: ofCluster("the segments per second", "raise segment.bytes or flush.interval.ms"),
  topics: ofCluster("the topics", FEWER_TOPICS),
  partitions: ofCluster("the partitions", FEWER_TOPICS),
  deleted_topics: ofCluster("the deleted topics that can be restored", "wait until earlier deletions become permanent"),
  config_bytes: ofCluster(
    "the size of all configs",
    "give all agents more memory, or delete unused configs and topics"
  ),
  config_resources: ofCluster(
    "the groups, quotas and mirrors that have configs",
    "delete unused quotas, group configs and mirrors"
  ),
  reserved_names: ofCluster(
    "the names of deleted topics that keep a restriction or belong to a mirror's source",
    "release names that no producer uses (meridian topic release)"
  ),
  credentials: ofCluster("the users' credentials", "delete unused users"),
  acls: ofCluster("the ACLs", "delete unused ACLs, or replace literal ACLs with prefixed ones"),
  snapshots: ofCluster("the snapshots", "delete unused snapshots"),
  abandoned_ranges: ofCluster(
    "the abandoned segments and offset ranges",
    "delete the affected topics before you abandon their records"
  ),
  committed_offsets: ofCluster("the committed offsets", "give all agents more memory, or delete unused groups"),
  group_offsets: ofCluster(
    "the committed offsets of the largest group",
    "divide the group's topics among several groups"
  ),
  groups: ofCluster("the consumer groups", "delete unused groups, or lower offsets.retention.minutes"),
  share_groups: ofCluster("the share groups", "delete unused share groups"),
  share_group_members: ofCluster(
    "the members of the largest share group",
    "run fewer consumers that each fetch more records, or divide the group's topics among several groups"
  ),
  share_partitions: ofCluster(
    "the start offsets of share groups",
    "delete unused share groups, or their offsets in topics that they no longer read"
  ),
  share_ranges: ofCluster(
    "the ranges of locked and released records",
    "acknowledge all records of a fetch together, lower share.partition.max.record.locks, or delete unused share groups",
    AVERAGED
  ),
  share_sessions: ofAgent(
    "an agent's share sessions",
    "add agents to the region, run fewer share consumers, or raise group.share.max.share.sessions"
  ),
  producers: ofCluster(
    "the producers of one principal",
    "reuse producers, or raise max.producers.per.principal.overrides and give all agents more memory"
  ),
  transactional_ids: ofCluster(
    "the transactional ids of one principal",
    "reuse transactional ids, or raise max.transactional.ids.per.principal.overrides"
  ),
  all_producers: ofCluster("the producers of all principals", "reuse producers, or give all agents more memory"),
  transaction_memory: ofCluster("the memory for transactions", "reuse transactional ids, or use smaller transactions"),
  database_connections: ofCluster("the database's connections", "raise max_connections on the database server")
}

export type LimitName = keyof typeof CAPACITY_LIMITS

export const LIMIT_NAMES = Object.keys(CAPACITY_LIMITS) as ReadonlyArray<LimitName>
