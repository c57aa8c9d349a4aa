/** Decides the commands of snapshots, and settles the pending snapshot [pure]. See snapshots.ts. */
import { type DeleteSnapshot, type RequestSnapshot, type RequestSnapshotResult, type SnapshotEffect } from "./format.ts"
import { logLimits } from "../../limits.ts"
import { type LogState } from "../../state/log-state.ts"
import { obstaclesOf, waitLeftMs } from "./snapshots.ts"
import { type DecideContext } from "../../sequencer/decide-context.ts"
import { hasFeature } from "#core/log/format/format-level.ts"

/**
 * Takes the pending snapshot if nothing blocks it, or abandons it if its wait is over. It must run before the
 * entry's commands, because it judges the log state without them.
 *
 * A batch that was held back is retried, which causes an entry. Producers are therefore released on time even if the
 * agent that requested the snapshot, or the sequencer that accepted the request, has crashed.
 */
export const settlePendingSnapshot = (context: DecideContext, state: LogState): void => {
  const { pending } = state.snapshots
  if (pending === undefined) return
  const { databaseMs } = context
  if (obstaclesOf(state) === undefined) emit(context, { kind: "snapshot-taken", atMs: databaseMs })
  else if (waitLeftMs(pending, databaseMs) <= 0) {
    emit(context, { kind: "snapshot-removed", snapshotId: pending.snapshotId })
  }
}

export const requestSnapshot = (context: DecideContext, command: RequestSnapshot): RequestSnapshotResult => {
  const { overlay, databaseMs } = context
  const { name, ttlMs, waitMs, topics } = command
  const { snapshots } = overlay
  const { pending } = snapshots
  if (!hasFeature(overlay, "snapshots")) return { result: "too-early", snapshotId: 0 }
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
  emit(context, { kind: "snapshot-requested", name, ttlMs, waitMs, topics, requestedAtMs: databaseMs })
  return { result: "requested", snapshotId: overlay.appliedSeq + 1 }
}

export const deleteSnapshot = (context: DecideContext, { snapshotId }: DeleteSnapshot): { readonly result: "done" } => {
  const exists = context.overlay.snapshots.taken.some((snapshot) => snapshot.snapshotId === snapshotId)
  if (exists) emit(context, { kind: "snapshot-removed", snapshotId })
  return { result: "done" }
}

const emit = ({ overlay, effects }: DecideContext, effect: SnapshotEffect): void => {
  overlay.changeSnapshots(effect)
  effects.push(effect)
}
