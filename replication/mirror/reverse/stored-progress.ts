/** Stores the progress of a feed in the log (core/log/format/feed.ts). */
import { Effect } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import { type FeedUpdate, updateBytesMax } from "#core/log/format/feed.ts"
import { type Failure } from "../mirror-error.ts"
import { feedLimits } from "./limits.ts"

/** Returns for each update whether this call stored it. An update whose revision is not the next one is ignored. */
export const submitFeedUpdates = (
  log: Pick<CommitLog["Service"], "submit">,
  updates: ReadonlyArray<FeedUpdate>
): Effect.Effect<ReadonlyArray<boolean>, Failure> => {
  const commands: Array<Array<FeedUpdate>> = []
  let bytes = Infinity
  for (const update of updates) {
    if (bytes >= feedLimits.commandBytes) {
      commands.push([])
      bytes = 0
    }
    commands.at(-1)!.push(update)
    bytes += updateBytesMax(update)
  }
  return Effect.map(
    Effect.forEach(commands, (some) => log.submit({ kind: "advance-feed", updates: some })),
    (results) => results.flatMap(({ areStored }) => areStored)
  )
}
