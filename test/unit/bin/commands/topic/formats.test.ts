/**
 * Goal: a record that passes the check of `topic consume` is the same after `topic produce` has read its line.
 * Method: every short key and value over the characters that matter, printed and parsed back.
 */
import { assert, it } from "vitest"
import { buildBatch } from "#core/records/build-batch.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import {
  lineProblemOf,
  parseJsonLine,
  parseTextLine,
  textFormat
} from "../../../../../bin/commands/topic/records/formats.ts"
import { LineBuffer } from "../../../../../bin/commands/topic/records/line-buffer.ts"

const bytesOf = (text) => (text === null ? null : Buffer.from(text))

const recordOf = (key, value) => {
  const record = new RecordCursor()
  record.open(buildBatch({ records: [{ key: bytesOf(key), value: bytesOf(value) }] }))
  record.next()
  return record
}

const CHARACTERS = ["", "a", ":", "\n", "long".repeat(10)]
const TEXTS = [null, "a\r", ...new Set(CHARACTERS.flatMap((first) => CHARACTERS.map((second) => first + second)))]

it.each([":", "::", "a:a"])("reports exactly the records that change in a copy with the separator %s", (written) => {
  const separator = Buffer.from(written)
  for (const key of TEXTS) {
    for (const value of TEXTS) {
      const [record, output] = [recordOf(key, value), new LineBuffer()]
      textFormat({ keySeparator: written } as never, false)(record, 0, output)
      const lines = output.take().toString().split(/\r?\n/).slice(0, -1)
      const read = parseTextLine(Buffer.from(lines[0]!), separator) as any
      const isSame = lines.length === 1 && read.key?.toString() === key && read.value?.toString() === value
      assert.strictEqual(lineProblemOf(record, separator, false) === undefined, isSame, JSON.stringify({ key, value }))
    }
  }
})

it("reports a byte order mark only in the first line, where produce removes it", () => {
  const [record, separator] = [recordOf("\ufeffk", "v"), Buffer.from(":")]
  assert.include(lineProblemOf(record, separator, true), "byte order mark")
  assert.isUndefined(lineProblemOf(record, separator, false))
})

it("reports an empty value without a key, whose line produce skips", () => {
  assert.include(lineProblemOf(recordOf(null, ""), undefined, false), "empty value")
  assert.isUndefined(lineProblemOf(recordOf(null, "v"), undefined, false))
})

it("refuses a timestamp in seconds, unless the line is a copy of a record", () => {
  const parse = (fields) => parseJsonLine(Buffer.from(JSON.stringify({ value: "v", ...fields })))
  assert.include(parse({ timestamp: 1_799_530_507 }), "write milliseconds, not seconds")
  assert.deepInclude(parse({ timestamp: 1_799_530_507, offset: 3 }), { timestampMs: 1_799_530_507 })
  for (const timestamp of [-1, 0, 1_799_530_507_953])
    assert.deepInclude(parse({ timestamp }), { timestampMs: timestamp })
})
