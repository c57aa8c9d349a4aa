/**
 * Appends entries to a shard's log. The writer tries to insert a row at the next seq (the next "slot") by
 * compare-and-set, and determines whether that succeeded. The sequencer decides what to append, and when.
 *
 * Several rows may be in flight. Each is reserved and sent at once, and they are resolved one after the other.
 *
 * Invariants:
 * - A row is applied only after its predecessor, however early the database has accepted it.
 * - A row with an unknown outcome is never given up. The same row is resent until it or another row occupies the slot,
 *   however long that takes.
 * - The outcome is determined by the nonce of the row that is applied at the slot, not by the response to the INSERT. A
 *   "void" row, whose epoch had already ended, has no effect.
 */
import { Deferred, Effect, Latch, Result } from "effect"
import { logLimits } from "#core/log/limits.ts"
import { type Entropy } from "#core/ports/entropy.ts"
import { type LogRow, type MetadataError, type MetadataStore, type RowSpan } from "#core/ports/metadata-store.ts"
import { PersistentFailure } from "#core/telemetry/log-limiter.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type LogTail } from "./log-tail.ts"
import { type OpenSlot } from "./open-slots.ts"
import { backoff } from "#core/log/retry.ts"

/**
 * - `mine`: the row is in the log, is valid, and has been applied on this agent.
 * - `lost`: the row had no effect, because another row won the slot or because the row's epoch had ended.
 * - `ended`: the log has stopped on this agent, and the row may or may not be in the log.
 * - An error: the row was definitely not appended.
 *
 * After `lost` or an error, none of the rows that were reserved behind this row can ever have an effect.
 */
export type SlotOutcome = "mine" | "lost" | "ended" | MetadataError

type Inserted = Result.Result<"appended" | "taken" | "decided", MetadataError>

export interface ReservedSlot extends OpenSlot {
  readonly isShortLived: boolean
  readonly decided: Latch.Latch
  readonly firstAttempt: Deferred.Deferred<Inserted>
}

interface RowOptions {
  readonly epoch: number
  readonly isKept?: boolean
  readonly isShortLived?: boolean
}

/** It is called after each failure from attempt `logLimits.appendAttemptsMax` on, so that waiting commands can fail. */
type OnDoubt = (cause: unknown) => void

export class SlotWriter {
  private readonly store: MetadataStore["Service"]
  private readonly entropy: Entropy["Service"]
  private readonly tail: LogTail

  constructor(parts: {
    readonly store: MetadataStore["Service"]
    readonly entropy: Entropy["Service"]
    readonly tail: LogTail
  }) {
    this.store = parts.store
    this.entropy = parts.entropy
    this.tail = parts.tail
  }

  /** Appends the entry after the last applied row, and returns when the row's outcome is known. */
  readonly append = Effect.fnUntraced(function* (
    this: SlotWriter,
    entry: Uint8Array,
    options: RowOptions,
    onDoubt?: OnDoubt
  ) {
    const slot = this.reserve(entry, options)
    yield* this.send(slot)
    return { outcome: yield* this.resolve(slot, onDoubt), row: slot.row }
  })

  /** Builds the row that follows `previous`, which must still be in flight. The default is the last applied row. */
  reserve(
    entry: Uint8Array,
    { epoch, isKept = false, isShortLived = false }: RowOptions,
    previous?: LogRow
  ): ReservedSlot {
    const { state, slots } = this.tail
    const { shard, seq, nonce: prevNonce } = previous ?? state
    const row: LogRow = { shard, seq: seq + 1, epoch, nonce: this.entropy.uuid(), prevNonce, isKept, entry }
    const decided = Latch.makeUnsafe()
    const signals = { decided, wake: () => void decided.openUnsafe(), firstAttempt: Deferred.makeUnsafe<Inserted>() }
    const slot: ReservedSlot = { row, isShortLived, anchor: slots.anchor, outcome: "unknown", ...signals }
    slots.add(slot)
    return slot
  }

