/**
 * Tracks which offsets of a partition are stored outside the bucket set of the topic's placement, the *target* [pure].
 *
 *     offsets       0 ......... 500 ......... 900 .. 910 .. 915 .......
 *     stored in       local=a       quorum      local=a  quorum  local=a       the target is local=a
 *     misplaced                  [  quorum  ]           [quorum]
 *
 * Invariant: every record that is stored outside the target is in a range that lists the record's bucket set. A range
 * may also contain records that are in the target. Transaction markers hold no user data, and are not tracked.
 *
 * Records in the target are listed too if they must leave their segments, because these hold dead bytes that must be
 * erased. Such a range lists `SHARED_SEGMENTS` beside the target.
 */
import { logLimits } from "#core/log/limits.ts"
import { list, number, record, text, type ValueOf } from "#core/log/format/field.ts"

/** The offsets [baseOffset, nextOffset), and their byte positions. The positions serve only to report progress. */
export const SPAN_FIELDS = {
  baseOffset: number("range's base offset"),
  nextOffset: number("range's next offset"),
  basePosition: number("range's base position"),
  nextPosition: number("range's next position")
}
const spanField = record(SPAN_FIELDS)
export type OffsetSpan = ValueOf<typeof spanField>

export const bucketSetsField = list("bucket sets of a move", 1, text("bucket set of a move"))

export const misplacedRangeField = record({
  ...SPAN_FIELDS,
  /** The bucket sets that may hold records of the range, sorted by name. */
  bucketSets: bucketSetsField
})
export type MisplacedRange = ValueOf<typeof misplacedRangeField>

/** The ranges of one partition, in offset order. They do not overlap. */
export type MisplacedRanges = ReadonlyArray<MisplacedRange>

/** No bucket set has this name. */
export const SHARED_SEGMENTS = ""

/** Returns whether all records of the ranges are in the target, and are listed only for the sake of an erasure. */
export const isOnlyShared = (ranges: MisplacedRanges): boolean =>
  ranges.every(({ bucketSets }) => bucketSets.length === 2 && bucketSets.includes(SHARED_SEGMENTS))

export const bytesOfRanges = (ranges: MisplacedRanges): number =>
  ranges.reduce((bytes, { basePosition, nextPosition }) => bytes + Math.max(0, nextPosition - basePosition), 0)

/** Returns the ranges after the span's records have been deleted. */
export const withoutSpan = <Range extends OffsetSpan>(
  ranges: ReadonlyArray<Range>,
  span: OffsetSpan
): ReadonlyArray<Range> =>
  ranges.flatMap((range) => {
    if (range.nextOffset <= span.baseOffset || range.baseOffset >= span.nextOffset) return range
    const before = { ...range, nextOffset: span.baseOffset, nextPosition: span.basePosition }
    const after = { ...range, baseOffset: span.nextOffset, basePosition: span.nextPosition }
    return [before, after].filter(({ baseOffset, nextOffset }) => baseOffset < nextOffset)
  })

/** Returns the ranges after a commit or a rewrite has stored the span's records in `bucketSet`. */
export const withStoredSpan = (
  ranges: MisplacedRanges,
  span: OffsetSpan,
  { bucketSet, target }: Readonly<Record<"bucketSet" | "target", string>>
): MisplacedRanges => normalize([...withoutSpan(ranges, span), { ...span, bucketSets: [bucketSet] }], target)

/** Returns the ranges after the target has changed. `live` has all offsets of the partition that are not deleted. */
export const withNewTarget = (
  ranges: MisplacedRanges,
  live: OffsetSpan,
  { oldTarget, target }: Readonly<Record<"oldTarget" | "target", string>>
): MisplacedRanges => withUnlistedParts(ranges, { ...live, bucketSets: [oldTarget] }, target)

/** Returns the ranges after the span has been found to share its segments with dead bytes. */
export const withSharedSpan = (ranges: MisplacedRanges, span: OffsetSpan, target: string): MisplacedRanges =>
  withUnlistedParts(ranges, { ...span, bucketSets: [SHARED_SEGMENTS, target] }, target)

const withUnlistedParts = (ranges: MisplacedRanges, added: MisplacedRange, target: string): MisplacedRanges => {
  let parts: MisplacedRanges = [added]
  for (const range of ranges) parts = withoutSpan(parts, range)
  return normalize([...ranges, ...parts], target)
}

/** Sorts the ranges, omits those that are in the target, and limits their number. */
const normalize = (ranges: MisplacedRanges, target: string): MisplacedRanges => {
  const misplaced = ranges
    .filter(({ baseOffset, nextOffset, bucketSets }) => baseOffset < nextOffset && bucketSets.join() !== target)
    .sort((left, right) => left.baseOffset - right.baseOffset)
  const combined: Array<MisplacedRange> = []
  for (const range of misplaced) {
    const last = combined.at(-1)
    const isAdjacent = last?.nextOffset === range.baseOffset
    const isAlike = isAdjacent && last.bucketSets.join() === range.bucketSets.join()
    if (last === undefined || (!isAlike && combined.length < logLimits.misplacedRangesMax)) {
      combined.push(range)
      continue
    }
    const bucketSets = new Set([...last.bucketSets, ...range.bucketSets, ...(isAdjacent ? [] : [target])])
    const { nextOffset, nextPosition } = range
    combined[combined.length - 1] = { ...last, nextOffset, nextPosition, bucketSets: [...bucketSets].sort() }
  }
  return combined
}
