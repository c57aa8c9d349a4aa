/** Goal: repeated user text has a limited size, stays distinct, and cannot control a terminal. Method: hostile names. */
import { assert, it } from "vitest"
import { limits } from "#core/model/limits.ts"
import { escapeInvisible, truncate } from "#core/model/text/user-text.ts"

it("leaves a name that fits unchanged, including the longest topic name", () => {
  for (const name of ["", "t".repeat(limits.topicNameLengthMax), "ü".repeat(limits.shownNameBytesMax / 2)]) {
    assert.strictEqual(truncate(name), name)
  }
})

it.each(["x", "ü", "€", "😀"])(
  "limits a name made of %s in bytes, at a character boundary, and only once",
  (character) => {
    const short = truncate(`a${character.repeat(300)}`)
    assert.isAtMost(Buffer.byteLength(short), limits.shownNameBytesMax)
    assert.match(short, new RegExp(`^a(${character})+~[0-9a-f]{12}…$`, "u"))
    assert.strictEqual(truncate(short), short)
  }
)

it("keeps names distinct that differ only at the end", () => {
  const prefix = "x".repeat(32_000)
  assert.notStrictEqual(truncate(`${prefix}1`), truncate(`${prefix}2`))
})

it("escapes invisible characters without changing a JSON document's value or layout", () => {
  const value = { name: "ü\\\u009b2J\u202e\u2028\u{e0001}" }
  const escaped = escapeInvisible(JSON.stringify(value, undefined, 1))
  assert.strictEqual(escaped, '{\n "name": "ü\\\\\\u009b2J\\u202e\\u2028\\udb40\\udc01"\n}')
  assert.deepStrictEqual(JSON.parse(escaped), value)
})
