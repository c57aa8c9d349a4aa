/**
 * The sequencer of one shard's log. It queues commands, has pipeline.ts append them as entries, and appends the entries
 * that start epochs. Every agent has a Sequencer, but only the sequencer of the current epoch appends entries.
 *
 * The commands that arrive between two INSERTs share one entry (group commit). Commit latency therefore does not depend
 * on the number of agents.
 *
 * Invariants:
 * - If another agent's row takes the slot first, the sequencer's row has no effect. Its commands are decided again, or
 *   refused if another epoch has started.
 * - A row that starts an epoch is the only row in flight.
 * - A new sequencer acts only after the database has confirmed that the log ends with its row. Otherwise an agent that
 *   was paused could take a slot that other agents had filled and trimmed in the meantime.
 * - A new sequencer, also after a handover, acts only after a bucket has its epoch marker (core/ports/epoch-marker.ts).
 * - A deposed sequencer is fenced by compare-and-set, not by a clock, however long it was paused. The slot after its
 *   last row holds the row that started the next epoch, and such rows are never trimmed. The rows that direct-log.ts
 *   may insert between those two rows are never trimmed either.
 */
import { Deferred, Effect, Latch, Result } from "effect"
import { type EpochMarker } from "#core/ports/epoch-marker.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"
import { PersistentFailure } from "#core/telemetry/log-limiter.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { AppendHealth } from "./append-health.ts"
import { checkedEntry } from "#core/log/state/log-state.ts"
import { type Command } from "#core/log/format/command.ts"
import { type CommandQueue, type OfferOptions, type Outcome, Submission } from "./command-queue.ts"
import { type CommitLogError } from "#core/log/commit-log.ts"
import { type LogTail } from "#core/log/tail/log-tail.ts"
import { backoff } from "#core/log/retry.ts"
import { type SlotOutcome } from "#core/log/tail/slot-writer.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { Pipeline, type PipelineOptions } from "./pipeline.ts"
import { type EpochHolder } from "#core/log/state/base-state.ts"

type Parts = PipelineOptions & { readonly self: EpochHolder; readonly marker: EpochMarker }

interface EpochRequest {
  readonly holder: EpochHolder
  readonly done: Deferred.Deferred<"begun" | "not-begun">
}

const NOT_SEQUENCER: Outcome = { kind: "refused", why: "not-sequencer" }

export class Sequencer {
  readonly self: EpochHolder
  private readonly parts: Parts
  private readonly tail: LogTail
  private readonly queue: CommandQueue
  private readonly pipeline: Pipeline
  private readonly work = Latch.makeUnsafe()
  private epochRequest: EpochRequest | undefined
  /**
   * An epoch that this agent started, and the row that started it, until the database has confirmed that the log ends
   * with that row (see `verify`). The row is broadcast only after this confirmation.
   */
  private unverifiedEpoch: number | undefined
  private unverifiedRow: LogRow | undefined
  /** True from the start of an epoch that needs a marker until this agent has written it. */
  private isUnmarked: boolean
  /** Opens when an epoch begins or the log ends. */
  private readonly superseded = Latch.makeUnsafe()
  private readonly health = new AppendHealth()
  private readonly beginFailure = new PersistentFailure()
  private readonly appendedListeners: Array<(row: LogRow) => void> = []
  private readonly changeListeners = new Set<() => void>()

  constructor(parts: Parts) {
    this.self = parts.self
    this.parts = parts
    this.tail = parts.tail
    this.queue = parts.queue
    this.isUnmarked = parts.marker.isRequired()
    this.pipeline = new Pipeline({
      ...parts,
      health: this.health,
      onAppended: (row) => this.emitAppended(row),
      onProgress: () => void this.work.openUnsafe()
    })
    this.tail.onEnded((error) => this.endAll(error))
    this.tail.onEpoch(() => {
      this.isUnmarked = parts.marker.isRequired()
      this.health.forget()
      this.superseded.openUnsafe()
      this.work.openUnsafe()
      this.emitChange()
    })
  }

