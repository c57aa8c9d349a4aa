/**
 * The lease that lets an agent acknowledge a forwarded write without querying the database each time.
 *
 * Suppose that a barrier started at time T, and that the log state has no hold on a topic at some moment after that
 * barrier. Every hold that leads to a promotion is then committed after T. A promotion reads the source's final end
 * offsets at least `mirrorForwardLeaseMs` after its hold (../ownership/held-seal.ts). It therefore copies every record
 * that the source acknowledged before T + `mirrorForwardLeaseMs`, which is the end of the lease.
 *
 * The lease depends on the rate of the clocks, and not on their offsets. It covers all topics.
 */
import { type Clock, Effect, Latch } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import {
  isHeldForPromotion,
  isMirrored,
  lastPromotionOf,
  termOf
} from "#core/log/features/ownership/topic-ownership.ts"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { makeLeaseClock } from "#core/runtime/lease-clock.ts"
import { mirrorLimits } from "../limits.ts"
import { type SourceAck } from "./channel.ts"
import { forwardLimits } from "./limits.ts"

export class Lease {
  /** The end of the lease, on the clock of `nowMs`. */
  endMs = Number.NEGATIVE_INFINITY
  readonly nowMs: () => number
  readonly #isNeeded = Latch.makeUnsafe()
  #neededAtMs = 0

  constructor(clock: Clock.Clock) {
    this.nowMs = makeLeaseClock(clock)
  }

  get isValid(): boolean {
    return this.nowMs() < this.endMs
  }

  /** Keeps the lease renewed for `forwardIdleMs` from now. */
  need(): void {
    this.#neededAtMs = this.nowMs()
    this.#isNeeded.openUnsafe()
  }

  /** Renews the lease while it is needed. */
  run(log: Pick<CommitLog["Service"], "ownBarrier">, onRenewed: () => void): Effect.Effect<never> {
    const renew = Effect.suspend(() => {
      const { mirrorForwardLeaseMs: leaseMs } = mirrorLimits
      const startedMs = this.nowMs()
      if (startedMs - this.#neededAtMs > forwardLimits.forwardIdleMs) this.#isNeeded.closeUnsafe()
      const extended = Effect.map(log.ownBarrier, () => {
        this.endMs = startedMs + leaseMs
        onRenewed()
      })
      const nextMs = startedMs + leaseMs / forwardLimits.forwardRenewalsPerLease
      return Effect.flatMap(Effect.ignore(extended), () => Effect.sleep(Math.max(0, nextMs - this.nowMs())))
    })
    return Effect.forever(Effect.andThen(this.#isNeeded.await, renew))
  }
}

/** A batch that the source has acknowledged. */
interface Acknowledged extends SourceAck {
  readonly partition: PartitionState
  /** The term in which the batch was sent. */
  readonly term: number
  /** The time at which the agent saw the response, on the lease's clock. */
  readonly respondedAtMs: number
}

/**
 * Returns whether the mirror copies an acknowledged batch. `late` means that the batch reached the source after the
 * promotion. `pending` means that a later log state or lease will decide, and `unknown` that it cannot be determined.
 */
export const fateOf = (
  state: Pick<LogState, "configsOf">,
  { partition: { topic, partition }, term, baseOffset, respondedAtMs }: Acknowledged,
  leaseEndMs: number
): "copied" | "late" | "pending" | "unknown" => {
  if (isMirrored(topic) && termOf(topic) === term) {
    return !isHeldForPromotion(topic) && respondedAtMs < leaseEndMs ? "copied" : "pending"
  }
  const promotion = lastPromotionOf(state, topic.topicId)
  if (promotion?.term !== term || baseOffset < 0) return "unknown"
  return baseOffset < (promotion.sourceOffsets[partition] ?? 0) ? "copied" : "late"
}
