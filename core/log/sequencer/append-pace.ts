/**
 * Decides when another row may be sent while earlier rows are in flight [pure].
 *
 * On a busy log, the rows are spread evenly over the time of one append, and are at least `logLimits.pipelineIntervalMs`
 * apart. This bounds the rate of entries. Below that rate, a short burst of rows need not wait. A database that responds
 * within the interval gets one row at a time.
 */
import { logLimits } from "#core/log/limits.ts"
import { TokenBucket } from "#core/model/token-bucket.ts"

export class AppendPace {
  private readonly depth: number
  /** A moving average of the time from a row's INSERT until it is applied. */
  private latencyMs = 0
  private readonly rate = new TokenBucket(1_000 / logLimits.pipelineIntervalMs, logLimits.pipelineBurstRows)

  /** `depth` is the most rows in flight. */
  constructor(depth: number) {
    this.depth = depth
  }

  /** A row that is sent on an idle log has not waited for a token, so it takes only what is available. */
  sent(nowMs: number): void {
    this.rate.takeAvailable(1, nowMs)
  }

  /** An outage must not slow the pace for long, so the duration of one append counts only up to a limit. */
  applied(tookMs: number): void {
    this.latencyMs += (Math.min(tookMs, logLimits.pipelineLatencyMaxMs) - this.latencyMs) / 4
    this.rate.perSecond = 1_000 / Math.max(logLimits.pipelineIntervalMs, this.latencyMs / this.depth)
  }

  /** Returns the time until the next row is due, or Infinity if one of the rows in flight must complete first. */
  waitMs(nowMs: number, inFlightCount: number): number {
    if (inFlightCount >= this.depth || this.latencyMs <= logLimits.pipelineIntervalMs) return Infinity
    return this.rate.waitMs(1, nowMs)
  }
}
