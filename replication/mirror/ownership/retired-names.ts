/**
 * Retires the names that a mirror has reserved, when the mirror is deleted (core/model/ownership.ts). If they became free,
 * the next retry of a forwarded producer would create an ordinary topic beside the source's, with the default placement.
 */
import { Effect } from "effect"
import { type CommitLog, type CommitLogError } from "#core/log/commit-log.ts"
import { type Precondition, submitWhile } from "#core/log/submit-while.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import {
  buildVacancyChange,
  mirrorResource,
  reservationsOf,
  retiredNamesOf,
  vacancyOf
} from "#core/log/features/ownership/reserved-names.ts"
import { isReservationResource } from "#core/log/state/resource-configs.ts"
import { limits } from "#core/model/limits.ts"
import { asRetired } from "#core/model/ownership.ts"
import { mirrorLimits } from "../limits.ts"
import { namesText } from "../mirrored-topic.ts"

export const retireNames = (
  log: CommitLog["Service"],
  mirror: string,
  precondition: Precondition
): Effect.Effect<void, CommitLogError> =>
  Effect.forEach(
    reservationsOf(log.state, mirror).map((each) => buildVacancyChange(log.state, each.name, asRetired(each))),
    (command) => submitWhile(log, precondition, command),
    { concurrency: mirrorLimits.mirrorRecordsAtOnce, discard: true }
  )

/** No retired name is ever forgotten, so their number is limited by refusing new mirrors. */
export const retiredNamesProblem = (state: LogState, mirror: string): string | undefined => {
  const names = retiredNamesOf(state).map(({ name }) => name)
  const excess = names.length - mirrorLimits.mirrorRetiredNamesMax
  if (excess <= 0 || state.configsOf(mirrorResource(mirror)).size > 0) return undefined
  return `the cluster protects ${names.length} topic names of deleted mirrors, which is ${excess} too many for a new mirror: ${releaseAdvice(names)}`
}

/** Each mirror topic can leave a reservation, so a mirror takes no further name while there are too many. */
export const reservedNamesProblem = (state: LogState, name: string): string | undefined => {
  const count = state.configs.reservationCount
  const excess = count - limits.reservedNamesMax
  if (excess <= 0 || vacancyOf(state, name).name !== undefined) return undefined
  const reservations = Iterator.from(state.configs.values()).filter(({ resource }) => isReservationResource(resource))
  const oldest = Array.from(reservations.take(mirrorLimits.mirrorNamesShown), ({ configs }) => configs.get("name")!)
  return `the cluster protects ${count} names of deleted topics, which is ${excess} too many for a new one: ${releaseAdvice(oldest, count)}`
}

const releaseAdvice = (names: ReadonlyArray<string>, total?: number): string =>
  `release names that no producer uses with \`meridian topic release\`, after you have created and deleted those of deleted mirrors. The oldest are ${namesText(names, total)}`
