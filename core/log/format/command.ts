/**
 * The commands that agents submit to a shard's log, and their results [pure types].
 *
 * Commands are plain data, because they are sent to the sequencer (command-bytes.ts). The sequencer turns them into
 * effects (effect.ts), which it writes to an entry. A result is returned only after that entry is confirmed. This also
 * applies to a rejection, which could be wrong if it was decided on a stale log state.
 */
import { type Uuid } from "#core/model/uuid.ts"
import { type SegmentAddress } from "#core/ports/segment-store.ts"
import { type BatchResult } from "./batch-result.ts"
import { type CommitInline, type PackRuns, type PackRunsResult, type ConfirmPack } from "../features/inline/format.ts"
import { type SnapshotCommand, type SnapshotResultByKind } from "../features/snapshots/format.ts"
import { type Rewrite, type RewriteResult } from "../features/rewrites/format.ts"
import { type AbandonRegionResult, type ConfirmCopiesResult, type RiskCommand } from "../features/risks/format.ts"
import {
  type OffsetToCommit,
  type StageOffsets,
  type TopicPartition,
  type EndRecoveredTransaction,
  type TransactionCommand,
  type TransactionResult,
  type TransactionRole
} from "../features/transactions/format.ts"
import { type EndMove, type EndMoveResult, type ListSharedRanges } from "../features/placement/format.ts"
import { type ClaimProducers } from "../features/ownership/feature.ts"
import { type AdvanceFeed, type AdvanceFeedResult } from "../features/feeds/format.ts"
import { type CarryStep, type OffsetMapCommand, type OffsetMapResults } from "../features/offset-maps/format.ts"

export type { OffsetToCommit, TopicPartition }

/** The largest sequence number of an idempotent producer. After it, the sequence wraps to 0. */
export const SEQUENCE_MAX = 0x7fffffff

/** The header fields of one record batch in a run. */
export interface BatchSummary {
  /** The number of offsets that the batch occupies: lastOffsetDelta + 1. Mirrored batches differ (see CopiedRun). */
  readonly offsetCount: number
  readonly maxTimestampMs: number
  /**
   * The producer id, or -1 for a producer that is not idempotent. In that case the epoch and the sequence are also -1.
   */
  readonly producerId: number
  readonly producerEpoch: number
  readonly baseSequence: number
  /** Identifies the principal of an idempotent producer (core/security/producer-owner.ts). Requires format level 3. */
  readonly owner?: number
  /** Set for the records and the markers of a transaction. A marker has no sequence. Requires format level 5. */
  readonly transaction?: TransactionRole
}

/** All batches of one partition in one segment. They form one byte range. */
export interface RunSummary {
  readonly topicId: Uuid
  readonly partition: number
  /** The start of the run within the segment. */
  readonly byteOffset: number
  readonly byteLength: number
  /** The CRC-32C of the run's stored bytes. */
  readonly crc: number
  /** With `append` (LogAppendTime), the batches are stamped with the commit time when they are read. */
  readonly timestampType: "create" | "append"
  readonly batches: ReadonlyArray<BatchSummary>
  /** Set only for a run that a mirror copied. */
  readonly copied?: CopiedRun
  /** Set only for a run of late records. The run is accepted if, and only if, this step of their carry-over is. */
  readonly carried?: CarriedRun
}

export interface CarriedRun extends CarryStep {
  /** The source's batches that their producers may still retry, with offsets from the run's start. Requires format level 6. */
  readonly sequences?: ReadonlyArray<ForwardedBatch>
}

/**
 * A run that a mirror copied from another cluster. Its batches already have offsets, possibly with gaps, and the
 * `offsetCount` of each batch includes the gap before it. Producer sequences are not checked, because the source
 * cluster has already checked them.
 */
