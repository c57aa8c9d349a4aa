/** The checkpoint section that holds the progress of reverse feeds (features/feeds/feed-progress.ts) [pure]. */
import { PARTITION_FEED_FIELDS, type PartitionFeed } from "../features/feeds/format.ts"
import { list, record } from "../format/field.ts"
import { type Section } from "./checkpoint-sections.ts"

export const FEEDS_SECTION: Section<PartitionFeed> = {
  tag: 16,
  items: list("feeds", 24, record<PartitionFeed>(PARTITION_FEED_FIELDS)),
  capture: (state) => state.feeds.capture(),
  restore: (state, feeds) => state.feeds.replaceWith(feeds)
}
