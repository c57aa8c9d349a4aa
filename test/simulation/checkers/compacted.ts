/**
 * Compares fetches of compacted topics with a model, which consists of all records ever appended and Kafka's rules.
 *
 * A fetched record must be the one that was written at its offset. A record may be missing only if it is older than the
 * minimum compaction lag, and is either superseded by a later record with its key or an expired tombstone. Only a
 * committed record supersedes another one. An aborted record may be removed at any time, and a marker only after all
 * records of its transaction.
 */
import * as batchHeader from "#core/records/batch-header.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { markerOf } from "#core/records/transaction-marker.ts"
import { checkMarker } from "../transactions/read-committed.ts"
import { type Spans } from "../transactions/spans.ts"
import { CheckFailed } from "../engine/check-failed.ts"

export interface KeyedRecord {
  readonly key: string
  /** Null for a tombstone. */
  readonly value: string | null
  readonly timestampMs: number
}

export const KEYED_PREFIX = "keyed-"
export const isKeyed = (topic: string): boolean => topic.startsWith(KEYED_PREFIX)

/** The uncertainty of an agent's estimate of the database's time. */
const DOUBT_MS = 1_000

export class KeyedLog {
  /** By offset. A marker has no record. */
  readonly #records: Array<(KeyedRecord & { readonly committedAtMs: number }) | undefined> = []
  readonly #offsetsByKey = new Map<string, Array<number>>()
  readonly #spans: Spans
  /** The offsets of the markers that a reader has found to be removed. */
  readonly removedMarkers = new Set<number>()
  readonly #configs: ReadonlyMap<string, string>
  readonly #nowMs: () => number

  constructor(configs: ReadonlyMap<string, string>, spans: Spans, nowMs: () => number) {
    this.#spans = spans
    this.#configs = configs
    this.#nowMs = nowMs
  }

  /** Appends the record at the cursor. `appendTimeMs` is set if the topic uses `LogAppendTime`. */
  add(cursor: RecordCursor, appendTimeMs: number | undefined): void {
    const record = recordAt(cursor)
    this.#offsetsByKey.set(record.key, [...(this.#offsetsByKey.get(record.key) ?? []), this.#records.length])
    this.#records.push({ ...record, timestampMs: appendTimeMs ?? record.timestampMs, committedAtMs: this.#nowMs() })
  }

  /** Returns undefined for a tombstone or a marker. */
  valueAt(offset: number): string | undefined {
    return this.#records[offset]?.value ?? undefined
  }

  addMarker(): void {
    this.#records.push(undefined)
  }

  /** Returns the offset of the key's latest committed record, or -1 if it has none. */
  #latestOf(key: string): number {
    return this.#offsetsByKey.get(key)!.findLast((offset) => this.#spans.stateAt(offset) === "committed") ?? -1
  }

  /** Returns the offsets that remain after a complete compaction. The last record stays, even if it is a tombstone. */
  survivors(logStartOffset: number): ReadonlyArray<number> {
    const lastOffset = this.#records.length - 1
    return Array.from(this.#offsetsByKey.keys(), (key) => this.#latestOf(key))
      .filter((offset) => offset >= logStartOffset && (this.#records[offset]!.value !== null || offset === lastOffset))
      .sort((one, other) => one - other)
  }

  /** Checks a fetch response. Returns the offsets of its records, and the offset of the next fetch. */
  fetched(
    { fetchOffset, records }: { readonly fetchOffset: number; readonly records: Buffer },
    facts: { readonly partition: string; readonly agent: string; readonly logStartOffset: number }
  ): { readonly offsets: ReadonlyArray<number>; readonly nextOffset: number } {
    const offsets: Array<number> = []
    const cursor = new RecordCursor()
    let nextOffset = fetchOffset
    const skipTo = (offset: number): void => {
      if (offset < nextOffset)
        throw new CheckFailed("offsets", "offsets of a compacted topic go back", { ...facts, offset })
      for (; nextOffset < offset; nextOffset++)
        if (nextOffset >= facts.logStartOffset) this.#checkGone(nextOffset, offsets, facts)
    }
    batchHeader.walkBatches(records, (at) => {
      if (batchHeader.computeCrc(records, at) !== batchHeader.crc(records, at)) {
        throw new CheckFailed("content", "a compacted batch has a wrong CRC", facts)
      }
      // A control batch without a producer takes the place of an empty batch that ends the response. Its offset must be gone.
      const isEndMarker =
        batchHeader.producerId(records, at) === -1 && at + batchHeader.batchBytes(records, at) === records.length
      if (!isEndMarker && batchHeader.isControl(records, at) && markerOf(records, at) !== undefined) {
        skipTo(batchHeader.baseOffset(records, at))
        checkMarker(this.#spans, records, at, facts)
        nextOffset++
      }
      cursor.open(records, at)
      while (!batchHeader.isControl(records, at) && cursor.next()) {
        if (cursor.offset < fetchOffset) continue
        skipTo(cursor.offset)
        const [found, log] = [recordAt(cursor), this.#records[nextOffset]]
        if (found.key !== log?.key || found.value !== log.value || found.timestampMs !== log.timestampMs) {
          throw new CheckFailed("compacted", "a record is not what was written", { ...facts, nextOffset, found, log })
        }
        offsets.push(nextOffset++)
      }
      skipTo(batchHeader.nextOffset(records, at))
    })
    return { offsets, nextOffset }
  }

  /**
   * Checks that compaction was allowed to remove this offset. `found` has the offsets of the earlier records in the
   * same response.
   */
  #checkGone(offset: number, found: ReadonlyArray<number>, facts: object): void {
    const record = this.#records[offset]
    const fail = (why: string): never => {
      throw new CheckFailed("compacted", why, { ...facts, offset, record, nowMs: this.#nowMs() })
    }
    if (record === undefined) {
      const { span } = this.#spans.markers.get(offset)!
      const isNeeded = span !== undefined && found.some((each) => this.#spans.spanAt(each) === span)
      if (isNeeded) fail("a marker is removed before the records of its transaction")
      return void this.removedMarkers.add(offset)
    }
    const state = this.#spans.stateAt(offset)
    if (state === "open") fail("a record of an open transaction is removed")
    if (state === "aborted") return
    const isYounger = (sinceMs: number, config: string): boolean =>
      this.#nowMs() - sinceMs < Number(this.#configs.get(config)) - DOUBT_MS
    if (isYounger(record.timestampMs, "min.compaction.lag.ms")) fail("a record is removed before its lag is over")
    if (this.#latestOf(record.key) !== offset) return
    if (record.value !== null) fail("the latest value of a key is removed")
    if (offset === this.#records.length - 1) fail("the record at the last offset is removed")
    if (isYounger(record.committedAtMs, "delete.retention.ms")) fail("a tombstone is removed before its time")
  }
}

const recordAt = (cursor: RecordCursor): KeyedRecord => ({
  key: String(cursor.key()),
  value: cursor.value()?.toString() ?? null,
  timestampMs: cursor.timestamp
})
