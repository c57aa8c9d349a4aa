/** Finds the mirrors that would copy a source topic to a given name [pure]. */
import { type LogState } from "#core/log/state/log-state.ts"
import { type Precondition } from "#core/log/submit-while.ts"
import { isInternalTopic } from "#core/model/internal-topics.ts"
import { type Mirror, mirrorResource, mirrorsOf, mirrorTopicsBySource } from "../mirrors-in-log.ts"
import { allOf } from "../precondition.ts"
import { isNotPromoted, promotedOf } from "../promotion/promoted-topics.ts"
import { isIncluded, namesBeforeRenaming } from "../document/topic-patterns.ts"

export interface NameClaim extends Mirror {
  /** The source owns the name if it has one of these topics. */
  readonly sourceTopics: ReadonlyArray<string>
  /** False once the mirror has promoted all of its topics. The source may then have been shut down. */
  readonly isUnfinished: boolean
}

export const claimsOn = (state: LogState, name: string): ReadonlyArray<NameClaim> =>
  (isInternalTopic(name) ? [] : mirrorsOf(state)).flatMap((mirror) => {
    const { name: mirrorName, topics } = mirror.document
    const matched = namesBeforeRenaming(topics.rename, name).filter((each) => isIncluded(topics, each))
    if (matched.length === 0) return []
    const [mirrored, promoted] = [mirrorTopicsBySource(state, mirrorName), promotedOf(state, mirrorName)]
    // A mirror topic keeps its name, and a promoted topic is never copied again.
    const sourceTopics = matched.filter((each) => !mirrored.has(each) && !promoted.has(each))
    const isUnfinished = mirrored.size > 0 || promoted.size === 0
    return sourceTopics.length === 0 ? [] : [{ ...mirror, sourceTopics, isUnfinished }]
  })

/** The precondition that the mirror still claims the name. A pause or another change of its file does not end the claim. */
export const isStillClaimed = (name: string, { document: { name: mirror }, sourceTopics }: NameClaim): Precondition =>
  allOf(
    (state) =>
      claimsOn(state, name).some(({ document }) => document.name === mirror) ? [mirrorResource(mirror)] : undefined,
    ...sourceTopics.map((each) => isNotPromoted(mirror, each))
  )
