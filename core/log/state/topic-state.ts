/** The read-only views of a topic and its partitions in the log state [pure]. */
import { type RunRef } from "../format/run-ref.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type ProducerTable } from "./producer-table.ts"
import { type TransactionView } from "./transaction-log.ts"
import { type RewrittenRange } from "./generations.ts"
import { configsField } from "../format/resource.ts"
import { number, record, text, uuid, type ValueOf } from "#core/log/format/field.ts"

export interface PartitionState {
  readonly topic: TopicState
  readonly partition: number
  /**
   * Records below this offset are deleted, even if their bytes still exist. It only moves forward, and never beyond the
   * high watermark.
   */
  readonly logStartOffset: number
  /** The total size of all runs, starting with the run that contains the log start. */
  readonly sizeBytes: number
  /**
   * Returns the byte position of an offset: the total size of all runs before the run that contains it. The offset must
   * be between residentOffset and highWatermark, inclusive, and its position does not change while it is in that range.
   * The positions of older offsets are in index pages, and increase when a rewrite saves bytes.
   */
  readonly bytePositionOf: (offset: number) => number
  readonly logStartPosition: number
  /** The byte position of the high watermark, which is the total number of bytes ever written. */
  readonly writtenBytes: number
  /** The offset after the last committed record. It equals the log end offset, and never decreases. */
  readonly highWatermark: number
  /** The number of transaction markers after the last record. Markers that a mirror has copied are not counted. */
  readonly trailingMarkers: number
  /**
   * The first offset of the in-memory runs, or the high watermark if there are none. Older runs are in index pages. It
   * advances as entries are applied, so read it again after every await.
   */
  readonly residentOffset: number
  /** The offset ranges below `residentOffset` that have been rewritten. The array is replaced, never modified. */
  readonly rewrittenRanges: ReadonlyArray<RewrittenRange>
  /** The number of runs in memory. */
  readonly runCount: number
  /** Returns the in-memory run at an index below `runCount`. Runs are in offset order. */
  readonly run: (index: number) => RunRef
  /** Returns the index of the run that contains the offset (residentOffset <= offset < highWatermark). */
  readonly runIndexOf: (offset: number) => number
  /** The seq of the entry that committed the last in-memory run, or 0 if there is none. */
  readonly lastSeq: number
  /** No entry after this seq has committed an inline run to the partition. */
  readonly lastInlineSeq: number
  /** Returns the number of in-memory runs that were committed by entries up to this seq. */
  readonly countThrough: (seq: number) => number
  /** Returns an idempotent producer's next sequence, or undefined if no batch was accepted from it in this epoch. */
  readonly expectedSequence: (producerId: number, producerEpoch: number) => number | undefined
  /** The states of the partition's idempotent producers, or undefined if there are none. */
  readonly producers: Pick<ProducerTable, "capture" | "entries" | "get"> | undefined
  /** The open and aborted transactions that have records here, or undefined if there are none. */
  readonly transactions: TransactionView | undefined
}

/** What a topic is created with. */
export const createdField = record({
  topicId: uuid("topic id"),
  name: text("topic name"),
  createdAtMs: number("topic's creation time"),
  configs: configsField,
  partitions: number("partitions")
})
export type NewTopic = ValueOf<typeof createdField>

export interface TopicState {
  readonly topicId: Uuid
  readonly name: string
  readonly createdAtMs: number
  readonly configs: ReadonlyMap<string, string>
  readonly partitions: ReadonlyArray<PartitionState>
}

/** Returns the first offset of the in-memory runs that were committed after this seq, or else the high watermark. */
export const firstOffsetAfter = (partition: PartitionState, seq: number): number => {
  const count = partition.countThrough(seq)
  return count < partition.runCount ? partition.run(count).baseOffset : partition.highWatermark
}
