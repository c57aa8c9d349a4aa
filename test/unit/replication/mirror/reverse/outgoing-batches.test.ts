/**
 * Goal: the feed sends exactly the committed records, with sequence numbers that do not depend on how batches are cut.
 * Method: stored batches are converted, and the results are parsed again.
 */
import { assert, describe, it } from "vitest"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildBatch, buildEmptyBatch, type NewBatch } from "#core/records/build-batch.ts"
import { CODEC_GZIP, CODEC_NONE } from "#core/records/codec-id.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { buildMarker } from "#core/records/transaction-marker.ts"
import { committedIn } from "#replication/mirror/reverse/committed-reads.ts"
import { feedLimits } from "#replication/mirror/reverse/limits.ts"
import { buildOutgoing } from "#replication/mirror/reverse/outgoing-batches.ts"
import { type FeedPosition } from "#core/log/features/feeds/feed-progress.ts"
import { type AbortedTransaction } from "#core/log/state/transaction-log.ts"

const PRODUCER_ID = 2 ** 52 + 5
const START = { offset: 10, sourceOffset: 100, records: 0 }

/** Builds a batch whose records have their offsets as keys. */
const stored = (baseOffset: number, count: number, fields: Partial<NewBatch> = {}, valueBytes = 3): Buffer => {
  const records = Array.from({ length: count }, (_, index) => ({
    key: Buffer.from(String(baseOffset + index)),
    value: index === 1 ? null : Buffer.alloc(valueBytes, index),
    headers: [{ key: "h", value: Buffer.from([baseOffset]) }],
    timestampMs: 1_700_000_000_000 - 1_000 * baseOffset + index
  }))
  return buildBatch({
    baseOffset,
    leaderEpoch: 0,
    producerId: 3,
    producerEpoch: 4,
    baseSequence: 9,
    records,
    ...fields
  })
}

const marker = (baseOffset: number, outcome: "committed" | "aborted", producerId = 3): Buffer =>
  buildMarker({ baseOffset, outcome, producerId, producerEpoch: 0, timestampMs: 0 })

const convert = (
  records: ReadonlyArray<Buffer>,
  { from = START, batchBytesMax = Infinity, aborted = [] } = {} as {
    from?: FeedPosition
    batchBytesMax?: number
    aborted?: ReadonlyArray<AbortedTransaction>
  }
) => {
  const read = committedIn({ errorCode: 0, records: [Buffer.concat(records)], aborted }, from.offset)
  const outgoing = buildOutgoing(read, from, { producerId: PRODUCER_ID, batchBytesMax })
  const batches = outgoing.flatMap(({ bytes }) => bytes ?? [])
  let sequence = from.records
  for (const batch of batches) {
    assert.equal(batchHeader.crc(batch, 0), batchHeader.computeCrc(batch, 0))
    assert.deepEqual(
      [batchHeader.baseOffset, batchHeader.producerId, batchHeader.producerEpoch, batchHeader.baseSequence].map(
        (field) => field(batch, 0)
      ),
      [0, PRODUCER_ID, 0, sequence % batchHeader.SEQUENCES]
    )
    assert.equal(batchHeader.attributes(batch, 0), batchHeader.codec(batch, 0))
    assert.equal(batchHeader.lastOffsetDelta(batch, 0), batchHeader.recordCount(batch, 0) - 1)
    sequence += batchHeader.recordCount(batch, 0)
  }
  return { read, batches, to: outgoing.at(-1)?.to, jumps: outgoing.flatMap(({ jumps }) => jumps) }
}

const contentsOf = (batches: ReadonlyArray<Buffer>) =>
  batches.flatMap((batch) => {
    const [cursor, records] = [new RecordCursor(), new Array<object>()]
    for (cursor.open(batch, 0, { timestamps: "own" }); cursor.next();) {
      const [key, timestamp] = [String(cursor.key()), cursor.exactTimestamp()]
      records.push({ key, value: cursor.value(), headers: cursor.headers(), timestamp })
    }
    return records
  })

const manyOf = (count: number, fields: Partial<NewBatch> = {}): Array<Buffer> =>
  Array.from({ length: count }, (_, index) => stored(10 + 2 * index, 2, fields))

