/** Compares records by their contents, however their batches are encoded [pure]. */
import { createHash } from "node:crypto"
import * as batchHeader from "./batch-header.ts"
import { isCarriedBatch, ORIGIN_HEADERS } from "./carried-batch.ts"
import { RecordCursor } from "./record-cursor.ts"

/** A batch whose sequences were already accepted. */
export interface Retry {
  readonly batch: Buffer
  /** Whether only records with the same timestamps count as its original. */
  readonly comparesTimestamps: boolean
}

/** `partial` means that some of the original's records are absent, as after a compaction, and that the rest are equal. */
export type Match = "whole" | "partial" | "absent" | "different"

/** Compares the retry with the records that the first stored batch has from `offset` on. Throws RecordError. */
export const matchOf = (stored: Buffer, offset: number, { batch, comparesTimestamps }: Retry): Match => {
  if (stored.length === 0) return "absent"
  // A carried batch does not show whether its timestamps were the producer's.
  const isCarried = isCarriedBatch(stored, 0)
  const hasOwnTimes = !isCarried && [stored, batch].every((each) => batchHeader.timestampType(each, 0) === "create")
  const cursor = new RecordCursor()
  const digestOf = (headerCount: number): string =>
    digestOfRecord(cursor, comparesTimestamps && hasOwnTimes ? cursor.timestamp : 0, headerCount)
  const expected = new Map<number, string>()
  for (cursor.open(batch); cursor.next();) expected.set(offset + cursor.offsetDelta, digestOf(cursor.headerCount))
  let equal = 0
  for (cursor.open(stored); cursor.next();) {
    if (!expected.has(cursor.offset)) continue
    if (expected.get(cursor.offset) !== digestOf(cursor.headerCount - (isCarried ? ORIGIN_HEADERS : 0)))
      return "different"
    equal += 1
  }
  if (equal === 0) return "absent"
  return equal === expected.size ? "whole" : "partial"
}

export const digestOfRecord = (record: RecordCursor, timestamp: number, headerCount = record.headerCount): string => {
  const hash = createHash("sha256").update(String(timestamp))
  const headers = record
    .headers()
    .slice(0, headerCount)
    .flatMap(({ key, value }) => [key, value])
  for (const part of [record.key(), record.value(), ...headers]) hash.update(` ${part?.length} `).update(part ?? "")
  return hash.digest("base64")
}
