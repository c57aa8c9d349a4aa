/**
 * The clock for the holder of a lease. The monotonic clock can stand still while a machine is suspended, so this clock
 * also counts the time by which the wall clock jumps ahead. A needless jump only ends a lease early.
 */
import { type Clock } from "effect"
import { limits } from "#core/model/limits.ts"
import { monotonicMsOf } from "./monotonic.ts"

export const makeLeaseClock = (clock: Clock.Clock): (() => number) => {
  let lastWallOffsetMs = Number.POSITIVE_INFINITY
  let jumpedMs = 0
  return () => {
    const monotonicMs = monotonicMsOf(clock)
    const wallOffsetMs = clock.currentTimeMillisUnsafe() - monotonicMs
    const jumpMs = wallOffsetMs - lastWallOffsetMs
    if (jumpMs > limits.leaseClockJitterMs) jumpedMs += jumpMs
    lastWallOffsetMs = wallOffsetMs
    return monotonicMs + jumpedMs
  }
}
