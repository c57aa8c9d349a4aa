/**
 * Decides which progress of a reverse feed is stored [pure]. Several agents may feed one partition, and any of them
 * may be frozen, so an update must continue the stored revision of the current term.
 */
import { type AdvanceFeed, type AdvanceFeedResult, type FeedUpdate } from "./format.ts"
import { logLimits } from "../../limits.ts"
import { type StateOverlay } from "../../state/state-overlay.ts"
import { type DecideContext } from "../../sequencer/decide-context.ts"

export const advanceFeed = ({ overlay, effects }: DecideContext, { updates }: AdvanceFeed): AdvanceFeedResult => {
  const areStored = updates.map((update) => {
    const isStored = isNext(overlay, update) && overlay.residentJumps(update) <= logLimits.residentJumpsMax
    if (isStored) overlay.advanceFeed(update)
    return isStored
  })
  const stored = updates.filter((_, index) => areStored[index])
  if (stored.length > 0) effects.push({ kind: "feed-advanced", updates: stored })
  return { areStored }
}

const isNext = (overlay: StateOverlay, { topicId, partition, progress }: FeedUpdate): boolean => {
  const current = overlay.feedProgress(topicId, partition)
  return current?.term === progress.term && progress.revision === current.revision + 1
}
