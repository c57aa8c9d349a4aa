/**
 * Finds producers that still write to the source after a topic was promoted. Only a carry-over copies their records.
 *
 * Records are counted by offset, from the offset at which mirroring or the last carry-over ended. Each check samples
 * the first few new batches to find producers and transaction markers. An abort marker is harmless. A commit marker may
 * end a transaction that the promotion has aborted in this cluster.
 *
 * The reverse feed watches the partitions that it feeds (reverse/source-check.ts). If it is ended, the count
 * includes the foreign ranges that it has found, and continues after its last batch.
 */
import { Effect } from "effect"
import { type ClusterError } from "#core/client/cluster-error.ts"
import { listOffsetsAt } from "#core/client/list-offsets.ts"
import { sampleBatches, withProducers } from "./batch-sample.ts"
import { mirrorLimits } from "./limits.ts"
import { type LateWrite } from "./mirror-report.ts"
import { type OpenMirror } from "./mirror-services.ts"
import { hasNewId, placesOf, placeText } from "./mirrored-topic.ts"
import { promotedOf } from "./promoted-topics.ts"
import { type SourceTopic } from "./source-cluster.ts"
import { progressSince } from "#core/log/state/feed-progress.ts"
import { lastPromotionsOf } from "#core/log/state/topic-ownership.ts"
import { foreignCountOf, uncarriedOf } from "./reverse/foreign-ranges.ts"
import { feedProducerIdOf } from "./reverse/feed-producer.ts"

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
    const topicId = log.state.topicByName(topic)?.topicId
    const carriedOffset = topicId === undefined ? 0 : log.state.offsetMaps.get(topicId, place.partition).carriedOffset
    const checkedOffset = Math.max(progress?.sourceOffset ?? sourceOffsets[place.partition] ?? 0, carriedOffset)
    const uncarried = uncarriedOf(progress?.foreign ?? [], carriedOffset)
    const fromOffset = uncarried[0]?.sourceOffset ?? checkedOffset
    const counts = { records: foreignCountOf(uncarried), commits: 0 }
    const first = { ...place, ...counts, producerIds: [], fromOffset, nextOffset: checkedOffset }
    const last = known.get(placeText(place))
    return nextOffset > fromOffset ? [{ last: last?.fromOffset === fromOffset ? last : first, nextOffset }] : []
  })
  const unnamedFirst = late
    .filter(({ last, nextOffset }) => nextOffset > last.nextOffset)
    .toSorted((left, right) => left.last.producerIds.length - right.last.producerIds.length)
  const sampled = new Set(unnamedFirst.slice(0, mirrorLimits.mirrorProblemsShown))
  const watched = yield* Effect.forEach(
    late,
    Effect.fnUntraced(function* (each) {
      const { last, nextOffset } = each
      const from = { topic: last.topic, partition: last.partition, offset: last.nextOffset }
      const record = nextOffset > last.nextOffset ? records.get(last.topic) : undefined
      if (record !== undefined) {
        // An ended feed has written some batches after its last stored position.
        const [newest] = yield* sampleBatches(source, { ...from, offset: nextOffset - 1 })
        if (newest?.producerId === feedProducerIdOf(log.state, record, last.partition)) return { ...last, nextOffset }
      }
      const sample = sampled.has(each) ? yield* sampleBatches(source, from) : []
      const batches = sample.filter(({ baseOffset }) => baseOffset < nextOffset)
      const markers = batches.flatMap(({ marker }) => marker ?? [])
      return {
        ...last,
        records: Math.max(0, last.records + nextOffset - last.nextOffset - markers.length),
        commits: last.commits + markers.filter((marker) => marker === "committed").length,
        producerIds: withProducers(last.producerIds, batches),
        nextOffset
      }
    }),
    { concurrency: mirrorLimits.mirrorCommandsAtOnce }
  )
  return { watched, diverged: [...diverged] }
})
