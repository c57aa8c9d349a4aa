/** The checkpoint section that holds the progress of reverse feeds (state/feed-progress.ts) [pure]. */
import { PARTITION_FEED_FIELDS, type PartitionFeed } from "#core/log/format/feed.ts"
import { list, record } from "#core/log/format/field.ts"
import { type Section } from "./checkpoint-sections.ts"

export const FEEDS_SECTION: Section<PartitionFeed> = {
  tag: 16,
  items: list("feeds", 24, record<PartitionFeed>(PARTITION_FEED_FIELDS)),
  capture: (state) => state.feeds.capture(),
  restore: (state, feeds) => state.feeds.replaceWith(feeds)
}
