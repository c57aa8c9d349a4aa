/**
 * The lane that commits batches inside the log entry (core/log/features/inline/format.ts). It has no flush interval and no PUT:
 * the batches of one turn of the event loop become one command, which is submitted without waiting for earlier ones.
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
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { REFUSED, type SegmentBatch, SegmentBuilder } from "#core/segment/segment-builder.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { LogLimiter } from "#core/telemetry/log-limiter.ts"
import { limits } from "#core/model/limits.ts"
import { type BatchOutcome, DECLINED, type Lane, type OnResolved, PendingAppend, type Waiting } from "./lanes.ts"
import { produceLimits } from "./limits.ts"
import { behindLost, type LaneServices, trackDeferred } from "./segment-lane.ts"
import { type BatchCommitResult, type CommitSegmentResult } from "#core/log/features/segments/format.ts"

type Services = Pick<LaneServices, "log" | "entropy" | "metrics" | "scope" | "clock" | "lost">

/** A command that has been submitted. */
interface Commit extends SealedInline {
  /** The batches, indexed by the tickets that `slotOf` takes. */
  readonly waiting: ReadonlyArray<Waiting>
  /** The result, while it waits for the results of earlier commands. */
  result?: CommitSegmentResult | CommitLogError
}

export class InlineLane implements Lane {
  readonly #services: Services
  readonly #onDeclined: () => void
  /** The batches that are in no command yet. The budget of their requests limits their number. */
  readonly #queued: Array<Waiting> = []
  readonly #commits: Array<Commit> = []
  /** The appends that have no outcome yet. Their pooled buffers are retained, because a declined batch is written again. */
  readonly #retained = new Set<ReadonlyArray<SegmentBatch>>()
  readonly #mayCommit = Latch.makeUnsafe()
  readonly #failureLog = new LogLimiter({ pauseMs: limits.segmentFailureLogMs, keysMax: 1 })
  /** True from a declined command until all later commands have their results. */
  #isDeclining = false
  #createdAtMs = 0

  constructor(services: Services, onDeclined: () => void) {
    this.#services = services
    this.#onDeclined = onDeclined
  }

  readonly append = (batches: ReadonlyArray<SegmentBatch>, onResolved: OnResolved): void => {
    for (const { batch } of batches) bufferPool.retain(batch)
    this.#retained.add(batches)
    const pending = new PendingAppend(batches.length, (outcomes) => {
      onResolved(outcomes)
      this.#release(batches)
    })
    for (const [index, batch] of batches.entries()) this.#queued.push({ pending, index, batch })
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
  }).pipe(Effect.ensuring(Effect.sync(() => this.#retained.forEach((batches) => this.#release(batches)))))

  #release(batches: ReadonlyArray<SegmentBatch>): void {
    if (this.#retained.delete(batches)) for (const { batch } of batches) bufferPool.release(batch)
  }

  #updateLatch(): void {
    const hasRoom = !this.#isDeclining && this.#commits.length < produceLimits.inlineCommitsInFlight
    if (hasRoom && this.#queued.length > 0) this.#mayCommit.openUnsafe()
    else this.#mayCommit.closeUnsafe()
  }

  /** Moves the oldest batches to a new command. Returns undefined if all of them follow a lost batch. */
  #takeCommit(): Commit | undefined {
    const { lost, log, clock } = this.#services
    const builder = new SegmentBuilder()
    const waiting: Array<Waiting> = []
    const refused: Array<Waiting> = []
    for (const next of this.#queued) {
      const isFull =
        builder.batchCount === logLimits.inlineCommitBatchesMax ||
        builder.byteLength + next.batch.batch.length > logLimits.inlineCommitBytesMax
      if (isFull) break
      if (lost.isBehindLost(next.batch, log.state, monotonicMsOf(clock))) refused.push(next)
      else if (builder.add(next.batch) === REFUSED) break
      else waiting.push(next)
    }
    this.#queued.splice(0, waiting.length + refused.length)
    const commit = builder.isEmpty ? undefined : { waiting, ...this.#seal(builder) }
    if (commit !== undefined) this.#commits.push(commit)
    for (const { pending, index } of refused) pending.resolve(index, behindLost())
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
      Effect.catch((error) => Effect.as(this.#logFailure(commit, error), error)),
      Effect.catchDefect((cause) =>
        Effect.as(
          logEvent("produce.internal_error", { cause }),
          new CommitLogError({ reason: "Unavailable", outcome: "indefinite", cause })
        )
      ),
      Effect.map((result) => {
        commit.result = result
        this.#resolveInOrder()
      })
    )

  #logFailure({ waiting }: Commit, error: CommitLogError): Effect.Effect<void> {
    const others = this.#failureLog.admit("", monotonicMsOf(this.#services.clock))
    if (others === undefined) return Effect.void
    return logEvent("produce.inline_not_committed", { error: error.message, batches: waiting.length, ...others })
  }

  #resolveInOrder(): void {
    while (this.#commits[0]?.result !== undefined) this.#resolve(this.#commits.shift()!)
    if (this.#isDeclining && this.#commits.length === 0) {
      this.#isDeclining = false
      for (const { pending, index } of this.#queued.splice(0)) pending.resolve(index, DECLINED)
    }
    this.#updateLatch()
  }

  #resolve({ waiting, slotOf, result }: Commit): void {
    const outcomes = waiting.map(({ batch }, ticket) => {
      if (result instanceof CommitLogError) return this.#track(batch, result)
      const slot = slotOf(ticket)
      return this.#track(batch, result!.runs[slot.run]![slot.batch]!)
    })
    for (const [ticket, { pending, index }] of waiting.entries()) pending.resolve(index, outcomes[ticket]!)
  }

  /** Notes what the outcome means for later batches, and returns the outcome for the producer. */
  #track(batch: SegmentBatch, outcome: BatchCommitResult | CommitLogError): BatchOutcome {
    const { lost, clock, metrics } = this.#services
    if (outcome instanceof CommitLogError || outcome.result === "tooLate" || outcome.result === "clockAhead") {
      lost.add(batch, monotonicMsOf(clock))
      return outcome
    }
    if (outcome.result === "accepted") metrics.counters.inlineBytes += batch.batch.length
    if (outcome.result === "declined" && !this.#isDeclining) {
      this.#isDeclining = true
      this.#onDeclined()
    }
    return trackDeferred(this.#services, batch, outcome)
  }
}
