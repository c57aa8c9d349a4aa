/**
 * Creates an agent's ProducerAdmission with its metrics. While producers are being refused, it also keeps the log's
 * time advancing, so that old producers expire.
 */
import { Clock, Effect, type Scope } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import { logLimits } from "#core/log/limits.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { type Metrics } from "#core/telemetry/metrics.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { ProducerAdmission } from "./producer-admission.ts"

export const makeProducerAdmission = Effect.fnUntraced(function* (
  log: Pick<CommitLog["Service"], "state" | "submit">,
  metrics: Metrics["Service"]
): Effect.fn.Return<ProducerAdmission, never, Scope.Scope> {
  const clock = yield* Clock.Clock
  const admission = new ProducerAdmission(log.state, () => monotonicMsOf(clock))
  yield* metrics.observe("producers", () => [{ value: log.state.producersByOwner.total }])
  yield* metrics.observe("principalProducersMax", () => [{ value: log.state.producersByOwner.largest }])
  yield* metrics.observe("principalBatchesRefused", () => [{ value: admission.refusedCount }])
  // Producers expire according to the timestamps of log entries. If all producers were being refused, no entries would
  // be appended, so no producer would expire and the refusals would never end. Every entry has a timestamp, and
  // allocating a block of producer ids is the least intrusive way to append one.
  let before = { refusedCount: 0, seq: log.state.seq }
  const passTime = Effect.suspend(() => {
    const isStuck = admission.refusedCount > before.refusedCount && log.state.seq === before.seq
    before = { refusedCount: admission.refusedCount, seq: log.state.seq }
    return isStuck ? Effect.ignore(log.submit({ kind: "allocate-producer-ids" })) : Effect.void
  })
  yield* startBackgroundTask({ work: passTime, pauseMs: logLimits.producerSweepMs })
  return admission
})
