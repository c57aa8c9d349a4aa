/**
 * The schema of one agent's report on a mirror [pure]. Other agents and the agent's own metrics read the report.
 *
 * The fields `trouble` and `troubles` hold problem messages. Their names are part of the released JSON format.
 */
import { Option, Schema } from "effect"
import { type AgentReport } from "#regions/agent-report.ts"
import { Difference } from "../differences/difference-document.ts"

const Count = Schema.Finite
const Texts = Schema.Array(Schema.String)

/** partition-lag.ts computes these values. */
const Lag = Schema.Struct({
  records: Count,
  bytes: Count,
  seconds: Count,
  recordsPerSecond: Count,
  bytesPerSecond: Count,
  sourceRecordsPerSecond: Count
})
export type Lag = typeof Lag.Type

/** A producer that writes to the source directly. An id of -1 stands for all producers that are not idempotent. */
const DirectProducer = Schema.Struct({
  producerId: Count,
  isTransactional: Schema.Boolean,
  lastAtMs: Count,
  /** The source's offset of the producer's last batch. */
  sourceOffset: Schema.optional(Count)
})
export type DirectProducer = typeof DirectProducer.Type

const PartitionReport = Schema.Struct({
  topic: Schema.String,
  partition: Count,
  /** Undefined if the partition is stopped, or if the source has not confirmed its end offset recently. */
  lag: Schema.optional(Lag),
  /**
   * The time at which the source last confirmed the end offset, by the database's clock. Undefined if it has not done
   * so since this agent was assigned the partition.
   */
  lastContactAtMs: Schema.optional(Count),
  /** For how long this agent has waited for its first contact. */
  awaitedMs: Schema.optional(Count),
  trouble: Schema.optional(Schema.String),
  /** The number of records that are not copied yet, of those that the source had when this agent started to copy. */
  backlog: Schema.optional(Count),
  /** The number of offsets that the mirror partition has. */
  copied: Schema.optional(Count),
  direct: Schema.optional(Schema.Array(DirectProducer))
})
export type PartitionReport = typeof PartitionReport.Type

const GroupSync = Schema.Struct({
  group: Schema.String,
  /**
   * `waiting` means that the source's offsets are not committed in this cluster yet. `moved` means that the group has
   * members in this cluster, or has committed a later offset in it.
   */
  state: Schema.Literals(["synced", "waiting", "moved", "failed"]),
  /** The reason why the group is not synced. */
  why: Schema.optional(Schema.String),
  /** The time at which the group's offsets last matched the source's, by the database's clock. */
  syncedAtMs: Schema.optional(Count)
})
export type GroupSync = typeof GroupSync.Type

const TopicProblem = Schema.Struct({ topic: Schema.String, why: Schema.String })
export type TopicProblem = typeof TopicProblem.Type

const LateWrite = Schema.Struct({
  /** The topic's name at the source. */
  topic: Schema.String,
  partition: Count,
  /**
   * The number of records that were written to the source after the promotion, not counting the transaction markers
   * that were found.
   */
  records: Count,
  /** Set if `records` includes offsets that were not read. */
  isUpperBound: Schema.optional(Schema.Boolean),
  /** The number of commit markers that were found. */
  commits: Schema.optional(Count),
  /** An id of -1 stands for a producer that is not idempotent. */
  producerIds: Schema.Array(Count)
})
export type LateWrite = typeof LateWrite.Type

const ActiveGroup = Schema.Struct({
  group: Schema.String,
  hasMembers: Schema.Boolean,
  /** The time at which the controller last saw the group's offsets change. */
  committedAtMs: Schema.optional(Count)
})
export type ActiveGroup = typeof ActiveGroup.Type

/** A share group in one topic. `ShareGroupPlan` (plan/plan-document.ts) explains the counts. */
const ShareReader = Schema.Struct({
  group: Schema.String,
  topic: Schema.String,
  hasMembersHere: Schema.Boolean,
  hasMembersAtSource: Schema.Boolean,
  repeatedHere: Schema.NullOr(Count),
  repeatedAtSource: Schema.NullOr(Count)
})
export type ShareReader = typeof ShareReader.Type

/** The last finished pass of the schemas. `seq` and `atMs` are those of its start. */
const SchemaPass = Schema.Struct({
  seq: Count,
  atMs: Count,
  problem: Schema.optional(Schema.String),
  copied: Schema.optional(Schema.Struct({ subjects: Count, versions: Count }))
})

