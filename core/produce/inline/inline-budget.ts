/**
 * Shares the cluster's budget for inline writes among producers [pure] (docs/internals/decisions/0034).
 *
 * Every agent applies every entry, so all agents see the same inline load without exchanging a message. Each derives
 * the same *share* from it, which is the rate that one producer may write inline:
 *
 *     usage of the scarcest limit     up to 75 %     81 %     87 %     94 %     100 %
 *     share, of the ceiling           all            1/8      1/64     1/512    nothing
 *
 * A rising load lowers the share until the largest producers exceed it, and then stops rising. Producers below the
 * share are not affected, and all others get the same rate. That is max-min fairness.
 *
 * A producer above its share writes segments for a second or more, and then returns. It does not alternate batch by
 * batch, because each change of lane waits for the producer's unresolved batches (lanes.ts).
 */
import { inlineRatesOf } from "#core/config/inline-config.ts"
import { batchCountOf } from "#core/log/features/segments/format.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { logLimits } from "#core/log/limits.ts"
import { type AppliedEntry, type LogState } from "#core/log/state/log-state.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { RateMeter } from "#core/model/rate-meter.ts"
import { produceLimits } from "../limits.ts"
import { type ClientBatch, senderOf } from "../produced-batch.ts"
import { type InlineOptions, isTooLarge } from "./inline-conditions.ts"

export type BudgetMode = "always" | "auto"

/** The lane of a batch, or the reason why it goes to a segment. `allowance` is the limit on the cost. */
export type Admission = "inline" | "large" | "budget" | "allowance" | "declined"

interface Producer {
  /** The producer's load in the inline lane, and in both lanes. */
  readonly inline: RateMeter
  readonly offered: RateMeter
  /** Set while the producer writes segments. It does so at least until `untilMs`. */
  diverted: { readonly reason: Exclude<Admission, "inline">; readonly untilMs: number } | undefined
}

/** The share halves this many times between `produceLimits.inlineContendedUsage` and full usage. */
const SHARE_HALVINGS = 12

const recentRate = (): RateMeter => new RateMeter(produceLimits.inlineRateHorizonMs)

