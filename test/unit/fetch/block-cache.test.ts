/**
 * Goal: the cache never holds more than its capacity, and what goes first is what was not used for longest.
 * Method: blocks that are only sizes.
 */
import { assert, describe, it } from "vitest"
import { BlockCache, type Cacheable } from "#core/fetch/cache/block-cache.ts"

const block = (byteLength: number) => ({ bytes: Buffer.alloc(0), byteLength })
const filled = (capacityBytes: number, ...sizes: ReadonlyArray<number>) => {
  const cache = new BlockCache<Cacheable>(capacityBytes)
  sizes.forEach((size, index) => cache.put(`k${index}`, block(size)))
  return cache
}

describe("block cache", () => {
  it("evicts the least recently used blocks first", () => {
    const cache = filled(100, 40, 40)
    assert.isDefined(cache.use("k0"))
    cache.put("k2", block(40))
    assert.isUndefined(cache.use("k1"))
    assert.isDefined(cache.use("k0"))
    assert.isDefined(cache.use("k2"))
    assert.strictEqual(cache.counters.evictions, 1)
  })

  it("evicts as many as the new block needs", () => {
    const cache = filled(100, 30, 30, 30)
    cache.put("big", block(95))
    assert.strictEqual(cache.heldBytes, 95)
  })

  it("does not keep a block that is larger than itself, nor lose others for it", () => {
    const cache = filled(100, 60)
    cache.put("big", block(101))
    assert.isUndefined(cache.use("big"))
    assert.isDefined(cache.use("k0"))
  })

  it("keeps remote blocks in a quarter of its bytes, or one, and own blocks in all of them", () => {
    const cache = filled(100, 10)
    for (let index = 0; index < 5; index++) cache.put(`g${index}`, block(10), "remote")
    assert.strictEqual(cache.heldBytes, 10 + 20)
    assert.deepStrictEqual(
      ["g0", "g1", "g2", "g3", "g4"].map((key) => cache.has(key)),
      [false, false, false, true, true]
    )
    cache.put("large", block(60), "remote")
    assert.strictEqual(cache.heldBytes, 10 + 60)
    assert.isTrue(cache.has("k0"))
    cache.put("k1", block(90))
    assert.deepStrictEqual([cache.has("k0"), cache.has("large"), cache.has("k1")], [false, false, true])
    assert.strictEqual(cache.heldBytes, 90)
  })

  it("evicts what was not used for longest, own or remote block", () => {
    const cache = filled(100, 40, 40)
    cache.put("g0", block(20), "remote")
    cache.use("k0")
    cache.put("k2", block(20))
    assert.deepStrictEqual([cache.has("k0"), cache.has("k1"), cache.has("g0")], [true, false, true])
    cache.put("k3", block(50))
    assert.deepStrictEqual([cache.has("k0"), cache.has("g0"), cache.has("k2")], [false, false, true])
  })

  it("counts what a block takes besides its bytes, while it is held", () => {
    const cache = new BlockCache<Cacheable>(100)
    const [first, second] = [block(40), block(40)]
    cache.put("k0", first)
    cache.put("k1", second)
    cache.grew("k1", second, 15)
    assert.strictEqual(cache.heldBytes, 95)
    cache.grew("k1", first, 15)
    assert.strictEqual(cache.heldBytes, 95)
    cache.grew("k1", second, 15)
    assert.isFalse(cache.has("k0"))
    assert.strictEqual(cache.heldBytes, 70)
    cache.delete("k1")
    assert.strictEqual(cache.heldBytes, 0)
  })

  it("evicts blocks for running reads", () => {
    const cache = filled(100, 40, 40)
    cache.reserve(50)
    assert.isUndefined(cache.use("k0"))
    assert.isAtMost(cache.heldBytes + cache.reservedBytes, 100)
    cache.release(50)
    cache.put("k2", block(50))
    assert.isDefined(cache.use("k1"))
    assert.strictEqual(cache.heldBytes, 90)
  })

  it("counts a block that replaces another once", () => {
    const cache = filled(100, 40)
    cache.put("k0", block(50))
    assert.strictEqual(cache.heldBytes, 50)
    cache.delete("k0")
    cache.delete("k0")
    assert.strictEqual(cache.heldBytes, 0)
  })

  it("takes a release of what was not reserved for a defect", () => {
    assert.throws(() => filled(100).release(1))
  })
})
