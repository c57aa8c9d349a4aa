/**
 * Refuses new producers from a principal that has reached `max.producers.per.principal` (docs/internals/decisions/0015),
 * and from all principals while the log state has no room for more.
 *
 * The limit is checked at a producer's first batch for a partition, not at InitProducerId. There are two reasons: a
 * producer id uses no memory until that batch, and a client can invent an id without calling InitProducerId. The count
 * comes from the log, so it is the same on all agents and survives restarts. Batches that are still in flight are not
 * counted yet, so the limit can be exceeded by the number of in-flight batches.
 */
import { Clock, Effect, type Scope } from "effect"
import { principalLimitsOf } from "#core/config/principal-limits.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { ownerOf, type ProducerOwner } from "#core/security/rules/producer-owner.ts"
import { type Metrics } from "#core/telemetry/metrics.ts"
import { produceLimits } from "../limits.ts"
import { LostBatches } from "../retries/lost-batches.ts"
import { type ProducedBatch } from "../produced-batch.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { logLimits } from "#core/log/limits.ts"

export class ProducerAdmission {
  refusedCount = 0
  readonly #state: LogState
  readonly #nowMs: () => number
  readonly #totalMax: () => number
  readonly #owners = new BoundedMap<string, ProducerOwner>(produceLimits.ownersCached)
  /**
   * The batches that were refused here. They are tracked separately from the lane router's `LostBatches`, so that a
   * flood of refusals cannot evict the lost batches of other principals.
   */
  readonly #refused = new LostBatches()

  constructor(state: LogState, nowMs: () => number, totalMax: () => number = () => Infinity) {
    this.#totalMax = totalMax
    this.#state = state
    this.#nowMs = nowMs
  }

  /** Returns the value that identifies the principal in the summaries of its batches. */
  ownerOf(principal: string): ProducerOwner {
    if (!this.#owners.has(principal)) this.#owners.set(principal, ownerOf(principal))
    return this.#owners.get(principal)
  }

  /**
   * Returns whether the batch may be appended. After a batch is refused, its producer's later batches are refused too,
   * until the refused batch is resent.
   */
  admits(batch: ProducedBatch): boolean {
    if (batch.summary.producerId < 0) return true
    const isBehind = this.refusedCount > 0 && this.#refused.isBehindLost(batch, this.#state, this.#nowMs())
    if (!isBehind && this.#hasRoomFor(batch)) return true
    if (!isBehind) this.#refused.add(batch, this.#nowMs())
    this.refusedCount++
    return false
  }

  #hasRoomFor({ topicId, partition, summary: { owner, producerId } }: ProducedBatch): boolean {
    const state = this.#state
    const { producersByOwner: counts } = state
    // The first comparison saves computing the limit, which is never lower.
    const hasRoom =
      (counts.total < logLimits.producersMax || counts.total < this.#totalMax()) &&
      counts.of(owner) < principalLimitsOf(state.configsOf(ALL_BROKERS)).producersMax(owner)
    return hasRoom || state.topicById(topicId)?.partitions[partition]?.producers?.get(producerId) !== undefined
  }
}

/** Also publishes the metrics, and keeps the log's time advancing while producers are being refused. */
export const makeProducerAdmission = Effect.fnUntraced(function* (
  log: Pick<CommitLog["Service"], "state" | "submit" | "stateLimits">,
  metrics: Metrics["Service"]
): Effect.fn.Return<ProducerAdmission, never, Scope.Scope> {
  const clock = yield* Clock.Clock
  const totalMax = (): number => log.stateLimits?.().producers ?? Infinity
  const admission = new ProducerAdmission(log.state, () => monotonicMsOf(clock), totalMax)
  yield* metrics.observe("meridian_producers", () => [{ value: log.state.producersByOwner.total }])
  yield* metrics.observe("meridian_principal_producers_max", () => [{ value: log.state.producersByOwner.largest }])
  yield* metrics.observe("meridian_principal_batches_refused", () => [{ value: admission.refusedCount }])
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
