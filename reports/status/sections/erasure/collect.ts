/** Follows the eraser's progress in the database, and reports a missed erasure deadline with its causes. */
import { Effect } from "effect"
import { isoTime } from "#core/model/text/formatting.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { erasureProgressOf, type ErasureTimes, readErasureTimes } from "#replication/rewrite/erasure/progress.ts"
import { type Collector, defineSection } from "../../collector.ts"
import { statusLimits } from "../../limits.ts"
import { remedy } from "../../overview/remedies.ts"
import { isEvacuated, problem, sentence } from "../../overview/words.ts"
import { type ErasureFields, section as view } from "./view.ts"

export const makeCollector = (times: () => ErasureTimes): Collector<ErasureFields> => {
  let [startedAtMs, runningMs] = [Infinity, 0]
  return {
    sample: (nowMs) => {
      startedAtMs = Math.min(startedAtMs, nowMs)
      runningMs = nowMs - startedAtMs
    },
    collect: ({ log, topology, overview }) => {
      const erasure = erasureProgressOf({
        settings: topology.settings,
        state: log.state,
        unavailableBuckets: overview.buckets.flatMap(({ name, isInAckPath }) => (isInAckPath ? [] : name)),
        evacuatedBuckets: overview.buckets.filter(isEvacuated).map(({ name }) => name),
        ...times(),
        nowMs: log.databaseMs()
      })
      const { freeEnabled } = topology.settings
      if (!erasure.isOverdue || !freeEnabled || runningMs < statusLimits.statusErasureCatchUpMs) return { erasure }
      const cause = {
        why: erasure.delays.map(sentence).join(" "),
        since: isoTime(times().erasedThroughMs + erasure.deadlineMs)
      }
      return { erasure, problems: [problem("erasure", "", "deleted records are not erased in time", FIX, cause)] }
    }
  }
}

const FIX = remedy("erasure", "Remove the cause. `meridian storage status` shows which topics are affected.")

export const section = defineSection(
  view,
  Effect.gen(function* () {
    const store = yield* MetadataStore
    let times: ErasureTimes = { begunAtMs: 0, erasedThroughMs: 0 }
    const read = Effect.map(readErasureTimes(store), (stored) => void (times = stored))
    yield* startBackgroundTask({ work: Effect.ignore(read), pauseMs: statusLimits.statusErasurePollMs })
    return makeCollector(() => times)
  })
)
