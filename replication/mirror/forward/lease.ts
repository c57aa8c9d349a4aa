/**
 * The lease that lets an agent acknowledge a forwarded write without querying the database each time.
 *
 * Suppose that a barrier started at time T, and that the log state has no hold on a topic at some moment after that
 * barrier. Every hold that leads to a promotion is then committed after T. A promotion reads the source's final end
 * offsets at least `mirrorForwardLeaseMs` after its hold. It therefore copies every record that the source acknowledged
 * before T + `mirrorForwardLeaseMs`, which is the end of the lease.
 *
 * The lease depends on the rate of the clocks, and not on their offsets. It covers all topics.
 */
import { type Clock, Effect, Latch } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import { makeLeaseClock } from "#core/runtime/lease-clock.ts"
import { mirrorLimits } from "../limits.ts"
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