/** What the controller has observed at the source, and when (plan/observations.ts). A failed check has no entry. */
const Observed = Schema.Struct({
  /** The ordinary topics whose names the mirror needs for topics of the source. */
  nameConflicts: Schema.optional(Schema.Struct({ total: Count, shown: Texts })),
  groups: Schema.optional(Schema.Struct({ atMs: Count, active: Schema.Array(ActiveGroup) })),
  shares: Schema.optional(Schema.Struct({ atMs: Count, readers: Schema.Array(ShareReader) })),
  wayBack: Schema.optional(
    Schema.Struct({ atMs: Count, topics: Schema.Array(Schema.Struct({ topic: Schema.String, refusals: Texts })) })
  ),
  schemas: Schema.optional(SchemaPass),
  lateWrites: Schema.optional(Schema.Struct({ atMs: Count })),
  differences: Schema.optional(Schema.Array(Difference)),
  /** The topics whose abandoned records the source lacks too, and those that a restart can replace, as of this number of abandonments. */
  abandoned: Schema.optional(Schema.Struct({ abandonments: Count, goneTopicIds: Texts, replaceableTopicIds: Texts }))
})
export type Observed = typeof Observed.Type

const ControlReport = Schema.Struct({
  troubles: Texts,
  /** Describes what is not mirrored because one of the two clusters does not support it. */
  skipped: Texts,
  /** Warnings that an operator should read before a promotion. They do not stop the mirror. */
  warnings: Schema.optional(Texts),
  groups: Schema.Array(GroupSync),
  /**
   * The groups whose offsets are fed to the source, if there are any. In this direction, `waiting` means that the source
   * lacks an offset that was committed here, and `moved` means that it rejects the offset because the group has members there.
   */
  fedGroups: Schema.optional(Schema.Array(GroupSync)),
  observed: Schema.optional(Observed),
  lateWrites: Schema.Array(LateWrite)
})
export type ControlReport = typeof ControlReport.Type

/** The feed's progress is in the log, so an agent reports only which partitions it feeds, and its own failures. */
const FeedReport = Schema.Struct({
  partitions: Schema.Array(
    Schema.Struct({
      topic: Schema.String,
      partition: Count,
      lagSeconds: Schema.optional(Count),
      failure: Schema.optional(Schema.String)
    })
  ),
  /** The bytes fed since the mirror started on this agent. */
  bytesFed: Count
})
export type FeedReport = typeof FeedReport.Type

const ForwardedWriter = Schema.Struct({
  /** The topic's name in this cluster. */
  topic: Schema.String,
  principal: Schema.String,
  clientId: Schema.String,
  records: Count,
  bytes: Count,
  /** The time of the last forwarded write, by the database's clock. */
  lastAtMs: Count
})
export type ForwardedWriter = typeof ForwardedWriter.Type

/** A forwarded producer whose id at the source looks like that of a direct writer (forward/switched-producers.ts). */
const SwitchedProducer = Schema.Struct({
  sourceTopic: Schema.String,
  producerId: Count,
  /** Each partition, and the source's offset of the last forwarded batch in it. */
  partitions: Schema.Array(Schema.Tuple([Count, Count]))
})
export type SwitchedProducer = typeof SwitchedProducer.Type

/** The writes that an agent has forwarded since it started. */
const ForwardReport = Schema.Struct({
  records: Count,
  bytes: Count,
  failedBatches: Count,
  /** The reason why writes have recently failed. */
  problem: Schema.optional(Schema.String),
  /** The most recently active writers. */
  writers: Schema.Array(ForwardedWriter),
  switched: Schema.optional(Schema.Array(SwitchedProducer))
})
export type ForwardReport = typeof ForwardReport.Type

export const MirrorReport = Schema.Struct({
  mirror: Schema.String,
  /** The reason why this agent cannot authenticate to the source or read from it. */
  problem: Schema.optional(Schema.String),
  /** True if this agent should copy partitions, but cannot run the mirror. It then reports none of them. */
  isStopped: Schema.optional(Schema.Boolean),
  partitions: Schema.Array(PartitionReport),
  /** The bytes copied since the mirror started on this agent. */
  bytesCopied: Count,
  feed: Schema.optional(FeedReport),
  /** Present if the mirror has `forward`. */
  forwarded: Schema.optional(ForwardReport),
  /** Only the mirror's controller reports this part (mirror-controller.ts). */
  control: Schema.optional(ControlReport)
})
export type MirrorReport = typeof MirrorReport.Type

export const NOT_RUNNING = { partitions: [], bytesCopied: 0 }

const decodeMirrorReports = Schema.decodeUnknownOption(Schema.Array(MirrorReport))

/** Returns the valid reports on mirrors in an agent's report. */
export const mirrorReportsIn = ({ mirrors }: Pick<AgentReport, "mirrors">): ReadonlyArray<MirrorReport> =>
  Option.getOrElse(decodeMirrorReports(mirrors), () => [])
