/** Builds the status of a mirror's reverse feed from the log state and the agents' reports [pure]. */
import { type FeedStop, type ForeignRange, progressSince } from "#core/log/features/feeds/feed-progress.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { fedBackTopicsOf } from "#core/log/features/ownership/topic-ownership.ts"
import { type MirrorReport } from "../status/mirror-report.ts"
import { placeText } from "../mirrored-topic.ts"
import { feedStopText } from "./stop-text.ts"

export interface FedPartitionStatus {
  readonly partition: number
  /** All committed records below `offset` are at the source, below `sourceOffset`. */
  readonly offset: number
  readonly sourceOffset: number
  /** The offsets that are not fed yet. Retention and compaction leave them alone. */
  readonly lagRecords: number
  /** How long the oldest record that is not fed has been waiting, or undefined if no agent reports that. */
  readonly lagSeconds: number | undefined
  readonly agent: string | undefined
  readonly stop: FeedStop["kind"] | undefined
  readonly foreign: ReadonlyArray<ForeignRange>
  /** Why the feed has stopped or keeps failing, and the fix. */
  readonly problem: string | undefined
}

export interface FedTopicStatus {
  readonly topic: string
  readonly sourceTopic: string
  readonly partitions: ReadonlyArray<FedPartitionStatus>
}

/** `reports` is keyed by agent name. */
export const buildFeedStatus = (
  state: LogState,
  mirror: string,
  reports: ReadonlyMap<string, Pick<MirrorReport, "feed">>
): ReadonlyArray<FedTopicStatus> => {
  const all = [...reports].flatMap(([agent, { feed }]) => feed?.partitions.map((each) => ({ ...each, agent })) ?? [])
  const reported = new Map(all.map((each) => [placeText(each), each]))
  return fedBackTopicsOf(state, mirror)
    .map(({ topic, promotion }) => ({
      topic: topic.name,
      sourceTopic: promotion.sourceTopic,
      partitions: topic.partitions.map(({ partition, highWatermark }): FedPartitionStatus => {
        const progress = progressSince(state, promotion, partition)
        const { offset, sourceOffset, stop, foreign } = progress
        const { agent, lagSeconds, failure } = reported.get(placeText({ topic: topic.name, partition })) ?? {}
        const problem = feedStopText(mirror, { topic }, progress) ?? (failure && `the reverse feed fails: ${failure}`)
        const lagRecords = highWatermark - offset
        return { partition, offset, sourceOffset, lagRecords, lagSeconds, agent, stop: stop?.kind, foreign, problem }
      })
    }))
    .toSorted((left, right) => (left.topic < right.topic ? -1 : 1))
}
