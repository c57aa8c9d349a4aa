/** Explains why the feed of a partition has stopped, and how to fix it [pure]. */
import { type FeedProgress } from "#core/log/format/feed.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"

/** Returns undefined if the feed has not stopped. */
export const feedStopText = (
  mirror: string,
  { topic }: { readonly topic: Pick<PartitionState["topic"], "name"> },
  { stop, foreign }: FeedProgress
): string | undefined => {
  switch (stop?.kind) {
    case undefined:
      return undefined
    case "foreign": {
      const ranges = foreign.map(({ sourceOffset, count }) =>
        count === 1 ? `offset ${sourceOffset}` : `offsets ${sourceOffset} to ${sourceOffset + count - 1}`
      )
      return `the reverse feed has stopped, because the source was written after the promotion${stop.detail}, at ${ranges.join(", ")}: move the producers here, and run \`meridian mirror carry-over ${mirror} --topic ${topic.name}\``
    }
    case "diverged":
      return `the reverse feed has stopped permanently, because ${stop.detail}: the topic cannot be rolled back, so run \`meridian mirror end-feed ${mirror} --topic ${topic.name}\`, which lets retention and compaction continue`
    case "refused":
      return `the reverse feed has stopped, and retries until the cause is fixed: ${stop.detail}`
  }
}
