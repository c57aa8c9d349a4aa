/**
 * Goal: the cleaner keeps what Kafka's keeps, changes nothing of a record that stays, and writes the same bytes for ever.
 * Method: hand-made batches and those of Java's classes; whole passes are in replication/rewrite/compaction/compaction.slow.test.ts.
 */
import { createHash } from "node:crypto"
import { assert, describe, it } from "vitest"
import {
  abortedByProducer,
  type CleaningRules,
  KeyMapper,
  RunCleaner
} from "#replication/rewrite/compaction/cleaner/cleaner.ts"
import { KeyMap } from "#replication/rewrite/compaction/cleaner/key-map.ts"
import { withMarkerHorizon } from "#replication/rewrite/compaction/cleaner/rewrite-batch.ts"
import { UnmarkedRecords } from "#replication/rewrite/compaction/cleaner/unmarked-records.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildMarker } from "#core/records/transaction-marker.ts"
import { CODEC_GZIP, CODEC_LZ4, CODEC_NONE, CODEC_SNAPPY, CODEC_ZSTD } from "#core/records/codec-id.ts"
import { RecordError } from "#core/records/record-error.ts"
import { buildBatch, type NewBatch } from "#core/records/build-batch.ts"
import { javaBatches, printRecords } from "../../../../records/golden-batches.ts"

const HORIZON_MS = 1_800_000_000_000

/** "a=1 b= =2": a value, a tombstone, a record without a key. A record's timestamp is 1,000 + its offset. */
const batchOf = (baseOffset: number, text: string, more: Partial<NewBatch> = {}): Buffer =>
  buildBatch({
    baseOffset,
    records: text.split(" ").map((pair, index) => {
      const [key = null, value = null] = pair.split("=").map((part) => (part === "" ? null : Buffer.from(part)))
      return { key, value, timestampMs: 1_000 + baseOffset + index }
    }),
    ...more
  })

const clean = (
  batches: ReadonlyArray<Buffer>,
  { keysMax = 10_000, seed = "12345678", ...asked }: Partial<CleaningRules> & { keysMax?: number; seed?: string } = {}
): Array<Buffer> => {
  const { dirtyOffset = 0, aborted = new Map() } = asked
  const keys = new KeyMap({ fromOffset: dirtyOffset, keysMax, seed: Buffer.from(seed) })
  const mapper = new KeyMapper(keys, asked.endOffset ?? Infinity)
  for (const batch of batches) mapper.add(batch, aborted)
  const rules = { keys, startOffset: 0, dirtyOffset, aborted, expiredMs: 0, deleteHorizonMs: HORIZON_MS, ...asked }
  const cleaner = new RunCleaner({ ...rules, endOffset: mapper.endOffset })
  for (const batch of batches) cleaner.add(batch)
  const run = Buffer.concat(cleaner.finish())
  const cleaned: Array<Buffer> = []
  batchHeader.walkBatches(run, (at, length) => {
    assert.strictEqual(batchHeader.crc(run, at), batchHeader.computeCrc(run, at))
    cleaned.push(run.subarray(at, at + length))
  })
  return cleaned
}

const offsetsOf = (batches: ReadonlyArray<Buffer>): Array<number> =>
  batches.flatMap((batch) => printRecords(batch).map(([offset]) => offset))

