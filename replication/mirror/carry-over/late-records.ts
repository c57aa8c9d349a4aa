/**
 * Turns late records from the source into one batch for this cluster [pure]. Each record keeps its key, value, timestamp
 * and headers, and gets two more headers that say where it came from.
 *
 * A forwarded write that arrives late is left out. Its producer got no acknowledgement, so it writes the records again in
 * this cluster, or has done so already. If the source was lost, or if no record of the promotion shows that it took a
 * hold, the write may have been acknowledged. It is then left out only if the producer's sequences show that this
 * cluster has it. The same applies to a batch that a switched producer has sent to both clusters. A retry may also
 * come later, so the log gets the sequences of the carried batches (core/log/features/offset-maps/carry-over.ts).
 */
import { type PartitionState } from "#core/log/state/log-state.ts"
import { type PromotionRecord } from "#core/log/features/ownership/topic-ownership.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildBatch, type NewRecord } from "#core/records/build-batch.ts"
import { CARRIED_EPOCH } from "#core/records/carried-batch.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { type Issuer, producerIdOfKey } from "#core/log/state/producer-id-ranges.ts"
import { sequenceAfter } from "#core/log/state/producer-states.ts"
import { findForwarded, listedAs } from "../forward/copied-sequences.ts"
import { isRetriedHere } from "../forward/switched-producers.ts"
import { hasAccepted } from "../forward/write-rules.ts"
import { mirrorLimits } from "../limits.ts"
import { clientProducerIdOf, isFedBatch, isForwardedBatch, untranslatedIdOf } from "../source/source-producer-ids.ts"
import { type LateRange } from "./late-ranges.ts"
import { type ForwardedBatch } from "#core/segment/run-summary.ts"
import { mayHaveRetried } from "#core/log/features/offset-maps/carry-over.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"

const MIRROR_HEADER = "meridian.mirror"
const SOURCE_OFFSET_HEADER = "meridian.source.offset"

export interface LateCounts {
  /** The records that are carried over. */
  readonly records: number
  /** The records that their producers have written again in this cluster. */
  readonly retried: number
  /** The other forwarded records. The log has no state that shows whether their producers wrote them again. */
  readonly unacknowledged: number
}

export interface LateBatch extends LateCounts {
  /** Undefined if there is no record to carry over. */
  readonly batch: Buffer | undefined
  /** See `CarriedRun`. */
  readonly sequences: ReadonlyArray<ForwardedBatch>
  /** The source offset after the last one that was handled. */
  readonly nextOffset: number
}

export interface Destination {
  readonly mirror: string
  readonly issuer: Issuer
  readonly promotion: Pick<PromotionRecord, "term" | "isUndrained"> | undefined
  readonly producers: PartitionState["producers"]
  /** Whether this cluster has the records of the batches that may be retried or share a producer id, by source offset. */
  readonly compared?: ReadonlyMap<number, boolean>
}

/** Takes the records of the range from committed batches, until the new batch is full. Throws RecordError. */
export const buildLateBatch = (to: Destination, batches: Buffer, range: LateRange): LateBatch => {
  const records: Array<NewRecord> = []
  const skipped = { retried: 0, unacknowledged: 0 }
  const cursor = new RecordCursor()
  /** By the position of their batch. */
  const parts = new Map<number, CarriedPart>()
  const attempts = new Set<string>()
  let [nextOffset, bytes, codec] = [range.nextOffset, 0, 0]
  batchHeader.walkBatches(batches, (at) => {
    if (batchHeader.baseOffset(batches, at) >= nextOffset) return
    const origin = originOf(to, batches, at)
    if (origin === "feed") return
    // Records keep their codec, so a batch with another one belongs to the next step.
    if (origin === "late" && records.length > 0 && batchHeader.codec(batches, at) !== codec) {
      nextOffset = batchHeader.baseOffset(batches, at)
      return
    }
    const [firstRecord, offsetDeltas] = [records.length, new Array<number>()]
    const isIdempotent = batchHeader.producerId(batches, at) >= 0 && !batchHeader.isTransactional(batches, at)
    if (isIdempotent && origin === "late") {
      const attempt = attemptKeyOf(to.issuer, batches, at)
      // The next step compares a second attempt with the first, which the log has by then.
      if (attempts.has(attempt) && firstRecord > 0) nextOffset = batchHeader.baseOffset(batches, at)
      attempts.add(attempt)
    }
    const bytesMax =
      isIdempotent && firstRecord === 0 ? mirrorLimits.mirrorCarryWholeBytes : mirrorLimits.mirrorCarryBytes
    for (cursor.open(batches, at); cursor.next() && cursor.offset < nextOffset;) {
      if (cursor.offset < range.fromOffset) continue
      if (origin !== "late") {
        skipped[origin] += 1
        continue
      }
      const record = markedRecordOf(cursor, to.mirror)
      bytes += bytesOf(record)
      if (records.length === 0) codec = batchHeader.codec(batches, at)
      if (records.length === 0 || (bytes <= bytesMax && isNear(records[0]!, record))) {
        records.push(record)
        offsetDeltas.push(cursor.offsetDelta)
      } else if (isIdempotent && firstRecord > 0) {
        // The next step takes the whole batch.
        records.length = firstRecord
        nextOffset = batchHeader.baseOffset(batches, at)
      } else nextOffset = cursor.offset
    }
    if (records.length > firstRecord)
      parts.set(at, partOf(batchHeader.baseSequence(batches, at), offsetDeltas, firstRecord))
  })
  const batch = records.length === 0 ? undefined : buildBatch({ records, codec, producerEpoch: CARRIED_EPOCH })
  return { ...skipped, records: records.length, batch, sequences: sequencesOf(to, batches, parts), nextOffset }
}

