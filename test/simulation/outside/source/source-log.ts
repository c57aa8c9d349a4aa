/**
 * One partition of a mirror's simulated source, with its current and former contents [pure].
 *
 * As in Kafka, batches keep their offsets. Compaction removes whole batches or their records. A deletion advances the
 * log start offset, possibly into the middle of a batch.
 */
import * as batchHeader from "#core/records/batch-header.ts"
import { buildBatch, type NewBatch } from "#core/records/build-batch.ts"
import { type ProducerFields } from "#core/records/stamp-batch.ts"
import { SourceProducers } from "./source-producers.ts"

export interface SourceTransaction {
  readonly producerId: number
  state: "open" | "committed" | "aborted"
}

export interface SourceBatch {
  readonly baseOffset: number
  readonly nextOffset: number
  readonly isControl: boolean
  /** The transaction to which the batch or marker belongs. */
  readonly transaction: SourceTransaction | undefined
  /** The client whose Produce request had the batch. Applications that the simulation runs at the source have none. */
  readonly clientId?: string
  /** The current bytes of the batch. */
  bytes: Buffer
  /** Every version of the bytes, before and after compaction. */
  readonly forms: Array<Buffer>
  /** Whether compaction has removed the whole batch. */
  isCompacted: boolean
}

export interface SourcePlace {
  readonly topic: string
  readonly partition: number
}

/** The key of a marker has a version and a type. Its value has a version and the coordinator's epoch. */
const MARKER_TYPES = { aborted: 0, committed: 1 } as const
const MARKER_VALUE_BYTES = 6

export class SourceLog implements SourcePlace {
  readonly topic: string
  readonly partition: number
  startOffset: number
  nextOffset: number
  /** The leader's node id, or -1 if there is no leader. */
  leader = -1
  leaderEpoch = 0
  /** All batches in offset order, including compacted and deleted ones. */
  readonly batches: Array<SourceBatch> = []
  readonly producers = new SourceProducers()
  /** The offset of the first batch that only the leader has. */
  #unreplicatedOffset = Infinity

  constructor({ topic, partition }: SourcePlace, startOffset: number) {
    this.topic = topic
    this.partition = partition
    this.startOffset = startOffset
    this.nextOffset = startOffset
  }

  get name(): string {
    return `${this.topic}/${this.partition}`
  }

  get highWatermark(): number {
    return Math.min(this.nextOffset, this.#unreplicatedOffset)
  }

  /** The batches that a consumer can still fetch. */
  get present(): ReadonlyArray<SourceBatch> {
    return this.batches.filter(
      ({ isCompacted, nextOffset }) => !isCompacted && nextOffset > this.startOffset && nextOffset <= this.highWatermark
    )
  }

  /** The offset of the first open transaction, or else the high watermark. */
  get lastStableOffset(): number {
    const open = this.batches.find(({ transaction }) => transaction?.state === "open")
    return open === undefined ? this.highWatermark : Math.max(open.baseOffset, this.startOffset)
  }

  /** Returns the start of the first batch with this timestamp or a later one, or -1. */
  offsetSince(timestampMs: number): number {
    const found = this.present.find(({ bytes }) => batchHeader.maxTimestamp(bytes, 0) >= timestampMs)
    return found === undefined ? -1 : Math.max(found.baseOffset, this.startOffset)
  }

  append(batch: NewBatch, transaction?: SourceTransaction): void {
    const { nextOffset: baseOffset, leaderEpoch } = this
    const ofProducer = transaction === undefined ? {} : this.#producerFieldsOf(batch, transaction)
    const isTransactional = transaction !== undefined
    const bytes = buildBatch({ ...batch, ...ofProducer, isTransactional, baseOffset, leaderEpoch })
    this.nextOffset += batch.records.length
    if (!isTransactional && batch.baseSequence !== undefined) this.producers.add(bytes)
    this.batches.push({
      baseOffset,
      nextOffset: this.nextOffset,
      isControl: batch.isControl === true,
      transaction,
      bytes,
      forms: [bytes],
      isCompacted: false
    })
    this.replicate(this.nextOffset)
  }

  #producerFieldsOf({ isControl }: NewBatch, { producerId }: SourceTransaction): ProducerFields {
    const last = this.batches.findLast((each) => each.transaction?.producerId === producerId && !each.isControl)
    const next =
      last === undefined ? 0 : batchHeader.baseSequence(last.forms[0]!, 0) + last.nextOffset - last.baseOffset
    return { producerId, producerEpoch: 0, baseSequence: isControl === true ? -1 : next }
  }

