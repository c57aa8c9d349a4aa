/** Finds the topics whose placement is `local:REGION`, and the regions that they are pinned to [synchronous]. */
import { type LogState, type TopicState } from "#core/log/state/log-state.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { localSetOf, pinnedRegionOf } from "#core/model/topic-placement.ts"
import { firstItemsText } from "#core/model/text/formatting.ts"

type State = Pick<LogState, "topics" | "usedLocalSets">

/** Returns a function that lists the regions with pinned live topics. Its result is the same array until it changes. */
export const followPinnedRegions = (state: State): (() => ReadonlyArray<string>) => {
  let scanned: ReadonlyArray<TopicState> | undefined
  let regions: ReadonlyArray<string> = []
  return () => {
    if (state.usedLocalSets.size === 0 || state.topics() === scanned) return regions
    scanned = state.topics()
    const found = [...new Set(scanned.flatMap(({ configs }) => pinnedRegionOf(configs) ?? []))].toSorted()
    if (found.join() !== regions.join()) regions = found
    return regions
  }
}

/** Returns the names of the live topics that are pinned to the region. */
export const pinnedTopicsOf = (state: State, region: string): ReadonlyArray<string> =>
  state.usedLocalSets.has(localSetOf(region))
    ? state.topics().flatMap(({ name, configs }) => (pinnedRegionOf(configs) === region ? [name] : []))
    : []

/** Returns the words that complete the advice to change the placement of these topics. */
export const mirrorFileHint = (topics: ReadonlyArray<TopicState | undefined>): string =>
  topics.some(isMirrored) ? " (for a mirror topic, under `settings` in the mirror file)" : ""

const TOPICS_NAMED = 5

/** Lists the first few topics for a message. */
export const topicsText = (names: ReadonlyArray<string>): string =>
  firstItemsText(names.slice(0, TOPICS_NAMED), names.length)
