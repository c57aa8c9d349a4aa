/**
 * Goal: no produced bytes throw, nothing that a checksum covers changes unnoticed, what is accepted is readable and
 * countable, and the bounds hold. That each result is Kafka's is the matter of broker-verdicts.test.ts.
 * Method: every cut and changed byte of golden batches; seeded mutations whose CRC is made right again; bombs.
 */
import { assert, describe, it } from "vitest"
import { recordLimits } from "#core/records/limits.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { CARRIED_EPOCH } from "#core/records/carried-batch.ts"
import { CODEC_GZIP, type CodecName } from "#core/records/codec-id.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { type BatchRefused, type BatchRules, validateProduced } from "#core/records/validate-batch.ts"
import { javaBatch, javaBatches, printRecords } from "./golden-batches.ts"
import { scaled } from "../../support/random-runs.ts"

const NOW_MS = 1_700_000_100_000

const rules: BatchRules = {
  apiVersion: 9,
  maxBytes: 1_048_588,
  isCompacted: false,
  timestampType: "create",
  timestampBeforeMaxMs: Number.MAX_SAFE_INTEGER,
  timestampAfterMaxMs: 3_600_000,
  nowMsLeast: NOW_MS,
  nowMsMost: NOW_MS,
  compressionType: "producer",
  uncompressedBytesMax: 1_000_000,
  recompressedBytesMax: 1_000_000
}

const produced = (name: string): Buffer => {
  const { batch } = javaBatch(name)
  batchHeader.writeInt64(batch, 0, batchHeader.AT_BASE_OFFSET)
  return batch
}

const refusal = (records: Buffer | null, other: Partial<BatchRules> = {}): BatchRefused => {
  const result = validateProduced(records, { ...rules, ...other })
  if (result.ok) throw new Error("accepted")
  return result
}

const CODEC_NAMES: ReadonlyArray<CodecName | "none"> = ["none", "gzip", "snappy", "lz4", "zstd"]

