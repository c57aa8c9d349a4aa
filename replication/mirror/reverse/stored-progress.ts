/** Stores the progress of a feed in the log (core/log/features/feeds). */
import { Effect } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import { sizedGroupsOf } from "#core/model/collections/sized-groups.ts"
import { type Failure } from "../mirror-error.ts"
import { feedLimits } from "./limits.ts"
import { updateBytesMax } from "#core/log/features/feeds/feature.ts"
import { type FeedUpdate } from "#core/log/features/feeds/feed-progress.ts"

/** Returns for each update whether this call stored it. An update whose revision is not the next one is ignored. */
export const submitFeedUpdates = (
  log: Pick<CommitLog["Service"], "submit">,
  updates: ReadonlyArray<FeedUpdate>
): Effect.Effect<ReadonlyArray<boolean>, Failure> => {
  const commands = sizedGroupsOf(updates, updateBytesMax, { size: feedLimits.commandBytes })
  return Effect.map(
    Effect.forEach(commands, (some) => log.submit({ kind: "advance-feed", updates: some })),
    (results) => results.flatMap(({ areStored }) => areStored)
  )
}
