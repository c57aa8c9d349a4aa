/**
 * The object keys of segments [pure].
 *
 *     segments/<bucketSet>/<YYYY-MM-DD>/<HH>/<createdAtMs, 15 digits>-<segmentId, 32 hex digits>
 *     segments/quorum/2026-03-01/17/001772386245678-0f8e4a…
 *
 * Invariants:
 * - The key is derived from the segment's address, so a log entry identifies the object in any bucket. Each key is
 *   written once, because a segment id is never reused.
 * - The keys of a bucket set sort by creation time. A scan for old segments, such as orphans, lists from the start and
 *   stops at the first one that is too new.
 * - The day and hour (createdAtMs in UTC) make keys easier to read, and keep directories small on file systems.
 *   A key whose day or hour does not match its createdAtMs is rejected, so every segment has exactly one key.
 * - No key is a directory of another key, because all keys have five parts. All parts match [A-Za-z0-9._=-].
 */
import { assert, assertAbout, AssertionFailed } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"
import { isUuid, type Uuid } from "#core/model/uuid.ts"
import { isoTime } from "#core/model/text/formatting.ts"

/** Identifies a segment and its location. Every log entry that refers to a segment contains its address. */
export interface SegmentAddress {
  readonly segmentId: Uuid
  /**
   * The writer's time in milliseconds since 1970. Together with the id, it determines the object key.
   */
  readonly createdAtMs: number
  /** The name of the bucket set, such as `quorum`. */
  readonly bucketSet: string
}

/** What a segment itself stores of its address. */
export type SegmentIdentity = Omit<SegmentAddress, "bucketSet">

export const SEGMENTS_PREFIX = "segments/"

/** The last millisecond of the year 9999. Up to this time, years have four digits and times in milliseconds at most fifteen. */
export const UTC_TEXT_MS_MAX = 253_402_300_799_999

const SET_PATTERN = /^[A-Za-z0-9._=-]{1,128}$/
const KEY_PATTERN = /^segments\/([A-Za-z0-9._=-]{1,128})\/\d{4}-\d{2}-\d{2}\/\d{2}\/(\d{15})-([0-9a-f]{32})$/

export const isBucketSetName = (name: string): boolean => SET_PATTERN.test(name) && name !== "." && name !== ".."

export const segmentKey = (address: SegmentAddress): string => {
  const { segmentId, createdAtMs, bucketSet } = address
  assert(isUuid(segmentId), `segmentId must be 32 hex digits, got ${segmentId}`)
  return `${segmentKeyFirst({ createdAtMs, bucketSet })}-${segmentId}`
}

/** Returns undefined if this is not a segment key. */
export const parseSegmentKey = (key: string): SegmentAddress | undefined => {
  if (key.length > limits.objectKeyBytesMax) return undefined
  const match = KEY_PATTERN.exec(key)
  if (match === null || !isBucketSetName(match[1]!)) return undefined
  const address = { segmentId: match[3]!, createdAtMs: Number(match[2]), bucketSet: match[1]! }
  if (address.createdAtMs > UTC_TEXT_MS_MAX) return undefined
  return segmentKey(address) === key ? address : undefined
}

/** Returns the prefix that all segment keys of a bucket set have, and no other keys do. */
export const segmentKeyPrefix = (bucketSet: string): string => {
  if (!isBucketSetName(bucketSet)) throw new AssertionFailed(`bucketSet must match ${SET_PATTERN}, got ${bucketSet}`)
  return `${SEGMENTS_PREFIX}${bucketSet}/`
}

/**
 * Returns a string that sorts after the keys of all segments created before this time, and before all other segment
 * keys. It is not a key itself.
 */
export const segmentKeyFirst = (place: { readonly createdAtMs: number; readonly bucketSet: string }): string => {
  const { createdAtMs, bucketSet } = place
  const isTime = Number.isSafeInteger(createdAtMs) && createdAtMs >= 0 && createdAtMs <= UTC_TEXT_MS_MAX
  assertAbout(createdAtMs, isTime, "createdAtMs must be a time up to the year 9999")
  const time = isoTime(createdAtMs)
  const directory = `${segmentKeyPrefix(bucketSet)}${time.slice(0, 10)}/${time.slice(11, 13)}`
  return `${directory}/${String(createdAtMs).padStart(15, "0")}`
}
