/**
 * Transaction markers [pure]. A marker is a control batch with one record, which ends a producer's transaction in one
 * partition.
 *
 *     key    version i16 = 0 · type i16 (0 abort, 1 commit)
 *     value  version i16 = 0 · coordinator epoch i32
 */
import { AT_BASE_OFFSET, AT_LEADER_EPOCH } from "./batch-header.ts"
import { buildBatch } from "./build-batch.ts"
import { RecordCursor } from "./record-cursor.ts"

/** The array index is the marker's type. */
const OUTCOMES = ["aborted", "committed"] as const
const KEY_BYTES = 4
const VALUE_BYTES = 6

/** The size of a marker that `buildMarker` returns. */
export const MARKER_BYTES = 78

type Outcome = (typeof OUTCOMES)[number]

export interface NewMarker {
  readonly outcome: Outcome
  readonly producerId: number
  readonly producerEpoch: number
  readonly timestampMs: number
  readonly baseOffset?: number
}

export const buildMarker = ({ outcome, ...header }: NewMarker): Buffer =>
  buildBatch({ ...header, records: [buildMarkerRecord(outcome)], isTransactional: true, isControl: true })

/** The coordinator epoch is 0, because the log fences a deposed sequencer before it writes anything. */
export const buildMarkerRecord = (outcome: Outcome): { readonly key: Buffer; readonly value: Buffer } => {
  const key = Buffer.alloc(KEY_BYTES)
  key.writeInt16BE(OUTCOMES.indexOf(outcome), 2)
  return { key, value: Buffer.alloc(VALUE_BYTES) }
}

/**
 * Returns the outcome of the control batch at `at`, or undefined if it is another kind of control batch or is empty.
 */
export const markerOf = (batches: Buffer, at: number): Outcome | undefined => {
  const cursor = new RecordCursor()
  cursor.open(batches, at)
  if (!cursor.next() || cursor.keyEnd - cursor.keyStart < KEY_BYTES) return undefined
  return OUTCOMES[cursor.bytes.readInt16BE(cursor.keyStart + 2)]
}

/** The batches that one transaction has in one partition. */
export interface SequenceRange {
  /** The epoch of the batches. The marker has the next epoch if the end of the transaction bumped it. */
  readonly producerEpoch: number
  readonly firstSequence: number
  readonly lastSequence: number
}

/**
 * Stores in a marker which batches it ends, so that they can be found without the commit log. The range replaces
 * the base offset and the leader epoch, which the CRC does not cover, and which are overwritten when the marker is
 * read.
 *
 *     base offset   producer epoch i32 · first sequence i32
 *     leader epoch  last sequence i32, or -1 if the transaction has no records in the partition
 */
export const writeSequenceRange = (marker: Buffer, range: SequenceRange | undefined): void => {
  marker.writeInt32BE(range?.producerEpoch ?? 0, AT_BASE_OFFSET)
  marker.writeInt32BE(range?.firstSequence ?? 0, AT_FIRST_SEQUENCE)
  marker.writeInt32BE(range?.lastSequence ?? -1, AT_LEADER_EPOCH)
}

/** Reads the range of the marker at `at` in a pack. Markers in other segments have their offsets instead. */
export const sequenceRangeOf = (pack: Buffer, at: number): SequenceRange | undefined => {
  const lastSequence = pack.readInt32BE(at + AT_LEADER_EPOCH)
  if (lastSequence < 0) return undefined
  const producerEpoch = pack.readInt32BE(at + AT_BASE_OFFSET)
  return { producerEpoch, firstSequence: pack.readInt32BE(at + AT_FIRST_SEQUENCE), lastSequence }
}

const AT_FIRST_SEQUENCE = AT_BASE_OFFSET + 4
