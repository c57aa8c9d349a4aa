/** Checks the reference counts of pooled buffers, and compares the allocator with a model of its pages. */
import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import { assert, it, onTestFinished, vi } from "vitest"
import { BufferPool, bufferPool, FreeExtents, isShared } from "#core/model/memory/buffer-pool.ts"
import { KiB, MiB } from "#core/model/byte-units.ts"
import { copyChunks, copyInto } from "#core/model/memory/copy-bytes.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { seededRandom } from "../../support/seeded-random.ts"
import { testSeed } from "../../support/random-runs.ts"
import { until } from "../../support/until.ts"

it("reuses memory only after the last reference to any view is released", () => {
  const pool = new BufferPool()
  const first = pool.allocate(20 * KiB)
  const release = pool.hold([first.subarray(5, 9), Buffer.alloc(1)])
  pool.release(first)
  assert.equal(pool.pinnedBytesOf(first.subarray(5, 9)), 20 * KiB)
  assert.notEqual(pool.allocate(20 * KiB).byteOffset, first.byteOffset)
  release()
  release()
  assert.equal(pool.allocate(20 * KiB).byteOffset, first.byteOffset)
  assert.deepEqual([pool.counters.allocatedBytes, pool.residentBytes], [40 * KiB, 40 * KiB])
})

it("rejects a released buffer even after its memory has been reused, and poisons it in the test mode", () => {
  const pool = Object.assign(new BufferPool(), { isPoisoning: true })
  const released = pool.allocate(3).fill(1)
  pool.release(released)
  assert.deepEqual([...released], [0xdb, 0xdb, 0xdb])
  pool.allocate(3)
  assert.throws(() => pool.retain(released.subarray(1)), /after its last release/)
  assert.throws(() => pool.release(released), /after its last release/)
})

it("reports a checksum or a copy of released bytes to the watcher", () => {
  const onUseAfterRelease = vi.fn()
  bufferPool.watcher = { onUseAfterRelease }
  onTestFinished(() => void (bufferPool.watcher = undefined))
  const released = bufferPool.allocate(3)
  bufferPool.release(released)
  assert.throws(() => crc32c(released), /after its last release/)
  assert.throws(() => copyChunks([released]), /after its last release/)
  assert.throws(() => copyInto(released, 0, Buffer.of(1)), /after its last release/)
  assert.lengthOf(onUseAfterRelease.mock.calls, 3)
})

it("returns ordinary buffers for small sizes and when it is full, and grows if its limit is raised", () => {
  const pool = new BufferPool()
  const buffers = [1 * KiB, 127 * MiB, 2 * MiB].map((bytes) => pool.allocate(bytes))
  assert.deepEqual([...buffers.map(isShared), pool.counters.overflows], [false, true, false, 1])
  pool.bytesMax *= 2
  assert(isShared(pool.allocate(2 * MiB)))
})

it("reclaims a forgotten buffer when no view of it is left, and not before", async () => {
  setFlagsFromString("--expose-gc")
  const collect = runInNewContext("gc") as () => void
  const pool = new BufferPool()
  const view = pool.allocate(16 * KiB).subarray(1)
  pool.allocate(32 * KiB)
  await until("the garbage collector", () => (collect(), pool.counters.leaks > 0))
  assert.deepEqual([pool.counters.leaks, pool.counters.allocatedBytes], [1, pool.pinnedBytesOf(view)])
  assert.isAbove(pool.counters.leakedBytes, 0)
})

it("always allocates the lowest free range that fits", () => {
  const random = seededRandom(testSeed())
  const extents = new FreeExtents(64)
  const pages = Array<string>(64).fill(".")
  const taken: Array<[start: number, size: number]> = []
  for (let step = 0; step < 2_000; step++) {
    const size = 1 + Math.floor(random() * 9)
    const start = extents.take(size)
    assert.equal(start ?? -1, pages.join("").indexOf(".".repeat(size)))
    if (start !== undefined) {
      pages.fill("x", start, start + size)
      taken.push([start, size])
    }
    while (taken.length > 0 && random() < 0.47) {
      const [from, count] = taken.splice(Math.floor(random() * taken.length), 1)[0]!
      extents.put(from, count)
      pages.fill(".", from, from + count)
    }
  }
})

it("copies short, long and empty chunks, and refuses to write past the target", () => {
  const chunks = [Buffer.from("abc"), Buffer.alloc(0), Buffer.alloc(1_001, "defg"), Buffer.from("h")]
  assert(copyChunks(chunks, (bytes) => Buffer.from(new SharedArrayBuffer(bytes))).equals(Buffer.concat(chunks)))
  assert.throws(() => copyInto(Buffer.alloc(1_000), 0, chunks[2]!), /must have room/)
})