export interface CopiedRun {
  /**
   * The offset at which the partition must currently end. If the partition ends at another offset, either records are
   * missing before this run, or this run has already been committed.
   */
  readonly expectedOffset: number
  /** The transaction steps, in offset order. */
  readonly transactions: ReadonlyArray<TransactionStep>
  /** The batches of idempotent producers, in order for each producer. It is never empty, and requires format level 5. */
  readonly forwarded?: ReadonlyArray<ForwardedBatch>
}

/**
 * Consecutive sequences of a producer, which a mirror has copied from its source. The owner is `SOURCE_OWNER` if the
 * source has them under the producer's own id, which requires format level 6. Otherwise it is absent.
 */
export interface ForwardedBatch extends Pick<
  BatchSummary,
  "producerId" | "producerEpoch" | "baseSequence" | "offsetCount" | "owner"
> {
  readonly baseOffset: number
  /** The source's append time for LogAppendTime topics, otherwise -1. */
  readonly appendTimeMs: number
}

/** Either the first record of a transaction in the partition, or its commit or abort marker. */
export interface TransactionStep {
  readonly kind: "begun" | "committed" | "aborted"
  readonly producerId: number
  readonly offset: number
}

export interface CommitSegment extends SegmentAddress {
  readonly kind: "commit-segment"
  /** Set if the segment has no quorum yet, and only this region has it (risk.ts). Requires format level 5. */
  readonly atRiskIn?: string
  readonly ackedBuckets: ReadonlyArray<string>
  readonly segmentBytes: number
  /**
   * The boundaries of the segment's cache blocks (limits.blockBytes), as ascending byte offsets. The first offset is
   * the start of the first run, and the last offset is the end of the data. A block contains whole runs.
   */
  readonly blockOffsets: ReadonlyArray<number>
  readonly runs: ReadonlyArray<RunSummary>
}

/** The commands that append batches. Each has an id, by which the sequencer recognizes a resent command. */
export type CommitBatches = CommitSegment | CommitInline

export const isCommitBatches = (command: Command): command is CommitBatches =>
  command.kind === "commit-segment" || command.kind === "commit-inline"

export const batchCountOf = ({ runs }: Pick<CommitBatches, "runs">): number =>
  runs.reduce((count, run) => count + run.batches.length, 0)

export interface BatchCommitResult {
  readonly result: BatchResult
  /** For a duplicate, the offset of the original batch. For any other batch that was not accepted, -1. */
  readonly baseOffset: number
  /** The commit time for LogAppendTime topics, otherwise -1. */
  readonly appendTimeMs: number
}

/** The result of each batch, in the order of the command's runs and batches. */
export interface CommitSegmentResult {
  readonly runs: ReadonlyArray<ReadonlyArray<BatchCommitResult>>
}

export interface CreateTopic {
  readonly kind: "create-topic"
  /** The sender chooses the id, so that the sequencer can recognize a retry. */
  readonly topicId: Uuid
  readonly name: string
  readonly partitions: number
  readonly configs: ReadonlyArray<readonly [key: string, value: string]>
}
interface CreateTopicResult {
  /**
   * `collides` means that the name differs from an existing topic's name only in `.` and `_` (Kafka's rule).
   * `exists` is also the result for a name that is reserved for a mirror (features/ownership/reserved-names.ts).
   * `evacuated` means that the topic would be pinned to an evacuated region.
   */
  readonly result: "created" | "exists" | "collides" | "evacuated"
  /** For `exists`, the id of the existing topic. */
  readonly topicId: Uuid
}

export interface DeleteTopic {
  readonly kind: "delete-topic"
  readonly topicId: Uuid
  /**
   * True if an earlier delivery of this command may have taken effect. If the flag is set and the topic is already
   * deleted, the result is `deleted` instead of `unknown`.
   */
  readonly mayBeDone: boolean
}
interface DeleteTopicResult {
  /** `in-snapshot` means that the topic is not deleted, because a snapshot includes it. */
  readonly result: "deleted" | "unknown" | "in-snapshot"
}

