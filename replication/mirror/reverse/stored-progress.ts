/** The progress of a feed in the log, with the source's offsets that it did not write (core/log/features/feeds). */
import { Effect } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import { sizedGroupsOf } from "#core/model/collections/sized-groups.ts"
import { updateBytesMax } from "#core/log/features/feeds/feature.ts"
import { type FeedUpdate, type ForeignRange } from "#core/log/features/feeds/feed-progress.ts"
import { type Failure } from "../mirror-error.ts"
import { feedLimits } from "./limits.ts"

/** Returns for each update whether this call stored it. An update whose revision is not the next one is ignored. */
export const submitFeedUpdates = (
  log: Pick<CommitLog["Service"], "submit">,
  updates: ReadonlyArray<FeedUpdate>
): Effect.Effect<ReadonlyArray<boolean>, Failure> => {
  const commands = sizedGroupsOf(updates, updateBytesMax, { size: feedLimits.commandBytes })
  const submitted = Effect.forEach(commands, (some) => log.submit({ kind: "advance-feed", updates: some }))
  return Effect.map(submitted, (results) => results.flatMap(({ areStored }) => areStored))
}

type Ranges = ReadonlyArray<ForeignRange>

/** Returns what remains of the ranges after a carry-over has handled the source's offsets below `carriedOffset`. */
export const uncarriedOf = (ranges: Ranges, carriedOffset: number): Ranges =>
  ranges.flatMap(({ offset, sourceOffset, count }) => {
    const done = Math.max(0, carriedOffset - sourceOffset)
    return done >= count ? [] : [{ offset, sourceOffset: sourceOffset + done, count: count - done }]
  })

export const foreignCountOf = (ranges: Ranges): number => ranges.reduce((sum, { count }) => sum + count, 0)