describe("produced batches that are refused", () => {
  it("include a batch with the mark of a carried batch, unless it has a producer id", () => {
    const fields = { records: [{ key: null, value: null }], producerEpoch: CARRIED_EPOCH }
    assert.match(refusal(buildBatch(fields)).message, /epoch 19779 is reserved/)
    assert.isTrue(validateProduced(buildBatch({ ...fields, producerId: 1, baseSequence: 0 }), rules).ok)
  })

  it("are those that are not there", () => {
    assert.strictEqual(refusal(null).errorCode, errorCodes.INVALID_RECORD)
    assert.strictEqual(refusal(Buffer.alloc(0)).errorCode, errorCodes.INVALID_RECORD)
  })

  for (const codec of CODEC_NAMES) {
    it(`are those of ${codec} in which one byte under the checksum changed`, () => {
      const batch = produced(`${codec} few`)
      for (let at = batchHeader.AT_CRC; at < batch.length; at++) {
        for (const change of [0x01, 0x80, 0xff]) {
          const changed = Buffer.from(batch)
          changed[at]! ^= change
          assert.strictEqual(refusal(changed).errorCode, errorCodes.CORRUPT_MESSAGE, `byte ${at} ^ ${change}`)
        }
      }
    })

    it(`are those of ${codec} that are cut anywhere`, () => {
      const batch = produced(`${codec} few`)
      for (let length = 0; length < batch.length; length++) {
        assert.strictEqual(refusal(batch.subarray(0, length)).errorCode, errorCodes.INVALID_RECORD)
      }
    })
  }

  it("are those whose offset, length or magic changed, but not those with another leader epoch", () => {
    const batch = produced("none few")
    for (let at = 0; at < batchHeader.AT_CRC; at++) {
      const changed = Buffer.from(batch)
      changed[at]! ^= 0x04
      const isEpoch = at >= batchHeader.AT_LEADER_EPOCH && at < batchHeader.AT_MAGIC
      assert.strictEqual(validateProduced(changed, rules).ok, isEpoch, `byte ${at}`)
    }
  })

  it("are bombs of every codec, as too large, so that clients split them", () => {
    const records = [{ key: null, value: Buffer.alloc(5_000_000), timestampMs: NOW_MS }]
    for (const codec of [1, 2, 3, 4]) {
      const bomb = buildBatch({ records, codec })
      assert.isBelow(bomb.length, rules.maxBytes)
      assert.strictEqual(refusal(bomb).errorCode, errorCodes.MESSAGE_TOO_LARGE, `codec ${codec}`)
    }
  })

  it("name no more records than the bound, and count the others", () => {
    const count = recordLimits.recordErrorsMax + 500
    const records = Array.from({ length: count }, () => ({ key: null, value: null, timestampMs: NOW_MS }))
    const result = refusal(buildBatch({ records }), { isCompacted: true })
    assert.strictEqual(result.errorCode, errorCodes.INVALID_RECORD)
    assert.strictEqual(result.recordErrors.length, recordLimits.recordErrorsMax)
    assert.strictEqual(result.recordErrors.at(-1)!.batchIndex, recordLimits.recordErrorsMax - 1)
    assert.include(result.message, `${count} records`)
  })

  it("say which record has the wrong timestamp and what would be right", () => {
    const timesMs = [NOW_MS, NOW_MS + 60_001, NOW_MS - 60_000]
    const records = timesMs.map((timestampMs) => ({ key: null, value: null, timestampMs }))
    const result = refusal(buildBatch({ records }), { timestampAfterMaxMs: 60_000, timestampBeforeMaxMs: 60_000 })
    assert.strictEqual(result.errorCode, errorCodes.INVALID_TIMESTAMP)
    assert.deepEqual(
      result.recordErrors.map((error) => error.batchIndex),
      [1]
    )
    assert.include(result.recordErrors[0]!.message, `[${NOW_MS - 60_000}, ${NOW_MS + 60_000}]`)
  })

  it("are those with numbers that a double does not hold", () => {
    const batch = produced("none few")
    batch.writeBigInt64BE(2n ** 60n, batchHeader.AT_PRODUCER_ID)
    batch.writeInt32BE(0, batchHeader.AT_BASE_SEQUENCE)
    batchHeader.writeCrc(batch, 0)
    assert.strictEqual(refusal(batch).errorCode, errorCodes.INVALID_RECORD)
    batch.writeBigInt64BE(2n ** 53n - 1n, batchHeader.AT_PRODUCER_ID)
    batchHeader.writeCrc(batch, 0)
    assert.match(refusal(batch).message, /producer id 9007199254740991 was not issued/, "the log holds it plus one")
    const ancient = produced("none few")
    ancient.writeBigInt64BE(-(2n ** 60n), batchHeader.AT_BASE_TIMESTAMP)
    batchHeader.writeCrc(ancient, 0)
    assert.strictEqual(refusal(ancient).errorCode, errorCodes.INVALID_TIMESTAMP)
    assert.strictEqual(refusal(ancient, { timestampType: "append" }).errorCode, errorCodes.INVALID_TIMESTAMP)
  })

  it("are those that are too large only in the topic's own codec", () => {
    const records = [{ key: null, value: Buffer.alloc(10_000), timestampMs: NOW_MS }]
    const result = refusal(buildBatch({ records, codec: 4 }), { maxBytes: 5000, compressionType: "uncompressed" })
    assert.strictEqual(result.errorCode, errorCodes.MESSAGE_TOO_LARGE)
  })

  it("say what was unfolded to find out", () => {
    const unapplied = (valueBytes: number, other: Partial<BatchRules> = {}, change = (_batch: Buffer) => {}) => {
      const value = Buffer.alloc(valueBytes)
      const batch = buildBatch({ records: [{ key: null, value, timestampMs: NOW_MS }], codec: CODEC_GZIP })
      change(batch)
      batchHeader.writeCrc(batch, 0)
      return refusal(batch, other).uncompressedBytes
    }
    assert.strictEqual(unapplied(10_000, { maxBytes: 70 }), 0)
    assert.strictEqual(unapplied(10_000, { isCompacted: true }), 10_011)
    assert.strictEqual(unapplied(5_000_000), rules.uncompressedBytesMax)
    // The checksum at gzip's end.
    const spoil = (batch: Buffer) => void (batch[batch.length - 8]! ^= 1)
    assert.strictEqual(unapplied(10_000, {}, spoil), rules.uncompressedBytesMax)
  })
})

