/**
 * Goal: the kept gzip and zstd streams return what Node's public functions return, and no input affects a later one.
 * Method: one decoder gets valid, truncated and damaged inputs in turns, and is compared with `decompressOnce`.
 */
import zlib from "node:zlib"
import { afterEach, assert, describe, it, vi } from "vitest"
import { ScratchBuffer } from "#core/records/scratch-buffer.ts"
import { decompressOnce, ZlibDecoder } from "#core/records/zlib-decoder.ts"
import { zstdFrameBytes } from "#core/records/zstd-frame.ts"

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

  it("writes into the scratch buffer, which needs a private API of Node", () => {
    const scratch = new ScratchBuffer()
    const plain = new ZlibDecoder(format).decompress(packed, scratch, BYTES_MAX)
    assert.deepEqual(plain, TEXT)
    assert.strictEqual(plain.buffer, scratch.bytes.buffer)
  })

  it("returns outputs that end at or next to the end of a step", () => {
    const decoder = new ZlibDecoder(format)
    for (const length of [16_383, 16_384, 16_385, 32_768, 131_072]) {
      const plain = Buffer.alloc(length, TEXT)
      assert.isTrue(decoder.decompress(COMPRESS[format](plain), new ScratchBuffer(), length).equals(plain), `${length}`)
    }
  })

  it("agrees with Node's public functions on truncated and damaged inputs, and decodes the next input correctly", () => {
    const [decoder, scratch] = [new ZlibDecoder(format), new ScratchBuffer()]
    const twice = Buffer.concat([packed, packed])
    const cuts = Array.from({ length: twice.length + 1 }, (_, length) => twice.subarray(0, length))
    const changes = Array.from(packed, (byte, at) => Buffer.from(packed).fill(byte ^ 0x21, at, at + 1))
    for (const input of [...cuts, ...changes]) {
      assert.strictEqual(
        outcomeOf(() => decoder.decompress(input, scratch, BYTES_MAX)),
        outcomeOf(() => decompressOnce(format, input, BYTES_MAX)),
        input.toString("hex")
      )
      assert.deepEqual(decoder.decompress(packed, scratch, BYTES_MAX), TEXT)
    }
  })

  it("stops a bomb at the limit, and decodes the next input correctly", () => {
    const [decoder, scratch] = [new ZlibDecoder(format), new ScratchBuffer()]
    const bomb = COMPRESS[format](Buffer.alloc(BYTES_MAX))
    assert.throws(() => decoder.decompress(bomb, scratch, 100_000), "more than 100000 bytes")
    assert.isAtMost(scratch.capacity, 100_000 + 16_384)
    assert.deepEqual(decoder.decompress(packed, scratch, BYTES_MAX), TEXT)
  })

  it("uses the public functions if the stream has no private handle", () => {
    const open = format === "gzip" ? "createGunzip" : "createZstdDecompress"
    const stream = Object.assign(zlib[open](), { _writeState: undefined })
    vi.spyOn(zlib, open).mockReturnValue(stream)
    const scratch = new ScratchBuffer()
    assert.deepEqual(new ZlibDecoder(format).decompress(packed, scratch, BYTES_MAX), TEXT)
    assert.strictEqual(scratch.capacity, 0)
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
  const decompress = (input: Buffer): Buffer =>
    new ZlibDecoder("zstd").decompress(input, new ScratchBuffer(), BYTES_MAX)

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