  /** True if the log names this agent as the sequencer of the current epoch. */
  get isHolder(): boolean {
    const { holder } = this.tail.state
    return holder !== undefined && holder.session === this.self.session && holder.name === this.self.name
  }

  /** True if this agent may append. */
  get isActing(): boolean {
    return this.isVerified && !this.isUnmarked
  }

  /** True if this agent is the sequencer of the current epoch, `verify` is not pending, and the log runs. */
  private get isVerified(): boolean {
    return this.isHolder && this.unverifiedEpoch !== this.tail.state.epoch && this.tail.ended === undefined
  }

  /**
   * True if `isActing` is true and the database accepts this agent's entries. Otherwise another agent should take over.
   */
  get isProgressing(): boolean {
    return this.isActing && this.health.isHealthy(this.nowMs)
  }

  get isFailing(): boolean {
    return this.isActing && this.health.isFailing(this.nowMs)
  }

  get hasJustAppended(): boolean {
    return this.health.hasJustAppended(this.nowMs)
  }

  private get nowMs(): number {
    return monotonicMsOf(this.parts.clock)
  }

  get waiting(): number {
    return this.queue.size + this.pipeline.commandCount
  }

  /** Calls the listener with each row that this agent has appended and applied. */
  onAppended(listener: (row: LogRow) => void): void {
    this.appendedListeners.push(listener)
  }

  /** See SequencerView.onChange. */
  onChange(listener: () => void): () => void {
    this.changeListeners.add(listener)
    return () => void this.changeListeners.delete(listener)
  }

  /**
   * Queues a command. A refusal is delivered before this method returns. A caller that sends commands in order must not
   * send any more after a refusal.
   */
  offer(command: Command, resume: (outcome: Outcome) => void, options?: OfferOptions): Submission {
    const submission = new Submission(command, resume, options?.stream)
    if (this.tail.ended !== undefined) submission.end({ kind: "failed", error: this.tail.ended })
    // Commands wait for the marker, because a refusal would add their senders' backoff to every handover.
    else if (!this.isVerified) submission.end(NOT_SEQUENCER)
    else if (!this.queue.offer(submission, options)) submission.end({ kind: "refused", why: "overloaded" })
    else this.work.openUnsafe()
    return submission
  }

  /**
   * Starts the next epoch with `holder` as its sequencer: this agent for a takeover, or another agent for a handover.
   * The result is `not-begun` if another agent started an epoch first, or if the database does not respond.
   */
  readonly beginEpoch = Effect.fnUntraced(function* (this: Sequencer, holder: EpochHolder) {
    if (this.epochRequest !== undefined || this.tail.ended !== undefined) return "not-begun"
    const done = Deferred.makeUnsafe<"begun" | "not-begun">()
    this.epochRequest = { holder, done }
    this.work.openUnsafe()
    return yield* Deferred.await(done)
  })

  /** The sequencer's loops. They run until the log stops. */
  readonly run: Effect.Effect<void> = Effect.suspend(() =>
    Effect.all([this.serve, this.pipeline.run], { concurrency: "unbounded", discard: true })
  )

