/**
 * Records when the database's clock may have been behind, so that nothing from that time expires early.
 *
 * Suppose that the database's clock is 8 days behind while a group commits an offset, and is then corrected. All clocks
 * now agree that the offset is 8 days old. The sequencer therefore stores a *doubt* while its wall clock is ahead of the
 * database's. A time within a doubt counts as later by the difference of the clocks, but not as later than the end of the
 * doubt. If the sequencer's clock was the wrong one, expiry is delayed by at most the length of the disagreement.
 */
import { Effect } from "effect"
import { type CommitLog } from "../commit-log.ts"
import { type ConfigResource } from "../format/resource.ts"
import { logLimits } from "../limits.ts"
import { type LogState } from "../state/log-state.ts"
import { buildConfigure } from "../state/resource-configs.ts"
import { type LogClock } from "../tail/log-clock.ts"

/** The key of a doubt is its index, and its value is `fromMs,behindMs,toMs`. */
const DOUBTS: ConfigResource = { type: "broker", name: "clock-doubts" }

interface Doubt {
  readonly fromMs: number
  readonly behindMs: number
  /** Infinity while the clocks still disagree. */
  readonly toMs: number
}

type State = Pick<LogState, "configsOf">

/** Returns the doubts, oldest first. */
const doubtsOf = (state: State): ReadonlyArray<Doubt> =>
  Array.from(state.configsOf(DOUBTS), ([, value]) => {
    const [fromMs = 0, behindMs = 0, toMs = Infinity] = value.split(",").map(Number)
    return { fromMs, behindMs, toMs }
  }).sort((left, right) => left.toMs - right.toMs)

/**
 * Returns the time by which something expires that is kept for `keepsMs` after a time in the log. That is `steadyMs`
 * (log-clock.ts), or an earlier time if what would expire now is in doubt. It is -Infinity if nothing may expire.
 */
export const expiryTimeOf = (state: State, steadyMs: number | undefined, keepsMs: number): number => {
  if (steadyMs === undefined) return -Infinity
  const doubts = doubtsOf(state).filter(({ toMs }) => steadyMs < toMs + keepsMs)
  return Math.min(steadyMs, ...doubts.map(({ fromMs, behindMs }) => Math.max(fromMs + keepsMs, steadyMs - behindMs)))
}

type Clocks = Pick<LogClock, "wallMs" | "databaseMs" | "reportedMs">

/** Starts, widens or ends a doubt. The sequencer runs this when it takes over, and after each sample of the clock. */
export const noteClockDoubt = Effect.fnUntraced(function* (
  { state, submit }: Pick<CommitLog["Service"], "state" | "submit">,
  clocks: Clocks
) {
  const changed = changedDoubts(doubtsOf(state), clocks)
  if (changed === undefined) return
  const configs = new Map(
    changed.map((doubt, index) => [String(index), `${doubt.fromMs},${doubt.behindMs},${doubt.toMs}`])
  )
  yield* submit(buildConfigure(DOUBTS, state.configsOf(DOUBTS), configs))
})

/** Returns undefined if the stored doubts are up to date. */
const changedDoubts = (doubts: ReadonlyArray<Doubt>, clocks: Clocks): ReadonlyArray<Doubt> | undefined => {
  const { clockWrongMs, clockSteadyMs, clockDoubtsMax } = logLimits
  const open = doubts.find(({ toMs }) => toMs === Infinity)
  const ended = doubts.filter((doubt) => doubt !== open)
  // An agent that has just started may use the reported time, even if this agent does not.
  const earliestMs = Math.min(clocks.databaseMs(), clocks.reportedMs())
  const behindMs = clocks.wallMs() - earliestMs
  if (behindMs <= clockWrongMs) return open && [...ended, { ...open, toMs: earliestMs + Math.max(0, behindMs) }]
  if (open !== undefined && open.fromMs <= earliestMs && behindMs <= open.behindMs) return undefined
  // The margins cover a previous sequencer that stopped before it stored the doubt, and a clock that drifts.
  const found = { fromMs: earliestMs - clockSteadyMs, behindMs: behindMs + clockWrongMs, toMs: Infinity }
  const kept = ended.length < clockDoubtsMax ? ended : [join(ended[0]!, ended[1]!), ...ended.slice(2)]
  return [...kept, join(open ?? found, found)]
}

const join = (one: Doubt, other: Doubt): Doubt => ({
  fromMs: Math.min(one.fromMs, other.fromMs),
  behindMs: Math.max(one.behindMs, other.behindMs),
  toMs: Math.max(one.toMs, other.toMs)
})
