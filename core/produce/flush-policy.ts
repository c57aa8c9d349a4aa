/** The rules that delay or hasten a segment which is not full [pure] (docs/internals/decisions/0002). */
import { type AppliedEntry } from "#core/log/state/log-state.ts"
import { assert } from "#core/model/assert.ts"
import { RateMeter } from "#core/model/rate-meter.ts"
import { TokenBucket } from "#core/model/token-bucket.ts"
import { produceLimits } from "./limits.ts"

/**
 * The PUT budget of an agent: a token bucket in which each segment costs one token.
 *
 * - A segment that is not full waits for a token. While no tokens are saved up, only `perSecond` segments close per
 *   second, whatever the flush interval is, so the segments become larger.
 * - A full segment does not wait, because its bytes must be written anyway. It still takes a token, so that full and
 *   other segments together stay within the budget if the write rate allows that. If less than one token is available,
 *   it takes only that fraction. If the balance could become negative, a burst of full segments would delay the small
 *   segments after it for seconds.
 * - An idle agent accumulates tokens for up to `produceLimits.putBudgetSavedMs`, and can always hold at least one
 *   token. Its first segments are therefore written immediately.
 *
 * In any period of t seconds, the agent closes at most `perSecond` * t segments that are not full, plus one for each
 * token that it had saved up.
 */
export class PutBudget {
  readonly #bucket: TokenBucket | undefined

  /** A rate of 0 means no limit. */
  constructor(perSecond: number) {
    assert(perSecond >= 0 && Number.isFinite(perSecond), "a budget is a rate")
    const capacity = Math.max(1, (perSecond * produceLimits.putBudgetSavedMs) / 1_000)
    this.#bucket = perSecond === 0 ? undefined : new TokenBucket(perSecond, capacity)
  }

  /** Returns how long a segment that is not full has to wait. */
  waitMs(nowMs: number): number {
    return this.#bucket?.waitMs(1, nowMs) ?? 0
  }

  /** Takes a token. It must be called for each segment, whether or not the segment is full. */
  take(nowMs: number): void {
    this.#bucket?.takeAvailable(1, nowMs)
  }
}

/**
 * Lengthens the time between segments while the whole cluster commits too many runs. A busy partition makes one run in
 * each segment, so fewer segments mean less work for the sequencer and for every agent that applies the log.
 *
 * All agents see the same log, so they derive the same interval without exchanging a message. The interval rises with
 * the excess, and the rate of runs falls with the interval, until the two balance.
 */
export class RunPace {
  readonly #runs = new RateMeter(produceLimits.runRateHorizonMs)

  /** An agent that catches up applies old entries at once, so those that are older than the horizon do not count. */
  noteApplied({ effects }: Pick<AppliedEntry, "effects">, nowMs: number, databaseMs: number): void {
    const sinceMs = databaseMs - produceLimits.runRateHorizonMs
    for (const effect of effects)
      if (effect.kind === "segment-committed" && effect.appendTimeMs >= sinceMs)
        this.#runs.add(effect.runs.length, nowMs)
  }

  /** Returns the minimum time between two segments that are not full. It is 0 up to `runsPerSecond`. */
  intervalMs(runsPerSecond: number, nowMs: number): number {
    const excess = Math.max(0, this.#runs.perSecond(nowMs) / runsPerSecond - 1)
    return produceLimits.pacedIntervalMaxMs * Math.min(1, excess / produceLimits.runRateExcessMax)
  }
}

export interface FlushRates {
  readonly flushIntervalMs: number
  /** How many segments per second may be written before they are full. 0 means no limit. */
  readonly putBudgetPerSecond: number
  /** The rate of early segments, in percent of the regular rate. The default is none. */
  readonly flushEarlyPercent?: number
}

/** Returns the highest rate of segments that are neither full nor early. It is Infinity if nothing delays a segment. */
export const regularSegmentsPerSecond = ({ flushIntervalMs, putBudgetPerSecond }: FlushRates): number =>
  Math.min(1_000 / flushIntervalMs, putBudgetPerSecond === 0 ? Infinity : putBudgetPerSecond)

/**
 * The budget for segments that close early, because a producer can send nothing more until they are committed.
 *
 * Its rate is a fraction of the regular one, so a long flush interval still limits the cost. It starts empty, so that
 * restarts add nothing to that rate.
 */
export class EarlyFlushBudget {
  readonly #bucket: TokenBucket | undefined
  readonly #gainMinMs: number

  constructor(rates: FlushRates, nowMs: number) {
    const regular = regularSegmentsPerSecond(rates)
    const perSecond = (regular * (rates.flushEarlyPercent ?? 0)) / 100
    const capacity = Math.max(1, (perSecond * produceLimits.earlyBudgetSavedMs) / 1_000)
    this.#bucket = perSecond > 0 && Number.isFinite(perSecond) ? new TokenBucket(perSecond, capacity) : undefined
    this.#bucket?.take(capacity, nowMs)
    this.#gainMinMs = (produceLimits.earlyGainMin * 1_000) / regular
  }

  /** Returns whether a segment that is due at `dueMs` may close now. If so, it takes a token. */
  admit({ dueMs, nowMs }: { readonly dueMs: number; readonly nowMs: number }): boolean {
    if (this.#bucket === undefined || dueMs - nowMs < this.#gainMinMs || this.#bucket.waitMs(1, nowMs) > 0) return false
    this.#bucket.take(1, nowMs)
    return true
  }
}

/**
 * Decides whether the open segment should wait briefly for more requests. The idea is that of group commit.
 *
 * A producer that keeps five requests in flight sends the next five as soon as it has the responses. If the agent wrote
 * a segment for the first request that arrives, those five requests would need three segments, and each segment has a
 * fixed cost: three PUTs, a log entry, and an update to every agent. The open segment therefore waits until it has as
 * many requests as were unanswered at the same time since the previous segment closed.
 *
 * - A segment waits only until `produceLimits.groupFlushMs` after the last response, so an idle agent never waits.
 * - A producer that sends one request at a time never waits for its own next request.
 */
export class GroupFlush {
  /** The number of requests that have no response yet. */
  #unanswered = 0
  /** The highest value of `#unanswered` since the previous segment closed. */
  #expected = 0
  /** The number of requests that have arrived since the previous segment closed. */
  #collected = 0
  #answeredAtMs = Number.NEGATIVE_INFINITY

  /** True if no more requests are expected, or if the open segment has only the rest of an earlier request. */
  get isComplete(): boolean {
    return this.#collected === 0 || this.#collected >= this.#expected
  }

  /** Returns how much longer the open segment may wait for the expected requests. */
  waitMs(nowMs: number): number {
    return this.isComplete ? 0 : Math.max(0, this.#answeredAtMs + produceLimits.groupFlushMs - nowMs)
  }

  requestArrived(): void {
    this.#collected++
    this.#unanswered++
    this.#expected = Math.max(this.#expected, this.#unanswered)
  }

  requestAnswered(nowMs: number): void {
    this.#unanswered--
    this.#answeredAtMs = nowMs
  }

  segmentClosed(): void {
    this.#collected = 0
    this.#expected = this.#unanswered
  }
}