  /** Starts the row's first INSERT, and does not wait for it. */
  send(slot: ReservedSlot): Effect.Effect<unknown> {
    const attempt = Deferred.into(this.insertOnce(slot, slot.anchor), slot.firstAttempt)
    return Effect.forkChild(attempt, { startImmediately: true })
  }

  /** Sends the INSERT once. It stops waiting for a hung call as soon as the slot's outcome is known. */
  private insertOnce({ row, isShortLived, decided }: ReservedSlot, anchor: RowSpan): Effect.Effect<Inserted> {
    const append = this.store.append({ ...row, anchor, isShortLived })
    return Effect.result(Effect.raceFirst(append, Effect.as(decided.await, "decided" as const)))
  }

  /**
   * Reads the log after an insert attempt. If the insert returned `taken` but the log has not grown, either a stray is
   * in the slot, or the database has lost a row of the anchor.
   */
  private readonly readAfter = Effect.fnUntraced(function* (this: SlotWriter, inserted: Inserted) {
    const read = yield* this.tail.readOnce
    if (Result.isFailure(inserted) || inserted.success !== "taken" || read.rowCount > 0) return
    yield* read.strays === undefined ? this.tail.checkHistory : this.tail.discard(read)
  })

  /**
   * Waits for the outcome of the oldest row in flight, and resends the row until it is known. Only a definite failure of
   * the first attempt proves that the row was not appended.
   */
  readonly resolve = Effect.fnUntraced(function* (
    this: SlotWriter,
    slot: ReservedSlot,
    onDoubt?: OnDoubt
  ): Effect.fn.Return<SlotOutcome> {
    const { row } = slot
    const isOpen = (): boolean => slot.outcome === "unknown" && this.tail.ended === undefined
    const failure = new PersistentFailure()
    let inserted = yield* Deferred.await(slot.firstAttempt)
    for (let attempt = 1; ; attempt += 1) {
      if (Result.isSuccess(inserted) && inserted.success === "appended") this.tail.applyRows([row])
      else if (Result.isFailure(inserted) && isOpen()) {
        slot.isGivenUp = attempt === 1 && this.mayGiveUp(slot, inserted.failure)
        if (slot.isGivenUp) return inserted.failure
        if (attempt >= logLimits.appendAttemptsMax) onDoubt?.(inserted.failure)
      }
      // Read even after the database has responded with `taken`, because an earlier delivery of this same row may have
      // won the slot.
      const read = isOpen() ? yield* Effect.result(this.readAfter(inserted)) : Result.void
      if (this.tail.ended !== undefined) return "ended"
      const nowMs = yield* monotonicMs
      const { shard, seq } = row
      if (slot.outcome !== "unknown") {
        const afterMs = failure.ended(nowMs)
        if (afterMs !== undefined) yield* logEvent("log.append_resolved", { shard, seq, afterMs })
        return slot.outcome
      }
      const forMs = failure.failed(nowMs)
      if (forMs !== undefined) {
        const error = Result.isFailure(inserted) ? inserted.failure.message : "its slot is taken, but cannot be read"
        yield* logEvent("log.append_unresolved", { shard, seq, forMs, error })
      }
      yield* backoff(attempt)
      // Resend the row only directly after a successful read of the log. Otherwise the slot might have been filled and
      // trimmed in the meantime, and the insert would wrongly succeed.
      if (!isOpen()) inserted = Result.succeed("decided")
      else if (Result.isFailure(read)) inserted = Result.fail(read.failure)
      else inserted = yield* this.insertOnce(slot, this.tail.slots.anchor)
    }
  })

  /** Giving up a row turns the rows behind it into strays, so it is resent instead if that can succeed. */
  private mayGiveUp(slot: ReservedSlot, { outcome, isRetryable }: MetadataError): boolean {
    return outcome === "definite" && (this.tail.slots.isNewest(slot) || !isRetryable)
  }
}
