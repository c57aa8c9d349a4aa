/** Recognizes the original of a batch that a move has copied, even if compaction has changed the batch before [pure]. */
import * as batchHeader from "#core/records/batch-header.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { summarizeBatch } from "#core/segment/segment-summary.ts"
import { recordCrcOf } from "./found-segment.ts"

/** Identifies a record by its contents, without its headers. */
export const recordFingerprintOf = (cursor: RecordCursor): string =>
  [cursor.timestamp, ...[cursor.key(), cursor.value()].map((bytes) => bytes && crc32c(bytes))].join(" ")

/** Returns the fingerprint of a moved batch. A compacted batch is identified by its first remaining record. */
export const fingerprintOf = (bytes: Buffer, at: number): string =>
  (isCompacted(bytes, at) ? fingerprintsByRecord(bytes, at).next().value : undefined) ?? wholeFingerprintOf(bytes, at)

/** The moved batches of one partition. */
export class MovedBatches {
  readonly #counts = new Map<string, number>()
  #hasCompacted = false

  add(bytes: Buffer, at: number): void {
    const fingerprint = fingerprintOf(bytes, at)
    this.#counts.set(fingerprint, (this.#counts.get(fingerprint) ?? 0) + 1)
    this.#hasCompacted ||= isCompacted(bytes, at)
  }

  /**
   * Returns the fingerprint of the moved batch that stems from this original, if there is one. A producer without
   * idempotence can send equal batches on purpose, so each of its moved batches matches only once.
   */
  match(bytes: Buffer, at: number): string | undefined {
    const candidates = [wholeFingerprintOf(bytes, at), ...(this.#hasCompacted ? fingerprintsByRecord(bytes, at) : [])]
    const found = candidates.find((each) => (this.#counts.get(each) ?? 0) > 0)
    if (found !== undefined && batchHeader.producerId(bytes, at) < 0)
      this.#counts.set(found, this.#counts.get(found)! - 1)
    return found
  }
}

const isCompacted = (bytes: Buffer, at: number): boolean =>
  batchHeader.recordCount(bytes, at) < batchHeader.offsetCount(bytes, at) ||
  (batchHeader.attributes(bytes, at) & batchHeader.DELETE_HORIZON_BIT) !== 0

const wholeFingerprintOf = (bytes: Buffer, at: number): string => {
  const { producerId, producerEpoch, baseSequence, offsetCount } = summarizeBatch(bytes, at, "create")
  return producerId < 0
    ? `${batchHeader.baseTimestamp(bytes, at)} ${recordCrcOf(bytes, at, batchHeader.batchBytes(bytes, at))}`
    : `${producerId} ${producerEpoch} ${baseSequence} ${offsetCount}`
}

/** Yields nothing for an idempotent producer's batch, because compaction keeps its sequences. */
function* fingerprintsByRecord(bytes: Buffer, at: number): Generator<string, undefined> {
  if (batchHeader.producerId(bytes, at) >= 0) return
  const cursor = new RecordCursor()
  for (cursor.open(bytes, at); cursor.next();) {
    const index = cursor.offset - batchHeader.baseOffset(bytes, at)
    yield `${index} of ${batchHeader.offsetCount(bytes, at)}: ${recordFingerprintOf(cursor)}`
  }
}
