/**
 * Declares and decides the command that stores the progress of a reverse feed [pure]. Several agents may feed one
 * partition, and any of them may be frozen, so an update must continue the stored revision of the current term.
 */
import { type LogFeature, type Section, type Sent, type SharedOverlay } from "../feature.ts"
import { residentJumpsOf } from "../offset-maps/offset-maps.ts"
import { assertCounts, assertTopicId, EFFECT_BYTES_MAX } from "#core/log/format/checks.ts"
import { flag, list, record } from "#core/log/format/field.ts"
import { FEATURE_LEVELS } from "#core/log/format/format-level.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"
import { logLimits } from "#core/log/limits.ts"
import { assert } from "#core/model/assert.ts"
import {
  type FeedAdvanced,
  feedProgressInEntry,
  type FeedsOverlay,
  type FeedsState,
  type FeedsView,
  type FeedUpdate,
  type PartitionFeed,
  partitionFeedField,
  updatesField
} from "./feed-progress.ts"
import { PartitionMap } from "#core/log/state/partition-map.ts"
import { resultCodec, type Tagged } from "#core/log/format/kinds.ts"

/** Stores the progress of some partitions. A repeated command changes nothing. */
export type AdvanceFeed = Tagged<"advance-feed", typeof updatesField>

export interface AdvanceFeedResult {
  /** For each update, whether this command stored it. */
  readonly areStored: ReadonlyArray<boolean>
}

const isDue = (overlay: SharedOverlay, update: FeedUpdate): boolean => {
  const { topicId, partition, progress } = update
  const current = feedProgressInEntry(overlay, update)
  if (current?.term !== progress.term || progress.revision !== current.revision + 1) return false
  return residentJumpsOf(overlay.applied.offsetMaps.get(topicId, partition)) <= logLimits.residentJumpsMax
}

/** Returns an upper bound for the encoded size of an update. */
export const updateBytesMax = ({ progress: { stop, foreign }, jumps }: FeedUpdate): number =>
  112 + 3 * (stop?.detail.length ?? 0) + 24 * foreign.length + 16 * jumps.length

/** Throws AssertionFailed unless the update is well formed. */
const assertFeedUpdate = ({ topicId, partition, progress, jumps, bytes }: FeedUpdate): void => {
  const { stop, foreign, ...position } = progress
  assertTopicId({ topicId })
  for (const numbers of [{ partition, bytes }, position, ...foreign, ...jumps]) assertCounts(numbers)
  assert(foreign.length <= logLimits.feedForeignRangesMax, "a feed has too many foreign ranges")
  assert((stop?.detail.length ?? 0) <= logLimits.feedStopLengthMax, "the detail of a feed's stop is too long")
}

export const FEEDS_SECTION: Section<PartitionFeed, FeedsState> = {
  tag: 16,
  items: list("feeds", 24, partitionFeedField),
  capture: (state) => state.feeds.capture(),
  restore: (state, feeds) => state.feeds.replaceWith(feeds)
}

export const FEEDS: LogFeature<{
  commands: Sent<AdvanceFeed, AdvanceFeedResult>
  effects: FeedAdvanced
  state: FeedsState
  view: FeedsView
  overlay: FeedsOverlay
}> = {
  commands: {
    "advance-feed": {
      number: 67,
      fields: updatesField,
      result: resultCodec(record({ areStored: list("results of a feed's updates", 1, flag("update's result")) })),
      check: ({ updates }) => updates.forEach(assertFeedUpdate),
      bytesMax: ({ updates }) => updates.reduce((bytes, update) => bytes + updateBytesMax(update), EFFECT_BYTES_MAX),
      decide: ({ overlay, emit }, { updates }) => {
        const areStored = updates.map((update) => {
          const isStored = isDue(overlay, update)
          if (isStored) overlay.advancedFeeds.set(partitionKeyOf(update), update.progress)
          return isStored
        })
        const stored = updates.filter((_, index) => areStored[index])
        if (stored.length > 0) emit({ kind: "feed-advanced", updates: stored })
        return { areStored }
      }
    }
  },
  effects: {
    "feed-advanced": {
      number: 67,
      level: FEATURE_LEVELS.sourceWrites,
      fields: updatesField,
      apply: ({ feeds, offsetMaps }, effect) => {
        for (const { topicId, partition, progress } of effect.updates) feeds.set({ topicId, partition, progress })
        offsetMaps.noteFed(effect)
      }
    }
  },
  createState: (base) => ({ feeds: new PartitionMap(base) }),
  createOverlay: () => ({ advancedFeeds: new Map() }),
  sections: [FEEDS_SECTION]
}