describe("produced batches that are accepted", () => {
  for (const { name, batch: golden, records } of javaBatches) {
    if (batchHeader.timestampType(golden, 0) === "append") continue
    it(`are summed up and kept as they are: "${name}"`, () => {
      const batch = produced(name)
      const before = Buffer.from(batch)
      const result = validateProduced(batch, { ...rules, timestampAfterMaxMs: Number.MAX_SAFE_INTEGER })
      assert.isTrue(result.ok, result.ok ? "" : result.message)
      if (!result.ok) return
      assert.isTrue(batch.equals(before))
      assert.strictEqual(result.batch.buffer, batch.buffer)
      assert.strictEqual(result.batch.length, batch.length)
      assert.strictEqual(result.offsetCount, records.length)
      assert.strictEqual(result.maxTimestampMs, Math.max(...records.map((record) => record[1])))
      assert.strictEqual(result.producerId, batchHeader.producerId(batch, 0))
      assert.strictEqual(result.producerEpoch, batchHeader.producerEpoch(batch, 0))
      assert.strictEqual(result.baseSequence, batchHeader.baseSequence(batch, 0))
      assert.strictEqual(result.isTransactional, batchHeader.isTransactional(batch, 0))
    })
  }

  it("have no epoch and sequence without a producer", () => {
    const batch = buildBatch({ records: [{ key: null, value: null }], producerEpoch: 3, baseSequence: 4 })
    const result = validateProduced(batch, rules)
    assert.isTrue(result.ok)
    if (result.ok) {
      assert.deepEqual([result.producerId, result.producerEpoch, result.baseSequence], [-1, -1, -1])
    }
  })

  it("have the maxTimestamp of their records, whatever the header said", () => {
    for (const codec of CODEC_NAMES) {
      const batch = produced(`${codec} few`)
      batchHeader.writeInt64(batch, 5, batchHeader.AT_MAX_TIMESTAMP)
      batchHeader.writeCrc(batch, 0)
      const result = validateProduced(batch, rules)
      assert.strictEqual(result.ok && result.maxTimestampMs, 1_700_000_000_005)
      assert.strictEqual(batchHeader.maxTimestamp(batch, 0), 5, "validation does not modify its input")
    }
  })

  it("leave their bytes alone in a LogAppendTime topic: the commit's time is stamped later", () => {
    const batch = produced("none few")
    batchHeader.writeInt64(batch, 5, batchHeader.AT_MAX_TIMESTAMP)
    batchHeader.writeCrc(batch, 0)
    const before = Buffer.from(batch)
    assert.isTrue(validateProduced(batch, { ...rules, timestampType: "append" }).ok)
    assert.isTrue(batch.equals(before))
  })

  for (const from of CODEC_NAMES) {
    for (const to of ["uncompressed", "gzip", "snappy", "lz4", "zstd"] as const) {
      it(`of ${from} keep their records in a topic of ${to}`, () => {
        const batch = produced(`${from} many`)
        const before = Buffer.from(batch)
        const result = validateProduced(batch, { ...rules, compressionType: to })
        assert.isTrue(result.ok)
        if (!result.ok) return
        assert.isTrue(batch.equals(before))
        assert.deepEqual(printRecords(result.batch), printRecords(batch))
        assert.strictEqual(batchHeader.computeCrc(result.batch, 0), batchHeader.crc(result.batch, 0))
        assert.strictEqual(batchHeader.batchBytes(result.batch, 0), result.batch.length)
        assert.isTrue(validateProduced(result.batch, rules).ok)
      })
    }
  }

  it("are smaller at a higher level, and are not copied in a topic of their own codec", () => {
    const words = Array.from({ length: 400 }, (_, n) => `${(n * 7_919) % 1_000} apples, ${(n * 104_729) % 997} pears`)
    const batch = buildBatch({ records: words.map((word) => ({ key: null, value: Buffer.from(word) })) })
    for (const [compressionType, low, high] of [
      ["gzip", 1, 9],
      ["zstd", -50, 9]
    ] as const) {
      const sizeAt = (compressionLevel: number): number => {
        const result = validateProduced(batch, { ...rules, compressionType, compressionLevel })
        assert.isTrue(result.ok && result.isRecompressed)
        return result.ok ? result.batch.length : 0
      }
      assert.isBelow(sizeAt(high), sizeAt(low))
    }
    const same = validateProduced(batch, { ...rules, compressionType: "uncompressed" })
    assert.isTrue(same.ok && !same.isRecompressed && same.batch.buffer === batch.buffer)
  })

  it("are readable and countable, whatever seeded damage was done under a right checksum", () => {
    const seed = 20_261_124
    let state = seed
    const below = (bound: number): number => {
      state = (Math.imul(state, 1664525) + 1013904223) >>> 0
      return Math.floor((state / 2 ** 32) * bound)
    }
    const cursor = new RecordCursor()
    const rounds = scaled(4_000)
    let acceptedCount = 0
    for (let round = 0; round < rounds; round++) {
      const batch = produced(`${CODEC_NAMES[round % CODEC_NAMES.length]} few`)
      for (let times = below(3); times >= 0; times--) {
        batch[batchHeader.AT_ATTRIBUTES + below(batch.length - batchHeader.AT_ATTRIBUTES)] = below(256)
      }
      batchHeader.writeCrc(batch, 0)
      const result = validateProduced(batch, { ...rules, isCompacted: below(8) === 0 })
      if (!result.ok) continue
      acceptedCount += 1
      cursor.open(result.batch)
      let count = 0
      while (cursor.next()) {
        assert.strictEqual(cursor.offset, count, `seed ${seed}, round ${round}`)
        assert.isTrue(Number.isSafeInteger(cursor.timestamp), `seed ${seed}, round ${round}`)
        count += 1
      }
      assert.strictEqual(count, result.offsetCount, `seed ${seed}, round ${round}`)
      assert.strictEqual(batchHeader.computeCrc(result.batch, 0), batchHeader.crc(result.batch, 0))
    }
    assert.isAbove(acceptedCount, rounds / 200, "damage that nothing can notice (in keys, values) must be accepted")
  })
})

