/**
 * Goal: every later release decodes an entry as it was written, and no other bytes decode as an entry.
 * Method: golden files fix the bytes, damaged bytes must give an EntryError, and random entries make a round trip.
 */
import { assert, describe, it } from "vitest"
import { type LogEffect } from "#core/log/format/effect.ts"
import { decodeEntry, encodeEntry } from "#core/log/format/entry.ts"
import { EntryError } from "#core/log/format/entry-bytes.ts"
import { BATCH_RESULT_BY_ID, BATCH_RESULTS } from "#core/log/format/batch-result.ts"
import { batchOf, commitOf, idempotent, idOf, NOW_MS, randomOf, runOf } from "../log-builders.ts"
import { readGoldenBytes } from "../goldens.ts"
import { type SegmentCommitted } from "#core/log/features/segments/format.ts"
import { type CommittedRun } from "#core/log/format/run.ts"
import { itRefusesDamage, resealed } from "../damage.ts"

const segmentOf = (runs: ReadonlyArray<CommittedRun>): SegmentCommitted => {
  const { kind: _kind, ...rest } = commitOf(7, [])
  return { ...rest, kind: "segment-committed", appendTimeMs: NOW_MS, runs }
}

const FIRST_KINDS: ReadonlyArray<LogEffect> = [
  { kind: "genesis", clusterId: idOf("cluster", 1) },
  {
    kind: "topic-created",
    topicId: idOf("topic", 1),
    name: "orders",
    partitions: 3,
    configs: [
      ["retention.ms", "-1"],
      ["meridian.note", "größer"]
    ],
    createdAtMs: NOW_MS
  },
  { kind: "partitions-created", topicId: idOf("topic", 1), partitions: 300 },
  { kind: "producer-ids-allocated", first: 1_000, count: 1_000 },
  segmentOf([
    {
      ...runOf([batchOf({ offsetCount: 10 }), idempotent(70_000, 3, 2_147_483_647), idempotent(1, 0, 5)]),
      baseOffset: 2 ** 40,
      excluded: [
        { index: 1, result: "duplicate", baseOffset: 12, appendTimeMs: NOW_MS - 1 },
        { index: 2, result: "outOfOrderSequence", baseOffset: -1, appendTimeMs: -1 }
      ]
    },
    {
      ...runOf([batchOf({ maxTimestampMs: -1 })], {
        topicId: idOf("topic", 2),
        partition: 299,
        byteOffset: 1_000,
        timestampType: "append"
      }),
      baseOffset: -1,
      excluded: [{ index: 0, result: "unknownTopic", baseOffset: -1, appendTimeMs: -1 }]
    }
  ]),
  { kind: "topic-deleted", topicId: idOf("topic", 1) }
]

/** Those of groups and configs came later. */
const GROUP_KINDS: ReadonlyArray<LogEffect> = [
  {
    kind: "group-changed",
    groupId: "größer",
    records: [
      ["classic", Uint8Array.of(1, 2, 255)],
      ["member:a", undefined],
      ["", new Uint8Array()]
    ],
    ends: false,
    changedAtMs: NOW_MS
  },
  { kind: "group-changed", groupId: "", records: [], ends: true, changedAtMs: 0 },
  {
    kind: "offsets-committed",
    groupId: "billing",
    offsets: [
      {
        topicId: idOf("topic", 1),
        partition: 299,
        offset: 2 ** 50,
        leaderEpoch: 0x7fffffff,
        metadata: "größer",
        expiresAtMs: NOW_MS
      },
      { topicId: idOf("topic", 2), partition: 0, offset: -1, leaderEpoch: -1, metadata: "", expiresAtMs: -1 }
    ],
    committedAtMs: NOW_MS
  },
  { kind: "offsets-removed", groupId: "billing", offsets: [{ topicId: idOf("topic", 2), partition: 7 }] },
  { kind: "configured", resource: { type: "topic", name: idOf("topic", 1) }, configs: [["retention.ms", "-1"]] },
  { kind: "configured", resource: { type: "broker", name: "" }, configs: [] },
  { kind: "configured", resource: { type: "group", name: "g" }, configs: [] },
  { kind: "configured", resource: { type: "quota", name: "q" }, configs: [["k", "größer"]] }
]

/** And so did log starts. */
const LOG_START_KINDS: ReadonlyArray<LogEffect> = [
  { kind: "log-start-moved", topicId: idOf("topic", 2), partition: 299, logStartOffset: 2 ** 40, position: 2 ** 45 }
]

/** Of format level 2. */
const LEVEL_2_KINDS: ReadonlyArray<LogEffect> = [
  { kind: "format-raised", level: 2 },
  { kind: "time-passed", elapsedMs: 1_234 }
]

const ALL_KINDS = [...FIRST_KINDS, ...GROUP_KINDS, ...LOG_START_KINDS, ...LEVEL_2_KINDS]

const refusalOf = (bytes: Uint8Array): EntryError => {
  try {
    decodeEntry(bytes)
  } catch (error) {
    assert.instanceOf(error, EntryError)
    return error
  }
  return assert.fail("the bytes were read as an entry")
}

