/**
 * Goal: decompression reuses memory, returns no byte of an earlier batch, and does not keep memory that it has stopped
 * using. Method: identities of buffers, and damaged inputs that are decompressed over different earlier contents.
 */
import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import { assert, describe, it } from "vitest"
import { CODEC_BY_NAME, CODEC_LZ4, CODEC_SNAPPY } from "#core/records/codec-id.ts"
import { compress, decompress, decompressToScratch } from "#core/records/compression.ts"
import { crc32c, crc32cSliced } from "#core/records/crc32c.ts"
import { recordLimits } from "#core/records/limits.ts"
import { RecordError } from "#core/records/record-error.ts"
import { until } from "../../support/until.ts"

const BYTES_MAX = 64 * 1024 * 1024
const TEXT = Buffer.from(`${"a".repeat(40)} one, two, three, ${"xyz".repeat(20)}, one, two, three, and four`)

const inSharedMemory = (bytes: Buffer): Buffer =>
  Buffer.from(new SharedArrayBuffer(bytes.length + 8), 3, bytes.length).fill(bytes)

describe.each(["gzip", "snappy", "lz4", "zstd"] as const)("with %s", (name) => {
  const codec = CODEC_BY_NAME[name]
  const packed = compress(codec, TEXT)

  it("the next batch reuses the scratch buffer, and does not change what `decompress` has returned", () => {
    const kept = decompress(codec, packed, BYTES_MAX)
    const first = decompressToScratch(codec, packed, BYTES_MAX)
    const second = decompressToScratch(codec, compress(codec, Buffer.from("other")), BYTES_MAX)
    assert.strictEqual(second.buffer, first.buffer)
    assert.deepEqual([second.toString(), kept], ["other", TEXT])
  })

  it("the result of a damaged input does not depend on the earlier contents of the scratch buffer", () => {
    const scratch = decompressToScratch(codec, compress(codec, Buffer.alloc(1_000)), BYTES_MAX)
    const decompressOver = (stale: number, input: Buffer): string => {
      scratch.fill(stale)
      try {
        return decompressToScratch(codec, input, scratch.length).toString("hex")
      } catch (error) {
        if (error instanceof RecordError) return error.reason
        throw error
      }
    }
    for (const [at, byte] of packed.entries()) {
      for (const mask of [0x01, 0x14, 0x80]) {
        const input = Buffer.from(packed).fill(byte ^ mask, at, at + 1)
        assert.strictEqual(decompressOver(0x11, input), decompressOver(0x22, input), input.toString("hex"))
      }
    }
  })

  it("inputs may be views of shared memory", () => {
    assert.deepEqual(decompress(codec, inSharedMemory(compress(codec, inSharedMemory(TEXT))), BYTES_MAX), TEXT)
  })
})

it("computes the CRC of a view of shared memory", () => {
  const bytes = Buffer.alloc(5_000, TEXT)
  assert.strictEqual(crc32c(inSharedMemory(bytes)), crc32cSliced(bytes))
})

it("repeats patterns that are shorter and longer than a word", () => {
  for (const codec of [CODEC_LZ4, CODEC_SNAPPY]) {
    for (let period = 1; period <= 20; period++) {
      const plain = Buffer.alloc(100 + period, "abcdefghijklmnopqrst".slice(0, period))
      assert.deepEqual(decompress(codec, compress(codec, plain), BYTES_MAX), plain)
    }
  }
})

it("discards the scratch buffer after a huge batch", () => {
  const plain = Buffer.alloc(recordLimits.scratchBytesMax + 1)
  assert.isTrue(decompressToScratch(CODEC_LZ4, compress(CODEC_LZ4, plain), BYTES_MAX).equals(plain))
  assert.isBelow(decompressToScratch(CODEC_LZ4, compress(CODEC_LZ4, TEXT), BYTES_MAX).buffer.byteLength, 1_000)
})

it("lets the garbage collector free the scratch buffer of an idle thread", async () => {
  setFlagsFromString("--expose-gc")
  const collect = runInNewContext("gc") as () => void
  let isFreed = false
  const registry = new FinalizationRegistry(() => (isFreed = true))
  registry.register(decompressToScratch(CODEC_LZ4, compress(CODEC_LZ4, TEXT), BYTES_MAX).buffer, undefined, registry)
  await until("the scratch buffer to be freed", () => (collect(), isFreed))
  assert.isFalse(registry.unregister(registry))
})
