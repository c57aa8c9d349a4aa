/**
 * Translates a position in a partition between this cluster and its mirror's source, for any term. The offset map of the
 * partition (core/log/features/offset-maps/offset-maps.ts) holds the facts.
 *
 * Invariant: a consumer that continues from the translated offset skips no record. It also repeats none, with these
 * exceptions, in which the offset is rounded down:
 * - The other cluster does not have the records yet. The result is then not final.
 * - The position is among late records, which the two clusters have in a different order.
 * - The position is below the log start offset in this cluster, and its page has been deleted. The result is 0.
 */
import { Effect } from "effect"
import { feedProgressOf } from "#core/log/features/feeds/feed-progress.ts"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { type Jumps, type OffsetMap } from "#core/log/features/offset-maps/offset-maps.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure } from "../mirror-error.ts"
import { findPage, HERE, type MapServices, type Side, SOURCE } from "./map-pages.ts"
import { type OffsetRange } from "#core/log/format/partition.ts"

export interface Translated {
  readonly offset: number
  /** False if the result will change when more records have been fed or carried over. */
  readonly isFinal: boolean
}

/** Returns the source's offset for an offset of a mirror partition, or of a partition that is fed back. */
export const toSourceOffset = Effect.fnUntraced(function* (
  services: MapServices,
  state: PartitionState,
  offset: number
): Effect.fn.Return<Translated, Failure> {
  const map = services.log.state.offsetMaps.get(state.topic.topicId, state.partition)
  const endOffset = sharedEndOf(services.log.state, state)
  const uncarried = feedProgressOf(services.log.state, state)?.foreign[0]?.sourceOffset ?? Infinity
  const mapped = yield* translate(services, map, HERE, Math.min(offset, endOffset))
  // The group has not consumed the late records that are yet to be carried over, or that lie ahead of it here.
  const ahead = map.detours.find((detour) => offset < detour.offset)?.sourceOffset ?? Infinity
  return { offset: Math.min(mapped, uncarried, ahead), isFinal: offset <= endOffset && mapped <= uncarried }
})

/**
 * Returns this cluster's offset for an offset at the source. If the mirror has not copied or fed the records
 * before that offset yet, the result is only an estimate, and lies beyond `sharedEndOf`.
 */
export const toLocalOffset = (
  services: MapServices,
  { topic, partition }: PartitionState,
  sourceOffset: number
): Effect.Effect<number, Failure> =>
  Effect.suspend(() =>
    translate(services, services.log.state.offsetMaps.get(topic.topicId, partition), SOURCE, sourceOffset)
  )

/** Returns where the source has the records of ranges below `sharedEndOf`. A range that the feed has skipped becomes empty. */
export const toSourceRanges = (
  services: MapServices,
  { topic, partition }: PartitionState,
  ranges: ReadonlyArray<OffsetRange>
): Effect.Effect<ReadonlyArray<OffsetRange>, Failure> =>
  Effect.forEach(ranges, ({ baseOffset, nextOffset }) => {
    const map = services.log.state.offsetMaps.get(topic.topicId, partition)
    return Effect.all({
      baseOffset: translate(services, map, HERE, baseOffset),
      nextOffset: translate(services, map, HERE, nextOffset)
    })
  })

/** Returns this cluster's offset up to which both clusters have the partition's records. */
export const sharedEndOf = (state: LogState, partition: PartitionState): number =>
  feedProgressOf(state, partition)?.offset ?? partition.highWatermark

/** Idle groups have old offsets, which are translated again every few seconds. The results for pages never change. */
const pagedResults = new WeakMap<MapServices["store"], BoundedMap<string, number>>()

const translate = Effect.fnUntraced(function* (
  services: MapServices,
  map: OffsetMap,
  side: Side,
  offset: number
): Effect.fn.Return<number, Failure> {
  if (offset >= map.jumps[side]!) return translateIn(map.jumps, side, offset)
  const results = pagedResults.get(services.store) ?? new BoundedMap(mirrorLimits.mirrorTranslationsKept)
  pagedResults.set(services.store, results)
  const key = `${map.topicId}/${map.partition}/${side}/${offset}`
  const known = results.get(key)
  if (known !== undefined) return known
  const page = yield* findPage(services, map, side, offset)
  const result = page === undefined ? 0 : translateIn(page.jumps, side, offset)
  results.set(key, result)
  return result
})

/** The first jump must be at or below the offset. Of several jumps at the offset, the last one applies. */
export const translateIn = (jumps: Jumps, side: Side, offset: number): number => {
  let [low, high] = [0, jumps.length / 2]
  while (high - low > 1) {
    const middle = (low + high) >>> 1
    if (jumps[2 * middle + side]! <= offset) low = middle
    else high = middle
  }
  const [from, to] = [2 * low + side, 2 * low + 1 - side]
  return Math.min(jumps[to]! + offset - jumps[from]!, jumps[to + 2] ?? Infinity)
}
