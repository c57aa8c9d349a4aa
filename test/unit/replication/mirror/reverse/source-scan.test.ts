/** Goal: a scan attributes every offset at the source exactly, or reports that it cannot. Method: scripted batches. */
import { assert, describe, it } from "vitest"
import { buildBatch, buildEmptyBatch } from "#core/records/build-batch.ts"
import { SEQUENCES } from "#core/records/batch-header.ts"
import { scanSource } from "#replication/mirror/reverse/source-scan.ts"

const FEED = 2 ** 52 + 5

/** Builds a batch of two records. It is foreign if it has no sequence number. */
const batch = (baseOffset: number, baseSequence?: number): Buffer =>
  buildBatch({
    baseOffset,
    records: Array.from({ length: 2 }, () => ({ key: null, value: null })),
    ...(baseSequence === undefined ? { producerId: 7 } : { producerId: FEED, baseSequence })
  })

/** Scans from offset 100 at the source. Foreign ranges are negative in the result. */
const scan = (batches: ReadonlyArray<Buffer>, records = 10) => {
  const { ranges, divergence } = scanSource(Buffer.concat(batches), { offset: 0, sourceOffset: 100, records }, FEED)
  return { ranges: ranges.map(({ isForeign, count }) => (isForeign ? -count : count)), divergence }
}

describe("a scan of the source", () => {
  it("finds late records between two batches of the feed", () => {
    const found = scan([batch(100, 10), batch(102), batch(104), batch(106, 12), batch(108, 14), batch(110)])
    assert.deepEqual(found, { ranges: [2, -4, 4, -2], divergence: undefined })
  })

  it("attributes removed offsets to their writer by the sequence number of the feed's next batch", () => {
    assert.deepEqual(scan([batch(120, 30)]), { ranges: [22], divergence: undefined })
    assert.deepEqual(scan([batch(120, 10)]), { ranges: [-20, 2], divergence: undefined })
    assert.deepEqual(scan([batch(120, 15)], SEQUENCES - 5), { ranges: [22], divergence: undefined })
  })

  it("treats the empty batches that a Meridian source leaves after compaction as removed offsets", () => {
    const empty = [buildEmptyBatch({ baseOffset: 100 }), buildEmptyBatch({ baseOffset: 119 })]
    assert.deepEqual(scan([...empty, batch(120, 30)]), { ranges: [22], divergence: undefined })
    assert.include(scan(empty).divergence, "removed offsets 100 to 119")
  })

  it("does not guess who wrote removed offsets", () => {
    for (const next of [batch(120, 25), batch(120)]) {
      const { ranges, divergence } = scan([batch(100, 10), next, batch(122)])
      assert.deepEqual(ranges, [2])
      assert.include(divergence, "removed offsets 102 to 119")
    }
  })

  it("reports a duplicate or an overtaking batch that a source without producer state has accepted", () => {
    for (const sequence of [8, 12])
      assert.include(scan([batch(100, sequence)]).divergence, "out of order at offset 100")
  })
})
