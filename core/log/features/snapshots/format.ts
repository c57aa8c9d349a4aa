/**
 * The commands, results and effects of snapshots [pure types]. snapshots.ts explains how a snapshot is taken. A
 * snapshot's id is the seq of the entry that requested it.
 */
import { type Uuid } from "#core/model/uuid.ts"

export interface RequestedTopic {
  readonly topicId: Uuid
  /**
   * The lowest offset that the snapshot may include, by partition. A range starts at the log start offset if that is
   * higher, or if the list has no offset for the partition.
   */
  readonly startOffsets: ReadonlyArray<number>
}

export interface SnapshotRequest {
  readonly name: string
  /** The snapshot expires this long after it is taken. */
  readonly ttlMs: number
  /** The request is abandoned if the snapshot cannot be taken within this time. */
  readonly waitMs: number
  readonly topics: ReadonlyArray<RequestedTopic>
}

/** Requests a snapshot. It is safe to repeat, because it changes nothing if a snapshot has the name. */
export interface RequestSnapshot extends SnapshotRequest {
  readonly kind: "request-snapshot"
}

/** The array index is the number that agents send to each other, so an index must never be reused. */
export const REQUEST_RESULTS = [
  "requested",
  /** A pending or taken snapshot has the name. */
  "exists",
  /** Another snapshot is pending. */
  "busy",
  /** The snapshots would exceed the limit on their number, or on their partitions. */
  "full",
  "unknown-topic",
  "too-early"
] as const

export interface RequestSnapshotResult {
  readonly result: (typeof REQUEST_RESULTS)[number]
  /** The snapshot that has the name, or the pending snapshot if the result is `busy`. Otherwise it is 0. */
  readonly snapshotId: number
}

/** Causes an entry and nothing else. The sequencer settles the pending snapshot at the start of every entry. */
export interface SettleSnapshot {
  readonly kind: "settle-snapshot"
}

/** Removes a snapshot, if it still exists. A repeated command cannot affect a later snapshot with the same name. */
export interface DeleteSnapshot {
  readonly kind: "delete-snapshot"
  readonly snapshotId: number
}

export interface SnapshotRequested extends SnapshotRequest {
  readonly kind: "snapshot-requested"
  readonly requestedAtMs: number
}

/** Turns the pending snapshot into a snapshot of the offsets that its topics have before this entry. */
interface SnapshotTaken {
  readonly kind: "snapshot-taken"
  readonly atMs: number
}

/** Removes a snapshot that was deleted or has expired, or abandons the pending snapshot. */
interface SnapshotRemoved {
  readonly kind: "snapshot-removed"
  readonly snapshotId: number
}

export type SnapshotEffect = SnapshotRequested | SnapshotTaken | SnapshotRemoved
