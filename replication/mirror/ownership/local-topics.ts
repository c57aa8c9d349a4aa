/**
 * Reports the topics that match a mirror but were created in this cluster [pure]. A rollback leaves them here. If the
 * source has a topic of the same name, both clusters accept writes, and each has records that the other lacks.
 */
import { type LogState } from "#core/log/state/log-state.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { isInternalTopic } from "#core/model/internal-topics.ts"
import { type Shortened } from "#core/model/collections/shortened.ts"
import { mirrorLimits } from "../limits.ts"
import { type MirrorDocument } from "../document/mirror-document.ts"
import { mirrorsOf } from "../mirrors-in-log.ts"
import { promotedOf } from "../promotion/promoted-topics.ts"
import { isIncluded, namesBeforeRenaming } from "../document/topic-patterns.ts"
import { namesText } from "../mirrored-topic.ts"

const localNamesOf = (state: LogState, { topics }: MirrorDocument): ReadonlyArray<string> => {
  const promoted = mirrorsOf(state).flatMap(({ document }) => [...promotedOf(state, document.name).values()])
  const promotedIds = new Set(promoted.map(({ topic, topicId }) => topicId ?? state.topicByName(topic)?.topicId))
  return state
    .topics()
    .filter((topic) => !isMirrored(topic) && !promotedIds.has(topic.topicId) && !isInternalTopic(topic.name))
    .map(({ name }) => name)
    .filter((name) => namesBeforeRenaming(topics.rename, name).some((each) => isIncluded(topics, each)))
    .toSorted()
}

export const unfedTopicWarnings = (state: LogState, document: MirrorDocument): ReadonlyArray<string> => {
  const names = document.reverse === true ? localNamesOf(state, document) : []
  const text = "these topics match the mirror but were created in this cluster, so they are not fed back or rolled back"
  return names.length === 0 ? [] : [`${text}: ${namesText(names)}`]
}

export const shortenNames = (names: ReadonlyArray<string>): Shortened<string> => ({
  total: names.length,
  shown: names.slice(0, mirrorLimits.mirrorProblemsShown)
})

export interface NameConflicts extends Shortened<string> {
  /** False if the source's topics are unknown. The list then has the names that the source may have too. */
  readonly isConfirmed: boolean
}

/** `observed` is the result of the controller's last check, or undefined if that check has failed or is missing. */
export const nameConflictsOf = (
  state: LogState,
  document: MirrorDocument,
  observed: Shortened<string> | undefined
): NameConflicts | undefined => {
  const names = observed ?? shortenNames(localNamesOf(state, document))
  return names.total === 0 ? undefined : { ...names, isConfirmed: observed !== undefined }
}

export const nameConflictLines = (status: {
  readonly nameConflicts?: NameConflicts | undefined
}): ReadonlyArray<string> => {
  const { nameConflicts } = status
  if (nameConflicts === undefined) return []
  const text = nameConflicts.isConfirmed
    ? "these topics exist in both clusters, and the source's records are not copied"
    : "these topics were created in this cluster, and it is unknown whether the source has other records under their names"
  return [`${text}: ${namesText(nameConflicts.shown, nameConflicts.total)}`]
}
