/**
 * The snapshots in a log state [pure]. A snapshot is the offset range of every partition of some topics, at one point
 * of the log (docs/internals/decisions/0035-transactions.md).
 *
 * A snapshot's id is the seq of the entry that requested it.
 *
 * No transaction may have records on both sides of that point, and transactions that overlap continuously never leave
 * such a point. A snapshot is therefore *pending* first. While it is pending, the sequencer holds back transactions
 * that would start to write to its topics, so that the open ones can end:
 *
 *     request --> pending --+-- no obstacle is left --> taken -- deleted or expired --> removed
 *                           +-- the wait is over -----------------------------------> removed
 *
 * Invariants:
 * - At most one snapshot is pending. Two could deadlock, each holding back a transaction that the other waits for.
 * - The topics of a pending or taken snapshot are not deleted, and no compaction plan is made or sealed for them.
 * - A log start offset never passes the start of a taken snapshot's range.
 */
import { topicIdsOf } from "../rewrites/format.ts"
import { assert } from "#core/model/assert.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { isMirrored } from "../ownership/topic-ownership.ts"
import { lastStableOffsetOf } from "#core/log/state/transaction-log.ts"
import { hasFeature } from "#core/log/format/format-level.ts"
import { type RewritesState } from "../rewrites/rewrites.ts"
import { type BaseView } from "#core/log/state/base-state.ts"
import { list, number, record, text, uuid, type ValueOf } from "#core/log/format/field.ts"
import { type AllTagged } from "#core/log/format/kinds.ts"

export const snapshotIdField = number("snapshot id")
const nameField = text("snapshot's name")
const offsetsField = list("snapshot's offsets", 1, number("snapshot's offset"))

const requestedTopicField = record({
  topicId: uuid("snapshot's topic"),
  /**
   * The lowest offset that the snapshot may include, by partition. A range starts at the log start offset if that is
   * higher, or if the list has no offset for the partition.
   */
  startOffsets: offsetsField
})
export type RequestedTopic = ValueOf<typeof requestedTopicField>

const REQUEST_FIELDS = {
  name: nameField,
  /** The snapshot expires this long after it is taken. */
  ttlMs: number("snapshot's time to live"),
  /** The request is abandoned if the snapshot cannot be taken within this time. */
  waitMs: number("snapshot's wait"),
  topics: list("snapshot's topics", 17, requestedTopicField)
}
export const requestField = record(REQUEST_FIELDS)
export type SnapshotRequest = ValueOf<typeof requestField>

const REQUESTED_FIELDS = { ...REQUEST_FIELDS, requestedAtMs: number("time of a snapshot's request") }

export const SNAPSHOT_EFFECTS = {
  "snapshot-requested": record(REQUESTED_FIELDS),
  /** Turns the pending snapshot into a snapshot of the offsets that its topics have before this entry. */
  "snapshot-taken": record({ atMs: number("snapshot's time") }),
  /** Removes a snapshot that was deleted or has expired, or abandons the pending snapshot. */
  "snapshot-removed": record({ snapshotId: snapshotIdField })
}
export type SnapshotEffect = AllTagged<typeof SNAPSHOT_EFFECTS>

const topicField = record({
  topicId: uuid("snapshot's topic"),
  /** The first offset of each partition's range, and the offset after its last record. */
  startOffsets: offsetsField,
  endOffsets: offsetsField
})
export type SnapshotTopic = ValueOf<typeof topicField>

export const takenField = record({
  snapshotId: snapshotIdField,
  name: nameField,
  takenAtMs: number("snapshot's time"),
  expiresAtMs: number("snapshot's expiry"),
  topics: list("snapshot's topics", 18, topicField)
})

export interface Snapshot extends ValueOf<typeof takenField> {
  /** The topics that were mirror topics then. It is absent if there were none, or if the format level was below 6. */
  readonly mirrorTopicIds?: ReadonlyArray<Uuid>
}

export const pendingSnapshotField = record({ snapshotId: snapshotIdField, ...REQUESTED_FIELDS })
export type PendingSnapshot = ValueOf<typeof pendingSnapshotField>

