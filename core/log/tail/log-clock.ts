/**
 * The log's clocks. They are based on the database's clock, which is sampled regularly, and on this machine's monotonic
 * clock between samples. If agents used their own wall clocks, one machine that was far ahead would move the log's time
 * for all agents.
 *
 * - `nowMs` orders segments and never decreases. It determines when a segment has become too old to be committed
 *   (remembered-segments.ts).
 * - `databaseMs` is the time that users see, for example for an append, an offset commit or a topic's creation.
 * - `steadyMs` measures ages before anything is deleted for being old. Each sample of the last 10 minutes implies a
 *   current time, and so does this machine's wall clock. `steadyMs` is the earliest of these times, so no single clock
 *   that is ahead causes a deletion. clock-doubts.ts protects against a clock that was behind.
 *
 * If the database's clock jumps, either the old or the new time is wrong. The new time is trusted if this machine's
 * wall clock agrees with it, or once the database's clock has been stable for 10 minutes. A short clock error therefore
 * never reaches an entry, and a long error ends as soon as the database is correct again (docs/internals/decisions/0014).
 *
 * The database reads its clock at some point between the request and the response. A sample therefore gives only a
 * range for the difference between the database's clock and the monotonic clock. If the previous estimate is within
 * that range, it is not changed, so that a slow link does not make the time jump.
 *
 * `nowMs` is never earlier than the log state's time. If the database's clock is set back, `nowMs` advances from the
 * log state's time at half the normal speed until the database catches up. `nowMs` must not stand still, because all
 * new segments would then have the same creation time. The log state drops the ids of all segments from the same second
 * together, so only a limited number of segments from one second can be committed.
 */
import { type Clock, Effect } from "effect"
import { logLimits } from "#core/log/limits.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { backoff } from "#core/log/retry.ts"

/**
 * While the database's clock is behind the log state's time, `nowMs` advances on its own (see `SlowTime`). It then
 * leads the log state's time by at most this value, which is small so that agents do not drift apart.
 */
const SLOW_LEAD_MS = 1_000

/** The time between samples while an agent waits to see whether the log advances with its wall clock. */
const DOUBT_SAMPLE_MS = 1_000

/**
 * A clock that starts at the log state's time and advances at half the normal speed. It is used while the database's
 * clock is behind the log state's time.
 */
class SlowTime {
  /** The current time, before rounding. */
  private ms = 0
  private atMs = 0

  /** Returns the time, which is at most `leadMs` ahead of the log state's time. */
  after(stateMs: number, { monotonicMs, leadMs }: { readonly monotonicMs: number; readonly leadMs: number }): number {
    const onMs = this.ms + (monotonicMs - this.atMs) / 2
    this.ms = Math.min(Math.max(onMs, stateMs), stateMs + leadMs)
    this.atMs = monotonicMs
    return Math.floor(this.ms)
  }
}

/** The times that the sequencer uses to decide commands. */
export interface LogTimes {
  /** The time that orders segments. It is never earlier than the log state's time. */
  readonly nowMs: number
  /** The database's time, which users see. It defaults to `nowMs`. */
  readonly databaseMs?: number
  /**
   * The time according to the latest sample of the database's clock, trusted or not. Agents cannot have created a
   * segment after this time. It defaults to `nowMs`.
   */
  readonly reportedMs?: number
  /** The time that has elapsed in this epoch and has not been added to `MutableLogState.producerTimeMs` yet. */
  readonly uncountedMs?: number
}

type TimeOfState = Pick<MutableLogState, "timeMs" | "epoch" | "formatLevel" | "producerTimeMs">

/** Measures the elapsed time at the sequencer that the log has not recorded yet. */
class UncountedTime {
  /** The last seen value of the log's clock for producer expiry, and the monotonic time that corresponds to it. */
  private counted = { epoch: -1, formatLevel: 0, producerTimeMs: 0, atMs: 0 }

