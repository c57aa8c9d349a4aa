/**
 * Decides whether a group is stalled, slow or keeping up, from repeated observations of its offsets [pure]. The status, the
 * metrics and `meridian group` all use this rule.
 *
 * A commit does not prove progress, because a hung client may commit the same offset again and again. Lag does not prove a
 * problem, because a busy consumer always has some. So each partition gets a goal, which is its end offset at one
 * observation, and its pace says what happens within the window:
 *
 *     the offset reaches the goal      keeping up
 *     it changes, but falls short      slow
 *     it does not change               stalled
 *
 * Without an offset, the pace is unknown. The consumer may have started at the end of the partition, or may never commit.
 */
import { paceLimits } from "./limits.ts"

/** From the worst to the best. `unsubscribed` is an old offset in a topic that the members no longer consume. */
const PACES = ["stalled", "slow", "unknown", "keeping-up", "caught-up", "unsubscribed"] as const

export type Pace = (typeof PACES)[number]
export type Condition = Exclude<Pace, "unsubscribed"> | "rebalancing" | "no-members"

export interface Position {
  /** The committed offset, the start offset of a share group, or -1. */
  readonly offset: number
  readonly endOffset: number
  readonly lag: number
  readonly isSubscribed: boolean
  /** The member that owns the partition. The partitions of a share group have none. */
  readonly memberId: string | undefined
}

/** What earlier observations of a partition have shown. */
export interface Mark {
  readonly pace: Pace
  readonly offset: number
  /** Since when records have been waiting at this offset. */
  readonly sinceMs: number
  readonly goal: number
  readonly goalSetMs: number
  /** How long records had waited before the last two changes of the offset. */
  readonly waitsMs: readonly [number, number]
}

const markOf = (last: Mark | undefined, now: Position, nowMs: number, windowMinMs: number): Mark => {
  const { offset, endOffset: goal, lag, isSubscribed } = now
  const fresh = { offset, sinceMs: nowMs, goal, goalSetMs: nowMs, waitsMs: last?.waitsMs ?? ([0, 0] as const) }
  if (!isSubscribed) return { ...fresh, pace: "unsubscribed" }
  if (last === undefined || last.pace === "unsubscribed" || offset < 0 || last.offset < 0)
    return { ...fresh, pace: lag === 0 ? "caught-up" : "unknown" }
  if (last.pace === "caught-up") return { ...fresh, pace: lag === 0 ? "caught-up" : "keeping-up" }

  // An application that regularly commits only once a minute, as Kafka Connect does, gets a longer window.
  const windowMs = Math.max(windowMinMs, Math.min(2 * Math.min(...last.waitsMs), paceLimits.windowMsMax))
  const waitMs = nowMs - last.sinceMs
  const hasMoved = offset !== last.offset
  const isLate = nowMs - last.goalSetMs >= windowMs
  const waitsMs = hasMoved ? ([last.waitsMs[1], waitMs] as const) : last.waitsMs
  if (lag === 0) return { ...fresh, waitsMs, pace: "caught-up" }
  if (offset >= last.goal) return { ...fresh, waitsMs, pace: isLate ? "slow" : "keeping-up" }
  if (!hasMoved && waitMs >= windowMs) return { ...last, pace: "stalled" }
  const pace = isLate || last.pace === "stalled" ? "slow" : last.pace
  return { ...last, offset, sinceMs: hasMoved ? nowMs : last.sinceMs, waitsMs, pace }
}

/** Adds an observation of a group's partitions to the earlier ones. The first observation cannot judge any lag. */
export const observePaces = <Key>(
  earlier: ReadonlyMap<Key, Mark> | undefined,
  positions: ReadonlyMap<Key, Position>,
  nowMs: number,
  windowMinMs: number = paceLimits.windowMs
): ReadonlyMap<Key, Mark> => {
  const marks = new Map<Key, Mark>()
  const slowMembers = new Set<string | undefined>()
  for (const [key, position] of positions) {
    const mark = markOf(earlier?.get(key), position, nowMs, windowMinMs)
    marks.set(key, mark)
    if (mark.pace === "slow") slowMembers.add(position.memberId)
  }
  // A member that is working through the backlog of one partition leaves its other partitions waiting.
  for (const [key, mark] of marks) {
    if (mark.pace === "stalled" && slowMembers.has(positions.get(key)!.memberId))
      marks.set(key, { ...mark, pace: "slow" })
  }
  return marks
}

/** Returns a partition's pace, given its current lag, which may be newer than its mark. */
export const paceOf = (mark: Mark | undefined, lag: number | null): Pace => {
  if (mark?.pace === "unsubscribed") return mark.pace
  if (lag === 0) return "caught-up"
  if (mark === undefined || lag === null) return "unknown"
  return mark.pace === "caught-up" ? "keeping-up" : mark.pace
}

export const isBehind = (pace: Pace | Condition | undefined): boolean => pace === "stalled" || pace === "slow"

const URGENCIES: Partial<Record<Pace | Condition, number>> = { stalled: 3, slow: 2, rebalancing: 1 }

/** Ranks a partition or a group: stalled ones come first, then slow and rebalancing ones, and otherwise those with more lag. */
export const urgencyOf = (pace: Pace | Condition | undefined, lag: number): number =>
  (URGENCIES[pace ?? "unknown"] ?? 0) * 2 ** 50 + lag

const REBALANCING: ReadonlySet<string> = new Set([
  "PreparingRebalance",
  "CompletingRebalance",
  "Assigning",
  "Reconciling"
])

/** A group that has members and does not rebalance has the pace of its worst partition. `state` is Kafka's, if it is known. */
export const conditionOf = (state: string | null, paces: ReadonlySet<Pace>): Condition => {
  if (state === "Empty") return "no-members"
  if (state !== "Stable") return state !== null && REBALANCING.has(state) ? "rebalancing" : "unknown"
  const worst = PACES.find((pace) => paces.has(pace))
  return worst === undefined || worst === "unsubscribed" ? "unknown" : worst
}
