/** Builds the commands that promote the topic "orders" with a reverse feed, and the updates of that feed. */
import { type LogState } from "#core/log/state/log-state.ts"
import { sortedConfigs } from "#core/log/state/resource-configs.ts"
import {
  encodePromotion,
  type PromotionRecord,
  promotionResourceOf
} from "#core/log/features/ownership/topic-ownership.ts"
import { TOPIC } from "../../log-builders.ts"
import { type Configure } from "#core/log/features/configs/format.ts"
import { type FeedProgress, type FeedUpdate } from "#core/log/features/feeds/feed-progress.ts"

export const promotionRecordOf = (fields: Partial<PromotionRecord> = {}): PromotionRecord => ({
  topicId: TOPIC,
  mirror: "old",
  topic: "orders",
  sourceTopic: "orders",
  sourceTopicId: undefined,
  term: 0,
  isFedBack: true,
  offsets: [0],
  sourceOffsets: [0],
  aborted: [0],
  ...fields
})

export const promotionCommandOf = (state: LogState, fields: Partial<PromotionRecord> = {}): Configure => {
  const resource = promotionResourceOf(TOPIC)
  const [before, after] = [state.configsOf(resource), encodePromotion(promotionRecordOf(fields))]
  return { kind: "configure", resource, before: sortedConfigs(before), after: sortedConfigs(after) }
}

export const feedUpdateOf = (progress: Partial<FeedProgress> = {}): FeedUpdate => ({
  topicId: TOPIC,
  partition: 0,
  progress: { term: 0, revision: 1, offset: 0, sourceOffset: 0, records: 0, stop: undefined, foreign: [], ...progress },
  jumps: [],
  bytes: 0
})