describe("the cleaner", () => {
  it("keeps the latest record of each key at its offset, and none without a key", () => {
    assert.deepStrictEqual(offsetsOf(clean([batchOf(0, "a=1 b=1 =1"), batchOf(3, "a=2 c=1 a=3")])), [1, 4, 5])
  })

  it("leaves a batch that loses nothing as the client wrote it", () => {
    const batch = batchOf(0, "a=1 b=1", { codec: CODEC_ZSTD })
    assert.deepStrictEqual(clean([batch]), [batch])
  })

  it("keeps a batch's envelope, and gives it the largest timestamp of what is left", () => {
    const producer = { producerId: 7, producerEpoch: 2, baseSequence: 40 }
    const [batch] = clean([batchOf(10, "a=1 b=1 c=1", producer), batchOf(13, "a=2 c=2")])
    const { baseOffset, lastOffsetDelta, producerId, producerEpoch, baseSequence, maxTimestamp } = batchHeader
    const fields = [baseOffset, lastOffsetDelta, producerId, producerEpoch, baseSequence, maxTimestamp]
    assert.deepStrictEqual(
      fields.map((field) => field(batch!, 0)),
      [10, 2, 7, 2, 40, 1_011]
    )
  })

  it("ends a run where it ended, with an empty batch if need be", () => {
    const [kept, empty, ...rest] = clean([batchOf(0, "a=1"), batchOf(1, "=1"), batchOf(2, "=1 =2")])
    assert.deepStrictEqual([offsetsOf([kept!, empty!]), rest], [[0], []])
    assert.deepStrictEqual([batchHeader.baseOffset(empty!, 0), batchHeader.lastOffsetDelta(empty!, 0)], [2, 1])
    assert.strictEqual(batchHeader.maxTimestamp(empty!, 0), -1)
    assert.strictEqual(batchHeader.maxTimestamp(clean([batchOf(0, "=1")])[0]!, 0), 0)
  })

  it("removes a tombstone only in a later pass, and when its horizon has passed", () => {
    const first = clean([batchOf(0, "a=1 a= b=1")], { expiredMs: Infinity })
    assert.deepStrictEqual(offsetsOf(first), [1, 2])
    const later = { dirtyOffset: 3, deleteHorizonMs: HORIZON_MS + 5 }
    assert.deepStrictEqual(clean(first, { ...later, expiredMs: HORIZON_MS - 1 }), first)
    assert.deepStrictEqual(offsetsOf(clean(first, { ...later, expiredMs: HORIZON_MS })), [2])
  })

  it("does not believe the horizon of a dirty batch", () => {
    const written = clean([batchOf(0, "a=")], { deleteHorizonMs: 5 })
    const [batch] = clean(written, { expiredMs: 10 })
    assert.deepStrictEqual([offsetsOf([batch!]), batchHeader.baseTimestamp(batch!, 0)], [[0], HORIZON_MS])
  })

  it("keeps the tombstones behind a map that was full within their batch", () => {
    const first = clean([batchOf(0, "b=1"), batchOf(1, "a= b=")], { dirtyOffset: 1, keysMax: 1 })
    assert.deepStrictEqual(offsetsOf(first), [0, 1, 2])
    assert.deepStrictEqual(offsetsOf(clean(first, { dirtyOffset: 2, expiredMs: HORIZON_MS })), [2])
  })

  it("drops aborted records, which replace nothing, and keeps markers", () => {
    const ofProducer = { producerId: 7, isTransactional: true }
    const marker = buildMarker({ outcome: "aborted", producerEpoch: 0, baseOffset: 2, producerId: 7, timestampMs: 1 })
    const batches = [
      batchOf(0, "a=1", ofProducer),
      batchOf(1, "a=2", ofProducer),
      marker,
      batchOf(3, "b=1", ofProducer)
    ]
    const aborted = abortedByProducer([{ producerId: 7, firstOffset: 1, lastOffset: 2 }])
    assert.deepStrictEqual(offsetsOf(clean(batches, { aborted })), [0, 2, 3])
  })

  it("changes nothing of the records of Java's batches, whatever their codec", () => {
    let rewritten = 0
    for (const { batch, records, name } of javaBatches) {
      if (batchHeader.isControl(batch, 0)) continue
      const kept = records.filter(
        ([, , key], index) => key !== null && records.findLastIndex((r) => r[2] === key) === index
      )
      const [cleaned] = clean([batch], { dirtyOffset: batchHeader.baseOffset(batch, 0) })
      assert.deepStrictEqual(printRecords(cleaned!), kept, name)
      if (!cleaned!.equals(batch) && kept.length > 0) rewritten += 1
    }
    assert.isAbove(rewritten, 4)
  })

  it("keeps a batch's codec, unless it saves nothing", () => {
    const codecAfter = (value: string, codec: number): number =>
      batchHeader.codec(clean([batchOf(0, `a=1 a=${value}`, { codec })])[0]!, 0)
    for (const codec of [CODEC_GZIP, CODEC_SNAPPY, CODEC_LZ4, CODEC_ZSTD]) {
      assert.strictEqual(codecAfter("x".repeat(200), codec), codec)
    }
    assert.strictEqual(codecAfter("x", CODEC_GZIP), CODEC_NONE)
    assert.strictEqual(codecAfter("x".repeat(200), CODEC_NONE), CODEC_NONE)
  })

  it("refuses a batch that it cannot read", () => {
    assert.throws(() => clean([batchOf(0, "a=1", { codec: CODEC_GZIP }).fill(7, 64)]), RecordError)
  })

  it("writes the bytes of format level 7, whatever the seed", () => {
    const pairs = Array.from({ length: 900 }, (_, index) => `k${(index * index) % 331}=${"v".repeat(index % 40)}`)
    const batches = [0, 300, 600].map((at) => batchOf(at, pairs.slice(at, at + 300).join(" "), { codec: CODEC_GZIP }))
    for (const seed of ["12345678", "abcdefgh"]) {
      const digest = createHash("sha256").update(Buffer.concat(clean(batches, { seed, keysMax: 150 })))
      assert.strictEqual(digest.digest("hex").slice(0, 32), "d1fc50a861a1f3d7592ca9efa11ed80a")
    }
  })
})

