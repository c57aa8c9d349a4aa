import { assert, describe, it } from "@effect/vitest"
import { ChunkCursor } from "#backends/chunk-cursor.ts"

const cursorOf = (...texts: ReadonlyArray<string>) => new ChunkCursor(texts.map((text) => Buffer.from(text)))

describe("ChunkCursor", () => {
  it("returns every byte once, in full slices that have no empty view", () => {
    for (let size = 1; size <= 10; size++) {
      const cursor = cursorOf("", "abc", "", "", "d", "efghi", "")
      for (let at = 0; at < 9; at += size) {
        const expected = "abcdefghi".slice(at, at + size)
        const views = cursor.peek(size).map(String)
        assert.equal(views.join(""), expected)
        assert.notInclude(views, "")
        assert.equal(cursor.skip(size), expected.length)
      }
      assert.deepEqual([cursor.bytesLeft, cursor.peek(size), cursor.skip(size)], [0, [], 0])
    }
  })

  it("continues in the middle of a slice after a short write", () => {
    const cursor = cursorOf("abc", "def")
    assert.deepEqual(cursor.peek(5).map(String), ["abc", "de"])
    cursor.skip(2)
    assert.deepEqual(cursor.peek(3).map(String), ["c", "de"])
  })

  it("appends views of the chunks' own memory to a given slice", () => {
    const chunk = Buffer.from("abc")
    const slice = [Buffer.from("first")]
    new ChunkCursor([chunk]).peek(2, slice)
    chunk.fill("x")
    assert.deepEqual(slice.map(String), ["first", "xx"])
  })
})