/** The object is replaced, never modified. */
export class Snapshots {
  /** The snapshots that have been taken, oldest first. */
  readonly taken: ReadonlyArray<Snapshot>
  readonly pending: PendingSnapshot | undefined
  readonly #byTopic: ReadonlyMap<Uuid, ReadonlyArray<SnapshotTopic & Pick<Snapshot, "name">>>
  readonly #pendingTopicIds: ReadonlySet<Uuid>

  constructor(taken: ReadonlyArray<Snapshot>, pending: PendingSnapshot | undefined) {
    this.taken = taken
    this.pending = pending
    const topics = taken.flatMap(({ name, topics: own }) => own.map((topic) => ({ ...topic, name })))
    this.#byTopic = Map.groupBy(topics, ({ topicId }) => topicId)
    this.#pendingTopicIds = new Set(pending?.topics.map(({ topicId }) => topicId))
  }

  /** The number of partitions in all taken snapshots. A partition counts once for each snapshot. */
  get partitionCount(): number {
    return this.taken.reduce((sum, snapshot) => sum + partitionCountOf(snapshot), 0)
  }

  named(name: string): Snapshot | undefined {
    return this.taken.find((snapshot) => snapshot.name === name)
  }

  /** Returns whether the topic is in a pending or taken snapshot. */
  includes(topicId: Uuid): boolean {
    return this.#byTopic.has(topicId) || this.isPendingFor(topicId)
  }

  isPendingFor(topicId: Uuid): boolean {
    return this.#pendingTopicIds.has(topicId)
  }

  /** Returns the names of the pending and taken snapshots that include the topic. */
  namesFor(topicId: Uuid): ReadonlyArray<string> {
    const names = this.#byTopic.get(topicId)?.map(({ name }) => name) ?? []
    return this.isPendingFor(topicId) ? [...names, this.pending!.name] : names
  }

  /** Returns the offset that the partition's log start must not pass, or Infinity if no snapshot has the partition. */
  logStartMaxOf(topicId: Uuid, partition: number): number {
    const topics = this.#byTopic.get(topicId)
    if (topics === undefined) return Infinity
    return Math.min(...topics.map(({ startOffsets }) => startOffsets[partition] ?? Infinity))
  }

  /** Returns the snapshots after an effect of entry `seq`. Throws if the effect does not fit them. */
  after(effect: SnapshotEffect, seq: number, state: Pick<BaseView, "topicById" | "formatLevel">): Snapshots {
    const { taken, pending } = this
    switch (effect.kind) {
      case "snapshot-requested": {
        const { name, ttlMs, waitMs, topics, requestedAtMs } = effect
        assert(pending === undefined && this.named(name) === undefined, `snapshot ${name} cannot be requested`)
        return new Snapshots(taken, { snapshotId: seq, name, ttlMs, waitMs, topics, requestedAtMs })
      }
      case "snapshot-taken":
        assert(pending !== undefined && pending.snapshotId < seq, "no snapshot is pending")
        return new Snapshots([...taken, take(state, pending, effect.atMs)], undefined)
      case "snapshot-removed": {
        const stays = ({ snapshotId }: Pick<Snapshot, "snapshotId">): boolean => snapshotId !== effect.snapshotId
        return new Snapshots(taken.filter(stays), pending !== undefined && stays(pending) ? pending : undefined)
      }
    }
  }
}

export const NO_SNAPSHOTS = new Snapshots([], undefined)

export interface SnapshotsState {
  /** The snapshots that users have created. The object is replaced, never modified. */
  snapshots: Snapshots
}

type State = BaseView & Readonly<SnapshotsState & RewritesState>

export const partitionCountOf = ({ topics }: Snapshot): number =>
  topics.reduce((sum, { endOffsets }) => sum + endOffsets.length, 0)