describe("the key map", () => {
  it("tells keys apart that differ in one bit or in length, until it is full", () => {
    const keys = Array.from({ length: 40 }, (_, length) =>
      Array.from({ length: length * 8 + 1 }, (_zero, bit) => {
        const key = Buffer.alloc(length)
        if (bit < length * 8) key[bit >> 3] = 1 << (bit & 7)
        return key
      })
    ).flat()
    const fromOffset = 2 ** 40
    const map = new KeyMap({ fromOffset, keysMax: keys.length, seed: Buffer.alloc(8) })
    for (const [index, key] of keys.entries()) assert.isTrue(map.put(key, 0, key.length, fromOffset + index))
    const other = Buffer.from("other")
    assert.isFalse(map.put(other, 0, 5, fromOffset + keys.length))
    assert.strictEqual(map.latestOffset(other, 0, 5), -1)
    for (const [index, key] of keys.entries())
      assert.strictEqual(map.latestOffset(key, 0, key.length), fromOffset + index)
  })

  it("is full where offsets lie too far apart for it", () => {
    const map = new KeyMap({ fromOffset: 5, keysMax: 9, seed: Buffer.alloc(8) })
    const key = Buffer.from("a")
    assert.isTrue(map.put(key, 0, 1, 2 ** 32 + 3))
    assert.isFalse(map.put(key, 0, 1, 2 ** 32 + 4))
    assert.strictEqual(map.latestOffset(key, 0, 1), 2 ** 32 + 3)
  })
})

describe("the cleaner with transactions", () => {
  const markerAt = (baseOffset: number): Buffer =>
    buildMarker({ outcome: "committed", producerEpoch: 1, baseOffset, producerId: 7, timestampMs: 5_000 })
  const cleanMarkers = (batches: ReadonlyArray<Buffer>, rules: Partial<CleaningRules> = {}): Array<Buffer> => {
    const unmarked = new UnmarkedRecords()
    unmarked.continueFrom(new Map())
    return clean(batches, { markers: { horizonMs: HORIZON_MS, unmarked }, expiredMs: 10_000, ...rules })
  }

  it("keeps a marker's timestamp and contents when it sets the delete horizon", () => {
    const [marker] = cleanMarkers([markerAt(0)])
    assert.strictEqual(batchHeader.baseTimestamp(marker!, 0), HORIZON_MS)
    assert.deepStrictEqual(printRecords(marker!), printRecords(markerAt(0)))
  })

  it("ignores the delete horizon that a mirror's source gave to a marker", () => {
    const record = batchOf(0, "a=1", { producerId: 7, isTransactional: true })
    const [first, second] = [1, 2].map((offset) => withMarkerHorizon(markerAt(offset), 6_000))
    assert.deepStrictEqual(cleanMarkers([record, first!, second!]), [
      record,
      markerAt(1),
      withMarkerHorizon(markerAt(2), HORIZON_MS)
    ])
  })

  it("writes the same bytes as every earlier release with this level", () => {
    const expired = withMarkerHorizon(markerAt(1), 6_000)
    const [stamped, header] = cleanMarkers([markerAt(0), expired], { dirtyOffset: 2 })
    assert.deepStrictEqual([batchHeader.attributes(header!, 0), batchHeader.producerId(header!, 0)], [0, -1])
    const digest = createHash("sha256").update(stamped!).update(header!)
    assert.strictEqual(digest.digest("hex").slice(0, 32), "1686e3aa0efc80b72d10e7759da30cdd")
  })
})
