/**
 * Goal: gzip and zstd return the whole output within the limit, and leave no garbage for a usual batch.
 * Method: outputs around the size of Node's chunks, bombs, and every cut of several zstd frames.
 */
import zlib from "node:zlib"
import { afterEach, assert, describe, it, vi } from "vitest"
import { ScratchBuffer } from "#core/records/scratch-buffer.ts"
import { decompressZlib, zstdFrameBytes } from "#core/records/zlib-decoder.ts"

const BYTES_MAX = 1_000_000
const COMPRESS = { gzip: zlib.gzipSync, zstd: zlib.zstdCompressSync } as const
const TEXT = Buffer.from("one, two, three, one, two, three, and four")

const outcomeOf = (decompress: () => Buffer): string => {
  try {
    return decompress().toString("hex")
  } catch {
    return "rejected"
  }
}

afterEach(() => void vi.restoreAllMocks())

describe.each(["gzip", "zstd"] as const)("the %s decoder", (format) => {
  const packed = COMPRESS[format](TEXT)

  it("moves a small output to the scratch buffer, and frees Node's chunk", () => {
    const call = vi.spyOn(zlib, format === "gzip" ? "gunzipSync" : "zstdDecompressSync")
    const scratch = new ScratchBuffer()
    const plain = decompressZlib(format, packed, scratch, BYTES_MAX)
    assert.deepEqual(plain, TEXT)
    assert.strictEqual(plain.buffer, scratch.bytes.buffer)
    assert.isTrue(call.mock.results[0]!.value.buffer.detached)
  })

  it("returns outputs that end at or next to the end of a chunk", () => {
    const chunkBytes = Buffer.poolSize + 1_024
    for (const length of [0, chunkBytes - 1, chunkBytes, chunkBytes + 1, 2 * chunkBytes]) {
      const plain = Buffer.alloc(length, TEXT)
      assert.isTrue(
        decompressZlib(format, COMPRESS[format](plain), new ScratchBuffer(), length).equals(plain),
        `${length}`
      )
    }
  })

  it("stops a bomb at the limit", () => {
    const bomb = COMPRESS[format](Buffer.alloc(BYTES_MAX))
    assert.throws(() => decompressZlib(format, bomb, new ScratchBuffer(), 100_000), "more than 100000 bytes")
  })
})

it("finds the end of a whole zstd frame, with each kind of header and block", () => {
  const { ZSTD_c_checksumFlag: checksum, ZSTD_c_contentSizeFlag: contentSize } = zlib.constants
  for (const plain of [Buffer.alloc(0), TEXT, Buffer.alloc(300, TEXT), Buffer.alloc(300_000)]) {
    for (const params of [{}, { [checksum]: 1 }, { [contentSize]: 0 }]) {
      const frame = zlib.zstdCompressSync(plain, { params })
      const inputs = [frame, frame.subarray(0, -1), Buffer.concat([frame, Buffer.alloc(1)]), frame.subarray(1)]
      assert.deepEqual(
        inputs.map(zstdFrameBytes),
        [frame.length, undefined, frame.length, undefined],
        frame.toString("hex")
      )
    }
  }
})

describe("several zstd frames", () => {
  const plain = zlib.zstdCompressSync(TEXT)
  const skippable = Buffer.from("5f2a4d1803000000010203", "hex")
  const checked = zlib.zstdCompressSync(TEXT, { params: { [zlib.constants.ZSTD_c_checksumFlag]: 1 } })
  const frames = Buffer.concat([plain, skippable, checked])
  const decompress = (input: Buffer): Buffer => decompressZlib("zstd", input, new ScratchBuffer(), BYTES_MAX)

  it("are all decoded, except for skippable frames", () => {
    assert.deepEqual(decompress(frames), Buffer.concat([TEXT, TEXT]))
  })

  it("are rejected unless the last one is complete, even if Node accepts them", () => {
    vi.spyOn(zlib, "zstdDecompressSync").mockReturnValue(TEXT)
    const lengths = Array.from(frames, (_, at) => at + 1)
    const accepted = lengths.filter((length) => outcomeOf(() => decompress(frames.subarray(0, length))) !== "rejected")
    assert.deepEqual(accepted, [plain.length, plain.length + skippable.length, frames.length])
    // An encoder that is flushed but not closed writes whole blocks, and marks none as the last.
    const flushed = Buffer.from("28b52ffd005808000078", "hex")
    assert.throws(() => decompress(flushed), "no complete frame at byte 0")
  })
})
