/** Finds the topics whose placement is `local:REGION`, and the regions that they are pinned to [synchronous]. */
import { type LogState, type TopicState } from "#core/log/state/log-state.ts"
import { pinnedRegionOf } from "#core/model/topic-placement.ts"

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
