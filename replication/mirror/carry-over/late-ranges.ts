/**
 * Finds the source's offsets that a carry-over has yet to handle. If a partition is fed back, these are the foreign ranges
 * that its feed has stored. Otherwise they are all offsets after the promotion, or after the end of the feed.
 */
import { Effect } from "effect"
import { logLimits } from "#core/log/limits.ts"
import {
  feedProgressOf,
  type ForeignRange,
  type OffsetPair,
  progressSince
} from "#core/log/features/feeds/feed-progress.ts"
import { type LogState, type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { isMirrored, promotionOf } from "#core/log/features/ownership/topic-ownership.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { effectiveConfigOf, hasNewId } from "../mirrored-topic.ts"
import { awaitConditionFor } from "../ownership/holds.ts"
import { promotedOf, type PromotedTopic } from "../promotion/promoted-topics.ts"
import { findSourceTopics, type SourceTopic, withSourceOffsets } from "../source/source-cluster.ts"
import { isSelected } from "../document/topic-patterns.ts"
import { mirrorResource } from "#core/log/features/ownership/reserved-names.ts"

export interface LateRange {
  readonly fromOffset: number
  readonly nextOffset: number
}

export interface PromotedPartition {
  readonly promoted: PromotedTopic
  readonly state: PartitionState
}

export interface LatePartitions {
  readonly partitions: ReadonlyArray<{
    readonly topic: string
    readonly topicId: string
    readonly partition: number
    /** The number of late offsets, including those of markers and aborted records. */
    readonly offsets: number
    /** The source's end offset. The command stops there, even if the source is still being written. */
    readonly endOffset: number
  }>
  /** The reasons why some late records cannot be carried over. */
  readonly problems: ReadonlyArray<string>
  readonly warnings: ReadonlyArray<string>
}

/** Returns the promoted topics that still exist in this cluster. A topic that is still sealed is not promoted yet. */
export const promotedTopicsOf = (
  state: LogState,
  mirror: string
): ReadonlyArray<{ readonly promoted: PromotedTopic; readonly topic: TopicState }> =>
  [...promotedOf(state, mirror).values()].flatMap((promoted) => {
    const topic = state.topicByName(promoted.topic)
    return topic === undefined || isMirrored(topic) ? [] : [{ promoted, topic }]
  })

/** Returns how far the log shows that a promoted partition was copied or fed. */
export const sharedPositionOf = (log: LogState, { promoted, state }: PromotedPartition): OffsetPair => {
  const [promotion, offset = 0] = [promotionOf(log, state.topic), promoted.copiedOffsets[state.partition]]
  return promotion === undefined ? { offset, sourceOffset: offset } : progressSince(log, promotion, state.partition)
}

const isRecreatedHere = ({ topicId }: PromotedTopic, topic: TopicState): boolean =>
  topicId !== undefined && topicId !== topic.topicId

/** Returns the late ranges between two source offsets that have not been carried over, in ascending order. */
export const lateRangesOf = (
  log: LogState,
  { promoted, state }: PromotedPartition,
  within: LateRange
): ReadonlyArray<LateRange> => {
  const { topic, partition } = state
  // The topic may have been rolled back while this agent was waiting.
  if (isMirrored(topic) || isRecreatedHere(promoted, topic)) return []
  const promotion = promotionOf(log, topic)
  const progress = promotion && progressSince(log, promotion, partition)
  const ranges = (progress?.foreign ?? []).map(lateRangeOf)
  if (promotion?.isFedBack !== true) {
    ranges.push({ fromOffset: progress?.sourceOffset ?? promoted.copiedOffsets[partition] ?? 0, nextOffset: Infinity })
  }
  const { carriedOffset } = log.offsetMaps.get(topic.topicId, partition)
  return ranges
    .map((range) => ({
      fromOffset: Math.max(range.fromOffset, within.fromOffset, carriedOffset),
      nextOffset: Math.min(range.nextOffset, within.nextOffset)
    }))
    .filter(({ fromOffset, nextOffset }) => fromOffset < nextOffset)
}

export const offsetCountOf = (ranges: ReadonlyArray<LateRange>): number =>
  ranges.reduce((sum, { fromOffset, nextOffset }) => sum + nextOffset - fromOffset, 0)

export const lateRangeOf = ({ sourceOffset, count }: ForeignRange): LateRange => ({
  fromOffset: sourceOffset,
  nextOffset: sourceOffset + count
})

/**
 * Returns the source offsets whose records a recovery of 0.4.0 has restored beyond the progress of the carry-over, in
 * ascending order.
 *
 * If the segment of an earlier step may be missing, the progress stays before that step. The next carry-over then
 * fetches the missing records, and skips these ranges. The copies that followed a lost rollback have unknown source
 * offsets, so nothing is carried over into their topic.
 */
export const restoredRangesOf = (
  log: LogState,
  mirror: string,
  { topic, partition }: PartitionState
): ReadonlyArray<LateRange> =>
  (restoredNoteOf(log, mirror).get(`${topic.topicId}/${partition}`)?.split(" ") ?? []).map((text) => {
    const [fromOffset, nextOffset] = text.split("-").map(Number) as [number, number]
    return { fromOffset, nextOffset }
  })

export const unknownRangesProblem = (log: LogState, mirror: string, { topicId }: TopicState): string | undefined =>
  restoredNoteOf(log, mirror).has(topicId)
    ? "a recovery has restored its records from after a rollback, so the source's offsets do not show which records are late: leave it out with --exclude-topic"
    : undefined

const restoredNoteOf = (log: LogState, mirror: string) => log.configsOf(mirrorResource(`${mirror}/restored`))

export const findLatePartitions = Effect.fnUntraced(function* (
  { log, source, document }: OpenMirror,
  patterns: ReadonlyArray<string>
): Effect.fn.Return<LatePartitions, Failure> {
  const there = yield* findSourceTopics(source, promotedOf(log.state, document.name).keys())
  const problems: Array<string> = []
  const places = promotedTopicsOf(log.state, document.name).flatMap(({ promoted, topic }) => {
    const found = there.get(promoted.sourceTopic)
    if (found === undefined || !isSelected(patterns, topic.name)) return []
    const problem = isRecreatedHere(promoted, topic)
      ? RECREATED_HERE
      : topicProblemOf(log.state, promoted, topic, found)
    if (problem !== undefined) problems.push(`topic ${topic.name}: ${problem}`)
    const states = problem === undefined ? topic.partitions.slice(0, found.partitions) : []
    return states.map((state) => ({ promoted, state, topic: found.name, partition: state.partition }))
  })
  const all = yield* withSourceOffsets(source, places, "latest")
  const unchecked = () => all.filter(({ state, offset }) => !isChecked(log.state, state, offset))
  yield* awaitConditionFor(() => unchecked().length === 0, mirrorLimits.mirrorQueryMs)
  for (const { promoted, partition } of unchecked()) {
    problems.push(
      `${promoted.topic}/${partition}: the reverse feed has not checked the source's last records: see \`meridian mirror status ${document.name}\``
    )
  }
  const late = all.flatMap((each) => {
    const offsets = offsetCountOf(lateRangesOf(log.state, each, { fromOffset: 0, nextOffset: each.offset }))
    const isStopped = (feedProgressOf(log.state, each.state)?.foreign.length ?? 0) > 0
    return offsets > 0 || isStopped ? [{ ...each, offsets }] : []
  })
  return {
    partitions: late.map(({ state: { topic }, partition, offsets, offset: endOffset }) => {
      return { topic: topic.name, topicId: topic.topicId, partition, offsets, endOffset }
    }),
    problems: problems.slice(0, mirrorLimits.mirrorProblemsShown),
    warnings: [...new Set(late.flatMap((each) => warningsOf(log.state, each)))]
  }
})

/** Returns whether the feed has classified the source's offsets up to `endOffset`, as far as it has room for ranges. */
const isChecked = (log: LogState, state: PartitionState, endOffset: number): boolean => {
  const progress = feedProgressOf(log, state)
  if (progress === undefined) return true
  return progress.sourceOffset >= endOffset || progress.foreign.length === logLimits.feedForeignRangesMax
}

const RECREATED_HERE =
  "it was deleted and recreated here after the promotion, so late records are not carried over into it: leave it out with --exclude-topic"

const topicProblemOf = (
  log: LogState,
  { sourceTopicId }: PromotedTopic,
  topic: TopicState,
  { topicId, partitions }: SourceTopic
): string | undefined => {
  if (hasNewId(sourceTopicId, topicId)) {
    return "the source has recreated the topic, so its offsets do not show which records are late"
  }
  if (topic.partitions.some((state) => feedProgressOf(log, state)?.stop?.kind === "diverged")) {
    return "the source has lost records of the reverse feed, so its offsets do not show which records are late"
  }
  return partitions > topic.partitions.length
    ? `it has ${partitions} partitions at the source: add the missing ones here, and run the command again`
    : undefined
}

const warningsOf = (log: LogState, { promoted, state }: PromotedPartition): ReadonlyArray<string> => {
  const { topic, partition } = state
  const isFirstStep = log.offsetMaps.get(topic.topicId, partition).carriedOffset === 0
  const hasAborted = isFirstStep && (promoted.aborted[partition] ?? 0) > 0
  const compacted = `topic ${topic.name} is compacted, so a late record replaces a newer value that its key has here`
  const aborted = `topic ${topic.name}: the promotion aborted open transactions here: if the source has committed them since, only their records after the promotion are carried over`
  return [...(effectiveConfigOf(log, topic).isCompacted ? [compacted] : []), ...(hasAborted ? [aborted] : [])]
}
