/**
 * The records of one partition in one of the two clusters, by offset [pure]. It is filled from the bytes of batches.
 */
import * as batchHeader from "#core/records/batch-header.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { markerOf } from "#core/records/transaction-marker.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { Spans } from "../transactions/spans.ts"
import { decodePayload, nameText } from "../workload/payload.ts"

/** The source gets `direct`, `forwarded` and `fed` records. Meridian gets `copied`, `own` and `carried` ones. */
export type Origin = "direct" | "forwarded" | "fed" | "copied" | "own" | "carried"

export interface Entry {
  readonly offset: number
  /** The name of the record, `MARKER` or `OMITTED`. */
  readonly name: string
  readonly origin: Origin
  /** The time at which its producer sent it. */
  readonly timestampMs: number
  /** Whether the mirror has copied this entry of the source. */
  isCopied: boolean
  /**
   * True for a forwarded write that was sent before a promotion, and reached the source after the next rollback. The
   * source cannot recognize it, so it may be a duplicate of its own retry. The mirror omits it if it has a producer id.
   */
  isStale: boolean
}

export const MARKER = "a marker"
export const OMITTED = "an offset without a record"

export class Ledger {
  readonly name: string
  readonly entries: Array<Entry> = []
  readonly #spans = new Spans()

  constructor(name: string) {
    this.name = name
  }

  get endOffset(): number {
    return this.entries.length
  }

  get stableOffset(): number {
    return Math.min(this.endOffset, this.#spans.firstOpenOffset)
  }

  /** Appends a batch, and returns its entries. */
  add(batch: Buffer, origin: Origin): ReadonlyArray<Entry> {
    const [baseOffset, producerId] = [this.endOffset, batchHeader.producerId(batch, 0)]
    const isMarker = batchHeader.isControl(batch, 0)
    const cursor = new RecordCursor()
    for (cursor.open(batch, 0); cursor.next();) {
      const name = isMarker ? MARKER : nameAt(cursor)
      const timestampMs = cursor.timestamp
      this.entries.push({ offset: this.endOffset, name, origin, timestampMs, isCopied: false, isStale: false })
    }
    if (isMarker) this.#spans.addMarker(producerId, baseOffset, markerOf(batch, 0)!)
    else if (batchHeader.isTransactional(batch, 0)) {
      this.#spans.addRecords(producerId, baseOffset, this.endOffset - baseOffset)
    }
    return this.entries.slice(baseOffset)
  }

  /** Appends an offset whose record the mirror has omitted. */
  omit(): void {
    const offset = this.endOffset
    this.entries.push({ offset, name: OMITTED, origin: "copied", timestampMs: -1, isCopied: false, isStale: true })
  }

  /** Returns whether the entry is a record that a read_committed consumer gets, or may still get. */
  readonly isVisible = ({ name, offset }: Entry): boolean =>
    name !== MARKER && name !== OMITTED && this.#spans.stateAt(offset) !== "aborted"

  visible(fromOffset = 0, endOffset = this.endOffset): ReadonlyArray<Entry> {
    return this.entries.slice(fromOffset, endOffset).filter(this.isVisible)
  }
}

export const nameAt = ({ bytes, valueStart, valueEnd }: RecordCursor): string => {
  const record = valueStart < 0 ? undefined : decodePayload(bytes, valueStart, valueEnd)
  if (record === undefined) throw new CheckFailed("content", "a record is not what its producer sent")
  return nameText(record)
}
