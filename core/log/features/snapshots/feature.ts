/** Declares and decides the commands of snapshots, and settles the pending snapshot [pure]. See snapshots.ts. */
import {
  type DecideContext,
  type LogFeature,
  type Section,
  type Sent,
  type SharedOverlay,
  type SharedState
} from "../feature.ts"
import { assertTopicId, nothingToCheck, smallEffect } from "#core/log/format/checks.ts"
import { list, oneOf, record, uuid, type ValueOf } from "#core/log/format/field.ts"
import { FEATURE_LEVELS } from "#core/log/format/format-level.ts"
import { logLimits } from "#core/log/limits.ts"
import { assert, assertCount } from "#core/model/assert.ts"
import {
  NO_SNAPSHOTS,
  obstaclesOf,
  type PendingSnapshot,
  pendingSnapshotField,
  requestField,
  type Snapshot,
  SNAPSHOT_EFFECTS,
  type SnapshotEffect,
  snapshotIdField,
  type SnapshotRequest,
  Snapshots,
  type SnapshotsState,
  takenField,
  waitLeftMs
} from "./snapshots.ts"
import { resultCodec, type Tagged, type Verdict, verdict } from "#core/log/format/kinds.ts"

/** Requests a snapshot. It is safe to repeat, because it changes nothing if a snapshot has the name. */
export type RequestSnapshot = Tagged<"request-snapshot", typeof requestField>

/** The array index is the number that agents send to each other, so an index must never be reused. */
const REQUEST_RESULTS = [
  "requested",
  /** A pending or taken snapshot has the name. */
  "exists",
  /** Another snapshot is pending. */
  "busy",
  /** The snapshots would exceed the limit on their number, or on their partitions. */
  "full",
  "unknown-topic"
] as const

const requestResultField = record({
  result: oneOf("result", REQUEST_RESULTS),
  /** The snapshot that has the name, or the pending snapshot if the result is `busy`. Otherwise it is 0. */
  snapshotId: snapshotIdField
})
export type RequestSnapshotResult = ValueOf<typeof requestResultField>

/** Causes an entry and nothing else. The sequencer settles the pending snapshot at the start of every entry. */
export interface SettleSnapshot {
  readonly kind: "settle-snapshot"
}

/** Removes a snapshot, if it still exists. A repeated command cannot affect a later snapshot with the same name. */
const deleteSnapshotField = record({ snapshotId: snapshotIdField })
export type DeleteSnapshot = Tagged<"delete-snapshot", typeof deleteSnapshotField>

type Context = DecideContext<SnapshotEffect>

/**
 * Takes the pending snapshot if nothing blocks it, or abandons it if its wait is over. It must run before the
 * entry's commands, because it judges the log state without them.
 *
 * A batch that was held back is retried, which causes an entry. Producers are therefore released on time even if the
 * agent that requested the snapshot, or the sequencer that accepted the request, has crashed.
 */
const settlePendingSnapshot = (context: Context): void => {
  const state = context.overlay.applied
  const { pending } = state.snapshots
  if (pending === undefined) return
  const { databaseMs } = context
  if (obstaclesOf(state) === undefined) emitChange(context, { kind: "snapshot-taken", atMs: databaseMs })
  else if (waitLeftMs(pending, databaseMs) <= 0) {
    emitChange(context, { kind: "snapshot-removed", snapshotId: pending.snapshotId })
  }
}

const requestSnapshot = (context: Context, command: RequestSnapshot): RequestSnapshotResult => {
  const { overlay, databaseMs } = context
  const { name, ttlMs, waitMs, topics } = command
  const { snapshots } = overlay
  const { pending } = snapshots
  const existing = pending?.name === name ? pending : snapshots.named(name)
  if (existing !== undefined) return { result: "exists", snapshotId: existing.snapshotId }
  if (pending !== undefined) return { result: "busy", snapshotId: pending.snapshotId }
  let partitionCount = snapshots.partitionCount
  for (const { topicId } of topics) {
    const topic = overlay.topic(topicId)
    if (topic === undefined) return { result: "unknown-topic", snapshotId: 0 }
    partitionCount += topic.partitionCount
  }
  const isFull = snapshots.taken.length >= logLimits.snapshotsMax || partitionCount > logLimits.snapshotPartitionsMax
  if (isFull) return { result: "full", snapshotId: 0 }
  emitChange(context, { kind: "snapshot-requested", name, ttlMs, waitMs, topics, requestedAtMs: databaseMs })
  return { result: "requested", snapshotId: overlay.seq }
}

const emitChange = ({ overlay, emit }: Context, effect: SnapshotEffect): void => {
  changeOverlay(overlay, effect)
  emit(effect)
}

const changeOverlay = (overlay: SharedOverlay, effect: SnapshotEffect): void => {
  overlay.snapshots = overlay.snapshots.after(effect, overlay.seq, overlay.applied)
}

