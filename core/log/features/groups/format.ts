/** The commands, results and effects that store the records and committed offsets of groups [pure types]. */
import { type OffsetToCommit, type TopicPartition } from "#core/log/format/partition.ts"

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

export interface ChangeGroupResult {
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
