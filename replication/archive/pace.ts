/**
 * Spaces the log objects, because each one costs a PUT in every bucket. After a pause, the first entry is archived at
 * once. Later entries wait for the shortest interval that one of them calls for (`urgencyOf`).
 */
import { Effect, Latch } from "effect"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { EVICTED_RESOURCE } from "#core/log/features/transactions/evicted-producers.ts"
import { type LogEffect } from "#core/log/format/effect.ts"
import { type AppliedEntry } from "#core/log/state/log-state.ts"
import { keyOfResource } from "#core/log/state/resource-configs.ts"
import { archiveLimits } from "./limits.ts"
import { isMissedResource, isShareNoteResource } from "../mirror/mirrors-in-log.ts"

const INTERVALS_MS: Readonly<Record<Urgency, number>> = {
  change: archiveLimits.changeIntervalMs,
  busy: archiveLimits.busyIntervalMs,
  trickle: archiveLimits.trickleIntervalMs
}

export class Pace {
  /** The interval for the entries that are waiting, or Infinity if there are none. */
  #intervalMs = Infinity
  #bytes = 0
  #lastTurnMs = -Infinity
  readonly #hasShortened = Latch.makeUnsafe()

  note(urgency: Urgency, bytes = 0): void {
    this.#bytes += bytes
    const isLarge = urgency === "trickle" && this.#bytes >= archiveLimits.trickleBytesMax
    const intervalMs = INTERVALS_MS[isLarge ? "busy" : urgency]
    if (intervalMs >= this.#intervalMs) return
    this.#intervalMs = intervalMs
    this.#hasShortened.openUnsafe()
  }

  /** Completes when the waiting entries are due. The caller must then archive them. */
  readonly nextTurn: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    for (;;) {
      const nowMs = yield* monotonicMs
      const waitMs = this.#intervalMs === Infinity ? Infinity : this.#lastTurnMs + this.#intervalMs - nowMs
      if (waitMs <= 0) {
        ;[this.#intervalMs, this.#bytes, this.#lastTurnMs] = [Infinity, 0, nowMs]
        return
      }
      this.#hasShortened.closeUnsafe()
      yield* waitMs === Infinity ? this.#hasShortened.await : Effect.timeoutOption(this.#hasShortened.await, waitMs)
    }
  })
}

/** An operator is waiting for these changes of topics, placements, owners and access. */
const CHANGES: ReadonlySet<LogEffect["kind"]> = new Set([
  "topic-created",
  "topic-deleted",
  "topic-kept",
  "topic-restored",
  "partitions-created",
  "configured",
  "security-changed",
  "region-abandoned",
  "snapshot-taken",
  "snapshot-removed"
] as const)

/**
 * A request may be waiting for these effects too, but they can be frequent: retention, mirrors and Kafka Streams move
 * log starts, a carry-over has many steps, and mirrors copy the start offsets of share groups. They are
 * archived at the pace of a busy log.
 */
const FREQUENT_CHANGES: ReadonlySet<LogEffect["kind"]> = new Set([
  "log-start-moved",
  "late-records-carried",
  "shares-reset"
] as const)

/** A cluster with these effects writes to its buckets anyway, so it is no trickle. */
const BUSY: ReadonlySet<LogEffect["kind"]> = new Set(["segment-committed", "transaction-ended"] as const)

/** Background work can change these reserved brokers many times a minute. */
const isBookkeeping = (effect: LogEffect): boolean =>
  effect.kind === "configured" &&
  (keyOfResource(effect.resource) === keyOfResource(EVICTED_RESOURCE) ||
    isMissedResource(effect.resource) ||
    isShareNoteResource(effect.resource))

type Urgency = "change" | "busy" | "trickle"

export const isChange = ({ effects, isFromCheckpoint }: AppliedEntry): boolean =>
  isFromCheckpoint === true || effects.some((effect) => CHANGES.has(effect.kind) && !isBookkeeping(effect))

export const isFrequentChange = ({ effects }: AppliedEntry): boolean =>
  effects.some(({ kind }) => FREQUENT_CHANGES.has(kind))

/** Decides how soon the archive must have an entry. */
export const urgencyOf = (applied: AppliedEntry): Urgency => {
  if (isChange(applied)) return "change"
  return isFrequentChange(applied) || applied.effects.some(({ kind }) => BUSY.has(kind)) ? "busy" : "trickle"
}