export class InlineBudget {
  readonly capacity = new DatabaseCapacity()
  /** The size of this agent's batches in the inline lane. The lane keeps it up to date. */
  bytesInFlight = 0
  /** The last time that the allowance applied to one of this agent's producers. */
  #chargedAtMs = Number.NEGATIVE_INFINITY
  readonly #state: LogState
  readonly #options: InlineOptions
  readonly #cluster = {
    load: recentRate(),
    commits: recentRate(),
    hourlyBytes: new RateMeter(produceLimits.inlineAllowanceHorizonMs)
  }
  readonly #agent = { bytes: recentRate(), batches: recentRate() }
  /** A producer's bulk load on other topics must not divert its batches for a topic that is always inline. */
  readonly #producers: Record<BudgetMode, BoundedMap<number | string, Producer>> = {
    always: new BoundedMap(produceLimits.producersRemembered),
    auto: new BoundedMap(produceLimits.producersRemembered)
  }

  constructor(state: LogState, options: InlineOptions) {
    this.#state = state
    this.#options = options
  }

  /** Returns the load per second that the database is expected to take. */
  rate(nowMs: number): number {
    return inlineRatesOf(this.#state.configsOf(ALL_BROKERS)).ceiling * this.capacity.fraction(nowMs)
  }

  /**
   * Returns the minimum time between two commands of this agent. The log remembers the id of every commit, so batches
   * must share commands when the cluster approaches `logLimits.inlineCommitsMax`.
   */
  commandGapMs(nowMs: number): number {
    const perSecondMax = (1_000 * logLimits.inlineCommitsMax) / logLimits.inlineCommitsSpanMs
    const usage = Math.min(1, this.#cluster.commits.perSecond(nowMs) / perSecondMax)
    return usage < 1 / 4 ? 0 : 2 ** (8 * usage - 2)
  }

  /** Returns the usage of a limit, where 1 starts to divert producers. It is 0 if the limit turns inline writes off, or applies to none of this agent's producers. */
  usageOf(limit: "budget" | "allowance", nowMs: number): number {
    const { ceiling, allowance } = inlineRatesOf(this.#state.configsOf(ALL_BROKERS))
    if (ceiling === 0 || this.#options.inlineBytesPerSecond === 0) return 0
    if (limit === "budget") return this.#usage(nowMs) / produceLimits.inlineContendedUsage
    if (allowance === 0 || nowMs - this.#chargedAtMs > produceLimits.inlineResumedAfterMs) return 0
    return this.#cluster.hourlyBytes.perSecond(nowMs) / allowance / produceLimits.inlineContendedUsage
  }

  /** Counts the inline commits of all agents. */
  noteApplied({ effects }: Pick<AppliedEntry, "effects">, nowMs: number): void {
    for (const effect of effects) {
      if (effect.kind !== "inline-committed") continue
      this.#cluster.load.add(loadOf(effect.bytes.length, batchCountOf(effect)), nowMs)
      this.#cluster.commits.add(1, nowMs)
      this.#cluster.hourlyBytes.add(effect.bytes.length, nowMs)
    }
  }

  /** Chooses the batch's lane, and charges its producer. */
  admit(batch: ClientBatch, mode: BudgetMode, nowMs: number): Admission {
    const producer = this.#producerOf(batch, mode)
    const bytes = batch.batch.length
    producer.offered.add(loadOf(bytes, 1), nowMs)
    if (isTooLarge(mode, bytes, batch.window?.bytesInFlight ?? 0)) {
      producer.diverted = { reason: "large", untilMs: nowMs + produceLimits.largeLoadDivertedMs }
    } else if (producer.diverted === undefined || nowMs >= producer.diverted.untilMs) {
      this.#compareWithShare(producer, mode, nowMs)
    }
    if (producer.diverted !== undefined) return producer.diverted.reason
    producer.inline.add(loadOf(bytes, 1), nowMs)
    this.#agent.bytes.add(bytes, nowMs)
    this.#agent.batches.add(1, nowMs)
    return "inline"
  }

  /** Diverts the producer of a batch that the sequencer has declined, so that the batch does not return to the lane. */
  noteDeclined(batch: ClientBatch, nowMs: number): void {
    const diverted = { reason: "declined", untilMs: nowMs + produceLimits.excessDivertedMs } as const
    for (const mode of ["always", "auto"] as const) this.#producerOf(batch, mode).diverted = diverted
  }

  #compareWithShare(producer: Producer, mode: BudgetMode, nowMs: number): void {
    const { ceiling, allowance } = inlineRatesOf(this.#state.configsOf(ALL_BROKERS))
    const isCharged = mode === "auto" && producer.offered.perSecond(nowMs) > produceLimits.smallProducerRate
    if (isCharged) this.#chargedAtMs = nowMs
    const ofAllowance = isCharged ? usageOf(this.#cluster.hourlyBytes.perSecond(nowMs), allowance) : 0
    const ofBudget = this.#usage(nowMs)
    const share = ceiling * shareAt(Math.max(ofAllowance, ofBudget))
    // A diverted producer returns with room to spare, or its next batches would divert it again.
    const fits = producer.inline.perSecond(nowMs) < (producer.diverted === undefined ? share : share / 2)
    const reason = ofAllowance > ofBudget ? "allowance" : "budget"
    if (fits) producer.diverted = undefined
    else producer.diverted ??= { reason, untilMs: nowMs + produceLimits.excessDivertedMs }
  }

  /** Returns the usage of the scarcest limit that applies to all producers. */
  #usage(nowMs: number): number {
    const { unpacked } = this.#state
    return Math.max(
      usageOf(this.#cluster.load.perSecond(nowMs), this.rate(nowMs)),
      usageOf(unpacked.byteLength + unpacked.deferredBytes, logLimits.unpackedRecordBytesMax),
      usageOf(this.#agent.bytes.perSecond(nowMs), this.#options.inlineBytesPerSecond),
      usageOf(this.#agent.batches.perSecond(nowMs), this.#options.inlineBatchesPerSecond),
      // The log shows a burst only after a round trip.
      usageOf(this.bytesInFlight, produceLimits.inlineBytesInFlightMax)
    )
  }

  #producerOf(batch: ClientBatch, mode: BudgetMode): Producer {
    const [producers, key] = [this.#producers[mode], senderOf(batch)]
    let producer = producers.get(key)
    if (producer === undefined) {
      producers.set(key, (producer = { inline: recentRate(), offered: recentRate(), diverted: undefined }))
    }
    return producer
  }
}

const loadOf = (bytes: number, batches: number): number => bytes + batches * produceLimits.inlineBatchOverheadBytes

const usageOf = (used: number, limit: number): number => (limit > 0 ? used / limit : 1)

const shareAt = (usage: number): number => {
  const contention = (usage - produceLimits.inlineContendedUsage) / (1 - produceLimits.inlineContendedUsage)
  return contention >= 1 ? 0 : 2 ** (-SHARE_HALVINGS * Math.max(0, contention))
}

const SHRINK_FACTOR = 0.9
const FRACTION_MIN = 1 / 16

/**
 * Estimates which fraction of the configured ceiling the database can take, from the latency of inline commits.
 *
 * A single slow commit proves nothing. If even the fastest commit of a period is well above the baseline, commits are
 * queueing, and the fraction shrinks by a tenth. At all other times it grows back linearly.
 *
 * The baseline is the lowest recent latency. It includes the distance to the sequencer, so each epoch has its own.
 */
export class DatabaseCapacity {
  #fraction = 1
  /** The end of the last slow period, from which the fraction grows. */
  #shrunkAtMs = 0
  #epoch: number | undefined
  /** The lowest latency of the current period, and of the current and the previous span of the baseline. */
  #period = { sinceMs: 0, lowestMs: Infinity }
  #baseline = { sinceMs: 0, lowestMs: Infinity, earlierMs: Infinity }

  fraction(nowMs: number): number {
    const healthyMs = Math.max(0, nowMs - this.#shrunkAtMs - produceLimits.capacityPeriodMs)
    return Math.min(1, this.#fraction + healthyMs / produceLimits.capacityRecoveryMs)
  }

  noteCommit({ latencyMs, epoch }: { readonly latencyMs: number; readonly epoch: number }, nowMs: number): void {
    if (epoch !== this.#epoch) {
      this.#epoch = epoch
      this.#period = { sinceMs: nowMs, lowestMs: Infinity }
      this.#baseline = { sinceMs: nowMs, lowestMs: Infinity, earlierMs: Infinity }
    } else if (nowMs - this.#baseline.sinceMs >= produceLimits.capacityBaselineMs) {
      this.#baseline = { sinceMs: nowMs, lowestMs: Infinity, earlierMs: this.#baseline.lowestMs }
    }
    this.#baseline.lowestMs = Math.min(this.#baseline.lowestMs, latencyMs)
    this.#period.lowestMs = Math.min(this.#period.lowestMs, latencyMs)
    if (nowMs - this.#period.sinceMs >= produceLimits.capacityPeriodMs) this.#endPeriod(nowMs)
  }

  #endPeriod(nowMs: number): void {
    const baselineMs = Math.min(this.#baseline.lowestMs, this.#baseline.earlierMs)
    if (this.#period.lowestMs > 1.5 * baselineMs + produceLimits.capacitySlackMs) {
      this.#fraction = Math.max(FRACTION_MIN, SHRINK_FACTOR * this.fraction(nowMs))
      this.#shrunkAtMs = nowMs
    }
    this.#period = { sinceMs: nowMs, lowestMs: Infinity }
  }
}
