/**
 * One history of the log, with the record at each offset. A restore creates two histories with a common prefix
 * (rebuilt.ts). Unlike truth.ts, this model checks nothing.
 */
import { type BatchResult } from "#core/log/format/batch-result.ts"
import { type LogEffect } from "#core/log/format/effect.ts"
import { type Pack, type RunsInlined } from "#core/log/features/inline/format.ts"
import { applyRow, createLogState } from "#core/log/state/log-state.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { isCarriedBatch } from "#core/records/carried-batch.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { markerOf } from "#core/records/transaction-marker.ts"
import { Spans } from "../transactions/spans.ts"
import { decodePayload } from "../workload/payload.ts"
import { isKeyed } from "./compacted.ts"
import { References } from "./references.ts"
import { type CommitEffect } from "#core/log/features/segments/format.ts"

export interface Content {
  /** Set only in compacted topics. */
  readonly key: string | undefined
  /** Null for a tombstone. A generated payload is reduced to its producer and number, without the attempt. */
  readonly value: string | null
}

export interface Written extends Content {
  readonly seq: number
  readonly segmentKey: string
  /** Whether a mirror wrote the record, at the offset that it has at the source. */
  readonly isCopy: boolean
  /** True if a carry-over has appended the record. */
  readonly isCarried: boolean
}

/** A producer's batch in a committed segment. */
export interface CommittedBatch {
  readonly topicId: string
  readonly partition: number
  readonly seq: number
  readonly segmentKey: string
  readonly result: BatchResult
  /** The offset after its last record, if the log has accepted it. */
  readonly nextOffset: number
  /** Whether the log checked its sequence. */
  readonly isSequenced: boolean
  readonly isTransactional: boolean
  /** True if a carry-over has appended the batch. */
  readonly isCarried: boolean
  readonly records: ReadonlyArray<Content>
  /** The batch without its header, which no copy changes. */
  readonly recordBytes: Buffer
}

export const textOf = ({ key, value }: Content): string => `${key} ${value}`

export const contentAt = (cursor: RecordCursor, hasKeys: boolean): Content => {
  if (hasKeys) return { key: String(cursor.key()), value: cursor.value()?.toString() ?? null }
  const name = decodePayload(cursor.bytes, cursor.valueStart, cursor.valueEnd)
  return { key: undefined, value: `${name?.producer}:${name?.number}` }
}

/** An inline commit has this prefix and its seq in place of a segment key. */
export const INLINE = "inline/"

export class Timeline {
  readonly state = createLogState(0)
  readonly references = new References()
  /** The records of each partition, keyed as in `recordsOf`. */
  readonly records = new Map<string, Map<number, Written>>()
  /** All batches in commit order, including those that the log has rejected. */
  readonly batches: Array<CommittedBatch> = []
  readonly deletedTopicIds = new Set<string>()
  readonly #packs: Array<Pack> = []
  readonly #spans = new Map<string, Spans>()
  readonly #bodyOf: (key: string) => Buffer

  constructor(bodyOf: (key: string) => Buffer, rows: ReadonlyArray<LogRow>) {
    this.#bodyOf = bodyOf
    for (const row of rows) this.append(row)
  }

  /** Returns the records of a partition by offset, in ascending order. */
  recordsOf(topicId: string, partition: number): Map<number, Written> {
    const key = `${topicId}/${partition}`
    if (!this.records.has(key)) this.records.set(key, new Map())
    return this.records.get(key)!
  }

