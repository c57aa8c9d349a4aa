/**
 * Appends one entry to a shard's log. The writer tries to insert a row at the next seq (the next "slot") by
 * compare-and-set, and determines whether that succeeded. The sequencer decides what to append, and when.
 *
 * Invariants:
 * - Only one row is in flight at a time.
 * - A row with an unknown outcome is resolved before anything else is appended. The same row is resent until it or
 *   another row occupies the slot, however long that takes.
 * - The outcome is determined by the nonce of the row that is applied at the slot, not by the response to the INSERT. A
 *   "void" row, whose epoch had already ended, has no effect.
 */
import { Effect, Latch, Result } from "effect"
import { logLimits } from "#core/log/limits.ts"
import { type Entropy } from "#core/ports/entropy.ts"
import { type LogRow, type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { PersistentFailure } from "#core/telemetry/log-limiter.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type LogTail, type WatchedSlot } from "./log-tail.ts"
import { backoff } from "#core/log/retry.ts"

/**
 * - `mine`: the row is in the log, is valid, and has been applied on this agent.
 * - `lost`: the row had no effect, because another row won the slot or because the row's epoch had ended.
 * - `ended`: the log has stopped on this agent, and the row may or may not be in the log.
 * - An error: the row was definitely not appended.
 */
export type SlotOutcome = "mine" | "lost" | "ended" | MetadataError

export class SlotWriter {
  /** True while a row has been sent and its outcome is unknown. */
  isInDoubt = false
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

  /**
   * Appends the entry, and returns when the row's outcome is known. After `logLimits.appendAttemptsMax` attempts, the
   * method calls `onDoubt` after each further failure, so that waiting commands can fail with an `indefinite` outcome.
   */
  readonly append = Effect.fnUntraced(function* (
    this: SlotWriter,
    entry: Uint8Array,
    options: { readonly epoch: number; readonly isKept?: boolean; readonly onDoubt?: (cause: unknown) => void }
  ) {
    const { state } = this.tail
    const row: LogRow = {
      shard: state.shard,
      seq: state.seq + 1,
      epoch: options.epoch,
      nonce: this.entropy.uuid(),
      prevNonce: state.nonce,
      isKept: options.isKept ?? false,
      entry
    }
    const slot: WatchedSlot = { seq: row.seq, nonce: row.nonce, outcome: "unknown", decided: Latch.makeUnsafe() }
    this.tail.watch(slot)
    this.isInDoubt = true
    const outcome = yield* this.insert(row, slot, options.onDoubt)
    this.isInDoubt = outcome === "ended"
    return { outcome, row }
  })

  /** Sends the INSERT once. It stops waiting for a hung call as soon as a row is applied at the slot. */
  private insertOnce(row: LogRow, slot: WatchedSlot) {
    const decided = Effect.as(slot.decided.await, "decided" as const)
    return Effect.result(Effect.raceFirst(this.store.append(row), decided))
  }

  /**
   * Reads the log after an insert attempt. If the insert returned `taken` but the slot is empty, the database may have
   * lost the previous row, so the method checks for a loss.
   */
  private readAfter(inserted: Result.Result<"appended" | "taken" | "decided", MetadataError>) {
    const isRefused = Result.isSuccess(inserted) && inserted.success === "taken"
    return Effect.flatMap(this.tail.readOnce, ({ rowCount }) =>
      Effect.as(isRefused && rowCount === 0 ? this.tail.checkHistory : Effect.void, "read" as const)
    )
  }

  /**
   * Resends the row until its outcome is known. Only a definite failure of the first attempt proves that the row was
   * not appended.
   */
  private readonly insert = Effect.fnUntraced(function* (
    this: SlotWriter,
    row: LogRow,
    slot: WatchedSlot,
    onDoubt: ((cause: unknown) => void) | undefined
  ): Effect.fn.Return<SlotOutcome> {
    const failure = new PersistentFailure()
    let read: Result.Result<"read", MetadataError> = Result.succeed("read")
    for (let attempt = 1; ; attempt += 1) {
      // Resend the row only directly after a successful read of the log. Otherwise the slot might have been filled and
      // trimmed in the meantime, and the insert would wrongly succeed.
      const inserted = Result.isFailure(read) ? Result.fail(read.failure) : yield* this.insertOnce(row, slot)
      if (Result.isSuccess(inserted) && inserted.success === "appended") this.tail.applyRows([row])
      else if (Result.isFailure(inserted)) {
        if (attempt === 1 && inserted.failure.outcome === "definite") return inserted.failure
        if (attempt >= logLimits.appendAttemptsMax) onDoubt?.(inserted.failure)
      }
      // Read even after the database has responded with `taken`, because an earlier delivery of this same row may have
      // won the slot.
      if (slot.outcome === "unknown") read = yield* Effect.result(this.readAfter(inserted))
      if (this.tail.ended !== undefined) return "ended"
      const nowMs = yield* monotonicMs
      const { shard, seq } = row
      if (slot.outcome !== "unknown") {
        const afterMs = failure.ended(nowMs)
        if (afterMs !== undefined) yield* logEvent("log.append_resolved", { shard, seq, afterMs })
        return slot.outcome === "mine" ? "mine" : "lost"
      }
      const forMs = failure.failed(nowMs)
      if (forMs !== undefined) {
        const error = Result.isFailure(inserted) ? inserted.failure.message : "its slot is taken, but cannot be read"
        yield* logEvent("log.append_unresolved", { shard, seq, forMs, error })
      }
      yield* backoff(attempt)
    }
  })
}