  private readonly serve: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    while (this.tail.ended === undefined) {
      this.work.closeUnsafe()
      if (this.isActing && this.epochRequest === undefined) yield* this.serveCommands()
      else if (!this.pipeline.isIdle) yield* this.work.await
      else if (this.epochRequest !== undefined) yield* this.serveEpochRequest(this.epochRequest)
      else if (this.isVerified) yield* this.mark()
      // An epoch also needs verification if another agent handed the epoch over while this agent was trying to take it.
      else if (this.isHolder) yield* this.verify()
      else {
        this.queue.endAll(NOT_SEQUENCER)
        yield* this.work.await
      }
    }
  })

  private serveCommands(): Effect.Effect<unknown> {
    const postponeMs = this.queue.postponeMs(this.nowMs)
    if (postponeMs > 0) return Effect.timeoutOption(this.work.await, postponeMs)
    return this.queue.hasNext() ? this.pipeline.advance() : this.work.await
  }

  private readonly serveEpochRequest = Effect.fnUntraced(function* (this: Sequencer, request: EpochRequest) {
    const isTakeover = request.holder.session === this.self.session
    // Only the current sequencer can hand over, and only an agent that is not the sequencer can take over.
    const outcome: SlotOutcome =
      isTakeover === this.isHolder ? "lost" : yield* this.appendEpoch(request.holder, isTakeover)
    if (typeof outcome === "object") {
      const forMs = this.beginFailure.failed(this.nowMs)
      const { shard } = this.tail.state
      if (forMs !== undefined) yield* logEvent("sequencer.epoch_failed", { shard, forMs, error: outcome.message })
    } else this.beginFailure.ended(this.nowMs)
    this.epochRequest = undefined
    Deferred.doneUnsafe(request.done, Effect.succeed(outcome === "mine" ? "begun" : "not-begun"))
  })

  private readonly appendEpoch = Effect.fnUntraced(function* (
    this: Sequencer,
    holder: EpochHolder,
    isTakeover: boolean
  ) {
    const epoch = this.tail.state.epoch + 1
    if (isTakeover) this.unverifiedEpoch = epoch
    const onDoubt = (): void => this.queue.endAll({ kind: "refused", why: "overloaded" })
    const entry = checkedEntry(this.tail.state, [{ kind: "epoch-begun", holder }], epoch)
    this.health.begin(this.nowMs)
    const { outcome, row } = yield* this.parts.writer.append(entry, { epoch, isKept: true }, onDoubt)
    if (typeof outcome === "object") this.health.failed(this.nowMs, entry.length, outcome)
    this.health.end()
    if (outcome !== "mine") return outcome
    this.health.appended(this.nowMs, entry.length)
    if (isTakeover) this.unverifiedRow = row
    else this.emitAppended(row)
    return outcome
  })

  /**
   * Verifies a takeover. It retries until the database has confirmed the end of the log and reported the database's
   * time, or until another epoch has started.
   */
  private readonly verify = Effect.fnUntraced(function* (this: Sequencer) {
    for (let attempt = 1; this.isHolder && this.tail.ended === undefined; attempt += 1) {
      const { ownBarrier, checkLosses } = this.tail
      const reads = [ownBarrier, checkLosses, this.parts.logClock.sample]
      const read = yield* Effect.result(Effect.all(reads, { concurrency: "unbounded", discard: true }))
      if (Result.isFailure(read)) yield* backoff(attempt)
      else {
        this.unverifiedEpoch = undefined
        const row = this.unverifiedRow
        this.unverifiedRow = undefined
        if (row !== undefined && this.isHolder) this.emitAppended(row)
        return this.emitChange()
      }
    }
  })

  /** Retries until a bucket has the epoch's marker, or until another epoch has started. */
  private readonly mark = Effect.fnUntraced(function* (this: Sequencer) {
    const { epoch } = this.tail.state
    const isCurrent = (): boolean => this.tail.state.epoch === epoch
    const untilWritten = Effect.gen({ self: this }, function* () {
      for (let attempt = 1; isCurrent() && !(yield* this.parts.marker.write); attempt += 1) {
        this.queue.endAll(NOT_SEQUENCER)
        yield* backoff(attempt)
      }
      if (!isCurrent()) return
      this.isUnmarked = false
      this.emitChange()
    })
    this.superseded.closeUnsafe()
    yield* Effect.raceFirst(untilWritten, this.superseded.await)
  })

  private emitChange(): void {
    for (const listener of this.changeListeners) listener()
  }

  private emitAppended(row: LogRow): void {
    for (const listener of this.appendedListeners) listener(row)
  }

  private endAll(error: CommitLogError): void {
    this.pipeline.end(error)
    if (this.epochRequest !== undefined) Deferred.doneUnsafe(this.epochRequest.done, Effect.succeed("not-begun"))
    this.superseded.openUnsafe()
    this.work.openUnsafe()
    this.emitChange()
  }
}
