/**
 * Selects the copies that a full walk reads and verifies [pure].
 *
 * The segments are divided into *parts* by their ids, and each walk verifies the next part. With the default settings,
 * a weekly walk reads a quarter of the bucket, so every copy is verified once in four weeks.
 */
import { periodOf } from "#core/log/format/segment-list.ts"
import { limits } from "#core/model/limits.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { type Expectations } from "./expectations.ts"
import { type ExpectedSegment } from "./scrub-plan.ts"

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