describe("a topic that trusts batch headers", () => {
  const trusting = { ...rules, isHeaderTrusted: true }
  /** Returns a batch with a correct CRC whose records cannot be decompressed, so it is accepted only by its header. */
  const undecodable = (change: (batch: Buffer) => unknown = () => {}): Buffer => {
    const records = [NOW_MS - 5, NOW_MS].map((timestampMs) => ({ key: null, value: null, timestampMs }))
    const batch = buildBatch({ records, codec: CODEC_GZIP }).fill(0, batchHeader.BATCH_HEADER_BYTES)
    change(batch)
    batchHeader.writeCrc(batch, 0)
    return batch
  }
  const withInt64 = (at: number, value: number) => undecodable((batch) => batchHeader.writeInt64(batch, value, at))
  const withAttribute = (bit: number) =>
    undecodable((batch) => batch.writeInt16BE(CODEC_GZIP | bit, batchHeader.AT_ATTRIBUTES))

  it.each<Partial<BatchRules>>([{}, { compressionType: "gzip" }, { timestampType: "append" }])(
    "accepts a batch without reading its records, with the rules %o",
    (other) => {
      const expected = { ok: true, offsetCount: 2, maxTimestampMs: NOW_MS, uncompressedBytes: 0, batch: undecodable() }
      assert.deepInclude(validateProduced(undecodable(), { ...trusting, ...other }), expected)
    }
  )

  it("still checks the CRC, the size and the header", () => {
    const refusals = [
      refusal(undecodable().fill(1, batchHeader.BATCH_HEADER_BYTES), trusting),
      refusal(undecodable(), { ...trusting, maxBytes: 61 }),
      refusal(withAttribute(batchHeader.CONTROL_BIT), trusting)
    ]
    assert.deepEqual(
      refusals.map(({ errorCode }) => errorCode),
      [errorCodes.CORRUPT_MESSAGE, errorCodes.MESSAGE_TOO_LARGE, errorCodes.INVALID_RECORD]
    )
  })

  const unset = undecodable((batch) => batch.fill(0xff, batchHeader.AT_BASE_TIMESTAMP, batchHeader.AT_PRODUCER_ID))
  const crowded = undecodable((batch) => {
    batch.writeInt32BE(batch.length, batchHeader.AT_LAST_OFFSET_DELTA)
    batch.writeInt32BE(batch.length + 1, batchHeader.AT_RECORD_COUNT)
  })
  it.each<[string, Buffer, Partial<BatchRules>]>([
    ["the topic is compacted", undecodable(), { isCompacted: true }],
    ["the topic needs another codec", undecodable(), { compressionType: "zstd" }],
    ["the first timestamp is too old", undecodable(), { timestampBeforeMaxMs: 4 }],
    ["the largest timestamp is too new", withInt64(batchHeader.AT_MAX_TIMESTAMP, NOW_MS + 3_600_001), {}],
    ["the largest timestamp is below the first", withInt64(batchHeader.AT_MAX_TIMESTAMP, NOW_MS - 6), {}],
    ["the timestamps are not set", unset, {}],
    ["the batch has the LogAppendTime flag", withAttribute(batchHeader.LOG_APPEND_TIME_BIT), {}],
    ["the batch states more records than it has bytes", crowded, {}]
  ])("reads the records if %s", (_, batch, other) => {
    assert.match(refusal(batch, { ...trusting, ...other }).message, /^cannot decompress/)
  })
})
