/**
 * The commands, results and effects of snapshots, and their encoding [pure]. All of them require format level 5.
 * snapshots.ts explains how a snapshot is taken, and entry.ts explains the notation.
 *
 *     effect              fields
 *     snapshot-requested  name, time to live ms, wait ms, [topic id (16 bytes), [start offset]], requested at ms
 *     snapshot-taken      at ms
 *     snapshot-removed    snapshot id
 *
 * A snapshot's id is the seq of the entry that requested it.
 */
import { logLimits } from "../../limits.ts"
import { assert, assertCount } from "#core/model/assert.ts"
import { isUuid, type Uuid } from "#core/model/uuid.ts"
import { type Field, list, number, oneOf, record, text, uuid } from "../../format/field.ts"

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
const REQUEST_RESULTS = [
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

export type SnapshotCommand = RequestSnapshot | SettleSnapshot | DeleteSnapshot

export interface SnapshotResultByKind {
  readonly "request-snapshot": RequestSnapshotResult
  readonly "settle-snapshot": { readonly result: "done" }
  readonly "delete-snapshot": { readonly result: "done" }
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

type FieldsByKind<Union extends { readonly kind: string }> = {
  readonly [Each in Union as Each["kind"]]: Field<Omit<Each, "kind">>
}

export const snapshotIdField = number("snapshot id")
export const snapshotNameField = text("snapshot's name")
export const offsetsField = list("snapshot's offsets", 1, number("snapshot's offset"))

const request = {
  name: snapshotNameField,
  ttlMs: number("snapshot's time to live"),
  waitMs: number("snapshot's wait"),
  topics: list("snapshot's topics", 17, record({ topicId: uuid("snapshot's topic"), startOffsets: offsetsField }))
}

export const REQUESTED_FIELDS = { ...request, requestedAtMs: number("time of a snapshot's request") }

export const SNAPSHOT_EFFECT_FIELDS: FieldsByKind<SnapshotEffect> = {
  "snapshot-requested": record(REQUESTED_FIELDS),
  "snapshot-taken": record({ atMs: number("snapshot's time") }),
  "snapshot-removed": record({ snapshotId: snapshotIdField })
}

export const SNAPSHOT_COMMAND_FIELDS: FieldsByKind<SnapshotCommand> = {
  "request-snapshot": record(request),
  "settle-snapshot": record({}),
  "delete-snapshot": record({ snapshotId: snapshotIdField })
}

const done = record({ result: oneOf("result", ["done"] as const) })

export const SNAPSHOT_RESULT_FIELDS: {
  readonly [Kind in SnapshotCommand["kind"]]: Field<SnapshotResultByKind[Kind]>
} = {
  "request-snapshot": record({ result: oneOf("result", REQUEST_RESULTS), snapshotId: snapshotIdField }),
  "settle-snapshot": done,
  "delete-snapshot": done
}

/** Returns an upper bound for the encoded size of the request's effect. */
export const requestBytesMax = ({ name, topics }: SnapshotRequest): number =>
  topics.reduce((bytes, { startOffsets }) => bytes + 24 + 8 * startOffsets.length, 64 + 3 * name.length)

/** Throws AssertionFailed unless the request is well formed. */
export const assertSnapshotRequest = ({ name, ttlMs, waitMs, topics }: SnapshotRequest): void => {
  assert(name.length >= 1 && name.length <= logLimits.snapshotNameLengthMax, "a snapshot needs a name")
  assertCount(ttlMs, "ttlMs")
  assertCount(waitMs, "waitMs")
  assert(
    ttlMs <= logLimits.snapshotTtlMsMax && waitMs <= logLimits.snapshotWaitMsMax,
    "a snapshot's times are too long"
  )
  const distinct = new Set(topics.map(({ topicId }) => topicId))
  assert(topics.length > 0 && distinct.size === topics.length, "a snapshot needs distinct topics")
  for (const { topicId, startOffsets } of topics) {
    assert(isUuid(topicId), "topicId must be a UUID")
    for (const offset of startOffsets) assertCount(offset, "startOffsets")
  }
}