/** The last stable offset is the high watermark, except in a mirror topic, whose transactions cannot be held back. */
const take = (state: Pick<BaseView, "topicById" | "formatLevel">, pending: PendingSnapshot, atMs: number): Snapshot => {
  const topics = pending.topics.map(({ topicId, startOffsets: requested }) => {
    const { partitions } = state.topicById(topicId)!
    const endOffsets = partitions.map(lastStableOffsetOf)
    const startOffsets = partitions.map(({ partition, logStartOffset }) =>
      Math.min(Math.max(logStartOffset, requested[partition] ?? 0), endOffsets[partition]!)
    )
    return { topicId, startOffsets, endOffsets }
  })
  const { snapshotId, name, ttlMs } = pending
  const snapshot = { snapshotId, name, takenAtMs: atMs, expiresAtMs: atMs + ttlMs, topics }
  if (!hasFeature(state, "snapshotMirrors")) return snapshot
  const mirrorTopicIds = topics.map(({ topicId }) => topicId).filter((id) => isMirrored(state.topicById(id)))
  return mirrorTopicIds.length === 0 ? snapshot : { ...snapshot, mirrorTopicIds }
}

/** The reasons why the pending snapshot cannot be taken yet. */
export interface Obstacles {
  /** The producers whose open transactions have records in the snapshot's topics. */
  readonly producerIds: ReadonlySet<number>
  /** The topics with a sealed compaction plan. Such a plan cannot be dropped, and its swap changes the records. */
  readonly compactedTopicIds: ReadonlySet<Uuid>
}

/** The obstacles take a visit to every partition of the snapshot, so they are found only once for each entry. */
const lastFound = new WeakMap<Snapshots, { readonly seq: number; readonly obstacles: Obstacles | undefined }>()

/** Returns the obstacles to the pending snapshot, or undefined if there are none or no snapshot is pending. */
export const obstaclesOf = (state: State): Obstacles | undefined => {
  const { snapshots, seq } = state
  if (snapshots.pending === undefined) return undefined
  if (lastFound.get(snapshots)?.seq !== seq) lastFound.set(snapshots, { seq, obstacles: findObstacles(state) })
  return lastFound.get(snapshots)!.obstacles
}

const findObstacles = (state: State): Obstacles | undefined => {
  const { snapshots, rewrites } = state
  const producerIds = new Set<number>()
  for (const { topicId } of snapshots.pending!.topics) {
    const { configs, partitions } = state.topicById(topicId)!
    if (isMirrored({ configs })) continue
    for (const { transactions } of partitions) for (const id of transactions?.open.keys() ?? []) producerIds.add(id)
  }
  const compacted = rewrites.open
    .filter(({ plan, sealedSeq }) => plan.kind === "compact" && sealedSeq > 0)
    .flatMap(({ plan }) => topicIdsOf(plan))
  const compactedTopicIds = new Set(compacted.filter((topicId) => snapshots.isPendingFor(topicId)))
  return producerIds.size + compactedTopicIds.size === 0 ? undefined : { producerIds, compactedTopicIds }
}

/**
 * Returns whether the pending snapshot holds back this producer's transactional batches for the topic. A transaction
 * that is an obstacle itself must be able to finish, so it may write to all topics.
 */
export const isHeldBack = (state: State, producerId: number, topicId: Uuid): boolean =>
  state.snapshots.isPendingFor(topicId) && obstaclesOf(state)?.producerIds.has(producerId) === false

/** Works like `isHeldBack` for the entry that is being decided, which may have settled the pending snapshot. */
export const isHeldBackInEntry = (
  { snapshots, applied }: SnapshotsState & { readonly applied: State },
  producerId: number,
  topicId: Uuid
): boolean => snapshots.pending === applied.snapshots.pending && isHeldBack(applied, producerId, topicId)

/**
 * Returns how much longer the snapshot may stay pending. A clock that has been set back also uses up the wait, so that
 * it cannot hold producers until it has caught up.
 */
export const waitLeftMs = ({ requestedAtMs, waitMs }: PendingSnapshot, databaseMs: number): number =>
  waitMs - Math.abs(databaseMs - requestedAtMs)
