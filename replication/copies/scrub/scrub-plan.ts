/**
 * Encodes the cursor of a full walk, and selects the copies that the walk reads and verifies [pure].
 *
 * The segments are divided into *parts* by their ids, and each walk verifies the next part. With the default settings,
 * a weekly walk reads a quarter of the bucket, so every copy is verified once in four weeks.
 */
import { periodOf } from "#core/log/format/segment-list.ts"
import { assert } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { type Expectations, type ExpectedSegment } from "../expected.ts"

export type Selection = (segment: ExpectedSegment) => boolean

/** `finished` is the number of parts that all earlier walks have verified. */
export const nextPartOf =
  (finished: number, parts: number): Selection =>
  ({ address }) =>
    crc32c(Buffer.from(address.segmentId)) % parts === finished % parts

/** Ends the range with the period in which the selected segments reach `bytesMax`, so that progress is stored often. */
export const withinBytes = (all: Expectations, isRead: Selection, bytesMax: number): Expectations => {
  let bytes = 0
  const last = all.expected.find((segment) => isRead(segment) && (bytes += segment.segmentBytes) >= bytesMax)
  if (last === undefined) return all
  const beforeMs = periodOf(last.address.createdAtMs) + limits.segmentListPeriodMs
  const expected = all.expected.filter(({ address }) => address.createdAtMs < beforeMs)
  return { ...all, timeRange: { ...all.timeRange, beforeMs }, expected }
}

/** The cursor of a full walk. When a walk finishes, the next one starts from the beginning. */
export interface WalkCursor {
  /** The number of the walk, starting at 0. */
  readonly walk: number
  /** The start of the next period to check, or 0 if the walk has not started. */
  readonly fromMs: number
}

/** This exceeds the number of periods up to the year 9999. */
const PERIODS = 2 ** 35

/**
 * Encodes the cursor as the walk number times `PERIODS`, plus the period. The result only grows, as a progress value
 * must.
 */
export const encodeWalk = ({ walk, fromMs }: WalkCursor): number => {
  const value = walk * PERIODS + fromMs / limits.segmentListPeriodMs
  assert(periodOf(fromMs) === fromMs && Number.isSafeInteger(value), "a walk's cursor is at the start of a period")
  return value
}

export const decodeWalk = (value: number): WalkCursor => ({
  walk: Math.floor(value / PERIODS),
  fromMs: (value % PERIODS) * limits.segmentListPeriodMs
})
