/**
 * Protects the pin of a deleted mirror topic until its next copy exists, and passes it on to that copy [pure].
 *
 * In that time, only the reserved or retired old name records the pin. If the copy gets a new name, and another topic
 * took the old one first, that record would end, and the records would be copied to all regions.
 */
import { isDeepStrictEqual } from "node:util"
import { type LogState } from "#core/log/state/log-state.ts"
import { inheritedPlacementOf, reservationsOf, vacancyOf } from "#core/log/features/ownership/reserved-names.ts"
import { type Reservation, type Vacancy } from "#core/model/ownership.ts"
import { pinIn, pinnedRegionOf, PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { type MirrorDocument } from "../document/mirror-document.ts"
import { mirrorTopicsBySource, storedDocumentOf } from "../mirrors-in-log.ts"
import { promotedOf } from "../promotion/promoted-topics.ts"
import { isIncluded, namesBeforeRenaming, renamed } from "../document/topic-patterns.ts"
import { sourceNamesOf, unconfirmedTopicsOf } from "./confirm-owner.ts"

/** A source topic that wants a name. In a preview, its document is newer than the stored one. */
interface Applicant {
  readonly document: MirrorDocument
  readonly sourceTopic: string
}

/** A mirror that wants a retired name treats it as its own reservation. For a client, the name is not reserved. */
const reservationFor = (state: LogState, name: string, document?: MirrorDocument): Reservation | undefined => {
  const vacancy = vacancyOf(state, name)
  if (vacancy.kind === "reserved") return vacancy
  if (vacancy.kind === "free" || document === undefined) return undefined
  // A name such as `old.orders` may not exist at the source, so the mirror waits for it only if the file lists it.
  const listed = Object.hasOwn(document.topics.rename ?? {}, vacancy.name) ? vacancy.name : undefined
  return { ...vacancy, kind: "reserved", mirror: document.name, sourceTopic: vacancy.sourceTopic ?? listed }
}

/** Returns an error message if the name must stay reserved. Without an applicant, a client wants an ordinary topic. */
export const awaitedPinProblem = (state: LogState, name: string, applicant?: Applicant): string | undefined => {
  const reservation = reservationFor(state, name, applicant?.document)
  if (reservation?.sourceTopic === undefined || pinIn(reservation.placement) === undefined) return undefined
  const { mirror, sourceTopic } = reservation
  const isSameMirror = applicant?.document.name === mirror
  const document = isSameMirror ? applicant.document : storedDocumentOf(state, mirror)
  if (document === undefined || unpins(document) || !isIncluded(document.topics, sourceTopic)) return undefined
  if (isSameMirror && applicant.sourceTopic === sourceTopic) return undefined
  // The mirror's claim already keeps clients and other mirrors from an unchanged name (name-claims.ts).
  if (!isSameMirror && renamed(document.topics.rename, sourceTopic) === name) return undefined
  if (mirrorTopicsBySource(state, mirror).has(sourceTopic) || promotedOf(state, mirror).has(sourceTopic))
    return undefined
  return `the name ${reservation.name} holds the pin of the source's topic ${sourceTopic}: let mirror ${mirror} copy that topic to an unused name first, or add it to topics.exclude, which gives up the pin`
}

/**
 * Returns an error message if a new document changes which source topic gets a pinned name. It concerns only reservations
 * that do not record their source topic, as after an interrupted `confirm-owner`, because their pins cannot follow a rename.
 * An unconfirmed topic counts too, because a concurrent `confirm-owner` can replace it with such a reservation.
 */
export const renamedPinProblem = (state: LogState, document: MirrorDocument): string | undefined => {
  const stored = storedDocumentOf(state, document.name)
  if (stored === undefined || unpins(document)) return undefined
  const sourceNames = sourceNamesOf(state, document.name)
  const sourcesOf = ({ topics }: MirrorDocument, name: string) => namesBeforeRenaming(topics.rename, name)
  const isRenamed = (name: string): boolean => !isDeepStrictEqual(sourcesOf(stored, name), sourcesOf(document, name))
  const getsNameBack = (name: string): boolean => {
    const own = sourceNames.get(name)
    const candidates = sourcesOf(document, name).filter((each) => each !== name || each === own)
    return candidates.length === 1 && candidates[0] === own
  }
  const held = unconfirmedTopicsOf(state, document.name).find(
    ({ name, configs }) => pinnedRegionOf(configs) !== undefined && isRenamed(name) && !getsNameBack(name)
  )
  if (held !== undefined) return `topics.rename: ${held.name} could lose its pin: confirm its owner first`
  const lost = reservationsOf(state, document.name).find(
    ({ name, sourceTopic, placement }) => sourceTopic === undefined && pinIn(placement) !== undefined && isRenamed(name)
  )
  if (lost === undefined) return undefined
  return `topics.rename: ${lost.name} would lose its pin: let the mirror copy it under that name first, or create that topic explicitly if the mirror no longer copies it`
}

/** A document that repeats the pin does not count, because the next one may omit it before the copy exists. */
const unpins = ({ settings }: MirrorDocument): boolean =>
  settings?.[PLACEMENT_CONFIG] !== undefined && pinIn(String(settings[PLACEMENT_CONFIG])) === undefined

/**
 * Returns a lookup of the placement that a new mirror topic inherits from deleted topics. It returns no placement if the
 * default applies, and several if deleted mirrors have left conflicting pins.
 *
 * A pin follows the source topic, because a restart or a later mirror can give the copy another name. It overrides the
 * placement that an older topic has left under the new name. The mirror's own last copy overrides those of deleted mirrors.
 */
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
