/**
 * Decides when another row may be sent while earlier rows are in flight [pure].
 *
 * The rows are spread evenly over the time of one append, and are at least `logLimits.pipelineIntervalMs` apart. This
 * bounds the rate of entries. A database that responds within that interval gets one row at a time.
 */
import { logLimits } from "#core/log/limits.ts"

export class AppendPace {
  private readonly depth: number
  /** A moving average of the time from a row's INSERT until it is applied. */
  private latencyMs = 0
  private sentAtMs = Number.NEGATIVE_INFINITY

  /** `depth` is the most rows in flight. */
  constructor(depth: number) {
    this.depth = depth
  }

  sent(nowMs: number): void {
    this.sentAtMs = nowMs
  }

  /** An outage must not slow the pace for long, so the duration of one append counts only up to a limit. */
  applied(tookMs: number): void {
    this.latencyMs += (Math.min(tookMs, logLimits.pipelineLatencyMaxMs) - this.latencyMs) / 4
  }

  /** Returns the time until the next row is due, or Infinity if one of the rows in flight must complete first. */
  waitMs(nowMs: number, inFlightCount: number): number {
    if (inFlightCount >= this.depth || this.latencyMs <= logLimits.pipelineIntervalMs) return Infinity
    const intervalMs = Math.max(logLimits.pipelineIntervalMs, this.latencyMs / this.depth)
    return Math.max(0, Math.ceil(this.sentAtMs + intervalMs - nowMs))
  }
}
