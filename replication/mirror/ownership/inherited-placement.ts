/**
 * Finds the placement that a new mirror topic inherits from deleted topics [pure].
 *
 * A pin follows the source topic, because a restart or a later mirror can give the copy another name. It overrides the
 * placement that an older topic has left under the new name. The mirror's own last copy overrides those of deleted mirrors.
 */
import { type LogState } from "#core/log/state/log-state.ts"
import { inheritedPlacementOf, vacancyOf } from "#core/log/features/ownership/reserved-names.ts"
import { type Vacancy } from "#core/model/ownership.ts"
import { pinIn, PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { type MirrorDocument } from "../document/mirror-document.ts"

/** The lookup returns no placement if the default applies, and several if deleted mirrors have left conflicting pins. */
export const makePlacementLookup = (state: LogState, mirror: string, vacancies: ReadonlyArray<Vacancy>) => {
  const deleted = vacancies.filter(({ placement }) => placement !== undefined)
  const own = deleted.filter((each) => each.kind === "reserved" && each.mirror === mirror)
  const bySource = new Map(own.map(({ sourceTopic }, index) => [sourceTopic, index]))
  // The reservation of an unconfirmed topic may have no source topic.
  const byName = new Map(
    own.flatMap(({ name, sourceTopic }, index) => (sourceTopic === undefined ? [[name, index]] : []))
  )
  const retired = Map.groupBy(
    deleted.filter(({ kind }) => kind === "retired"),
    ({ name, sourceTopic = name }) => sourceTopic
  )
  return (sourceTopic: string, name: string): ReadonlyArray<string> => {
    const last = own[Math.max(bySource.get(sourceTopic) ?? -1, byName.get(name) ?? -1)]?.placement
    const ofName = inheritedPlacementOf(state, name)
    if (last !== undefined) return [pinIn(last) ?? ofName ?? last]
    const pins = retired.get(sourceTopic)?.map(({ placement }) => placement) ?? [ofName]
    // The name's pin counts too, unless it is known to belong to another source topic.
    if ((vacancyOf(state, name).sourceTopic ?? sourceTopic) === sourceTopic) pins.push(pinIn(ofName))
    return [...new Set(pins)].filter((each) => each !== undefined)
  }
}

export const pinConflictProblem = (
  { settings }: MirrorDocument,
  inherited: ReadonlyArray<string>
): string | undefined =>
  inherited.length > 1 && settings?.[PLACEMENT_CONFIG] === undefined
    ? `its deleted copies have conflicting pins (${inherited.join(", ")}): set settings.${PLACEMENT_CONFIG} in the mirror file, or see "Topic names" in docs/reference/mirrors.md`
    : undefined
