/** Recognizes the original of a batch that a move has copied, even if compaction has changed the batch before [pure]. */
import * as batchHeader from "#core/records/batch-header.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { summarizeBatch } from "#core/segment/segment-summary.ts"
import { recordCrcOf } from "./found-segment.ts"
import { recoveryLimits } from "./limits.ts"
import { type BatchSummary } from "#core/log/format/run.ts"

/** Identifies a record by its contents, without its headers. */
export const recordFingerprintOf = (cursor: RecordCursor): string =>
  [cursor.timestamp, ...[cursor.key(), cursor.value()].map((bytes) => bytes && crc32c(bytes))].join(" ")

/** Returns the fingerprint of a moved batch. A compacted batch is identified by its first remaining record. */
export const fingerprintOf = (bytes: Buffer, at: number): string =>
  (isCompacted(bytes, at) ? compactedFingerprintsOf(bytes, at).next().value : undefined) ??
  wholeFingerprintOf(bytes, at)

/** Returns the fingerprint of an idempotent producer's batch. It matches no batch that compaction has changed. */
export const sentFingerprintOf = (batch: BatchSummary, recordCrc: number): string =>
  `${sequencesTextOf(batch)} ${recordCrc}`

/** Limits the moved batches in memory. It also counts those beyond the limit, so that its message can state what they need. */
export class MovedBatchBudget {
  readonly #heapBytes: number
  #neededBytes = 0

  constructor(heapBytes = Infinity) {
    this.#heapBytes = heapBytes
  }

  /** Returns whether one more batch fits. */
  take(): boolean {
    this.#neededBytes += recoveryLimits.recoveryHeapBytesPerMovedBatch
    return this.#neededBytes <= this.#heapBytes
  }

  get problem(): string | undefined {
    if (this.#neededBytes <= this.#heapBytes) return undefined
    const option = `NODE_OPTIONS=--max-old-space-size=${Math.ceil(this.#neededBytes / 2 ** 20)}`
    return `the moved batches do not fit into memory, and nothing was changed: set ${option}, or restore a newer backup`
  }
}

/** The moved batches of one partition. */
export class MovedBatches {
  readonly #counts = new Map<string, number>()
  readonly #byOffset = new Map<number, { readonly fingerprint: string; readonly hasRecords: boolean }>()
  #hasCompacted = false

  add(bytes: Buffer, at: number): void {
    const fingerprint = fingerprintOf(bytes, at)
    this.#counts.set(fingerprint, (this.#counts.get(fingerprint) ?? 0) + 1)
    const hasRecords = batchHeader.recordCount(bytes, at) > 0
    this.#byOffset.set(batchHeader.baseOffset(bytes, at), { fingerprint, hasRecords })
    this.#hasCompacted ||= isCompacted(bytes, at)
  }

  /**
   * Returns the fingerprint of the moved batch that stems from this original, if there is one. A producer without
   * idempotence can send equal batches on purpose, so each of its moved batches matches only once.
   */
  match(bytes: Buffer, at: number): string | undefined {
    const found = this.#candidatesOf(bytes, at).find((each) => (this.#counts.get(each) ?? 0) > 0)
    if (found !== undefined && batchHeader.producerId(bytes, at) < 0)
      this.#counts.set(found, this.#counts.get(found)! - 1)
    return found
  }

  /** Like `match`, but a moved batch matches any number of times. */
  has(bytes: Buffer, at: number): boolean {
    return this.#candidatesOf(bytes, at).some((each) => this.#counts.has(each))
  }

  /** Like `has`, for a mirror's copy. An equal batch at another offset does not match, because it may be a producer's retry. */
  hasAtOffset(bytes: Buffer, at: number): boolean {
    const moved = this.#byOffset.get(batchHeader.baseOffset(bytes, at))
    return moved !== undefined && this.#candidatesOf(bytes, at).includes(moved.fingerprint)
  }

  hasRecordsAt(baseOffset: number): boolean {
    return this.#byOffset.get(baseOffset)?.hasRecords === true
  }

  #candidatesOf(bytes: Buffer, at: number): ReadonlyArray<string> {
    return [wholeFingerprintOf(bytes, at), ...(this.#hasCompacted ? compactedFingerprintsOf(bytes, at) : [])]
  }
}

const isCompacted = (bytes: Buffer, at: number): boolean =>
  batchHeader.recordCount(bytes, at) < batchHeader.offsetCount(bytes, at) ||
  (batchHeader.attributes(bytes, at) & batchHeader.DELETE_HORIZON_BIT) !== 0

/** Sequences alone do not identify a batch, because a producer can reuse those of a failed write for other records. */
const wholeFingerprintOf = (bytes: Buffer, at: number): string => {
  const origin = batchHeader.producerId(bytes, at) < 0 ? batchHeader.baseTimestamp(bytes, at) : sequencesOf(bytes, at)
  return `${origin} ${recordCrcOf(bytes, at, batchHeader.batchBytes(bytes, at))}`
}

const sequencesOf = (bytes: Buffer, at: number): string => sequencesTextOf(summarizeBatch(bytes, at, "create"))

const sequencesTextOf = ({ producerId, producerEpoch, baseSequence, offsetCount }: BatchSummary): string =>
  `${producerId} ${producerEpoch} ${baseSequence} ${offsetCount}`

/** Yields each fingerprint that the batch can have after compaction. Append times are ignored, because originals lack them. */
function* compactedFingerprintsOf(bytes: Buffer, at: number): Generator<string, undefined> {
  if (batchHeader.producerId(bytes, at) >= 0) return void (yield sequencesOf(bytes, at))
  const cursor = new RecordCursor()
  for (cursor.open(bytes, at, { timestamps: "own" }); cursor.next();) {
    const index = cursor.offset - batchHeader.baseOffset(bytes, at)
    yield `${index} of ${batchHeader.offsetCount(bytes, at)}: ${recordFingerprintOf(cursor)}`
  }
}
