/**
 * The ids of inline commits (format.ts) [pure].
 *
 *     id   12 random digits · version digit 9 · 7 zeros · 12 digits of the creation time
 *
 * Only 12 bytes of an id vary, so they fit into the header fields of a batch that are overwritten when the batch is
 * served: the base offset and the leader epoch. Every stored inline batch carries the id of its commit in this way. A
 * salvage can therefore rebuild the commits from a pack, and the log recognizes those that it already has.
 */
import { type Uuid, withVersion } from "#core/model/uuid.ts"
import { AT_BASE_OFFSET, AT_LEADER_EPOCH } from "#core/records/batch-header.ts"
import { number, record, uuid, type ValueOf } from "#core/log/format/field.ts"

export const identityField = record({
  segmentId: uuid("inline commit's id"),
  createdAtMs: number("creation time")
})
export type InlineIdentity = ValueOf<typeof identityField>

const PART_DIGITS = 12

/** Uses only the first 12 digits of `random`. The time must be below 2^48, which is in the year 10889. */
export const inlineIdOf = (random: string, createdAtMs: number): Uuid =>
  `${random.slice(0, PART_DIGITS)}90000000${createdAtMs.toString(16).padStart(PART_DIGITS, "0")}`

export const createdAtMsOf = (inlineId: Uuid): number => Number.parseInt(inlineId.slice(-PART_DIGITS), 16)

/** Returns the id under which the log state remembers that a commit was declined. */
export const declinedIdOf = (segmentId: Uuid): Uuid => withVersion(segmentId, "a")

/** Writes the id into the header of the batch at `at`. The batch's CRC does not cover these bytes. */
export const writeInlineId = (bytes: Buffer, at: number, segmentId: Uuid): void => {
  const digits = segmentId.slice(0, PART_DIGITS) + segmentId.slice(-PART_DIGITS)
  bytes.write(digits.slice(0, 16), at + AT_BASE_OFFSET, "hex")
  bytes.write(digits.slice(16), at + AT_LEADER_EPOCH, "hex")
}

/** Reads the commit's identity from a batch of records in a pack. */
export const readInlineId = (pack: Buffer, at: number): InlineIdentity => {
  const digits =
    pack.toString("hex", at + AT_BASE_OFFSET, at + AT_BASE_OFFSET + 8) +
    pack.toString("hex", at + AT_LEADER_EPOCH, at + AT_LEADER_EPOCH + 4)
  const createdAtMs = createdAtMsOf(digits)
  return { segmentId: inlineIdOf(digits, createdAtMs), createdAtMs }
}
