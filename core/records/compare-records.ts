/** Compares records by their contents, however their batches are encoded [pure]. */
import { createHash } from "node:crypto"
import { type Job } from "#core/model/job.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { orRecordProblem } from "./record-error.ts"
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
const matchOf = (stored: Buffer, offset: number, { batch, comparesTimestamps }: Retry): Match => {
  if (stored.length === 0) return "absent"
  // A carried batch does not show whether its timestamps were the producer's.
  const isCarried = isCarriedBatch(stored, 0)
  const hasOwnTimes = !isCarried && [stored, batch].every((each) => batchHeader.timestampType(each, 0) === "create")
  const [expected, found] = [new RecordCursor(), new RecordCursor()]
  const isEqual = (): boolean => {
    if (comparesTimestamps && hasOwnTimes && expected.timestamp !== found.timestamp) return false
    if (isCarried) return digestOfRecord(expected, 0) === digestOfRecord(found, 0, found.headerCount - ORIGIN_HEADERS)
    // A batch can have millions of records, and a digest of each would take many seconds.
    const { bytes, contentIndex, endIndex } = expected
    return found.bytes.compare(bytes, contentIndex, endIndex, found.contentIndex, found.endIndex) === 0
  }
  expected.open(batch)
  let hasNext = expected.next()
  let equal = 0
  for (found.open(stored); found.next();) {
    while (hasNext && offset + expected.offsetDelta < found.offset) hasNext = expected.next()
    if (!hasNext || offset + expected.offsetDelta > found.offset) continue
    if (!isEqual()) return "different"
    equal += 1
  }
  if (equal === 0) return "absent"
  return equal === expected.recordCount ? "whole" : "partial"
}

/** Returns a message if a batch is invalid. */
export const matchJob: Job<{ stored: Buffer; offset: number; retry: Retry }, OrProblem<{ readonly match: Match }>> = {
  name: "compare retry",
  run: ({ stored, offset, retry }) => orRecordProblem(() => ({ match: matchOf(stored, offset, retry) }))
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
