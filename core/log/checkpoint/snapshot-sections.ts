/**
 * The checkpoint sections of the taken snapshots and of the pending snapshot [pure].
 *
 *     taken    id, name, taken at ms, expires at ms, [topic id (16 bytes), [start offset], [end offset]]
 *     pending  id, the fields of the effect `snapshot-requested`
 */
import { list, number, record, uuid } from "#core/log/format/field.ts"
import { offsetsField, REQUESTED_FIELDS, snapshotIdField, snapshotNameField } from "#core/log/format/snapshot.ts"
import { type PendingSnapshot, type Snapshot, Snapshots } from "#core/log/state/snapshots.ts"
import { type Section } from "./checkpoint-sections.ts"

const topicField = record({ topicId: uuid("snapshot's topic"), startOffsets: offsetsField, endOffsets: offsetsField })

export const TAKEN_SNAPSHOTS: Section<Snapshot> = {
  tag: 7,
  items: list(
    "snapshots",
    5,
    record<Snapshot>({
      snapshotId: snapshotIdField,
      name: snapshotNameField,
      takenAtMs: number("snapshot's time"),
      expiresAtMs: number("snapshot's expiry"),
      topics: list("snapshot's topics", 18, topicField)
    })
  ),
  capture: ({ snapshots }) => snapshots.taken,
  restore: (state, taken) => {
    state.snapshots = new Snapshots(taken, state.snapshots.pending)
  }
}

export const PENDING_SNAPSHOT: Section<PendingSnapshot> = {
  tag: 8,
  items: list("pending snapshots", 6, record<PendingSnapshot>({ snapshotId: snapshotIdField, ...REQUESTED_FIELDS })),
  capture: ({ snapshots: { pending } }) => (pending === undefined ? [] : [pending]),
  restore: (state, [pending]) => {
    state.snapshots = new Snapshots(state.snapshots.taken, pending)
  }
}