  after({ epoch, formatLevel, producerTimeMs }: TimeOfState, monotonicMs: number): number {
    const { counted } = this
    const isSame = counted.epoch === epoch && counted.formatLevel === formatLevel
    const atMs = isSame ? counted.atMs + producerTimeMs - counted.producerTimeMs : monotonicMs
    this.counted = { epoch, formatLevel, producerTimeMs, atMs }
    return monotonicMs - atMs
  }
}

/** One reading of the database's clock, stored as its offset from the monotonic clock. */
interface Sample {
  readonly atMs: number
  readonly differenceMs: number
}

export class LogClock {
  private readonly store: MetadataStore["Service"]
  private readonly clock: Clock.Clock
  private readonly state: TimeOfState
  private readonly hasWarmup: boolean
  /** The samples of the last `logLimits.clockSteadyMs`, plus the newest sample from before that period. */
  private samples: ReadonlyArray<Sample> = []
  private believedDifferenceMs: number | undefined
  /** Whether the database's clock has ever been stable for 10 minutes, or has agreed with the wall clock. */
  private hasBeenConfirmed = false
  /** The log state's time at the previous sample, if it agreed with the wall clock and not with an unconfirmed estimate. */
  private agreeingTimeMs: number | undefined
  private readonly slow = new SlowTime()
  private readonly slowOfEntries = new SlowTime()
  private readonly uncounted = new UncountedTime()

  constructor(parts: {
    readonly store: MetadataStore["Service"]
    readonly clock: Clock.Clock
    readonly state: TimeOfState
    /** With false, `steadyMs` trusts the first sample. Later jumps ahead are still ignored for 10 minutes. */
    readonly hasWarmup?: boolean | undefined
  }) {
    this.hasWarmup = parts.hasWarmup ?? true
    this.store = parts.store
    this.clock = parts.clock
    this.state = parts.state
  }

  /**
   * Returns the time that orders segments, in whole milliseconds since 1970 like all times in this class. Before the
   * first sample, it returns the log state's time.
   */
  nowMs(): number {
    return this.orderingMs(this.slow, SLOW_LEAD_MS)
  }

  databaseMs(): number {
    if (this.believedDifferenceMs === undefined) return this.state.timeMs
    return Math.max(0, Math.floor(monotonicMsOf(this.clock) + this.believedDifferenceMs))
  }

  /** Returns the time according to the latest sample, even if that sample is not trusted. */
  reportedMs(): number {
    const differenceMs = this.samples.at(-1)?.differenceMs
    return differenceMs === undefined ? this.state.timeMs : Math.floor(monotonicMsOf(this.clock) + differenceMs)
  }

  /**
   * Returns the times for the sequencer's next entry. While the database's clock is behind, each entry advances the log
   * state's time only by a limited step, so that no in-flight segment becomes too old to be committed.
   */
  times(): LogTimes {
    const nowMs = this.orderingMs(this.slowOfEntries, logLimits.segmentAheadMaxMs / 2)
    const uncountedMs = this.uncounted.after(this.state, monotonicMsOf(this.clock))
    return { nowMs, databaseMs: this.databaseMs(), reportedMs: this.reportedMs(), uncountedMs }
  }

  /**
   * Returns the time that is used to measure ages. It is undefined during the warm-up of 10 minutes after startup, and
   * whenever the database has not responded for 10 minutes.
   */
  steadyMs(): number | undefined {
    const monotonicMs = monotonicMsOf(this.clock)
    const beganAtMs = monotonicMs - logLimits.clockSteadyMs
    const [first] = this.samples
    if (first === undefined || this.samples.at(-1)!.atMs < beganAtMs) return undefined
    if (this.hasWarmup && first.atMs > beganAtMs) return undefined
    const leastMs = this.samples.reduce((least, { differenceMs }) => Math.min(least, differenceMs), Infinity)
    return Math.min(Math.floor(monotonicMs + leastMs), this.wallMs())
  }

  wallMs(): number {
    return Math.floor(this.clock.currentTimeMillisUnsafe())
  }

