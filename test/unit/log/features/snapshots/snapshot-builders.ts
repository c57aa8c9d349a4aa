/** Builds the commands of snapshots for the topic "orders" of log-builders.ts. */
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { type Snapshot } from "#core/log/features/snapshots/snapshots.ts"
import { settle, TOPIC } from "../../log-builders.ts"
import { type RequestSnapshot } from "#core/log/features/snapshots/feature.ts"

export const TTL_MS = 60_000
export const WAIT_MS = 5_000

export const requestOf = (name: string, changes: Partial<RequestSnapshot> = {}): RequestSnapshot => ({
  kind: "request-snapshot",
  name,
  ttlMs: TTL_MS,
  waitMs: WAIT_MS,
  topics: [{ topicId: TOPIC, startOffsets: [] }],
  ...changes
})

/** Requests a snapshot and appends the next entry. Returns the snapshot, or undefined if it is still pending. */
export const takeSnapshot = (
  state: MutableLogState,
  name: string,
  changes: Partial<RequestSnapshot> = {}
): Snapshot | undefined => {
  settle(state, [requestOf(name, changes)])
  settle(state, [{ kind: "settle-snapshot" }])
  return state.snapshots.named(name)
}

export const deleteSnapshot = (state: MutableLogState, name: string): void =>
  void settle(state, [{ kind: "delete-snapshot", snapshotId: state.snapshots.named(name)!.snapshotId }])
