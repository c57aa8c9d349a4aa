/**
 * Retires the names that a mirror has reserved, when the mirror is deleted (core/model/ownership.ts). If they became free,
 * the next retry of a forwarded producer would create an ordinary topic beside the source's, with the default placement.
 */
import { Effect } from "effect"
import { type CommitLog, type CommitLogError } from "#core/log/commit-log.ts"
import { type Configure } from "#core/log/format/command.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { buildVacancyChange, reservationsOf, retiredNamesOf } from "#core/log/state/reserved-names.ts"
import { asRetired, FREE } from "#core/model/ownership.ts"
import { mirrorLimits } from "../limits.ts"
import { type Precondition, submitWhile } from "../precondition.ts"

export const retireNames = (
  log: CommitLog["Service"],
  mirror: string,
  precondition: Precondition
): Effect.Effect<void, CommitLogError> =>
  Effect.forEach(buildRetirements(log.state, mirror), (command) => submitWhile(log, precondition, command), {
    concurrency: mirrorLimits.mirrorCommandsAtOnce,
    discard: true
  })

/** Beyond the limit, the oldest names become free. Pinned names do so last. */
export const buildRetirements = (state: LogState, mirror: string): ReadonlyArray<Configure> => {
  const added = reservationsOf(state, mirror).map(asRetired)
  const ranked = [...retiredNamesOf(state), ...added].toSorted(
    (left, right) => Number(left.placement !== undefined) - Number(right.placement !== undefined)
  )
  const freed = new Set(ranked.slice(0, -mirrorLimits.mirrorRetiredNamesMax))
  return Array.from(new Set([...freed, ...added]), (each) =>
    buildVacancyChange(state, each.name, freed.has(each) ? FREE : each)
  )
}
