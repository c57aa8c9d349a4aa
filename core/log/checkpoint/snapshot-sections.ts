/**
 * The checkpoint sections of the taken snapshots and of the pending snapshot [pure].
 *
 *     taken    id, name, taken at ms, expires at ms, [topic id (16 bytes), [start offset], [end offset]]
 *     pending  id, the fields of the effect `snapshot-requested`
 *     mirrors  id, [topic id (16 bytes)]
 */
import { list, number, record, uuid } from "../format/field.ts"
import { offsetsField, REQUESTED_FIELDS, snapshotIdField, snapshotNameField } from "../features/snapshots/format.ts"
import { type PendingSnapshot, type Snapshot, Snapshots } from "../features/snapshots/snapshots.ts"
import { type Section } from "./checkpoint-sections.ts"

const topicField = record({ topicId: uuid("snapshot's topic"), startOffsets: offsetsField, endOffsets: offsetsField })

export const TAKEN_SNAPSHOTS: Section<Snapshot> = {
  tag: 7,
  items: list(
    "snapshots",
    5,
    record<Omit<Snapshot, "mirrorTopicIds">>({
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

/** It is empty below format level 6. It adds to the taken snapshots, whose section is restored first. */
export const SNAPSHOT_MIRRORS: Section<Required<Pick<Snapshot, "snapshotId" | "mirrorTopicIds">>> = {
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

export const PENDING_SNAPSHOT: Section<PendingSnapshot> = {
  tag: 8,
  items: list("pending snapshots", 6, record<PendingSnapshot>({ snapshotId: snapshotIdField, ...REQUESTED_FIELDS })),
  capture: ({ snapshots: { pending } }) => (pending === undefined ? [] : [pending]),
  restore: (state, [pending]) => {
    state.snapshots = new Snapshots(state.snapshots.taken, pending)
  }
}