/** Restores a deleted topic that has not been purged yet (state/kept-topic.ts). Requires format level 4. */
export interface RestoreTopic {
  readonly kind: "restore-topic"
  readonly topicId: Uuid
  readonly name: string
}
interface RestoreTopicResult {
  /** `exists` means that the name is taken. `full` means that there is no room for the groups' committed offsets. */
  readonly result: "restored" | "unknown" | "exists" | "full"
}

/**
 * Permanently removes a deleted topic that was kept for restoring, provided that its deletion time is `deletedAtMs`.
 * Requires format level 4.
 */
export interface PurgeTopic {
  readonly kind: "purge-topic"
  readonly topicId: Uuid
  readonly deletedAtMs: number
}
interface PurgeTopicResult {
  readonly result: "purged" | "unknown"
}

export interface CreatePartitions {
  readonly kind: "create-partitions"
  readonly topicId: Uuid
  /** The new total number of partitions. */
  readonly partitions: number
  /**
   * True if an earlier delivery of this command may have taken effect. If the flag is set and the topic already has
   * exactly `partitions` partitions, the result is `created` instead of `not-more`.
   */
  readonly mayBeDone: boolean
}
interface CreatePartitionsResult {
  readonly result: "created" | "unknown" | "not-more"
  readonly partitions: number
}

/** Reserves limits.producerIdBlock producer ids for the sender. */
interface AllocateProducerIds {
  readonly kind: "allocate-producer-ids"
}
interface AllocateProducerIdsResult {
  readonly first: number
  readonly count: number
}

/** Appends an entry that only advances the log's time. */
export interface NoteTime {
  readonly kind: "note-time"
}

/** The index flusher's report that the runs of all entries up to `throughSeq` are in index pages. */
export interface NoteIndexFlushed {
  readonly kind: "indexed"
  readonly throughSeq: number
}
export interface NoteIndexFlushedResult {
  /**
   * `behind` means that the log has already recorded a flush up to `throughSeq`, has not reached that seq yet, or still
   * has inline runs up to that seq.
   */
  readonly result: "indexed" | "behind"
}

/**
 * Changes a group's records, which core/groups writes and the log treats as opaque. A key without a value is deleted.
 *
 * This command, CommitOffsets, StageOffsets and RemoveOffsets come from the group coordinator, which runs on the
 * sequencer's agent. They are decided only in the coordinator's epoch. The result `deposed` means that the epoch has
 * ended, although the command may have taken effect before that.
 */
export interface ChangeGroup {
  readonly kind: "change-group"
  readonly epoch: number
  readonly groupId: string
  readonly records: ReadonlyArray<readonly [key: string, value: Uint8Array | undefined]>
  /** True to delete the group with all its records and offsets. `records` must then be empty. */
  readonly ends: boolean
}
interface ChangeGroupResult {
  /** `full` means that a limit on groups was reached (group-limits.ts), and nothing was changed. */
  readonly result: "changed" | "deposed" | "full"
}

export interface CommitOffsets {
  readonly kind: "commit-offsets"
  readonly epoch: number
  readonly groupId: string
  readonly offsets: ReadonlyArray<OffsetToCommit>
  /**
   * Set if a mirror copied these offsets. The sequencer then skips the offsets that are out of date (mirror-rules.ts).
   */
  readonly copy?: { readonly readAtSeq: number | undefined } | undefined
}
export interface CommitOffsetsResult {
  readonly result: "committed" | "deposed" | "full"
  /** The indexes of the offsets whose partition does not exist. All other offsets were written. */
  readonly unknown: ReadonlyArray<number>
}

export interface RemoveOffsets {
  readonly kind: "remove-offsets"
  readonly epoch: number
  readonly groupId: string
  readonly offsets: ReadonlyArray<TopicPartition>
  /**
   * An offset is removed only if it was committed at or before this log time. With `Number.MAX_SAFE_INTEGER`, all
   * listed offsets are removed.
   */
  readonly committedByMs: number
  /**
   * If true, offsets that open transactions have staged for these partitions are removed too. Otherwise a partition
   * with a staged offset is skipped.
   */
  readonly includesStaged?: boolean
}
interface RemoveOffsetsResult {
  readonly result: "removed" | "deposed"
}

