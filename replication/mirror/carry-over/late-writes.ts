/**
 * Finds producers that still write to the source after a topic was promoted. Only a carry-over copies their records.
 *
 * Records are counted by offset, from the offset at which mirroring or the last carry-over ended. Each check samples
 * the first few new batches to find producers and transaction markers. An abort marker is harmless. A commit marker may
 * end a transaction that the promotion has aborted in this cluster.
 *
 * The reverse feed watches the partitions that it feeds (reverse/source-check.ts). If it is ended, the count
 * includes the foreign ranges that it has found. It omits the feed's own batches, and the records that a recovery of 0.4.0
 * has restored.
 */
import { Effect } from "effect"
import { type ClusterError } from "#core/client/cluster.ts"
import { listOffsetsAt } from "#core/client/admin/list-offsets.ts"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { uncarriedOf } from "#replication/mirror/reverse/stored-progress.ts"
import { withProducers } from "../source/batch-sample.ts"
import { type LateRange, lateRangeOf, offsetCountOf, restoredRangesOf } from "./late-ranges.ts"
import { type LateSample, NO_SAMPLE, sampleLateBatches } from "./late-sample.ts"
import { mirrorLimits } from "../limits.ts"
import { type LateWrite } from "../status/mirror-report.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { hasNewId, placesOf, placeText } from "../mirrored-topic.ts"
import { promotedOf } from "../promotion/promoted-topics.ts"
import { type SourceTopic } from "../source/source-cluster.ts"
import { progressSince } from "#core/log/features/feeds/feed-progress.ts"
import { lastPromotionsOf } from "#core/log/features/ownership/topic-ownership.ts"

/** A partition that has grown at the source since its promotion. */
export interface WatchedPartition extends LateWrite {
  readonly commits: number
  /** The offset at which the count starts. */
  readonly fromOffset: number
  /** The source's end offset at the last check. */
  readonly nextOffset: number
}

export const isLoss = ({ records, commits }: WatchedPartition): boolean => records > 0 || commits > 0

interface LateWrites {
  readonly watched: ReadonlyArray<WatchedPartition>
  /** The source's topics that were truncated or recreated, and are not empty. Their late records cannot be counted. */
  readonly diverged: ReadonlyArray<string>
}

/** `there` lists the topics that the source still has. `before` is the result of the previous check. */
export const findLateWrites = Effect.fnUntraced(function* (
  { source, log, document }: OpenMirror,
  there: ReadonlyArray<SourceTopic>,
  before: ReadonlyArray<WatchedPartition>
): Effect.fn.Return<LateWrites, ClusterError> {
  const promoted = promotedOf(log.state, document.name)
  const records = new Map(lastPromotionsOf(log.state, document.name).map((record) => [record.sourceTopic, record]))
  const places = there.flatMap(({ name, partitions }) => {
    const record = records.get(name)
    const fed = record?.isFedBack === true ? (log.state.topicById(record.topicId)?.partitions.length ?? Infinity) : 0
    return promoted.has(name) ? placesOf(name, partitions).slice(fed) : []
  })
  const known = new Map(before.map((late) => [placeText(late), late]))
  const ends = yield* listOffsetsAt(source, places, "latest", mirrorLimits.mirrorQueryMs)
  const ids = new Map(there.map(({ name, topicId }) => [name, topicId]))
  const diverged = new Set<string>()
  const late = ends.flatMap(({ offset: nextOffset, ...place }) => {
    const { topic, sourceTopicId, copiedOffsets, sourceOffsets = copiedOffsets } = promoted.get(place.topic)!
    const isOther = hasNewId(sourceTopicId, ids.get(place.topic)!) || nextOffset < (sourceOffsets[place.partition] ?? 0)
    if (isOther && nextOffset > 0) diverged.add(place.topic)
    const record = records.get(place.topic)
    const progress = record && progressSince(log.state, record, place.partition)
    const state = log.state.topicByName(topic)?.partitions[place.partition]
    const carriedOffset = carriedOffsetOf(log.state, state)
    const restored = state === undefined ? [] : restoredRangesOf(log.state, document.name, state)
    const checkedOffset = Math.max(progress?.sourceOffset ?? sourceOffsets[place.partition] ?? 0, carriedOffset)
    const uncarried = uncarriedOf(progress?.foreign ?? [], carriedOffset)
    const fromOffset = uncarried[0]?.sourceOffset ?? checkedOffset
    const counts = { records: countWithout(uncarried.map(lateRangeOf), restored), commits: 0 }
    const first = { ...place, ...counts, producerIds: [], fromOffset, nextOffset: checkedOffset }
    const last = known.get(placeText(place))
    if (nextOffset <= fromOffset) return []
    return [{ last: last?.fromOffset === fromOffset ? last : first, nextOffset, restored }]
  })
  const grown = late.filter(({ last, nextOffset }) => nextOffset > last.nextOffset)
  const sampled = new Set(grown.slice(0, mirrorLimits.mirrorProblemsShown))
  const watched = yield* Effect.forEach(
    late,
    Effect.fnUntraced(function* (each) {
      const { last, nextOffset, restored } = each
      if (nextOffset <= last.nextOffset)
        return { ...last, records: Math.max(0, last.records + nextOffset - last.nextOffset), nextOffset }
      const from = { topic: last.topic, partition: last.partition, offset: last.nextOffset }
      const scope = { clusterId: log.state.clusterId ?? "", term: records.get(last.topic)?.term ?? 0 }
      // The first batches may be those of an ended feed, so a partition is never reported without a sample.
      const isDue = sampled.has(each) || last.producerIds.length === 0
      const sample = isDue ? yield* sampleLateBatches(source, scope, from, nextOffset) : NO_SAMPLE
      return withSample(last, nextOffset, restored, sample)
    }),
    { concurrency: mirrorLimits.mirrorCommandsAtOnce }
  )
  return { watched, diverged: [...diverged] }
})

