/**
 * Goal: a copy that starts within a batch can be merged with the gap before it.
 * Method: the source's log starts at offset 6, within a batch of the offsets 4 to 7. The output is checked as readers check it.
 */
import { assert, describe, it } from "@effect/vitest"
import { isRunValid } from "#core/fetch/run-bytes.ts"
import { type RunRef } from "#core/log/state/log-state.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildMarker } from "#core/records/transaction-marker.ts"
import { buildBatch, buildEmptyBatch } from "#core/records/build-batch.ts"
import { CODEC_GZIP } from "#core/records/codec-id.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { SEGMENT_HEADER_BYTES } from "#core/segment/segment-format.ts"
import { OutputBuilder } from "#replication/rewrite/output-builder.ts"
import { idOf, TOPIC } from "../../log/log-builders.ts"

const PIECE = { topicId: TOPIC, partition: 0, generation: 1, baseOffset: 0, nextOffset: 9, inputBytes: 0, position: 0 }
const GAP = buildEmptyBatch({ baseOffset: 5 })

const recordOf = (offset: number) => ({ key: null, value: Buffer.from(`v${offset}`), timestampMs: 100 - offset })
const straddling = (codec = 0): Buffer =>
  buildBatch({ baseOffset: 4, records: [4, 5, 6, 7].map(recordOf), codec, producerId: 1, baseSequence: 20 })
const LAST = buildBatch({ baseOffset: 8, records: [recordOf(8)] })

const merged = (...inputs: ReadonlyArray<Buffer>): ReadonlyArray<Buffer> => {
  const builder = new OutputBuilder({ createdAtMs: 1 }, { segmentId: idOf("segment", 1), pieces: [PIECE] })
  for (const input of inputs) builder.add(input)
  builder.endPiece()
  const { chunks, written } = builder.seal(1)
  const run = { ...PIECE, ...written.runs[0]!, excluded: [], isCopied: true } as never as RunRef
  const bytes = Buffer.concat(chunks).subarray(SEGMENT_HEADER_BYTES, SEGMENT_HEADER_BYTES + run.byteLength)
  assert.isTrue(isRunValid(bytes, run))
  const batches: Array<Buffer> = []
  batchHeader.walkBatches(bytes, (at, length) => void batches.push(bytes.subarray(at, at + length)))
  return batches
}

describe("an output with a copy that starts within a batch", () => {
  it.each([
    ["an empty batch", GAP, 0],
    [
      "an abort marker",
      buildMarker({ outcome: "aborted", producerEpoch: 0, baseOffset: 5, producerId: 2, timestampMs: -1 }),
      CODEC_GZIP
    ]
  ])("keeps %s before it, and the records from its start on", (_name, gap, codec) => {
    const [first, trimmed, last] = merged(gap, straddling(codec), LAST)
    assert.deepEqual([first, last], [gap, LAST])
    const records: Array<string> = []
    const cursor = new RecordCursor()
    for (cursor.open(trimmed!); cursor.next();)
      records.push(`${cursor.offset} ${String(cursor.value())} ${cursor.timestamp}`)
    assert.deepEqual(records, ["6 v6 94", "7 v7 93"])
    assert.strictEqual(batchHeader.baseSequence(trimmed!, 0), 22)
    assert.strictEqual(batchHeader.maxTimestamp(trimmed!, 0), 94)
    assert.strictEqual(batchHeader.crc(trimmed!, 0), batchHeader.computeCrc(trimmed!, 0))
  })

  it("makes the same bytes of runs that are added together", () => {
    assert.deepEqual(merged(Buffer.concat([GAP, straddling(), LAST])), merged(GAP, straddling(), LAST))
  })

  it("leaves the batch unchanged at the start of a piece", () => {
    assert.deepEqual(merged(straddling(), LAST), [straddling(), LAST])
  })

  it("refuses a batch that has no new offset", () => {
    assert.throws(() => merged(straddling(), straddling()), /in the order of their offsets/)
  })
})
