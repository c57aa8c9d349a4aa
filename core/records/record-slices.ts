/** Visits the records of many batches in slices, for a caller on the main thread (core/runtime/slices.ts) [pure]. */
import { recordLimits } from "./limits.ts"
import { RecordCursor } from "./record-cursor.ts"

/** Visiting a record, which usually computes a digest, takes as long as decompressing this many bytes. */
const RECORD_BYTES = 512

/** `visit` also gets the record's batch. Throws RecordError if a batch cannot be decoded. */
export function* eachRecordInSlices(
  batches: Iterable<Buffer>,
  visit: (record: RecordCursor, batch: Buffer) => void
): Generator<void, void> {
  const cursor = new RecordCursor()
  let work = 0
  for (const batch of batches) {
    cursor.open(batch)
    work += cursor.bytes.length
    while (cursor.next()) {
      visit(cursor, batch)
      work += RECORD_BYTES
      if (work < recordLimits.mainThreadBytesMax) continue
      work = 0
      yield
    }
  }
}
