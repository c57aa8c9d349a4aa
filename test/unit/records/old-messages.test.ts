/**
 * Goal: messages of formats 0 and 1 become batches of format 2 with the same records, and nothing else does.
 * Method: what Kafka's own classes wrote and read; each of those cut off and damaged.
 */
import { readFileSync } from "node:fs"
import { assert, describe, it } from "vitest"
import { takeValidBatches } from "#core/client/reading/valid-batches.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { changeLimits } from "../../support/limits.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"

interface OldSet {
  readonly format: number
  readonly codec: number
  readonly timestampType: batchHeader.TimestampType
  readonly messages: string
  readonly records: ReadonlyArray<readonly [number, number, string | null, string | null]>
}

const golden = new URL("../../goldens/records/old-messages.json", import.meta.url)
const sets = JSON.parse(readFileSync(golden, "utf8")) as ReadonlyArray<OldSet>

const recordsIn = (batches: Buffer): OldSet["records"] => {
  const records: Array<OldSet["records"][number]> = []
  const cursor = new RecordCursor()
  batchHeader.walkBatches(batches, (at) => {
    cursor.open(batches, at)
    while (cursor.next()) {
      records.push([
        cursor.offset,
        cursor.timestamp,
        cursor.key()?.toString() ?? null,
        cursor.value()?.toString() ?? null
      ])
    }
  })
  return records
}

/** Of each message, without its offset and size, which are outside the checksum. */
const checkedBytes = (messages: Buffer): ReadonlyArray<number> => {
  const checked: Array<number> = []
  for (let at = 0; at < messages.length;) {
    const end = at + 12 + messages.readInt32BE(at + 8)
    for (at += 12; at < end; at++) checked.push(at)
  }
  return checked
}

describe.each(sets)("format $format, codec $codec, $timestampType time", (set) => {
  it("converts only the first batch once the limit on conversion is reached", ({ onTestFinished }) => {
    onTestFinished(changeLimits({ conversionBytesMax: 1 }))
    const messages = Buffer.from(set.messages, "base64")
    const { batches, problem } = takeValidBatches(Buffer.concat([messages, messages]), 0)
    assert.deepStrictEqual([batches.length, problem], [batchHeader.batchBytes(batches, 0), undefined])
  })

  const messages = Buffer.from(set.messages, "base64")
  const first = set.records[0]![0]
  const next = set.records.at(-1)![0] + 1

  it("becomes one batch with the same records, codec and kind of timestamps", () => {
    const { batches, nextOffset, problem } = takeValidBatches(messages, first)
    assert.isUndefined(problem)
    assert.equal(nextOffset, next)
    assert.deepEqual(recordsIn(batches), set.records)
    assert.equal(batchHeader.batchBytes(batches, 0), batches.length)
    assert.equal(batchHeader.codec(batches, 0), set.codec)
    assert.equal(batchHeader.timestampType(batches, 0), set.timestampType)
    assert.equal(batchHeader.computeCrc(batches, 0), batchHeader.crc(batches, 0))
    assert.equal(batchHeader.producerId(batches, 0), -1)
  })

  it("is taken as far as it is whole, between batches of today", () => {
    const before = buildBatch({ baseOffset: first - 1, records: [{ key: null, value: Buffer.from("before") }] })
    const after = buildBatch({ baseOffset: next, records: [{ key: null, value: Buffer.from("after") }] })
    const all = takeValidBatches(Buffer.concat([before, messages, after]), first - 1)
    assert.deepEqual(recordsIn(all.batches).slice(1, -1), set.records)
    assert.deepEqual(all.batches.subarray(0, before.length), before)
    assert.deepEqual(all.batches.subarray(-after.length), after)
    assert.equal(all.nextOffset, next + 1)
    for (let length = 0; length < messages.length; length++) {
      const { batches, nextOffset, problem } = takeValidBatches(messages.subarray(0, length), first)
      assert.isUndefined(problem)
      const records = recordsIn(batches)
      assert.deepEqual(records, set.records.slice(0, records.length))
      assert.equal(nextOffset, records.length === 0 ? first : records.at(-1)![0] + 1)
    }
  })

  it("does not go back where an offset is wrong", () => {
    const twice = takeValidBatches(Buffer.concat([messages, messages]), first)
    assert.match(twice.problem!, /has the base offset/)
    assert.deepEqual(recordsIn(twice.batches), set.records)
  })

  it("is not taken where a byte is wrong", () => {
    for (const at of checkedBytes(messages)) {
      const damaged = Buffer.from(messages)
      damaged[at]! ^= 0x40
      const { batches, problem } = takeValidBatches(damaged, first)
      const records = recordsIn(batches)
      assert.deepEqual(records, set.records.slice(0, records.length))
      if (records.length === 0) assert.isString(problem)
      else assert.isBelow(records.length, set.records.length)
    }
  })
})
