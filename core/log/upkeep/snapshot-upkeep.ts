/** The sequencer's background work for snapshots (features/snapshots/snapshots.ts). */
import { Effect } from "effect"
import { awaitState, type CommitLog, type CommitLogError } from "../commit-log.ts"
import { logLimits } from "../limits.ts"
import { obstaclesOf, waitLeftMs } from "../features/snapshots/snapshots.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { expiryTimeOf } from "./clock-doubts.ts"

type Log = CommitLog["Service"]

/** Causes an entry as soon as the pending snapshot can be taken or abandoned, because an idle cluster appends none. */
export const settleSnapshots = Effect.fnUntraced(function* (
  log: Pick<Log, "state" | "submit" | "onApplied" | "databaseMs">
): Effect.fn.Return<never> {
  const { state } = log
  for (;;) {
    yield* awaitState(log, () => state.snapshots.pending !== undefined, Infinity)
    const { pending } = state.snapshots
    if (pending === undefined) continue
    const isSettled = (): boolean => state.snapshots.pending !== pending
    const isDue = (): boolean => isSettled() || obstaclesOf(state) === undefined
    yield* awaitState(log, isDue, Math.max(0, waitLeftMs(pending, log.databaseMs())))
    if (!isSettled()) yield* Effect.ignore(log.submit({ kind: "settle-snapshot" }))
    yield* awaitState(log, isSettled, logLimits.snapshotRetryMs)
  }
})

/** Deletes the expired snapshots. Records are deleted afterwards, so nothing expires without the steady clock. */
export const expireSnapshots = Effect.fnUntraced(function* (
  log: Pick<Log, "state" | "submit" | "steadyMs">
): Effect.fn.Return<void, CommitLogError> {
  for (const { snapshotId, name, takenAtMs, expiresAtMs } of log.state.snapshots.taken) {
    if (expiresAtMs > expiryTimeOf(log.state, log.steadyMs(), expiresAtMs - takenAtMs)) continue
    yield* log.submit({ kind: "delete-snapshot", snapshotId })
    yield* logEvent("snapshot.expired", { snapshot: name })
  }
})
