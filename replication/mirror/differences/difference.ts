/** Names the differences from a mirror's source, and decides which of them block a promotion [pure]. */
import { hasFeature, missingFeatureText } from "#core/log/format/format-level.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { memoized } from "#core/model/collections/memoized.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { mirrorLimits } from "../limits.ts"
import { namesText } from "../mirrored-topic.ts"
import { type Difference } from "./difference-document.ts"

/** Mirror files contain the names, so they must not change. */
const KINDS = ["broker", "topic", "group", "quota", "acl", "feature", "schema", "not-compared"] as const

/** An older agent would ignore a mirror that accepts a difference of these kinds, because it does not know the name. */
const NEW_KINDS_FORMAT = { level: 8, names: /^(acl|schema)\// }

export const acceptedNamesProblem = (
  state: Pick<LogState, "formatLevel">,
  accepted: ReadonlyArray<string> = []
): string | undefined => {
  const name = accepted.find((each) => NEW_KINDS_FORMAT.names.test(each))
  return name === undefined || hasFeature(state, NEW_KINDS_FORMAT)
    ? undefined
    : missingFeatureText(NEW_KINDS_FORMAT, `accepting ${truncate(name)}`)
}

export const isDifferenceName = (name: string): boolean =>
  KINDS.some((kind) => name.startsWith(`${kind}/`)) && !/\/\*?$|\.\*$/.test(name)

/** One occurrence of a difference, such as a config of one topic. */
export interface Occurrence {
  readonly kind: (typeof KINDS)[number]
  readonly subject: string
  readonly description: string
  readonly affected: string
  readonly fix?: string | undefined
  readonly topics?: ReadonlyArray<string> | undefined
}

export const differenceNameOf = ({ kind, subject }: Pick<Occurrence, "kind" | "subject">): string =>
  `${kind}/${truncate(subject)}`

/** Merges the occurrences by name. The differences that are not accepted come first. */
export const differencesOf = (
  occurrences: ReadonlyArray<Occurrence>,
  accepted: ReadonlyArray<string> = []
): ReadonlyArray<Difference> =>
  Array.from(Map.groupBy(occurrences, differenceNameOf), ([name, some]): Difference => {
    const distinct = (field: "topics" | "description" | "affected" | "fix") => [
      ...new Set(some.flatMap((each) => each[field] ?? []))
    ]
    const topics = distinct("topics")
    const isOfSome = some.every((each) => each.topics) && topics.length <= mirrorLimits.mirrorDifferenceTopicsMax
    const shown = (texts: ReadonlyArray<string>) => texts.slice(0, mirrorLimits.mirrorNamesShown)
    return {
      name,
      description: shown(distinct("description")).join("; "),
      affected: namesText(distinct("affected")),
      fixes: shown(distinct("fix")),
      ...(isOfSome && { topics }),
      isAccepted: accepted.includes(name)
    }
  }).toSorted((left, right) => Number(left.isAccepted) - Number(right.isAccepted) || (left.name < right.name ? -1 : 1))

export const concerning = (differences: ReadonlyArray<Difference>, topics: ReadonlyArray<{ readonly topic: string }>) =>
  differences.filter((each) => topics.some(({ topic }) => topicSetOf(each)?.has(topic) ?? true))

/** A plan looks up every topic in every difference. */
const topicSetOf = memoized(({ topics }: Difference) => topics && new Set(topics))

/** Returns why the differences block a promotion, if they do. */
export const blockerOf = (differences: ReadonlyArray<Difference>): string | undefined => {
  const names = differences.flatMap(({ name, isAccepted }) => (isAccepted ? [] : [name]))
  if (names.length === 0) return undefined
  return `this cluster differs from the source: fix these differences, or add them to \`accept\` in the mirror file: ${namesText(names)}`
}

export const valueText = (value: string): string =>
  value === "" ? "empty" : truncate(value, mirrorLimits.mirrorDifferenceValueBytes)
