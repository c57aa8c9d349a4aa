/** Operations on the ranges of source offsets that a feed did not write (core/log/features/feeds) [pure]. */
import { type ForeignRange } from "#core/log/features/feeds/feed-progress.ts"

type Ranges = ReadonlyArray<ForeignRange>

/** Returns what remains of the ranges after a carry-over has handled the source's offsets below `carriedOffset`. */
export const uncarriedOf = (ranges: Ranges, carriedOffset: number): Ranges =>
  ranges.flatMap(({ offset, sourceOffset, count }) => {
    const done = Math.max(0, carriedOffset - sourceOffset)
    return done >= count ? [] : [{ offset, sourceOffset: sourceOffset + done, count: count - done }]
  })

export const foreignCountOf = (ranges: Ranges): number => ranges.reduce((sum, { count }) => sum + count, 0)