describe("a damaged entry", () => {
  itRefusesDamage("log entry", encodeEntry(ALL_KINDS), decodeEntry)

  it("is refused with the unknown value and its offset", () => {
    const unknownKind = resealed(Buffer.from([1, 0, 0, 1, 99, 0, 0, 0, 0]))
    assert.match(refusalOf(unknownKind).message, /effect kind 99 is unknown to this release at byte 5/)
    const newer = resealed(Buffer.from([2, 0, 0, 0, 0, 0, 0, 0]))
    assert.match(refusalOf(newer).message, /version 2 is unknown to this release at byte 0/)
  })

  it("causes no allocation for a wrong count", () => {
    const lying = resealed(Buffer.from([1, 0xff, 0xff, 0xff, 0x7f, 0, 0, 0, 0, 0]))
    assert.match(refusalOf(lying).message, /topic ids of 268435455 does not fit/)
  })

  it("is refused if it has trailing bytes, or refers to a word that is not in its dictionary", () => {
    assert.match(refusalOf(resealed(Buffer.from([1, 0, 0, 0, 7, 0, 0, 0, 0]))).message, /left over/)
    assert.match(refusalOf(resealed(Buffer.from([1, 0, 0, 1, 3, 0, 0, 0, 0, 0]))).message, /refers to word 0 of 0/)
  })

  it("refuses a number above 2^53 - 1", () => {
    const tooLarge = [5, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f, 0]
    assert.match(refusalOf(resealed(Buffer.from([1, 0, 0, 1, ...tooLarge, 0, 0, 0, 0]))).message, /above 2\^53/)
  })
})

describe("a valid entry", () => {
  for (const [name, effects] of [
    ["entry-v1", FIRST_KINDS],
    ["entry-v1-groups", GROUP_KINDS],
    ["entry-v1-log-start", LOG_START_KINDS],
    ["entry-v1-level-2", LEVEL_2_KINDS]
  ] as const) {
    it(`reads the golden entry of version 1, and writes the same bytes: ${name}`, () => {
      assert.deepEqual(decodeEntry(readGoldenBytes(name)), effects)
      assert.equal(encodeEntry(effects).toString("hex"), readGoldenBytes(name).toString("hex"))
    })
  }

  it("reads an entry that lies inside a larger buffer", () => {
    const entry = encodeEntry(ALL_KINDS)
    const around = Buffer.concat([Buffer.alloc(13, 1), entry, Buffer.alloc(7, 2)])
    assert.deepEqual(decodeEntry(around.subarray(13, 13 + entry.length)), ALL_KINDS)
  })

  it("may have no effects", () => {
    assert.deepEqual(decodeEntry(encodeEntry([])), [])
  })

  it("keeps the persisted numbers of results", () => {
    for (const [result, id] of Object.entries(BATCH_RESULTS)) assert.equal(BATCH_RESULT_BY_ID[id], result)
    assert.equal(BATCH_RESULTS.duplicate, 1)
    assert.equal(BATCH_RESULTS.duplicateWithoutOffset, 8)
  })

  it("takes at most 28 bytes for a run of one idempotent batch", () => {
    const runs = Array.from({ length: 200 }, (_, partition) => ({
      ...runOf([idempotent(4_321, 0, 100_000, 100)], { partition, byteOffset: partition * 20_000, byteLength: 20_000 }),
      baseOffset: 10_000_000,
      excluded: []
    }))
    const bytesPerRun = (encodeEntry([segmentOf(runs)]).length - encodeEntry([segmentOf([])]).length) / runs.length
    assert.isAtMost(bytesPerRun, 28)
  })

  it("reads back what was written, for random segments", () => {
    const random = randomOf(20_260_801)
    const whole = (max: number): number => Math.floor(random() * max)
    for (let round = 0; round < 200; round += 1) {
      const runs = Array.from({ length: whole(6) }, () => {
        const batches = Array.from({ length: 1 + whole(4) }, () =>
          random() < 0.5
            ? batchOf({ offsetCount: 1 + whole(2 ** 31 - 2), maxTimestampMs: whole(2 ** 50) - 2 ** 49 })
            : idempotent(whole(2 ** 53 - 2), whole(32_768), whole(2 ** 31), 1 + whole(500))
        )
        const result = BATCH_RESULT_BY_ID[1 + whole(BATCH_RESULT_BY_ID.length - 1)] as "duplicate"
        const excluded = batches.flatMap((_, index) =>
          random() < 0.3 ? [{ index, result, baseOffset: whole(1e9) - 1, appendTimeMs: whole(1e12) - 1 }] : []
        )
        const shape = { byteOffset: whole(2 ** 32), byteLength: whole(2 ** 32), crc: whole(2 ** 32) }
        return {
          ...runOf(batches, { ...shape, topicId: idOf("topic", whole(3)) }),
          baseOffset: whole(2 ** 52),
          excluded
        }
      })
      const effects = [segmentOf(runs)]
      assert.deepEqual(decodeEntry(encodeEntry(effects)), effects, `round ${round}`)
    }
  })
})