const apply = (state: SharedState, effect: SnapshotEffect): void => {
  state.snapshots = state.snapshots.after(effect, state.seq, state)
}

/** Throws AssertionFailed unless the request is well formed. */
const assertSnapshotRequest = ({ name, ttlMs, waitMs, topics }: SnapshotRequest): void => {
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
    assertTopicId({ topicId })
    for (const offset of startOffsets) assertCount(offset, "startOffsets")
  }
}

const TAKEN_SNAPSHOTS: Section<Snapshot, SnapshotsState> = {
  tag: 7,
  items: list("snapshots", 5, takenField),
  capture: ({ snapshots }) => snapshots.taken,
  restore: (state, taken) => void (state.snapshots = new Snapshots(taken, state.snapshots.pending))
}

const PENDING_SNAPSHOT: Section<PendingSnapshot, SnapshotsState> = {
  tag: 8,
  items: list("pending snapshots", 6, pendingSnapshotField),
  capture: ({ snapshots: { pending } }) => (pending === undefined ? [] : [pending]),
  restore: (state, [pending]) => void (state.snapshots = new Snapshots(state.snapshots.taken, pending))
}

/** It is empty below format level 6. It adds to the taken snapshots, whose section is restored first. */
const SNAPSHOT_MIRRORS: Section<Required<Pick<Snapshot, "snapshotId" | "mirrorTopicIds">>, SnapshotsState> = {
  tag: 20,
  items: list(
    "snapshots of mirror topics",
    18,
    record({ snapshotId: snapshotIdField, mirrorTopicIds: list("mirror topics", 16, uuid("snapshot's topic")) })
  ),
  capture: ({ snapshots }) =>
    snapshots.taken.flatMap(({ snapshotId, mirrorTopicIds }) =>
      mirrorTopicIds === undefined ? [] : [{ snapshotId, mirrorTopicIds }]
    ),
  restore: (state, items) => {
    const byId = new Map(items.map((item) => [item.snapshotId, item]))
    const taken = state.snapshots.taken.map((snapshot) => ({ ...snapshot, ...byId.get(snapshot.snapshotId) }))
    state.snapshots = new Snapshots(taken, state.snapshots.pending)
  }
}

const level = FEATURE_LEVELS.snapshots

export const SNAPSHOTS: LogFeature<{
  commands: Sent<RequestSnapshot, RequestSnapshotResult> | Sent<SettleSnapshot | DeleteSnapshot, Verdict<"done">>
  effects: SnapshotEffect
  state: SnapshotsState
  overlay: SnapshotsState
}> = {
  commands: {
    "request-snapshot": {
      number: 47,
      fields: requestField,
      result: resultCodec(requestResultField),
      check: assertSnapshotRequest,
      bytesMax: ({ name, topics }) =>
        topics.reduce((bytes, { startOffsets }) => bytes + 24 + 8 * startOffsets.length, 64 + 3 * name.length),
      decide: requestSnapshot
    },
    "settle-snapshot": {
      number: 48,
      fields: record({}),
      result: verdict("done"),
      check: nothingToCheck,
      bytesMax: smallEffect,
      decide: () => ({ result: "done" })
    },
    "delete-snapshot": {
      number: 49,
      fields: deleteSnapshotField,
      result: verdict("done"),
      check: ({ snapshotId }) => assertCount(snapshotId, "snapshotId"),
      bytesMax: smallEffect,
      decide: (context, { snapshotId }) => {
        const exists = context.overlay.snapshots.taken.some((snapshot) => snapshot.snapshotId === snapshotId)
        if (exists) emitChange(context, { kind: "snapshot-removed", snapshotId })
        return { result: "done" }
      }
    }
  },
  effects: {
    "snapshot-requested": {
      number: 47,
      level,
      fields: SNAPSHOT_EFFECTS["snapshot-requested"],
      check: (overlay, effect) => {
        for (const { topicId } of effect.topics)
          assert(overlay.topic(topicId) !== undefined, `topic ${topicId} of a snapshot does not exist`)
        changeOverlay(overlay, effect)
      },
      apply
    },
    "snapshot-taken": {
      number: 48,
      level,
      fields: SNAPSHOT_EFFECTS["snapshot-taken"],
      check: changeOverlay,
      apply
    },
    "snapshot-removed": {
      number: 49,
      level,
      fields: SNAPSHOT_EFFECTS["snapshot-removed"],
      check: changeOverlay,
      apply
    }
  },
  beforeCommands: settlePendingSnapshot,
  blocksPipeline: ({ snapshots }) => snapshots.pending !== undefined,
  createState: () => ({ snapshots: NO_SNAPSHOTS }),
  createOverlay: ({ snapshots }) => ({ snapshots }),
  sections: [TAKEN_SNAPSHOTS, PENDING_SNAPSHOT, SNAPSHOT_MIRRORS]
}
