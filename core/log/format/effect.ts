/**
 * Effects are the contents of log entries [pure types]. The log state applies them without making any further
 * decisions.
 *
 * Each kind is stored as a number (entry.ts) that must never be reused. An unknown kind stops the log state with an
 * error.
 */
import { type Uuid } from "#core/model/uuid.ts"
import {
  type CommitSegment,
  type ConfigResource,
  type Configs,
  type TopicPartition,
  type OffsetToCommit,
  type ForwardedBatch,
  type RunSummary,
  type SecurityTableName
} from "./command.ts"
import { type BatchResult } from "./batch-result.ts"
import { type InlineCommitted, type InlineDeclined, type PackEffect } from "../features/inline/format.ts"
import { type RewriteStep } from "../features/rewrites/format.ts"
import { type RiskEffect } from "../features/risks/format.ts"
import { type SnapshotEffect } from "../features/snapshots/format.ts"
import { type TransactionEffect } from "../features/transactions/format.ts"
import { type MoveEnded, type SharedRangesListed } from "../features/placement/format.ts"
import { type ProducersClaimed } from "../features/ownership/feature.ts"
import { type FeedAdvanced } from "../features/feeds/format.ts"
import { type OffsetMapEffect } from "../features/offset-maps/format.ts"

/** The first entry of shard 0. */
interface Genesis {
  readonly kind: "genesis"
  readonly clusterId: Uuid
}

export interface TopicCreated {
  readonly kind: "topic-created"
  readonly topicId: Uuid
  readonly name: string
  readonly partitions: number
  readonly configs: ReadonlyArray<readonly [key: string, value: string]>
  readonly createdAtMs: number
}

interface TopicDeleted {
  readonly kind: "topic-deleted"
  readonly topicId: Uuid
}

/**
 * Precedes a `topic-deleted` effect, and makes that deletion reversible (state/kept-topic.ts). Requires format level 4.
 */
export interface TopicKept {
  readonly kind: "topic-kept"
  readonly topicId: Uuid
  readonly deletedAtMs: number
  readonly untilMs: number
}

/**
 * Restores a deleted topic that was kept for restoring. The topic gets the given name, and the groups get their
 * committed offsets back.
 */
export interface TopicRestored {
  readonly kind: "topic-restored"
  readonly topicId: Uuid
  readonly name: string
  readonly restoredAtMs: number
}

/** Permanently removes a deleted topic that was kept for restoring. */
interface TopicPurged {
  readonly kind: "topic-purged"
  readonly topicId: Uuid
}

interface PartitionsCreated {
  readonly kind: "partitions-created"
  readonly topicId: Uuid
  /** The new total number of partitions. */
  readonly partitions: number
}

interface ProducerIdsAllocated {
  readonly kind: "producer-ids-allocated"
  readonly first: number
  readonly count: number
}

/** A batch that is stored in a run, but that the sequencer did not accept. */
export interface ExcludedBatch {
  /** The index of the batch in the run. */
  readonly index: number
  readonly result: Exclude<BatchResult, "accepted">
  /** For a duplicate, the base offset of the original batch. Otherwise -1. */
  readonly baseOffset: number
  /** For a duplicate, the append time of the original batch. Otherwise -1. */
  readonly appendTimeMs: number
}

export interface CommittedRun extends RunSummary {
  /**
   * The offset of the first accepted batch, or -1 if there is none. The other accepted batches follow in order, without
   * gaps.
   */
  readonly baseOffset: number
  /** The batches that were not accepted, in index order. */
  readonly excluded: ReadonlyArray<ExcludedBatch>
  /** The sequences that a carried run adds to their producers. Requires format level 6. */
  readonly carriedSequences?: ReadonlyArray<ForwardedBatch>
}

export interface SegmentCommitted extends Omit<CommitSegment, "kind" | "runs" | "atRiskIn"> {
  readonly kind: "segment-committed"
  /** The timestamp for LogAppendTime batches. */
  readonly appendTimeMs: number
  readonly runs: ReadonlyArray<CommittedRun>
}

/** The effects from which the result of a `CommitBatches` command is derived. */
export type CommitEffect = SegmentCommitted | InlineCommitted

