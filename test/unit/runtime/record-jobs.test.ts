/** Goal: stored and fetched batches run on the main thread only if they are really cheap, and no job is unbounded. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { onTestFinished } from "vitest"
import { KiB, MiB } from "#core/model/byte-units.ts"
import { inlineWorkers, Workers } from "#core/ports/workers.ts"
import { compareWithBatch } from "#core/produce/retries/original-records.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { CODEC_GZIP, CODEC_LZ4, CODEC_SNAPPY, CODEC_ZSTD } from "#core/records/codec-id.ts"
import { eachRecordInSlices } from "#core/records/record-slices.ts"
import { timestampLookupJob } from "#core/records/timestamp-lookup.ts"
import { runRecordJob } from "#core/runtime/record-jobs.ts"
import { buildOutgoing } from "#replication/mirror/reverse/outgoing-batches.ts"
import { changeLimits } from "../../support/limits.ts"

const batchOf = (valueBytes: number, codec = CODEC_GZIP, baseOffset = 0): Buffer =>
  buildBatch({ codec, baseOffset, records: [{ key: null, value: Buffer.alloc(valueBytes), timestampMs: 7 }] })

/** Returns the result, and the number of jobs that went to a worker thread. */
const counted = <A, E>(effect: Effect.Effect<A, E>) => {
  let jobs = 0
  const workers: Workers = { start: inlineWorkers.start, run: (job, input) => (jobs++, inlineWorkers.run(job, input)) }
  return Effect.map(Effect.provideService(effect, Workers, workers), (result) => [result, jobs])
}

describe("a job that reads records", () => {
  it.effect.each([CODEC_GZIP, CODEC_SNAPPY, CODEC_LZ4, CODEC_ZSTD])(
    "leaves the main thread if a small batch of codec %d expands far",
    (codec) =>
      Effect.gen(function* () {
        const lookUp = (batch: Buffer) =>
          counted(runRecordJob(timestampLookupJob, { batch, fromOffset: 0 }, batch.length))
        assert.deepStrictEqual(yield* lookUp(batchOf(KiB, codec)), [{ offset: 0, timestampMs: 7 }, 0])
        assert.deepStrictEqual(yield* lookUp(batchOf(MiB, codec)), [{ offset: 0, timestampMs: 7 }, 1])
      })
  )

  it.effect("counts all batches that it decompresses", () =>
    Effect.gen(function* () {
      const batch = batchOf(200 * KiB)
      const compared = compareWithBatch(batch, 0, { batch, comparesTimestamps: true })
      assert.deepStrictEqual(yield* counted(compared), ["whole", 1])
    })
  )

  it("is replaced by slices where a mirror compares records, with a pause after each large batch", () => {
    const visited: Array<number> = []
    const batches = [0, 1, 2].map((offset) => batchOf(MiB, CODEC_ZSTD, offset))
    const slices = eachRecordInSlices(batches, ({ offset }) => visited.push(offset))
    assert.deepStrictEqual(
      Array.from(slices, () => visited.length),
      [1, 2, 3]
    )
  })

  it("ends a read of the reverse feed at the limit on conversion, without skipping the rest", () => {
    onTestFinished(changeLimits({ conversionBytesMax: 25 * KiB }))
    const batches = Array.from({ length: 8 }, (_, offset) => batchOf(10 * KiB, CODEC_GZIP, offset))
    const from = { offset: 0, sourceOffset: 0, records: 0 }
    const outgoing = buildOutgoing({ batches, nextOffset: 8 }, from, { producerId: 1, batchBytesMax: MiB })
    assert.deepStrictEqual(outgoing.at(-1)!.to, { offset: 3, sourceOffset: 3, records: 3 })
  })
})
