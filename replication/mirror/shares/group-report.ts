/** Describes a share group after its sync: its state in each direction, and what a move would deliver again. */
import { Effect } from "effect"
import { offsetCountOf } from "#core/log/features/shares/offset-ranges.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { type Failure } from "../mirror-error.ts"
import { namesText } from "../mirrored-topic.ts"
import { toLocalOffset } from "../offsets/translation.ts"
import { type ShareReader } from "../status/mirror-report.ts"
import { finishedFrom, shareOf, storedStartOf } from "./comparison.ts"
import { type GroupRound, isFed } from "./group-round.ts"
import { type Pending } from "./offset-rules.ts"
import { type Step, type SyncedOffsets } from "./offset-sync.ts"

export interface GroupReport {
  /** The state of each direction. It is undefined if the direction does not apply to the group. */
  readonly copied: Pending | "synced" | undefined
  readonly fed: Pending | "synced" | undefined
  readonly warnings: ReadonlyArray<string>
  readonly readers: ReadonlyArray<ShareReader>
}

const UNFED = "the source has no start offset, so the group may skip jobs if it starts there"

export const reportGroup = Effect.fnUntraced(function* (
  round: GroupRound,
  { steps, fed, unfed }: SyncedOffsets
): Effect.fn.Return<GroupReport, Failure> {
  const twoWay = steps.filter(({ state }) => isFed(round, state.topic))
  const isAhead = (step: Step): boolean => step.decision.feed !== undefined && !fed.has(step)
  const riskOf = (step: Step): string | undefined =>
    step.decision.risk ?? (isAhead(step) && typeof step.there === "string" ? UNFED : undefined)
  const moved = round.hasMembersHere
    ? "it has members here"
    : steps.some(isAhead) && "it has start offsets here that the source does not have"
  const readers: Array<ShareReader> = []
  for (const [topic, some] of Map.groupBy(steps, ({ state }) => state.topic.name)) {
    readers.push({
      group: truncate(round.groupId),
      topic,
      hasMembersHere: round.hasMembersHere,
      hasMembersAtSource: round.hasMembersThere && some[0]!.isTopicReadThere,
      repeatedHere: sumOf(some.map((step) => (fed.has(step) ? 0 : repeatedHereOf(round, step)))),
      repeatedAtSource: sumOf(yield* Effect.forEach(some, (step) => countRepeatedThere(round, step, fed.has(step))))
    })
  }
  return {
    copied: moved ? { state: "moved", why: moved } : stateOf(steps, "behindHere"),
    fed: twoWay.length === 0 ? undefined : (unfed ?? stateOf(twoWay, "behindThere")),
    warnings: [...linesOf(steps, riskOf), ...(unfed?.state === "failed" ? [unfed.why] : [])],
    readers
  }
})

const stateOf = (steps: ReadonlyArray<Step>, side: "behindHere" | "behindThere"): Pending | "synced" => {
  const [why] = linesOf(steps, ({ decision }) => decision.risk ?? decision[side])
  return why === undefined ? "synced" : { state: "waiting", why }
}

/** Returns each text once, with its partitions. */
const linesOf = (steps: ReadonlyArray<Step>, textOf: (step: Step) => string | undefined): ReadonlyArray<string> =>
  [...Map.groupBy(steps, textOf)].flatMap(([text, some]) =>
    text === undefined
      ? []
      : [`${namesText(some.map(({ state }) => `${state.topic.name}/${state.partition}`))}: ${text}`]
  )

const sumOf = (counts: ReadonlyArray<number | null>): number | null =>
  counts.reduce((sum, count) => (sum === null || count === null ? null : sum + count), 0)

const repeatedHereOf = (
  round: GroupRound,
  { state, there, finishedThere, isDiverged, isTopicReadThere }: Step
): number | null => {
  const share = shareOf(round, state)
  if (share === undefined || isDiverged) return null
  const countUpTo = (end: number): number => Math.max(0, end - Math.max(storedStartOf(share), state.logStartOffset))
  if (typeof there === "string") return isTopicReadThere ? countUpTo(state.highWatermark) : 0
  return finishedThere === undefined ? null : finishedThere + countUpTo(there.translated)
}

const countRepeatedThere = Effect.fnUntraced(function* (
  round: GroupRound,
  { state, there, decision, isDiverged }: Step,
  wasFed: boolean
): Effect.fn.Return<number | null, Failure> {
  const share = shareOf(round, state)
  if (share === undefined || isDiverged) return null
  if (wasFed) return offsetCountOf(finishedFrom(share, yield* toLocalOffset(round, state, decision.feed!)))
  if (round.epoch === 0) return 0
  return typeof there === "string" ? null : offsetCountOf(finishedFrom(share, there.translated))
})
