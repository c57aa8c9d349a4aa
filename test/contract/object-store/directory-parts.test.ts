/**
 * Parts of the directory-backed adapter that a real file system does not show at will: partial writes, refusals by
 * errno, turns. Method: the parts are given their system calls or errors.
 */
import { assert, describe, it } from "@effect/vitest"
import { reasonOf } from "#backends/object/directory/error.ts"
import { directoryCallsRunning, toObjectStoreError } from "#backends/object/directory/store.ts"
import { writeAll, type WriteOnce } from "#backends/object/directory/put.ts"
import { type ReadOnce, readAll } from "#backends/object/directory/get.ts"
import { limits } from "#core/model/limits.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import { seededRandom } from "../../support/seeded-random.ts"
import { thrownBy } from "../../support/thrown-by.ts"

const errno = (code: string): Error => Object.assign(new Error(code), { code })

/** Takes as many bytes of each call as `bytesOf` says, and keeps them. */
const partialWriter = (bytesOf: (offered: number) => number) => {
  const written: Array<Buffer> = []
  const writeOnce: WriteOnce = (_descriptor, chunks) => {
    const offered = Buffer.concat(chunks)
    const bytesWritten = bytesOf(offered.length)
    written.push(offered.subarray(0, bytesWritten))
    return bytesWritten
  }
  return { writeOnce, bytes: () => Buffer.concat(written) }
}

describe("writing all bytes", () => {
  for (let seed = 1; seed <= 20; seed++) {
    it(`goes on after partial writes, empty ones and EAGAIN (seed ${seed})`, () => {
      const random = seededRandom(seed)
      const chunks = Array.from({ length: 30 }, (_, index) => Buffer.alloc(Math.floor(random() * 50), index + 1))
      const writer = partialWriter((offered) => {
        if (random() < 0.1) throw errno("EAGAIN")
        return random() < 0.1 ? 0 : Math.min(offered, Math.floor(random() * 120))
      })
      writeAll(3, chunks, writer.writeOnce)
      assert.isTrue(Buffer.concat(chunks).equals(writer.bytes()))
    })
  }

  it("writes a large body in pieces of a fixed size, across the boundaries of its chunks", () => {
    const { directoryWriteBytes } = objectStoreLimits
    const chunks = [10, 2 * directoryWriteBytes - 10, 7].map((size, index) => Buffer.alloc(size, index + 1))
    const sizes: Array<number> = []
    const writer = partialWriter((offered) => (sizes.push(offered), offered))
    writeAll(3, chunks, writer.writeOnce)
    assert.deepStrictEqual(sizes, [directoryWriteBytes, directoryWriteBytes, 7])
    assert.isTrue(Buffer.concat(chunks).equals(writer.bytes()))
  })

  it("does not call at all for nothing", () => {
    let calls = 0
    const writeOnce: WriteOnce = () => calls++
    writeAll(3, [], writeOnce)
    writeAll(3, [Buffer.alloc(0)], writeOnce)
    assert.strictEqual(calls, 0)
  })

  it("gives up when the file takes nothing again and again", () => {
    let calls = 0
    const writeOnce: WriteOnce = () => {
      calls++
      return 0
    }
    assert.instanceOf(
      thrownBy(() => writeAll(3, [Buffer.alloc(1)], writeOnce)),
      Error
    )
    assert.strictEqual(calls, objectStoreLimits.directoryIdleWritesMax)
  })

  it("does not believe in more bytes than it gave, or fewer than none", () => {
    for (const bytesWritten of [5, -1]) {
      const writeOnce: WriteOnce = () => bytesWritten
      assert.instanceOf(
        thrownBy(() => writeAll(3, [Buffer.alloc(4)], writeOnce)),
        Error
      )
    }
  })
})

describe("reading all bytes", () => {
  const content = Buffer.from("0123456789abcdefghij")
  const readerOf =
    (most: () => number, end = content.length): ReadOnce =>
    (_descriptor, into, at, length, position) => {
      const bytesRead = Math.max(0, Math.min(most(), length, end - position))
      content.copy(into, at, position, position + bytesRead)
      return bytesRead
    }

  it("is Corrupt where the file ends before the size that it had", () => {
    for (const end of [0, 5, 12, 14]) {
      const error = thrownBy(() =>
        readAll(
          3,
          { offset: 5, length: 10 },
          Buffer.alloc(10),
          readerOf(() => 4, end)
        )
      )
      assert.strictEqual(reasonOf(error), "Corrupt", `ended at ${end}`)
    }
  })

  for (let seed = 1; seed <= 10; seed++) {
    it(`goes on after partial reads (seed ${seed})`, () => {
      const random = seededRandom(seed)
      const read = readerOf(() => 1 + Math.floor(random() * 6))
      const bytes = Buffer.alloc(15)
      readAll(3, { offset: 3, length: 15 }, bytes, read)
      assert.isTrue(bytes.equals(content.subarray(3, 18)))
    })
  }
})

describe("reasons and outcomes by errno", () => {
  const place = { operation: "put", bucket: "b", key: "k" } as const
  const cases = [
    ["ENOSPC", "StorageFull", "definite"],
    ["EDQUOT", "StorageFull", "definite"],
    ["EFBIG", "StorageFull", "definite"],
    ["EACCES", "AccessDenied", "definite"],
    ["EPERM", "AccessDenied", "definite"],
    ["EROFS", "AccessDenied", "definite"],
    ["ENAMETOOLONG", "InvalidRequest", "definite"],
    ["ENOTDIR", "InvalidRequest", "definite"],
    ["EIO", "Unavailable", "indefinite"],
    ["ESTALE", "Unavailable", "indefinite"],
    ["ETIMEDOUT", "Unavailable", "indefinite"],
    ["EMFILE", "Unavailable", "indefinite"],
    ["EXDEV", "Unavailable", "indefinite"]
  ] as const
  for (const [code, reason, outcomeWhenChanging] of cases) {
    it(`${code} is ${reason}, ${outcomeWhenChanging} once the name was asked for, and definite before`, () => {
      const after = toObjectStoreError({ ...place, changing: true, cause: errno(code) })
      assert.deepStrictEqual([after.reason, after.outcome], [reason, outcomeWhenChanging])
      const before = toObjectStoreError({ ...place, changing: false, cause: errno(code) })
      assert.deepStrictEqual([before.reason, before.outcome], [reason, "definite"])
    })
  }

  it("what has no errno is Unavailable", () => {
    for (const cause of [new Error("x"), "x", undefined, null, { code: "ENOSPC" }]) {
      assert.strictEqual(toObjectStoreError({ ...place, changing: false, cause }).reason, "Unavailable")
    }
  })
})

describe("concurrent calls", () => {
  it("are a third of libuv's threads, at least one, at most the limit", () => {
    const running = (["1", "4", "6", "9", "16", "128", "x", "", undefined] as const).map(directoryCallsRunning)
    const most = limits.directoryCallsRunning
    assert.deepStrictEqual(running, [1, 1, 2, 3, Math.min(5, most), most, 1, 1, 1])
  })
})
