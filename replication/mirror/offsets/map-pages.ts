/**
 * Reads and writes the pages of offset maps (core/log/features/offset-maps/offset-maps.ts).
 *
 * Invariants: a page is in the database before the log state drops its jumps. A page is deleted only when the log start
 * offset and all committed offsets of its partition have passed it, and after the log state has stopped referring to it.
 */
import { Effect } from "effect"
import { decodeJumpPage, encodeJumpPage } from "#core/log/checkpoint/jump-page.ts"
import { jumpPageKeyOf } from "#core/log/state/generations.ts"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { fullPagesOf, type Jumps, type OffsetMap } from "#core/log/features/offset-maps/offset-maps.ts"
import { lastPromotionsOf } from "#core/log/features/ownership/topic-ownership.ts"
import { deletePagesBefore, writePages } from "#core/log/tail/bulk-pages.ts"
import { mirrorLimits } from "../limits.ts"
import { DataUnreadable, type Failure } from "../mirror-error.ts"
import { type MirrorServices } from "../mirror-services.ts"

export type MapServices = Pick<MirrorServices, "log" | "store">

/** Selects one of the two offsets of each jump. */
export type Side = typeof HERE | typeof SOURCE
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
  const pages = due.flatMap(({ map }) =>
    Array.from({ length: fullPagesOf(map) }, (_, index) => encodeJumpPage(map, map.nextPage + index))
  )
  yield* writePages(store, pages)
  const ranges = yield* Effect.forEach(
    due,
    Effect.fnUntraced(function* ({ state, map }) {
      const nextPage = map.nextPage + fullPagesOf(map)
      const isTrimDue = (map.nextPage % TRIM_PAGES) + fullPagesOf(map) >= TRIM_PAGES
      // An unreadable page must not stop the paging, because the feed would then stop too.
      const needed = isTrimDue
        ? yield* Effect.orElseSucceed(
            findPage(services, map, HERE, lowestUsedOffsetOf(log.state, state) - 1),
            () => undefined
          )
        : undefined
      const { topicId, partition } = map
      return {
        topicId,
        partition,
        firstPage: needed?.number ?? map.firstPage,
        nextPage
      }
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