/** For a topic, `name` is the topic id. For a broker, an empty `name` means all brokers. */
export interface ConfigResource {
  readonly type: "topic" | "broker" | "group" | "quota"
  readonly name: string
}

/** The resource that holds the dynamic configs of the whole cluster. */
export const ALL_BROKERS: ConfigResource = { type: "broker", name: "" }

/** Configs sorted by key, without duplicate keys. */
export type Configs = ReadonlyArray<readonly [key: string, value: string]>

/** Replaces all configs of a resource, by compare-and-set. */
export interface Configure {
  readonly kind: "configure"
  readonly resource: ConfigResource
  readonly before: Configs
  readonly after: Configs
}
interface ConfigureResult {
  /**
   * `changed` means that the configs match neither `before` nor `after`, so there was a concurrent change. `unknown`
   * means that the topic does not exist. `full` means that too many resources have configs.
   */
  readonly result: "configured" | "changed" | "unknown" | "full"
}

/** The array index is the stored number, so an index must never be reused. */
export const SECURITY_TABLES = ["credentials", "acls"] as const
export type SecurityTableName = (typeof SECURITY_TABLES)[number]

/**
 * Atomically changes rows of a security table (security-tables.ts). It uses compare-and-set, so that a repeated
 * delivery cannot restore a password that has since been replaced.
 */
export interface ChangeSecurity {
  readonly kind: "change-security"
  readonly table: SecurityTableName
  /** Each key may occur once. An undefined value means that the row does not exist. */
  readonly changes: ReadonlyArray<{
    readonly key: string
    readonly before: string | undefined
    readonly after: string | undefined
  }>
}
interface ChangeSecurityResult {
  /**
   * `conflict` means that a row matches neither `before` nor `after`. `too-early` means that the format level has no
   * security tables yet.
   */
  readonly result: "changed" | "conflict" | "full" | "too-early"
}

/** Like Configure, but changes several topics atomically, in one entry. Requires format level 3. */
export interface ConfigureTopics {
  readonly kind: "configure-topics"
  /** Each topic may occur once. */
  readonly changes: ReadonlyArray<{ readonly topicId: Uuid; readonly before: Configs; readonly after: Configs }>
}

/** The commands that only group coordinators send. See ChangeGroup. */
export type GroupCommand = ChangeGroup | CommitOffsets | StageOffsets | RemoveOffsets

/** A new log start for a partition. */
export interface LogStart {
  readonly topicId: Uuid
  readonly partition: number
  readonly offset: number
  /** The byte position of the offset. See PartitionState.bytePositionOf. */
  readonly position: number
}

/** Advances the log start offsets of partitions. These offsets only move forward, so the command is safe to repeat. */
export interface DeleteRecords {
  readonly kind: "delete-records"
  /** The new log starts: at least one, and at most `limits.logStartsPerCommand`. */
  readonly starts: ReadonlyArray<LogStart>
}
export interface DeleteRecordsResult {
  /** One result for each log start of the command, in the same order. */
  readonly starts: ReadonlyArray<{
    /** `beyond` means that the offset is above the high watermark, and `in-snapshot` that a snapshot starts below it. */
    readonly result: "deleted" | "unknown" | "beyond" | "in-snapshot"
    /** The log start after the command, or -1 for `unknown`. */
    readonly logStartOffset: number
  }>
}

/** Raises the format level. The sequencer submits this command when all live agents can read the new level. */
export interface RaiseFormat {
  readonly kind: "raise-format"
  readonly level: number
}
export interface RaiseFormatResult {
  /** The result is `raised` even if the log was already at this format level. */
  readonly result: "raised"
}

/** The commands that a Conditional can wrap. */
export type PlainChange = CreateTopic | DeleteTopic | CreatePartitions | Configure | ChangeSecurity | DeleteRecords

/**
 * Wraps a command that takes effect only if the configs of some resources are still as the sender saw them. Requires
 * format level 3.
 */
