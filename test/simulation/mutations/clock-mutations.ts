/** Mutations of the times that the log goes by. */
import { type Mutation } from "./mutation.ts"

const LOG_CLOCK = "core/log/tail/log-clock.ts"
const STEADY_TIME = "return Math.min(Math.floor(monotonicMs + leastMs), this.wallMs())"
const LEAPS_BELIEVED = {
  file: LOG_CLOCK,
  find: "this.believedDifferenceMs = this.believedAfter(sample)",
  replace: "this.believedDifferenceMs = sample.differenceMs"
}

export const CLOCK_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "time-by-own-clock",
    doc: "agents go by their own wall clocks instead of the database's",
    edits: [
      {
        file: LOG_CLOCK,
        find: "Math.floor(monotonicMsOf(this.clock) + this.believedDifferenceMs)",
        replace: "this.clock.currentTimeMillisUnsafe()"
      }
    ],
    scenario: "skew",
    caughtBy: ["results", "healthy"]
  },
  {
    name: "one-time-for-all",
    doc: "whatever the database tells is believed at once, and what orders segments makes records old, too",
    edits: [
      LEAPS_BELIEVED,
      {
        file: "core/log/sequenced-log.ts",
        find: "    steadyMs: log.steadyMs,\n    intervalMs",
        replace: "    steadyMs: log.nowMs,\n    intervalMs"
      }
    ],
    scenario: "ages",
    caughtBy: ["kept-long-enough", "results", "doubled", "healthy"]
  },
  {
    name: "old-for-a-moment",
    doc: "ages are counted by what the database tells now",
    edits: [{ file: LOG_CLOCK, find: STEADY_TIME, replace: "return this.reportedMs()" }],
    scenario: "ages",
    caughtBy: ["kept-long-enough"]
  },
  {
    name: "old-by-one-clock",
    doc: "the database's clock alone decides that something is old",
    edits: [{ file: LOG_CLOCK, find: STEADY_TIME, replace: "return Math.floor(monotonicMs + leastMs)" }],
    scenario: "ages",
    caughtBy: ["kept-long-enough"]
  },
  {
    name: "stamped-too-early",
    doc: "the log does not record that the database's clock was behind",
    edits: [
      {
        file: "core/log/upkeep/clock-doubts.ts",
        find: "if (changed === undefined) return",
        replace: "if (changed !== null) return"
      }
    ],
    scenario: "ages",
    caughtBy: ["kept-long-enough"]
  }
]