const withSample = (
  last: WatchedPartition,
  nextOffset: number,
  restored: ReadonlyArray<LateRange>,
  { fed, batches, isComplete }: LateSample
): WatchedPartition => {
  const markers = batches.filter(({ marker }) => marker !== undefined)
  const ofMarkers = markers.map((each) => ({ fromOffset: each.baseOffset, nextOffset: each.nextOffset }))
  const added = countWithout([{ fromOffset: last.nextOffset, nextOffset }], [...restored, ...fed, ...ofMarkers])
  return {
    ...last,
    records: last.records + added,
    ...(!isComplete && { isUpperBound: true }),
    commits: last.commits + markers.filter(({ marker }) => marker === "committed").length,
    producerIds: withProducers(last.producerIds, batches),
    nextOffset
  }
}

const countWithout = (ranges: ReadonlyArray<LateRange>, omitted: ReadonlyArray<LateRange>): number =>
  offsetCountOf(mergeRanges([...ranges, ...omitted])) - offsetCountOf(mergeRanges(omitted))

/** Sorts the ranges, and joins those that overlap or are adjacent. */
const mergeRanges = (ranges: ReadonlyArray<LateRange>): ReadonlyArray<LateRange> => {
  const merged: Array<LateRange> = []
  for (const range of ranges.toSorted((left, right) => left.fromOffset - right.fromOffset)) {
    const last = merged.at(-1)
    if (last === undefined || last.nextOffset < range.fromOffset) merged.push(range)
    else merged[merged.length - 1] = { ...last, nextOffset: Math.max(last.nextOffset, range.nextOffset) }
  }
  return merged
}

const carriedOffsetOf = (log: LogState, state: PartitionState | undefined): number =>
  state === undefined ? 0 : log.offsetMaps.get(state.topic.topicId, state.partition).carriedOffset

/** Returns the losses of the last check, except those that have been carried over since. */
export const remainingLossesOf = (
  { log: { state }, document }: OpenMirror,
  watched: ReadonlyArray<WatchedPartition>
): ReadonlyArray<WatchedPartition> => {
  const losses = watched.filter(isLoss)
  if (losses.length === 0) return []
  const promoted = promotedOf(state, document.name)
  return losses.filter(({ topic, partition, nextOffset }) => {
    const note = promoted.get(topic)
    return carriedOffsetOf(state, note && state.topicByName(note.topic)?.partitions[partition]) < nextOffset
  })
}