export interface Conditional {
  readonly kind: "conditional"
  /** The digests come from config-digest.ts. A resource that does not exist counts as having no configs. */
  readonly conditions: ReadonlyArray<{ readonly resource: ConfigResource; readonly digest: string }>
  readonly command: PlainChange
}
export interface ConditionalResult {
  /**
   * The result of the wrapped command, or undefined if a condition was not met. In that case, this delivery of the
   * command changed nothing.
   */
  readonly inner: ResultOf<PlainChange> | undefined
}

/** The commands with which background work maintains the stored data. */
export type UpkeepCommand = NoteIndexFlushed | NoteTime | PackRuns | ConfirmPack | Rewrite | EndMove | ListSharedRanges

export type Command =
  | UpkeepCommand
  | CommitBatches
  | CreateTopic
  | DeleteTopic
  | RestoreTopic
  | PurgeTopic
  | CreatePartitions
  | AllocateProducerIds
  | GroupCommand
  | Configure
  | ChangeSecurity
  | DeleteRecords
  | ConfigureTopics
  | Conditional
  | RaiseFormat
  | TransactionCommand
  | SnapshotCommand
  | AdvanceFeed
  | OffsetMapCommand
  | ClaimProducers
  | RiskCommand
  | EndRecoveredTransaction

/** The commands that the rest of an agent can submit to the log. */
export type SubmittableCommand = Exclude<Command, RaiseFormat | NoteTime | EndRecoveredTransaction>

/** The commands that agents send to each other. Group commands and packs never leave the sequencer's agent. */
export type SentCommand = Exclude<SubmittableCommand, GroupCommand | PackRuns | ConfirmPack>

export const isGroupCommand = (command: Command): command is GroupCommand =>
  command.kind === "commit-offsets" ||
  command.kind === "change-group" ||
  command.kind === "stage-offsets" ||
  command.kind === "remove-offsets"

const WRITING_MARKERS: ReadonlySet<Command["kind"]> = new Set([
  "init-producer",
  "end-transaction",
  "abort-transaction",
  "write-abort-marker",
  "restore-topic"
])

export const mayWriteMarkers = ({ kind }: Command): boolean => WRITING_MARKERS.has(kind)

export interface ResultByKind
  extends Readonly<Record<TransactionCommand["kind"], TransactionResult>>, SnapshotResultByKind, OffsetMapResults {
  readonly "pack-runs": PackRunsResult
  readonly "confirm-pack": { readonly result: "confirmed" }
  readonly "note-time": { readonly result: "noted" }
  readonly "confirm-copies": ConfirmCopiesResult
  readonly "abandon-region": AbandonRegionResult
  readonly "end-recovered-transaction": TransactionResult
  readonly "commit-segment": CommitSegmentResult
  readonly "commit-inline": CommitSegmentResult
  readonly rewrite: RewriteResult
  readonly "end-move": EndMoveResult
  readonly "list-shared-ranges": { readonly result: "listed" }
  readonly "advance-feed": AdvanceFeedResult
  readonly "claim-producers": { readonly result: "claimed" }
  readonly "create-topic": CreateTopicResult
  readonly "delete-topic": DeleteTopicResult
  readonly "restore-topic": RestoreTopicResult
  readonly "purge-topic": PurgeTopicResult
  readonly "create-partitions": CreatePartitionsResult
  readonly "allocate-producer-ids": AllocateProducerIdsResult
  readonly indexed: NoteIndexFlushedResult
  readonly "change-group": ChangeGroupResult
  readonly "commit-offsets": CommitOffsetsResult
  readonly "remove-offsets": RemoveOffsetsResult
  readonly configure: ConfigureResult
  readonly "change-security": ChangeSecurityResult
  readonly "delete-records": DeleteRecordsResult
  readonly "configure-topics": ConfigureResult
  readonly conditional: ConditionalResult
  readonly "raise-format": RaiseFormatResult
}
export type ResultOf<C extends Command> = ResultByKind[C["kind"]]
