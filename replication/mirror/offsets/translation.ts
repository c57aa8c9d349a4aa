/**
 * Translates a position in a partition between this cluster and its mirror's source, for any term. The offset map of
 * the partition (core/log/features/offset-maps/offset-maps.ts) holds the facts.
 *
 * Invariant: a consumer that continues from the translated offset skips no record. It also repeats none, with these
 * exceptions, in which the offset is rounded down:
 * - The other cluster does not have the records yet. The result is then not final.
 * - The position is among late records, which the two clusters have in a different order.
 * - The position is below the log start offset in this cluster, and its page has been deleted. The result is 0.
 *
 * The older jumps of a map are in pages. A page is in the database before the log state drops its jumps. A page is
 * deleted only when the log start offset and all committed offsets of its partition have passed it, and after the log
 * state has stopped referring to it.
 */
import { Effect } from "effect"
import { decodeJumpPage, encodeJumpPages } from "#core/log/checkpoint/jump-page.ts"
import { feedProgressOf } from "#core/log/features/feeds/feed-progress.ts"
import { lastPromotionsOf } from "#core/log/features/ownership/topic-ownership.ts"
import { jumpPageKeyOf } from "#core/log/state/generations.ts"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { fullPagesOf, type Jumps, type OffsetMap } from "#core/log/features/offset-maps/offset-maps.ts"
import { deletePagesBefore, writePages } from "#core/log/tail/bulk-pages.ts"
import { requireSameServer } from "#core/log/tail/same-server.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { mirrorLimits } from "../limits.ts"
import { DataUnreadable, type Failure } from "../mirror-error.ts"
import { type MirrorServices } from "../mirror-services.ts"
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
  const results = pagedResults.getOrInsertComputed(
    services.store,
    () => new BoundedMap(mirrorLimits.mirrorTranslationsKept)
  )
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

type MapServices = Pick<MirrorServices, "log" | "store">

/** Selects one of the two offsets of each jump. */
type Side = typeof HERE | typeof SOURCE
export const HERE = 0
export const SOURCE = 1

/**
 * Returns the last page that starts at or below the offset, or undefined if all pages start above it. It is a binary
 * search, which reads 15 pages for a month of ten jumps per second.
 */
export const findPage = Effect.fnUntraced(function* (
  { store }: Pick<MapServices, "store">,
  map: OffsetMap,
  side: Side,
  offset: number
): Effect.fn.Return<{ readonly number: number; readonly jumps: Jumps } | undefined, Failure> {
  let found: { readonly number: number; readonly jumps: Jumps } | undefined
  for (let [low, high] = [map.firstPage, map.nextPage]; low < high;) {
    // Most offsets are recent, so the search starts with the last page.
    const number = high === map.nextPage && found === undefined ? high - 1 : Math.floor((low + high) / 2)
    const jumps = yield* readPage(store, map, number)
    if (jumps[side]! > offset) high = number
    else [found, low] = [{ number, jumps }, number + 1]
  }
  return found
})

const readPage = Effect.fnUntraced(function* (
  store: MapServices["store"],
  { topicId, partition }: OffsetMap,
  number: number
): Effect.fn.Return<Jumps, Failure> {
  const query = { kind: "offset", offset: number } as const
  const row = yield* store.findIndexPage({ ...jumpPageKeyOf(topicId, partition), query }, "background")
  const unreadable = (why: unknown): DataUnreadable =>
    new DataUnreadable({
      message: `page ${number} of the offset map of partition ${partition} of topic ${topicId} cannot be read: ${String(why)}`
    })
  if (row?.baseOffset !== number) return yield* unreadable("the database does not have it")
  return yield* Effect.try({ try: () => decodeJumpPage(row), catch: unreadable })
})

/** The search for a map's obsolete pages runs once for this many new pages. */
const TRIM_PAGES = 16

/** Moves full pages of jumps from the log state to the database, and deletes the obsolete pages of the same maps. */
export const pageOffsetMaps = Effect.fnUntraced(function* (
  services: MapServices,
  mirror: string
): Effect.fn.Return<void, Failure> {
  const { log, store } = services
  const due = lastPromotionsOf(log.state, mirror)
    .flatMap(({ topicId }) => log.state.topicById(topicId)?.partitions ?? [])
    .map((state) => ({ state, map: log.state.offsetMaps.get(state.topic.topicId, state.partition) }))
    .filter(({ map }) => fullPagesOf(map) > 0)
  if (due.length === 0) return
  const pages = due.flatMap(({ map }) => encodeJumpPages(map))
  const serverId = yield* store.serverId
  yield* writePages(store, pages)
  // This command only appends the entry that `requireSameServer` needs.
  yield* log.submit({ kind: "page-jumps", ranges: [] })
  yield* log.ownBarrier
  yield* requireSameServer(store, serverId)
  const ranges = yield* Effect.forEach(
    due,
    Effect.fnUntraced(function* ({ state, map }) {
      const nextPage = map.nextPage + fullPagesOf(map)
      const isTrimDue = (map.nextPage % TRIM_PAGES) + fullPagesOf(map) >= TRIM_PAGES
      // An unreadable page must not stop the paging, because the feed would then stop too.
      const search = () => findPage(services, map, HERE, lowestUsedOffsetOf(log.state, state) - 1)
      const needed = isTrimDue ? yield* Effect.orElseSucceed(search(), () => undefined) : undefined
      const { topicId, partition } = map
      return { topicId, partition, firstPage: needed?.number ?? map.firstPage, nextPage }
    }),
    { concurrency: mirrorLimits.mirrorCommandsAtOnce }
  )
  yield* log.submit({ kind: "page-jumps", ranges })
  const obsolete = due.flatMap(({ map: { topicId, partition } }) => {
    const offset = log.state.offsetMaps.get(topicId, partition).firstPage
    return offset === 0 ? [] : [{ ...jumpPageKeyOf(topicId, partition), offset }]
  })
  yield* deletePagesBefore(store, obsolete)
})

const lowestUsedOffsetOf = (state: LogState, { topic, partition, logStartOffset }: PartitionState): number => {
  let lowest = logStartOffset
  for (const { offsets } of state.groups()) {
    const offset = offsets.get(topic.topicId, partition)?.offset ?? -1
    if (offset >= 0) lowest = Math.min(lowest, offset)
  }
  return lowest
}
