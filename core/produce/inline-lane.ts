/**
 * The lane that commits batches inside the log entry (core/log/features/inline/format.ts). It has no flush interval and no PUT:
 * the batches of one turn of the event loop become one command, which is submitted without waiting for earlier ones.
 *
 * A batch of an inline topic goes to a segment instead if:
 * - inline writes are turned off, or the format level or the database's durability does not allow them (`admits`),
 * - the batch is too large, or inline writes are paused because of their load (`InlineBudget`), or
 * - the sequencer declines its command (core/log/features/inline/inline-commit-rules.ts).
 *
 * Invariants:
 * - Each command names the previous one that has no result yet, and the sequencer declines it unless that one is in the
 *   log. No batch can therefore overtake a batch that was declined or lost.
 * - Batches are resolved in the order of their arrival. After a declined command, all batches that are in the lane are
 *   resolved as `declined` too. The router then moves them to a segment lane in that order (lanes.ts).
 */
import { Effect, Latch } from "effect"
import { CommitLogError } from "#core/log/commit-log.ts"
import { inlineIdOf } from "#core/log/features/inline/inline-id.ts"
import { type SealedInline, sealInline } from "#core/log/features/inline/inline-command.ts"
import { logLimits } from "#core/log/limits.ts"
import { pauseAfter } from "#core/model/backoff.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { TokenBucket } from "#core/model/token-bucket.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { REFUSED, type SegmentBatch, SegmentBuilder } from "#core/segment/segment-builder.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type InlineOptions } from "./inline/inline-forecast.ts"
import { type LaneServices, makeFailureLog, reportDefect } from "./lane-services.ts"
import { type Lane, type PendingBatch, refuse } from "./lanes.ts"
import { produceLimits } from "./limits.ts"
import { behindLost, DECLINED } from "./produced-batch.ts"
import { type BatchCommitResult, type CommitSegmentResult } from "#core/log/features/segments/format.ts"
import { hasFeature } from "#core/log/format/format-level.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"

/** A command that has been submitted. */
interface Commit extends SealedInline {
  /** The batches, indexed by the tickets that `slotOf` takes. */
  readonly waiting: ReadonlyArray<PendingBatch>
  /** The result, while it waits for the results of earlier commands. */
  result?: CommitSegmentResult | CommitLogError
}

export class InlineLane implements Lane {
  /** True once the lane has admitted a batch. */
  isUsed = false
  readonly #services: LaneServices
  readonly #options: InlineOptions
  readonly #budget: InlineBudget
  /** The batches that are in no command yet. The budget of their requests limits their number. */
  readonly #queued: Array<PendingBatch> = []
  readonly #commits: Array<Commit> = []
  readonly #mayCommit = Latch.makeUnsafe()
  readonly #logFailure = makeFailureLog()
  /** True from a declined command until all later commands have their results. */
  #isDeclining = false
  #createdAtMs = 0