/** A direct and a forwarded attempt to write one batch have the same key. */
const attemptKeyOf = (issuer: Issuer, batches: Buffer, at: number): string => {
  const producerId = untranslatedIdOf(issuer, batchHeader.producerId(batches, at))
  return `${producerId}/${batchHeader.producerEpoch(batches, at)}/${batchHeader.baseSequence(batches, at)}`
}

/** Consecutive sequences of a late batch, and the index of their first record in the new batch. */
type CarriedPart = Pick<ForwardedBatch, "baseSequence" | "offsetCount" | "baseOffset">

/**
 * The part is less than the batch if the step splits it, or the source has compacted it. That is enough to keep a retry
 * out, because the sequencer refuses a batch of which it knows only some sequences.
 */
const partOf = (baseSequence: number, offsetDeltas: ReadonlyArray<number>, baseOffset: number): CarriedPart => ({
  baseSequence: sequenceAfter({ baseSequence, offsetCount: offsetDeltas[0]! }),
  offsetCount: offsetDeltas.findLastIndex((delta, index) => delta === offsetDeltas[0]! + index) + 1,
  baseOffset
})

const sequencesOf = (
  { issuer, promotion, producers }: Destination,
  batches: Buffer,
  parts: ReadonlyMap<number, CarriedPart>
): ReadonlyArray<ForwardedBatch> =>
  findForwarded(batches, (sourceId, at) => {
    const [listed, part] = [listedAs(issuer, promotion?.term ?? 0, sourceId), parts.get(at)]
    if (listed === undefined || part === undefined) return undefined
    const carried = { ...listed, ...part, producerEpoch: batchHeader.producerEpoch(batches, at) }
    const known = producers?.get(producerIdOfKey(listed.producerId))
    // The batch has no retry here although the state suggests one, so the sequencer must not refuse the step.
    return mayHaveRetried(known, carried) ? undefined : carried
  })

/** A batch stores each timestamp as a difference from the first one. */
const isNear = (first: NewRecord, record: NewRecord): boolean =>
  Math.abs(record.timestampMs! - first.timestampMs!) <= 2 ** 52

export const originOf = (
  { issuer, promotion, producers, compared }: Destination,
  batches: Buffer,
  at: number
): "late" | "feed" | "retried" | "unacknowledged" => {
  const scope = { clusterId: issuer.clusterId ?? "", term: promotion?.term ?? 0 }
  const sourceId = batchHeader.producerId(batches, at)
  // A feed that was ended has written some batches after its last stored position.
  if (isFedBatch(scope, sourceId, batchHeader.baseOffset(batches, at))) return "feed"
  const isHere = compared?.get(batchHeader.baseOffset(batches, at))
  if (isHere ?? isRetriedHere(issuer, producers, batches, at)) return "retried"
  if (!isForwardedBatch(issuer, batches, at, producers)) return "late"
  const producer = producers?.get(clientProducerIdOf(scope, sourceId) ?? -1)
  if (isHere ?? hasAccepted(producer, batches, at)) return "retried"
  return promotion === undefined || promotion.isUndrained === true ? "late" : "unacknowledged"
}

const markedRecordOf = (cursor: RecordCursor, mirror: string): NewRecord => ({
  key: cursor.key(),
  value: cursor.value(),
  timestampMs: cursor.timestamp,
  headers: [
    ...cursor.headers(),
    { key: MIRROR_HEADER, value: Buffer.from(mirror) },
    { key: SOURCE_OFFSET_HEADER, value: Buffer.from(String(cursor.offset)) }
  ]
})

/** An upper bound for the lengths and numbers that a record, or one of its headers, has besides its bytes. */
const FRAMING_BYTES = 32

const bytesOf = ({ key, value, headers = [] }: NewRecord): number =>
  FRAMING_BYTES +
  (key?.length ?? 0) +
  (value?.length ?? 0) +
  sumOf(headers, (header) => FRAMING_BYTES + Buffer.byteLength(header.key) + (header.value?.length ?? 0))
