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

export interface TimestampLookup {
  readonly batch: Buffer
  readonly fromOffset: number
  /** Without it, the job finds the record with the largest timestamp. */
  readonly timestampMs?: Int64
}

/** Returns the first record from `fromOffset` on whose timestamp is at least `timestampMs`, or is the largest. */
export const findRecord = ({ batch, fromOffset, timestampMs }: TimestampLookup): TimestampedOffset | undefined => {
  let offset = -1
  let largestMs: Int64 = Number.NEGATIVE_INFINITY
  try {
    cursor.open(batch)
    while (cursor.next()) {
      const found = cursor.exactTimestamp()
      if (found <= largestMs || cursor.offset < fromOffset) continue
      offset = cursor.offset
      largestMs = found
      if (timestampMs !== undefined && found >= timestampMs) return { offset, timestampMs: found }
    }
  } finally {
    cursor.release()
  }
  return offset === -1 || timestampMs !== undefined ? undefined : { offset, timestampMs: largestMs }
}

/** Returns a message if the batch is invalid. */
export const timestampLookupJob: Job<TimestampLookup, OrProblem<TimestampedOffset | undefined>> = {
  name: "look up timestamp",
  run: (lookup) => orRecordProblem(() => findRecord(lookup))
}

/** All calls share this cursor, because they are synchronous. */
const cursor = new RecordCursor("scratch")
