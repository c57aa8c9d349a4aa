/** Predicts for a dry run whether a topic has the same offsets in both clusters, or whether they are translated [pure]. */
import { feedProgressOf } from "#core/log/features/feeds/feed-progress.ts"
import { type LogState, type TopicState } from "#core/log/state/log-state.ts"
import { residentJumpsOf } from "#core/log/features/offset-maps/offset-maps.ts"
import { hasOpenTransactions } from "../promotion/open-transactions.ts"
import { isTransactional } from "../mirrored-topic.ts"

export interface OffsetForecast {
  readonly topic: string
  readonly isIdentical: boolean
  readonly why: string
}

type Reason = keyof typeof REASONS

const REASONS = {
  late: "late records have reached the source",
  skipped: "transaction markers, aborted records or gaps already occupy offsets in only one of the clusters",
  transactional: "the markers and aborted records of transactional producers are not fed to the source",
  none: "no transactional producer was found, and each record is fed to the same offset"
} as const

const forecastOf = (topic: string, reason: Reason): OffsetForecast => ({
  topic,
  isIdentical: reason === "none",
  why: REASONS[reason]
})

/** Returns the forecast for a source topic that is not mirrored yet. */
export const newTopicForecastOf = (topic: string, hasTransactions: boolean): OffsetForecast =>
  forecastOf(topic, hasTransactions ? "transactional" : "none")

/** Returns the forecast for a mirror topic, or for a topic that is fed back. */
export const offsetForecastOf = (state: LogState, topic: TopicState): OffsetForecast => {
  const { name, topicId, partitions } = topic
  const maps = partitions.map(({ partition }) => state.offsetMaps.get(topicId, partition))
  const hasForeign = partitions.some((each) => (feedProgressOf(state, each)?.foreign.length ?? 0) > 0)
  if (hasForeign || maps.some(({ detours }) => detours.length > 0)) return forecastOf(name, "late")
  if (maps.some((map) => map.nextPage > 0 || residentJumpsOf(map) > 1)) return forecastOf(name, "skipped")
  return newTopicForecastOf(name, hasOpenTransactions(topic) || isTransactional(topic))
}