  /**
   * Returns how far this machine's wall clock is ahead of the database's. It is negative if the wall clock is behind.
   */
  wallAheadMs(): number {
    return this.wallMs() - this.reportedMs()
  }

  /** Samples the database's clock. */
  readonly sample: Effect.Effect<void, MetadataError> = Effect.suspend(() => {
    const requestedAtMs = monotonicMsOf(this.clock)
    return Effect.map(this.store.now, (nowMs) => {
      const atMs = monotonicMsOf(this.clock)
      const leastMs = nowMs - atMs
      const mostMs = nowMs - requestedAtMs
      const presentMs = this.samples.at(-1)?.differenceMs ?? (leastMs + mostMs) / 2
      this.add({ atMs, differenceMs: Math.min(Math.max(presentMs, leastMs), mostMs) })
    })
  })

  private orderingMs(slow: SlowTime, leadMs: number): number {
    const { timeMs } = this.state
    const databaseMs = this.databaseMs()
    return databaseMs >= timeMs ? databaseMs : slow.after(timeMs, { monotonicMs: monotonicMsOf(this.clock), leadMs })
  }

  private add(sample: Sample): void {
    const beganAtMs = sample.atMs - logLimits.clockSteadyMs
    const firstKept = this.samples.findLastIndex(({ atMs }) => atMs <= beganAtMs)
    this.samples = [...this.samples.slice(Math.max(0, firstKept)), sample]
    this.believedDifferenceMs = this.believedAfter(sample)
  }

  private believedAfter({ atMs, differenceMs }: Sample): number {
    const believedMs = this.believedDifferenceMs ?? differenceMs
    const wallMs = this.clock.currentTimeMillisUnsafe() - atMs
    const { agreeingTimeMs = Infinity } = this
    this.agreeingTimeMs = undefined
    const isWarm = this.samples[0]!.atMs <= atMs - logLimits.clockSteadyMs
    const isStable = isWarm && this.samples.every((sample) => isNear(sample.differenceMs, differenceMs))
    if (isStable || isNear(wallMs, differenceMs)) {
      this.hasBeenConfirmed = true
      return differenceMs
    }
    const logMs = this.state.timeMs - atMs
    if (this.state.timeMs > 0 && isNear(logMs, wallMs)) {
      // The database's clock may be the wrong one. If this agent has started or resumed from a suspension meanwhile,
      // its estimate is wrong too. However, an idle log can also agree with a wall clock that is behind, and times that
      // are too early would make records and offsets expire early. The estimate goes back only if the log has advanced.
      if (isNear(logMs, believedMs)) return believedMs
      if (logMs > believedMs || this.state.timeMs > agreeingTimeMs) return wallMs
      if (!this.hasBeenConfirmed) this.agreeingTimeMs = this.state.timeMs
      return believedMs
    }
    return isNear(believedMs, differenceMs) ? differenceMs : believedMs
  }

  /** Samples the clock regularly, and logs if this machine's wall clock disagrees. It runs until it is interrupted. */
  readonly watch: Effect.Effect<never> = Effect.gen({ self: this }, function* () {
    let isReported = false
    for (let failures = 0; ;) {
      const sampled = yield* Effect.result(this.sample)
      failures = sampled._tag === "Success" ? 0 : failures + 1
      const aheadMs = this.wallAheadMs()
      const isWrong = Math.abs(aheadMs) > logLimits.clockWrongMs
      if (isWrong && !isReported) yield* logEvent("clock.skewed", { aheadMs })
      if (isReported && !isWrong) yield* logEvent("clock.in_sync", { aheadMs })
      isReported = isWrong
      const pauseMs = this.agreeingTimeMs === undefined ? logLimits.logClockReadMs : DOUBT_SAMPLE_MS
      if (failures === 0) yield* Effect.sleep(pauseMs)
      else yield* backoff(failures)
    }
  })
}

const isNear = (oneMs: number, otherMs: number): boolean => Math.abs(oneMs - otherMs) <= logLimits.clockWrongMs