/** Commits transaction markers, whose bytes are in the entry itself (inline.ts). Requires format level 5. */
export interface RunsInlined {
  readonly kind: "runs-inlined"
  readonly appendTimeMs: number
  /** The byte offsets of the runs refer to these bytes. */
  readonly bytes: Uint8Array
  readonly runs: ReadonlyArray<CommittedRun>
}

/** The agent that is the sequencer of a shard for one epoch. */
export interface EpochHolder {
  readonly name: string
  /** Identifies the process. A restarted agent counts as a different sequencer. */
  readonly session: Uuid
  readonly region: string
}

/** Starts an epoch, whose number is in the row. From this entry on, only the epoch's sequencer appends. */
interface EpochBegun {
  readonly kind: "epoch-begun"
  readonly holder: EpochHolder
}

/**
 * Records that the runs of all entries up to `throughSeq` are in index pages. Agents drop those runs from memory when
 * they apply this effect.
 */
interface IndexFlushed {
  readonly kind: "indexed"
  readonly throughSeq: number
}

/** See ChangeGroup. */
export interface GroupChanged {
  readonly kind: "group-changed"
  readonly groupId: string
  readonly records: ReadonlyArray<readonly [key: string, value: Uint8Array | undefined]>
  readonly ends: boolean
  /** The time of the append. */
  readonly changedAtMs: number
}

export interface OffsetsCommitted {
  readonly kind: "offsets-committed"
  readonly groupId: string
  /** Contains only offsets of partitions that exist. */
  readonly offsets: ReadonlyArray<OffsetToCommit>
  /** The time of the append. */
  readonly committedAtMs: number
}

export interface OffsetsRemoved {
  readonly kind: "offsets-removed"
  readonly groupId: string
  readonly offsets: ReadonlyArray<TopicPartition>
}

export interface Configured {
  readonly kind: "configured"
  readonly resource: ConfigResource
  /** The complete new set of configs for the resource. */
  readonly configs: Configs
}

/** Changes credentials or ACLs. Requires format level 3. */
export interface SecurityChanged {
  readonly kind: "security-changed"
  readonly table: SecurityTableName
  /** A key without a value is deleted. */
  readonly rows: ReadonlyArray<readonly [key: string, value: string | undefined]>
}

/** Deletes the records below an offset. The log start only moves forward, and never beyond the high watermark. */
export interface LogStartMoved {
  readonly kind: "log-start-moved"
  readonly topicId: Uuid
  readonly partition: number
  readonly logStartOffset: number
  /** The byte position of the offset: the total size of all runs before the run that contains it. */
  readonly position: number
}

/** Allows effects of this format level in the rest of the log (format-level.ts). */
interface FormatRaised {
  readonly kind: "format-raised"
  readonly level: number
}

/**
 * The elapsed time, on the sequencer's monotonic clock, since the previous `time-passed` effect of the same epoch.
 * Producer expiry is based on these effects. Requires format level 2.
 */
interface TimePassed {
  readonly kind: "time-passed"
  readonly elapsedMs: number
}

/** Records one step of a rewrite (rewrite.ts). Requires format level 4. */
interface RewriteStepped {
  readonly kind: "rewrite-stepped"
  readonly step: RewriteStep
}

export type LogEffect =
  | RewriteStepped
  | MoveEnded
  | SharedRangesListed
  | TimePassed
  | Genesis
  | TopicCreated
  | TopicDeleted
  | TopicKept
  | TopicRestored
  | TopicPurged
  | PartitionsCreated
  | ProducerIdsAllocated
  | SegmentCommitted
  | EpochBegun
  | IndexFlushed
  | GroupChanged
  | OffsetsCommitted
  | OffsetsRemoved
  | Configured
  | SecurityChanged
  | LogStartMoved
  | FormatRaised
  | RunsInlined
  | InlineCommitted
  | InlineDeclined
  | PackEffect
  | RiskEffect
  | SnapshotEffect
  | FeedAdvanced
  | OffsetMapEffect
  | ProducersClaimed
  | TransactionEffect
