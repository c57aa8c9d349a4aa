/** Finds records in a batch by timestamp, for ListOffsets [pure]. Throws RecordError if the batch is invalid. */
import { type Int64 } from "#core/model/int64.ts"
import { type Job } from "#core/model/job.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { orRecordProblem } from "./record-error.ts"
import { RecordCursor } from "./record-cursor.ts"

export interface TimestampedOffset {
  readonly offset: number
  readonly timestampMs: Int64
}

/** Returns the first record from `fromOffset` on whose timestamp is at least `timestampMs`. */
export const firstRecordSince = (
  batch: Buffer,
  at: number,
  { timestampMs, fromOffset }: { readonly timestampMs: Int64; readonly fromOffset: number }
): TimestampedOffset | undefined => {
  try {
    cursor.open(batch, at)
    while (cursor.next()) {
      const found = cursor.exactTimestamp()
      if (found >= timestampMs && cursor.offset >= fromOffset) return { offset: cursor.offset, timestampMs: found }
    }
    return undefined
  } finally {
    cursor.release()
  }
}

/** Returns the record with the largest timestamp from `fromOffset` on. In a tie, the first one wins. */
export const latestRecord = (batch: Buffer, at: number, fromOffset: number): TimestampedOffset | undefined => {
  let offset = -1
  let timestampMs: Int64 = Number.NEGATIVE_INFINITY
  try {
    cursor.open(batch, at)
    while (cursor.next()) {
      const found = cursor.exactTimestamp()
      if (found <= timestampMs || cursor.offset < fromOffset) continue
      offset = cursor.offset
      timestampMs = found
    }
  } finally {
    cursor.release()
  }
  return offset === -1 ? undefined : { offset, timestampMs }
}

export interface TimestampLookup {
  readonly batch: Buffer
  readonly fromOffset: number
  /** Without it, the job finds the record with the largest timestamp. */
  readonly timestampMs?: Int64
}

/** Returns a message if the batch is invalid. */
export const timestampLookupJob: Job<TimestampLookup, OrProblem<TimestampedOffset | undefined>> = {
  name: "look up timestamp",
  run: ({ batch, fromOffset, timestampMs }) =>
    orRecordProblem(() =>
      timestampMs === undefined
        ? latestRecord(batch, 0, fromOffset)
        : firstRecordSince(batch, 0, { timestampMs, fromOffset })
    )
}

/** All calls share this cursor, because they are synchronous. */
const cursor = new RecordCursor("scratch")
