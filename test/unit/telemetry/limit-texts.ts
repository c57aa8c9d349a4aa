/** The value of each capacity limit, and what happens when it is reached, for the table in docs/reference/limits.md. */
import { fetchLimits } from "#core/fetch/limits.ts"
import { shareLogLimits } from "#core/log/features/shares/limits.ts"
import { logLimits } from "#core/log/limits.ts"
import { MiB } from "#core/model/byte-units.ts"
import { limits } from "#core/model/limits.ts"
import { configLimits } from "#core/config/limits.ts"
import { shareLimits } from "#core/groups/shares/limits.ts"

const count = (value: number): string => value.toLocaleString("en-US")

const perGiB = (value: number, unit = ""): string =>
  `${count(value)}${unit} per GiB of the smallest agent, up to ${count(value * logLimits.stateGiBMax)}${unit}`

export const LIMIT_TEXTS = {
  sequencer_thread: {
    value: "one core",
    effect: "All commits slow down"
  },
  agent_thread: {
    value: "one core",
    effect: "The agent's requests slow down"
  },
  host_cpu: {
    value: "a main thread that is never idle, and waits for a CPU for at least a quarter of the time",
    effect: "The agent's requests slow down, and the sequencer may move"
  },
  worker_threads: {
    value: "`worker.threads` cores. Threads for merging and compaction do not count",
    effect: "The agent's requests slow down"
  },
  memory: {
    value: "`memory.bytes`",
    effect: "The kernel kills an agent that exceeds its cgroup's limit"
  },
  heap: {
    value: "half of the cgroup's or the machine's memory, up to V8's maximum of 2 to 4 GiB",
    effect: "The agent exits"
  },
  produce_memory: {
    value: "three quarters of `request.bytes.in.flight`",
    effect: "Producers wait"
  },
  segments_in_flight: {
    value: "`segments.in.flight`",
    effect: "Producers wait"
  },
  bucket_puts: {
    value: `twice \`segments.in.flight\` for each bucket, and at least ${count(limits.putsInFlightPerBucket)}`,
    effect: "Writes fail, and producers retry"
  },
  segments_at_risk: {
    value: count(logLimits.segmentsAtRiskMax),
    effect: "Writes to `async` topics wait for a quorum"
  },
  inline_budget: {
    value: "75 % of [the scarcest budget](placements.md#when-inline-topics-use-segments)",
    effect:
      "The largest producers write a part of their load to segments, and slow down if they wait for their responses"
  },
  inline_allowance: {
    value: "75 % of `meridian.inline.auto.bytes.per.second`, if it is set",
    effect: "The same"
  },
  late_copies: {
    value: "`late.copy.bytes`",
    effect: "The slowest bucket misses copies, which repair writes later"
  },
  fetch_memory: {
    value: "`fetch.bytes.in.flight`",
    effect: "Consumers wait"
  },
  block_reads: {
    value: `${count(limits.blockReadsInFlight)} reads or half of the cache for buckets, and ${count(fetchLimits.ownerRequestsInFlight)} requests or a quarter of it for agents`,
    effect: "Consumers wait for records that are not cached"
  },
  commands: {
    value: `${count(limits.commandsUnresolved)} of an agent, of which ${count(logLimits.itemCommandsMax)} are for requests with lists, and ${count(logLimits.commandsQueued)} at the sequencer`,
    effect: "Requests wait, or get a retriable error"
  },
  client_quotas: {
    value:
      "the [quotas](kafka-compatibility.md#quotas). The usage is the share of the time in which the agent throttles any client",
    effect: "The client is throttled"
  },
  client_connections: {
    value: "`max.connections`",
    effect: "New connections are closed"
  },
  merge_capacity: {
    value: "one plan at a time, at up to `rewrite.bytes.per.second`",
    effect: "The merge backlog and the index grow"
  },
  resident_runs: {
    value: `${count(2 * logLimits.residentRunsMax)} if the smallest agent has 1 GiB, up to ${count(2 * logLimits.residentRunsCeiling)} at 4 GiB`,
    effect: "All producers wait for the index flush"
  },
  segment_rate: {
    value: `${count(logLimits.segmentsRemembered)} in a minute`,
    effect: "A commit that is retried for long is rejected as too old"
  },
  topics: {
    value: `${perGiB(logLimits.topicsMax)}. Deleted topics count while they can be restored`,
    effect: "Topics cannot be created"
  },
  partitions: {
    value: `${perGiB(logLimits.partitionsMax)}. Those of deleted topics count while they can be restored`,
    effect: "Topics and partitions cannot be created"
  },
  deleted_topics: {
    value: `${count(logLimits.keptTopicsMax)} topics, with ${count(logLimits.keptPartitionsMax)} partitions in total`,
    effect: "A topic that is deleted next cannot be restored"
  },
  config_bytes: {
    value: `${perGiB(logLimits.configsBytesMax / MiB, " MiB")}. Each config counts ${logLimits.configOverheadBytes} bytes more than its name and value`,
    effect: "The configs of topics, groups and quotas cannot grow"
  },
  config_resources: {
    value: `${count(limits.configResourcesMax)}, including declared replica assignments and the records of mirrors`,
    effect: "Further groups and quotas cannot get configs, and mirrors cannot be added"
  },
  reserved_names: {
    value: count(limits.reservedNamesMax),
    effect: "Topics with a pin or `meridian.inline=false` cannot be deleted, and mirrors copy no new topics"
  },
  credentials: {
    value: `${count(logLimits.securityRowsMax.credentials)}, and ${logLimits.securityTableBytesMax / MiB} MiB. A user has one for each SCRAM mechanism`,
    effect: "Users cannot be added"
  },
  acls: {
    value: `${count(logLimits.securityRowsMax.acls)}, and ${logLimits.securityTableBytesMax / MiB} MiB`,
    effect: "ACLs cannot be added"
  },
  snapshots: {
    value: `${count(logLimits.snapshotsMax)} snapshots, with ${count(logLimits.snapshotPartitionsMax)} partitions in total`,
    effect: "Snapshots cannot be taken"
  },
  abandoned_ranges: {
    value: count(logLimits.abandonedItemsMax),
    effect: "Further lost records cannot be abandoned"
  },
  committed_offsets: {
    value: `${count(logLimits.offsetsMax)} per GiB of the smallest agent, up to ${count(logLimits.offsetsCeiling)}`,
    effect: "Groups cannot commit offsets for further partitions"
  },
  group_offsets: {
    value: count(logLimits.groupOffsetsMax),
    effect: "The group cannot commit offsets for further partitions"
  },
  groups: {
    value: `${count(limits.groupsMax)} groups, and ${logLimits.groupLogsBytesMax / MiB} MiB of members and assignments`,
    effect: "Groups cannot be created or grow"
  },
  share_groups: {
    value: `${count(shareLogLimits.groupsMax)} groups, and ${shareLogLimits.groupsBytesMax / MiB} MiB of members and subscriptions`,
    effect: "Share groups cannot be created or grow"
  },
  share_group_members: {
    value: `\`group.share.max.size\`, ${count(configLimits.shareMembersMax)}`,
    effect: "Further consumers cannot join the group"
  },
  share_partitions: {
    value: `${count(shareLogLimits.partitionsMax)}. A partition counts once for each share group that reads it`,
    effect: "Share groups cannot read further partitions"
  },
  share_ranges: {
    value: `${count(shareLogLimits.rangesMax)}. A share group may always have ${shareLogLimits.rangesAssured} in each partition`,
    effect: "Share consumers wait for records, and acknowledgements that split a range fail"
  },
  share_sessions: {
    value: `\`group.share.max.share.sessions\`, ${count(configLimits.shareSessionsMax)} by default, with ${count(shareLimits.shareSessionsPartitionsMax)} partitions in total`,
    effect: "Further share consumers cannot fetch from the agent"
  },
  producers: {
    value: "`max.producers.per.principal`. A producer counts once for each partition",
    effect: "The principal's new producers are rejected"
  },
  transactional_ids: {
    value: "`max.transactional.ids.per.principal`",
    effect: "The principal's new transactional ids are rejected"
  },
  all_producers: {
    value: `${count(logLimits.producersMax)} per GiB of the smallest agent. A producer counts once for each partition`,
    effect: "New producers are rejected"
  },
  transaction_memory: {
    value: `${logLimits.transactionalIdBytesMax / MiB} MiB of transactional ids, and ${logLimits.openTransactionsBytesMax / MiB} MiB of partitions and offsets in open transactions`,
    effect: "New transactional ids are rejected, or transactions cannot grow"
  },
  database_connections: {
    value: "PostgreSQL's `max_connections`. The usage is unknown on CockroachDB and behind a pooler",
    effect: "Agents cannot open connections"
  }
}