describe("the batches of the reverse feed", () => {
  it("keep their records' bytes, and lose the transactional and LogAppendTime flags", () => {
    const input = [
      stored(10, 3, { codec: CODEC_GZIP, isTransactional: true }),
      stored(13, 2, { timestampType: "append" })
    ]
    const before = Buffer.concat(input)
    const { batches, to, jumps } = convert(input)
    const recordsIn = (batch: Buffer): Buffer => batch.subarray(batchHeader.BATCH_HEADER_BYTES)
    assert.deepEqual(batches.map(recordsIn), input.map(recordsIn))
    assert.deepEqual([to, jumps], [{ offset: 15, sourceOffset: 105, records: 5 }, []])
    assert.deepEqual(Buffer.concat(input), before)
  })

  it("omit markers and aborted records, and report a jump after each run of them", () => {
    const transactional = (producerId: number) => ({ isTransactional: true, producerId })
    const input = [
      stored(10, 2, transactional(3)),
      stored(12, 2, transactional(8)),
      marker(14, "aborted"),
      marker(15, "committed", 8),
      stored(16, 1, transactional(3)),
      marker(17, "committed")
    ]
    const aborted = [{ producerId: 3, firstOffset: 4, lastOffset: 14 }] as Array<AbortedTransaction>
    const { batches, to, jumps, read } = convert(input, { aborted })
    assert.deepEqual(contentsOf(batches), contentsOf([input[1]!, input[4]!]))
    assert.deepEqual([to, read.gapOffset], [{ offset: 18, sourceOffset: 103, records: 3 }, Infinity])
    assert.deepEqual(jumps.map(Object.values), [
      [12, 100],
      [16, 102],
      [18, 103]
    ])
  })

  it.for([CODEC_NONE, CODEC_GZIP])("join a backlog of small batches with codec %i", (codec) => {
    assert.lengthOf(convert(manyOf(feedLimits.batchesInFlight, { codec })).batches, feedLimits.batchesInFlight)
    const input = manyOf(100, { codec })
    const { batches } = convert(input)
    assert.deepEqual([batches.length, batchHeader.codec(batches[0]!, 0)], [1, codec])
    assert.deepEqual(contentsOf(batches), contentsOf(input))
    assert.equal(batchHeader.maxTimestamp(batches[0]!, 0), batchHeader.maxTimestamp(input[0]!, 0))
  })

  it("keep missing timestamps and timestamps in nanoseconds exactly when they are joined", () => {
    const input = manyOf(6)
    input[1]!.writeBigInt64BE(1_700_000_000_123_456_789n, batchHeader.AT_BASE_TIMESTAMP)
    input[3] = buildBatch({ baseOffset: 16, records: Array.from({ length: 2 }, () => ({ key: null, value: null })) })
    const { batches } = convert(input)
    assert.deepEqual([batches.length, contentsOf(batches)], [1, contentsOf(input)])
    assert.equal(batches[0]!.readBigInt64BE(batchHeader.AT_MAX_TIMESTAMP), 1_700_000_000_123_456_790n)
  })

  it("are split down to single records for a source with a lower size limit", () => {
    const input = [stored(10, 8, {}, 100), stored(18, 1, {}, 1_000)]
    const { batches } = convert(input, { batchBytesMax: 350 })
    assert.deepEqual(contentsOf(batches), contentsOf(input))
    assert.deepEqual(
      batches.map(({ length }) => length <= 350),
      [true, true, true, true, false]
    )
  })

  it("continue in the middle of a batch that another agent has split, and wrap their sequence numbers around", () => {
    const input = [stored(10, 4), stored(14, 2)]
    const { batches, to } = convert(input, {
      from: { offset: 11, sourceOffset: 7, records: batchHeader.SEQUENCES - 2 }
    })
    assert.deepEqual(contentsOf(batches), contentsOf(input).slice(1))
    assert.deepEqual([batchHeader.baseSequence(batches[1]!, 0), to?.records], [1, batchHeader.SEQUENCES + 3])
  })

  it("close the gaps in and between batches", () => {
    const records = [0, 3].map((offsetDelta) => ({ key: Buffer.from([offsetDelta]), value: null, offsetDelta }))
    const input = [stored(10, 1), buildBatch({ baseOffset: 11, records }), buildEmptyBatch({ baseOffset: 19 })]
    const { batches, jumps, read } = convert(input)
    assert.deepEqual(contentsOf(batches), contentsOf(input))
    assert.deepEqual(
      [jumps.map(Object.values), read.gapOffset],
      [
        [
          [14, 102],
          [20, 103]
        ],
        11
      ]
    )
  })

  it("have a limited number of jumps for each read", () => {
    const pairs = Array.from({ length: feedLimits.jumpsPerRead + 5 }, (_, index) => 10 + 2 * index)
    const { jumps, to } = convert(pairs.flatMap((offset) => [stored(offset, 1), marker(offset + 1, "committed")]))
    assert.deepEqual([jumps.length, to?.records], [feedLimits.jumpsPerRead, feedLimits.jumpsPerRead])
  })
})