  /** Appends the batch of a Produce request. Readers see it when it is replicated. */
  accept(batch: Buffer, clientId: string): SourceBatch {
    const [bytes, baseOffset] = [Buffer.from(batch), this.nextOffset]
    batchHeader.writeInt64(bytes, baseOffset, batchHeader.AT_BASE_OFFSET)
    bytes.writeInt32BE(this.leaderEpoch, batchHeader.AT_LEADER_EPOCH)
    this.#unreplicatedOffset = this.highWatermark
    this.nextOffset += batchHeader.recordCount(bytes, 0)
    this.producers.add(bytes)
    const plain = { isControl: false, transaction: undefined, isCompacted: false }
    this.batches.push({ ...plain, baseOffset, nextOffset: this.nextOffset, clientId, bytes, forms: [bytes] })
    return this.batches.at(-1)!
  }

  replicate(endOffset: number): void {
    this.#unreplicatedOffset = endOffset >= this.nextOffset ? Infinity : Math.max(endOffset, this.highWatermark)
  }

  /** Appends the transaction's marker. */
  end(transaction: SourceTransaction, timestampMs: number): void {
    const key = Buffer.alloc(4)
    key.writeInt16BE(MARKER_TYPES[transaction.state as "aborted" | "committed"], 2)
    this.append(
      { isControl: true, timestampMs, records: [{ key, value: Buffer.alloc(MARKER_VALUE_BYTES) }] },
      transaction
    )
  }

  /** Removes a whole batch or only its records. Markers, open transactions and the last batch are never compacted. */
  compact(batch: SourceBatch, manner: "whole" | "records"): void {
    if (batch.isControl || batch.transaction?.state === "open" || batch === this.batches.at(-1)) return
    if (manner === "whole") {
      batch.isCompacted = true
      return
    }
    batch.bytes = withoutRecords(batch.bytes)
    batch.forms.push(batch.bytes)
  }

  /** Truncates the log, as after the election of a lagging leader. The offset must be the start of a batch. */
  truncate(offset: number): void {
    this.batches.splice(this.batches.findIndex(({ baseOffset }) => baseOffset === offset))
    this.nextOffset = offset
    this.producers.truncate(offset)
    this.replicate(offset)
    this.leaderEpoch++
  }

  deleteBefore(offset: number): void {
    this.startOffset = Math.max(this.startOffset, Math.min(offset, this.nextOffset))
  }

  /** Returns the first offset of each aborted transaction whose marker is at or after the offset. */
  abortedFrom(offset: number): ReadonlyArray<{ readonly producerId: number; readonly firstOffset: number }> {
    return this.batches
      .filter((each) => each.isControl && each.baseOffset >= offset && each.transaction?.state === "aborted")
      .map(({ transaction }) => ({
        producerId: transaction!.producerId,
        firstOffset: this.batches.find((each) => each.transaction === transaction)!.baseOffset
      }))
  }

  /**
   * Returns whole batches, starting with the one that contains the offset. Only the first batch may exceed `bytesMax`.
   */
  read(offset: number, bytesMax: number, endOffset: number): ReadonlyArray<Buffer> {
    const found: Array<Buffer> = []
    let bytes = 0
    for (const batch of this.present) {
      if (batch.nextOffset <= offset) continue
      bytes += batch.bytes.length
      if (batch.baseOffset >= endOffset || (found.length > 0 && bytes > bytesMax)) break
      found.push(batch.bytes)
    }
    return found
  }
}

/** Returns the empty batch that compaction leaves in order to retain a producer's state. */
const withoutRecords = (bytes: Buffer): Buffer => {
  const left = Buffer.from(bytes.subarray(0, batchHeader.BATCH_HEADER_BYTES))
  left.writeInt32BE(left.length - batchHeader.BATCH_LENGTH_OVERHEAD_BYTES, batchHeader.AT_BATCH_LENGTH)
  left.writeInt32BE(0, batchHeader.AT_RECORD_COUNT)
  batchHeader.writeCrc(left, 0)
  return left
}
