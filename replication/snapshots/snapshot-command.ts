/** Handles the cluster command `snapshot`. */
import { Effect } from "effect"
import { implement, invalid, unavailable } from "#core/agent/cluster-commands.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { requireFeature } from "#core/log/require-feature.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { createSnapshot } from "./create-snapshot.ts"
import { rangesOf, summaryOf } from "./snapshot-report.ts"
import { SnapshotCommand } from "./snapshot-requests.ts"

export const snapshotHandlers = Effect.gen(function* () {
  const [log, store] = [yield* CommitLog, yield* MetadataStore]
  const { state } = log
  const catchUp = Effect.mapError(log.barrier, unavailable)
  return implement(SnapshotCommand, {
    create: Effect.fnUntraced(function* (creation) {
      yield* catchUp
      // The sequencer may be of an older version, which cannot decode the request.
      yield* Effect.mapError(requireFeature(state, "snapshots", "a snapshot"), invalid)
      return yield* createSnapshot({ log, store }, creation)
    }),
    list: () => Effect.map(catchUp, () => ({ snapshots: state.snapshots.taken.map((each) => summaryOf(state, each)) })),
    show: Effect.fnUntraced(function* ({ name }) {
      yield* catchUp
      const snapshot = state.snapshots.named(name)
      if (snapshot !== undefined) return rangesOf(state, snapshot)
      return yield* invalid(`there is no snapshot "${name}": it may have expired (see: meridian snapshot list)`)
    }),
    delete: Effect.fnUntraced(function* ({ name }) {
      yield* catchUp
      const snapshot = state.snapshots.named(name)
      if (snapshot === undefined) return { existed: false }
      yield* Effect.mapError(log.submit({ kind: "delete-snapshot", snapshotId: snapshot.snapshotId }), unavailable)
      return { existed: true }
    })
  })
})