  /** The transactions of a partition, except those that begin in copied runs. */
  spansOf(topicId: string, partition: number): Spans {
    const key = `${topicId}/${partition}`
    if (!this.#spans.has(key)) this.#spans.set(key, new Spans())
    return this.#spans.get(key)!
  }

  /** Returns the effects of the row. */
  append(row: LogRow): ReadonlyArray<LogEffect> {
    // A row that was trimmed may be delivered once more.
    if (row.seq <= this.state.seq) return []
    const { effects } = applyRow(this.state, row)
    for (const effect of effects) {
      this.references.applied(effect, row.seq)
      if (effect.kind === "segment-committed") this.#commit(effect, segmentKey(effect))
      if (effect.kind === "inline-committed") this.#commit(effect, `${INLINE}${row.seq}`)
      if (effect.kind === "topic-deleted") this.deletedTopicIds.add(effect.topicId)
      if (effect.kind === "runs-packed") this.#packs.push(effect.pack)
      if (effect.kind === "runs-inlined") this.#addMarkers(effect)
    }
    return effects
  }

  /** Returns the key of the segment or the pack that has the record, or undefined if only the log has it. */
  objectKeyOf({ segmentKey: key }: Pick<Written, "segmentKey">): string | undefined {
    return key.startsWith(INLINE) ? this.packKeyOf(Number(key.slice(INLINE.length))) : key
  }

  /** Returns the key of the pack that has the inline runs of an entry, or undefined if they are not packed yet. */
  packKeyOf(seq: number): string | undefined {
    const pack = this.#packs.find(({ throughSeq }) => throughSeq >= seq)
    return pack && segmentKey(pack)
  }

  #addMarkers({ bytes, runs }: RunsInlined): void {
    const markers = Buffer.from(bytes)
    for (const { topicId, partition, baseOffset, byteOffset, copied } of runs) {
      // Such a run is a range of skipped offsets.
      if (copied !== undefined) continue
      const producerId = batchHeader.producerId(markers, byteOffset)
      this.spansOf(topicId, partition).addMarker(producerId, baseOffset, markerOf(markers, byteOffset)!)
    }
  }

  #commit(effect: CommitEffect, key: string): void {
    const isInline = effect.kind === "inline-committed"
    const [{ seq }, cursor] = [this.state, new RecordCursor()]
    for (const { topicId, partition, baseOffset, byteOffset, byteLength, batches, excluded, copied } of effect.runs) {
      const isCopy = copied !== undefined
      const topic = this.state.storedTopicById(topicId)
      if (baseOffset < 0 && (isCopy || topic === undefined)) continue
      const bytes = (isInline ? Buffer.from(effect.bytes) : this.#bodyOf(key)).subarray(
        byteOffset,
        byteOffset + byteLength
      )
      const hasKeys = isKeyed(topic?.name ?? "")
      const records = this.recordsOf(topicId, partition)
      const spans = this.spansOf(topicId, partition)
      spans.hasCopies ||= isCopy
      let number = -1
      let nextOffset = baseOffset
      batchHeader.walkBatches(bytes, (at) => {
        // An inline commit does not store its refused batches.
        do number++
        while (isInline && excluded.some(({ index }) => index === number))
        const result = excluded.find(({ index }) => index === number)?.result ?? "accepted"
        const { producerId, offsetCount } = batches[number] ?? {}
        if (batchHeader.isControl(bytes, at)) {
          if (!isCopy && result === "accepted") spans.addMarker(producerId!, nextOffset++, markerOf(bytes, at)!)
          return
        }
        const isTransactional = !isCopy && batchHeader.isTransactional(bytes, at)
        if (isTransactional && result === "accepted")
          spans.addRecords(batchHeader.producerId(bytes, at), nextOffset, offsetCount!)
        const isCarried = isCarriedBatch(bytes, at)
        const contents: Array<Content> = []
        for (cursor.open(bytes, at); cursor.next();) {
          const content = contentAt(cursor, hasKeys)
          contents.push(content)
          if (result !== "accepted") continue
          const offset = isCopy ? cursor.offset : nextOffset++
          if (offset >= baseOffset) records.set(offset, { ...content, seq, segmentKey: key, isCopy, isCarried })
        }
        if (isCopy) return
        const isSequenced = batches[number]!.producerId >= 0
        const batch = batchHeader.splitBatches(bytes.subarray(at))[0]!
        this.batches.push({
          seq,
          topicId,
          partition,
          segmentKey: key,
          result,
          nextOffset,
          isSequenced,
          isTransactional,
          isCarried,
          records: contents,
          recordBytes: batch.subarray(batchHeader.BATCH_HEADER_BYTES)
        })
      })
    }
  }
}
