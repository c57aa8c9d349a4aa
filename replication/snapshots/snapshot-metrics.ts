/** Publishes the metrics of snapshots. The gauges describe the whole cluster on every agent. */
import { Effect } from "effect"
import { type LogState } from "#core/log/state/log-state.ts"
import { Metrics } from "#core/telemetry/metrics.ts"

/** Registers the metrics until the scope closes. */
export const observeSnapshots = Effect.fnUntraced(function* (state: LogState) {
  const { observe } = yield* Metrics
  yield* observe("meridian_snapshots", () => [{ value: state.snapshots.taken.length }])
  yield* observe("meridian_snapshot_topic_bytes", () => {
    const topicIds = new Set(state.snapshots.taken.flatMap(({ topics }) => topics.map(({ topicId }) => topicId)))
    const partitions = [...topicIds].flatMap((topicId) => state.topicById(topicId)!.partitions)
    return [{ value: partitions.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) }]
  })
})
