/**
 * Checks that commits continue while the database fails for one agent and there is no other fault. A sequencer that
 * cannot append must be replaced within seconds, and must regain its role at increasing intervals.
 */
import { logLimits } from "#core/log/limits.ts"
import { type World } from "../engine/world.ts"
import { type Schedule } from "../faults/fault.ts"

/** The longest allowed gap between commits. It covers failure detection, the takeover, and the clients' retries. */
const PAUSE_MS_MAX = 9_000
/** Longer than any pause of the workload. */
const PAUSE_MS_MIN = 2_500

export class Available {
  readonly #world: World
  /** The times at which records were committed. */
  readonly #committedMs: Array<number> = []

  constructor(world: World) {
    this.#world = world
  }

  committed(): void {
    this.#committedMs.push(this.#world.nowMs)
  }

  /** Checks the pauses during each fault so far. `sinceMs` is the time at which the schedule started. */
  check(schedule: Schedule, sinceMs: number): void {
    const { nowMs } = this.#world
    for (const { atMs, durationMs, fault } of schedule) {
      const fromMs = sinceMs + atMs
      const untilMs = Math.min(fromMs + durationMs, nowMs)
      const times = [fromMs, ...this.#committedMs.filter((ms) => ms > fromMs && ms < untilMs), untilMs]
      const pausesMs = times.slice(1).map((ms, index) => ms - times[index]!)
      const longest = Math.max(...pausesMs)
      const pauses = pausesMs.filter((ms) => ms > PAUSE_MS_MIN).length
      // The interval between two pauses doubles each time.
      const pausesMax = 1 + Math.log2(1 + (untilMs - fromMs) / (2 * logLimits.sequencerHomeAfterMs))
      const facts = { fault, longest: Math.round(longest), pauses, pausesMax: Math.round(pausesMax * 10) / 10 }
      if (longest > PAUSE_MS_MAX) this.#world.fail("available", "nothing was committed for too long", facts)
      if (pauses > pausesMax) this.#world.fail("available", "commits were interrupted again and again", facts)
    }
  }
}
