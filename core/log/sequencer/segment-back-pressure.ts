/**
 * Limits the number of runs in memory. Only the sequencer can do this, because all agents hold the same runs.
 *
 * Runs stay in memory until they are in an index page. If pages cannot be written, or only slowly, memory would grow on
 * every agent. The sequencer therefore holds back segment commits, which slows producers down. Commits that wait too
 * long fail as unconfirmed, and commits beyond the queue limit are refused. A transaction marker is a run too, so the
 * commands that write markers are held back in the same way. All other commands pass, in particular `indexed`, which
 * releases the memory. Inline commits are held back only when they have used up a reserve.
 *
 * Invariants: no part of a segment that is held back is appended, and segments keep their order. A segment that is
 * already committed adds no runs, so it passes and gets its original result. Memory therefore holds at most
 * `refuseAbove` runs (resident-limits.ts) plus that reserve and the runs of one entry.
 */
import { Effect } from "effect"
import { PersistentFailure } from "#core/telemetry/lasting-failure.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { logLimits } from "#core/log/limits.ts"
import { type Command, mayWriteMarkers } from "#core/log/format/command.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { isCommitBatches } from "#core/log/features/segments/format.ts"

export class SegmentBackPressure {
  private readonly state: MutableLogState
  private readonly refuseAbove: () => number

  constructor(state: MutableLogState, refuseAbove: () => number) {
    this.state = state
    this.refuseAbove = refuseAbove
  }

  get isClosed(): boolean {
    return this.state.residentRuns > this.refuseAbove()
  }

  admits(command: Command): boolean {
    if (!this.isClosed) return true
    if (!isCommitBatches(command)) return !mayWriteMarkers(command)
    const hasReserve = this.state.residentRuns <= this.refuseAbove() + logLimits.inlineRunsReserve
    return (command.kind === "commit-inline" && hasReserve) || this.state.segments.has(command.segmentId)
  }

  /** Logs when back-pressure starts and when it ends. */
  readonly watch: Effect.Effect<never> = Effect.gen({ self: this }, function* () {
    const failure = new PersistentFailure()
    for (;;) {
      const { shard, residentRuns } = this.state
      const nowMs = yield* monotonicMs
      if (this.isClosed) {
        const forMs = failure.failed(nowMs)
        const facts = { shard, residentRuns, residentRunsRefuse: this.refuseAbove(), forMs }
        if (forMs !== undefined) {
          yield* logEvent("produce.blocked", facts)
        }
      } else {
        const afterMs = failure.ended(nowMs)
        if (afterMs !== undefined) yield* logEvent("produce.unblocked", { shard, residentRuns, afterMs })
      }
      yield* Effect.sleep(logLimits.segmentBackPressureCheckMs)
    }
  })
}
