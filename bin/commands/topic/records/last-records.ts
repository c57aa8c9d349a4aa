/**
 * Finds where the last N selected records of each partition start, for `topic consume --last N`.
 *
 * An offset may have no record to print: it can be a transaction marker, an aborted record, a gap that compaction has
 * left, or a record with another key. A fetch only reads forward, so the search reads ever larger offset ranges, each
 * before the previous one, until it has counted N records. It keeps a limited number of offsets, and no records.
 */
import { Effect } from "effect"
import { clientLimits } from "#core/client/limits.ts"
import { programLimits } from "../../../limits.ts"
import { type Range, type RangeReader } from "./ranges.ts"

const GROWTH = 4

interface Search {
  /** The offsets that have not been searched. */
  unread: Range
  /** The offset of the oldest record that has been counted, or else the end of the partition. */
  first: number
  missing: number
  /** The number of offsets that the next round reads. */
  span: number
  /** The newest offsets of the round's records. The array is a ring, whose next index is `seen % kept`. */
  offsets: Array<number>
  seen: number
}

/** Returns the ranges with their starts moved forward, so that each has at most `count` selected records. */
export const narrowToLast = Effect.fnUntraced(function* (
  reader: Pick<RangeReader, "read">,
  ranges: ReadonlyArray<Range>,
  count: number
) {
  const keptMax = Math.ceil(programLimits.lastOffsetsKept / ranges.length)
  const keptOf = ({ missing }: Search): number => Math.min(missing, keptMax)
  const searches = new Map<number, Search>()
  for (const range of ranges) {
    // A range with so few offsets needs no search.
    if (range.end - range.offset <= count) continue
    const span = Math.min(count, keptMax)
    searches.set(range.partition, { unread: range, first: range.end, missing: count, span, offsets: [], seen: 0 })
  }
  const nextRangeOf = ({ unread, span }: Search): Range => ({
    ...unread,
    offset: Math.max(unread.offset, unread.end - span)
  })
  const isOpen = ({ missing, unread }: Search): boolean => missing > 0 && unread.offset < unread.end
  for (let open = [...searches.values()]; (open = open.filter(isOpen)).length > 0;) {
    yield* reader.read(open.map(nextRangeOf), clientLimits.consumerPartitionBytesMax, {
      onRecord: ({ offset }, partition) => {
        const search = searches.get(partition)!
        search.offsets[search.seen++ % keptOf(search)] = offset
      }
    })
    for (const search of open) {
      const { offsets, seen } = search
      const isFull = seen >= keptOf(search)
      if (seen > 0) search.first = offsets[seen % offsets.length]!
      // The next round reads the records that did not fit into the ring again.
      const end = isFull ? search.first : nextRangeOf(search).offset
      search.span = isFull ? search.unread.end - end : search.span * GROWTH
      search.unread = { ...search.unread, end }
      search.missing -= offsets.length
      search.offsets = []
      search.seen = 0
    }
  }
  return ranges.map((range): Range => ({ ...range, offset: searches.get(range.partition)?.first ?? range.offset }))
})
