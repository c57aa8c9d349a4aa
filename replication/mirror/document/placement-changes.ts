/**
 * Lists the placements that a mirror document changes, and refuses to end a pin without the operator's consent [pure].
 *
 * A document's placement applies to the existing mirror topics, to the next copies of deleted ones, and to the topics
 * that the source creates later. A document without a placement changes only the last kind, to the cluster's default.
 */
import { withDefaultPlacement } from "#core/config/placement-config.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { vacanciesOf } from "#core/log/features/ownership/reserved-names.ts"
import { fedBackTopicsOf, holdOf } from "#core/log/features/ownership/topic-ownership.ts"
import { isClusterSpecific, pinIn, PLACEMENT_CONFIG, placementOf, placementText } from "#core/model/topic-placement.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { isSealed, namesText } from "../mirrored-topic.ts"
import { mirrorTopicsBySource, storedDocumentOf, storedMirrorOf, topicsOfMirror } from "../mirrors-in-log.ts"
import { promotedOf } from "../promotion/promoted-topics.ts"
import { type MirrorDocument, pinnedSettings } from "./mirror-document.ts"
import { type PlacementChange, type SourcePreview } from "./preview.ts"
import { isIncluded, renamed } from "./topic-patterns.ts"
import { type MirrorServices } from "../mirror-services.ts"
import { makePlacementLookup } from "../ownership/awaited-pins.ts"

type Placed = Required<Omit<PlacementChange, "to">>

export const subjectOf = ({ topic }: Pick<PlacementChange, "topic">): string => topic ?? "future topics"

export const placementIn = (document: MirrorDocument | undefined): string | undefined => {
  const settings = new Map(pinnedSettings(document ?? {}))
  return settings.has(PLACEMENT_CONFIG) ? placementText(placementOf(settings)) : undefined
}

/** Returns an error message if this cluster cannot provide the placement in the document's `settings`. */
export const documentPlacementProblem = (
  { checkPlacement }: Pick<MirrorServices, "checkPlacement">,
  document: Pick<MirrorDocument, "settings">
): string | undefined => {
  const settings = new Map(pinnedSettings(document).filter(([name]) => isClusterSpecific(name)))
  const problem = checkPlacement(placementOf(settings))
  return problem === undefined ? undefined : `settings.${PLACEMENT_CONFIG}: ${problem}`
}

export const withPlacementChanges = (
  surveyed: SourcePreview,
  state: LogState,
  document: MirrorDocument,
  { allowsUnpin }: { readonly allowsUnpin: boolean }
): SourcePreview => {
  const [stored, wanted] = [storedDocumentOf(state, document.name), placementIn(document)]
  const byDefault = placementText(placementOf(withDefaultPlacement(new Map(), state.configsOf(ALL_BROKERS))))
  const topics = [...existingTopicsOf(state, document.name), ...awaitedCopiesOf(state, document, surveyed)]
  const future = { from: stored && (placementIn(stored) ?? byDefault), to: wanted ?? byDefault }
  const placements: ReadonlyArray<PlacementChange> = [
    ...(wanted === undefined ? [] : topics.map((each) => ({ ...each, to: wanted }))),
    future
  ].filter(({ from, to }) => from !== to)
  const isDelayed =
    storedMirrorOf(state, document.name)?.isPaused && placements.some(({ topic }) => topic !== undefined)
  const delay = `the mirror is paused, so its topics keep their placement until you run \`meridian mirror resume ${document.name}\``
  const preview = { ...surveyed, placements, warnings: [...(isDelayed ? [delay] : []), ...(surveyed.warnings ?? [])] }
  const warn = (text: string): SourcePreview => ({ ...preview, warnings: [text, ...preview.warnings] })

  const ended = placements.filter(isPinned)
  if (ended.length > 0) {
    const effect = `the file ends the pin of ${subjectsText(ended)}, so their records will be stored outside the region (new placement: ${future.to})`
    if (allowsUnpin) return warn(effect)
    const fix = ended.includes(future) ? `set it to ${future.from}` : "remove it"
    const problem = { path: `settings.${PLACEMENT_CONFIG}`, message: `${effect}: ${fix}, or add --allow-unpin` }
    return { ...preview, problems: [...preview.problems, problem] }
  }
  // A deleted mirror leaves the pins of its topics, but no record of its file.
  const pinned = topics.filter(isPinned)
  if (pinned.length === 0 || pinIn(future.to) !== undefined) return preview
  return warn(
    `future topics get the placement ${future.to}, although these topics stay pinned: ${subjectsText(pinned)}: to pin all topics, set settings.${PLACEMENT_CONFIG}`
  )
}

const isPinned = ({ from }: Pick<PlacementChange, "from">): boolean => pinIn(from) !== undefined

const subjectsText = (changes: ReadonlyArray<Pick<PlacementChange, "topic">>): string =>
  namesText([...new Set(changes.map(subjectOf))])

/** A topic that is held for a rollback counts too, because the rollback has already checked the stored document. */
const existingTopicsOf = (state: LogState, mirror: string): ReadonlyArray<Placed> =>
  [
    ...topicsOfMirror(state, mirror).filter((topic) => !isSealed(topic)),
    ...fedBackTopicsOf(state, mirror).flatMap(({ topic }) => (holdOf(topic) === undefined ? [] : [topic]))
  ].map(({ name, configs }) => ({ topic: name, from: placementText(placementOf(configs)) }))

/** Returns the placements that new mirror topics would inherit from deleted ones. */
const awaitedCopiesOf = (state: LogState, document: MirrorDocument, { topics }: SourcePreview): Array<Placed> => {
  const [stored, vacancies] = [storedDocumentOf(state, document.name), vacanciesOf(state)]
  const placementsOf = makePlacementLookup(state, document.name, vacancies)
  const [copied, promoted] = [mirrorTopicsBySource(state, document.name), promotedOf(state, document.name)]
  // The source may hide a topic for now, or create it again. It may also never do so, so one consent must be enough.
  const hasConsent = (sourceTopic: string): boolean =>
    stored !== undefined && isIncluded(stored.topics, sourceTopic) && placementIn(stored) === placementIn(document)
  const deleted = vacancies
    .flatMap((each) => each.sourceTopic ?? each.name ?? [])
    .filter((sourceTopic) => isIncluded(document.topics, sourceTopic) && !hasConsent(sourceTopic))
  return [...new Set([...topics.map(({ sourceTopic }) => sourceTopic), ...deleted])]
    .filter((sourceTopic) => !copied.has(sourceTopic) && !promoted.has(sourceTopic))
    .flatMap((sourceTopic) => {
      const topic = renamed(document.topics.rename, sourceTopic)
      return placementsOf(sourceTopic, topic).map((from) => ({ topic, from }))
    })
}