  constructor(services: LaneServices, options: InlineOptions, fork: (effect: Effect.Effect<void>) => void) {
    this.#services = services
    this.#options = options
    this.#budget = new InlineBudget(options, (reason) =>
      fork(reason === undefined ? logEvent("produce.inline_resumed") : logEvent("produce.inline_paused", { reason }))
    )
  }

  /** Counts a batch of an inline topic, and returns whether it may take this lane. */
  admits(batch: SegmentBatch): boolean {
    const { log, clock, metrics } = this.#services
    const { inlineBytesPerSecond, checkInline } = this.#options
    const isPossible = inlineBytesPerSecond > 0 && hasFeature(log.state, "transactions") && checkInline() === undefined
    const isAdmitted = isPossible && this.#budget.admit(batch, monotonicMsOf(clock))
    if (isAdmitted) this.isUsed = true
    else metrics.counters.inlineFallbackBytes += batch.batch.length
    return isAdmitted
  }

  readonly append: Lane["append"] = (batches) => {
    for (const pending of batches) this.#queued.push(pending)
    this.#updateLatch()
  }

  /** Submits the commands. It must run for as long as the lane is used. */
  readonly run: Effect.Effect<never> = Effect.gen({ self: this }, function* () {
    for (;;) {
      yield* this.#mayCommit.await
      // Requests that arrive in the same turn of the event loop share a command.
      yield* Effect.yieldNow
      const commit = this.#mayCommit.isOpen() ? this.#takeCommit() : undefined
      this.#updateLatch()
      if (commit !== undefined)
        yield* Effect.forkIn(this.#submit(commit), this.#services.scope, { startImmediately: true })
    }
  })

  #updateLatch(): void {
    const hasRoom = !this.#isDeclining && this.#commits.length < produceLimits.inlineCommitsInFlight
    if (hasRoom && this.#queued.length > 0) this.#mayCommit.openUnsafe()
    else this.#mayCommit.closeUnsafe()
  }

  /** Moves the oldest batches to a new command. Returns undefined if all of them follow a lost batch. */
  #takeCommit(): Commit | undefined {
    const nowMs = monotonicMsOf(this.#services.clock)
    const builder = new SegmentBuilder()
    const waiting: Array<PendingBatch> = []
    const refused: Array<PendingBatch> = []
    for (const next of this.#queued) {
      const isFull =
        builder.batchCount === logLimits.inlineCommitBatchesMax ||
        builder.byteLength + next.batch.batch.length > logLimits.inlineCommitBytesMax
      if (isFull) break
      if (next.isBehindLost(nowMs)) refused.push(next)
      else if (builder.add(next.batch) === REFUSED) break
      else waiting.push(next)
    }
    this.#queued.splice(0, waiting.length + refused.length)
    const commit = builder.isEmpty ? undefined : { waiting, ...this.#seal(builder) }
    if (commit !== undefined) this.#commits.push(commit)
    for (const pending of refused) pending.resolve(behindLost())
    return commit
  }

  #seal(builder: SegmentBuilder): SealedInline {
    const { log, entropy } = this.#services
    // A recovery orders the commits by this time, so no two commits of the lane have the same.
    const createdAtMs = (this.#createdAtMs = Math.max(log.nowMs(), this.#createdAtMs + 1))
    const identity = { segmentId: inlineIdOf(entropy.uuid(), createdAtMs), createdAtMs }
    return sealInline(builder, identity, this.#commits.at(-1)?.command.segmentId)
  }

  readonly #submit = (commit: Commit): Effect.Effect<void> =>
    this.#services.log.submit(commit.command).pipe(
      Effect.catch((error) => {
        const fields = { error: error.message, batches: commit.waiting.length }
        return Effect.as(this.#logFailure("produce.inline_not_committed", fields), error)
      }),
      Effect.catchDefect(reportDefect),
      Effect.map((result) => {
        commit.result = result
        this.#resolveInOrder()
      })
    )

  #resolveInOrder(): void {
    while (this.#commits[0]?.result !== undefined) this.#resolve(this.#commits.shift()!)
    if (this.#isDeclining && this.#commits.length === 0) {
      this.#isDeclining = false
      for (const pending of this.#queued.splice(0)) pending.resolve(DECLINED)
    }
    this.#updateLatch()
  }

  #resolve({ waiting, slotOf, result }: Commit): void {
    for (const [ticket, pending] of waiting.entries()) {
      const slot = slotOf(ticket)
      this.#resolveBatch(pending, result instanceof CommitLogError ? result : result!.runs[slot.run]![slot.batch]!)
    }
  }

  #resolveBatch(pending: PendingBatch, outcome: BatchCommitResult | CommitLogError): void {
    const { clock, metrics } = this.#services
    if (outcome instanceof CommitLogError || outcome.result === "tooLate" || outcome.result === "clockAhead") {
      return refuse([pending], outcome)
    }
    if (outcome.result === "accepted") metrics.counters.inlineBytes += pending.batch.batch.length
    if (outcome.result === "declined" && !this.#isDeclining) {
      this.#isDeclining = true
      this.#budget.noteDeclined(monotonicMsOf(clock))
    }
    pending.resolveDecided(outcome)
  }
}

type PauseReason = "budget" | "declined"

/** The load of the inline topics since `sinceMs`. */
interface Period {
  readonly sinceMs: number
  bytes: number
  batches: number
}

/**
 * Decides whether an agent writes a batch of an inline topic inline, or to a segment.
 *
 * Every inline byte goes to every agent and lengthens the INSERT that all commits wait for, so an agent has a budget of
 * bytes and batches per second. When the load exceeds the budget, or the sequencer declines a commit, inline writes
 * pause. They resume after a period in which the load of the inline topics was at most half of the budget.
 *
 * A partition that changes lanes must first wait for its unresolved batches (lanes.ts), so changes must be rare:
 * - The period doubles if inline writes pause again soon after they have resumed.
 * - After a batch that is too large, the small batches of the same partition go to segments for a while too.
 */
export class InlineBudget {
  readonly #bytes: TokenBucket
  readonly #batches: TokenBucket
  readonly #onChange: (pausedFor: PauseReason | undefined) => void
  /** The partitions that recently had a large batch, each with the time of that batch. */
  readonly #large = new BoundedMap<string, number>(produceLimits.largeBatchPartitionsRemembered)
  /** Set while inline writes are paused. */
  #period: Period | undefined
  #pausesInARow = 0
  #periodMs = 0
  #resumedAtMs = Number.NEGATIVE_INFINITY

  /** `onChange` is called when inline writes pause, and without a reason when they resume. */
  constructor(rates: InlineOptions, onChange: (pausedFor: PauseReason | undefined) => void) {
    const { inlineBytesPerSecond, inlineBatchesPerSecond } = rates
    this.#bytes = new TokenBucket(
      inlineBytesPerSecond,
      Math.max(inlineBytesPerSecond, produceLimits.inlineBatchBytesMax)
    )
    this.#batches = new TokenBucket(inlineBatchesPerSecond)
    this.#onChange = onChange
  }

  /** Counts the batch, and returns whether it may be written inline. */
  admit(batch: SegmentBatch, nowMs: number): boolean {
    if (this.#hasLargeBatches(batch, nowMs)) return false
    const bytes = batch.batch.length
    this.#resumeIfQuiet(nowMs)
    if (this.#period === undefined && this.#take(bytes, nowMs)) return true
    const period = this.#period ?? this.#pause("budget", nowMs)
    period.bytes += bytes
    period.batches += 1
    return false
  }

  /** Pauses inline writes, because the sequencer has declined a commit. */
  noteDeclined(nowMs: number): void {
    if (this.#period === undefined) this.#pause("declined", nowMs)
  }

  #take(bytes: number, nowMs: number): boolean {
    if (this.#bytes.available(nowMs) < bytes || this.#batches.available(nowMs) < 1) return false
    this.#bytes.take(bytes, nowMs)
    this.#batches.take(1, nowMs)
    return true
  }

  #pause(reason: PauseReason, nowMs: number): Period {
    const { inlinePauseMs, inlinePauseMaxMs } = produceLimits
    const isRepeated = nowMs - this.#resumedAtMs < inlinePauseMaxMs
    this.#pausesInARow = isRepeated ? this.#pausesInARow + 1 : 1
    this.#periodMs = pauseAfter(this.#pausesInARow, { firstMs: inlinePauseMs, maxMs: inlinePauseMaxMs })
    this.#onChange(reason)
    return (this.#period = { sinceMs: nowMs, bytes: 0, batches: 0 })
  }

  #resumeIfQuiet(nowMs: number): void {
    if (this.#period === undefined || nowMs - this.#period.sinceMs < this.#periodMs) return
    const { sinceMs, bytes, batches } = this.#period
    const halfOf = ({ perSecond }: TokenBucket): number => (perSecond * (nowMs - sinceMs)) / 2_000
    if (bytes > halfOf(this.#bytes) || batches > halfOf(this.#batches)) {
      this.#period = { sinceMs: nowMs, bytes: 0, batches: 0 }
      return
    }
    this.#period = undefined
    this.#resumedAtMs = nowMs
    this.#onChange(undefined)
  }

  #hasLargeBatches(batch: SegmentBatch, nowMs: number): boolean {
    const isLarge = batch.batch.length > produceLimits.inlineBatchBytesMax
    if (!isLarge && this.#large.size === 0) return false
    const key = partitionKeyOf(batch)
    if (isLarge) this.#large.set(key, nowMs)
    else if (nowMs - (this.#large.get(key) ?? nowMs) >= produceLimits.inlinePauseMs) this.#large.delete(key)
    return this.#large.has(key)
  }
}
