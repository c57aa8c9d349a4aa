/**
 * Goal: a list decodes to the segments that were written, and no other bytes decode as a list.
 * Method: random segments make a round trip, and a golden file fixes the bytes. Damaged bytes, and the columns of
 * another list, must give an EntryError.
 */
import { assert, describe, it } from "vitest"
import { EntryError } from "#core/log/format/entry-bytes.ts"
import {
  decodeSegmentList,
  encodeSegmentList,
  type ListedSegment,
  listsBegin,
  periodOf,
  type SegmentListKey
} from "#core/log/format/segment-list.ts"
import { limits } from "#core/model/limits.ts"
import { type SegmentList } from "#core/ports/metadata-store.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { idOf, NOW_MS, randomOf } from "../log-builders.ts"
import { readGoldenBytes } from "../goldens.ts"
import { itRefusesDamage, resealed } from "../damage.ts"

const PERIOD_MS = periodOf(NOW_MS)
const KEY: SegmentListKey = { shard: 0, bucketSet: "quorum", periodMs: PERIOD_MS, throughSeq: 4_711 }

/** Many are of the same millisecond; ids are in no order. */
const randomSegments = (seed: number, count: number): ReadonlyArray<ListedSegment> => {
  const random = randomOf(seed)
  const below = (end: number) => Math.floor(random() * end)
  return Array.from({ length: count }, () => ({
    segmentId: Array.from({ length: 32 }, () => below(16).toString(16)).join(""),
    createdAtMs: PERIOD_MS + below(random() < 0.5 ? 10 : limits.segmentListPeriodMs),
    segmentBytes: below(2 ** below(40))
  }))
}

const SEGMENTS = randomSegments(1, 9)
const LIST = encodeSegmentList(KEY, SEGMENTS)

const withBytes = (list: Uint8Array): SegmentList => ({ ...LIST, list })
const assertRefused = (list: SegmentList, message = /segment list: /): void => {
  assert.throws(() => decodeSegmentList(list), EntryError, message)
}

describe("valid lists", () => {
  for (const seed of [1, 2, 3]) {
    it(`hold all segments in the order of their keys, whatever order they came in, seed ${seed}`, () => {
      for (const count of [0, 1, 2, 1_000]) {
        const segments = randomSegments(seed, count)
        const list = encodeSegmentList(KEY, segments)
        const decoded = decodeSegmentList(list)
        const keyOf = ({ segmentId, createdAtMs }: ListedSegment) =>
          segmentKey({ segmentId, createdAtMs, bucketSet: KEY.bucketSet })
        const expected = [...segments].sort((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1))
        assert.deepEqual(decoded, expected)
        assert.equal(list.segmentCount, count)
        assert.deepEqual(encodeSegmentList(KEY, segments.toReversed()), list, "the same bytes")
      }
    })
  }

  it("take about 21 bytes for each segment, at 144 segments per second", () => {
    const segments = Array.from({ length: 1_400 }, (_, n) => ({
      segmentId: idOf("segment", n),
      createdAtMs: PERIOD_MS + n * 7,
      segmentBytes: 1_500_000
    }))
    assert.isAtMost(encodeSegmentList(KEY, segments).list.length / segments.length, 21.1)
  })

  it("cover exactly one period", () => {
    for (const createdAtMs of [PERIOD_MS, PERIOD_MS + limits.segmentListPeriodMs - 1]) {
      const segment = { ...SEGMENTS[0]!, createdAtMs }
      assert.equal(periodOf(createdAtMs), PERIOD_MS)
      assert.deepEqual(decodeSegmentList(encodeSegmentList(KEY, [segment])), [segment])
    }
    for (const createdAtMs of [PERIOD_MS - 1, PERIOD_MS + limits.segmentListPeriodMs]) {
      assert.throws(() => encodeSegmentList(KEY, [{ ...SEGMENTS[0]!, createdAtMs }]), /of its period/)
    }
  })

  it("can be the empty marker that shows that the lists are complete from the first window on", () => {
    const { list: _, ...row } = listsBegin(3)
    assert.deepEqual(row, { shard: 3, bucketSet: "", periodMs: 0, throughSeq: 1, segmentCount: 0 })
    assert.deepEqual(decodeSegmentList(listsBegin(3)), [])
  })

  it("reads the golden list of version 1, and writes the same bytes", () => {
    const list = readGoldenBytes("segment-list-v1")
    const segments = decodeSegmentList({ ...GOLDEN_KEY, segmentCount: 3, list })
    assert.deepEqual(segments, GOLDEN_SEGMENTS)
    assert.equal(Buffer.from(encodeSegmentList(GOLDEN_KEY, segments).list).toString("hex"), list.toString("hex"))
  })
})

const GOLDEN_KEY: SegmentListKey = {
  shard: 0,
  bucketSet: "quorum",
  periodMs: 1_772_386_240_000,
  throughSeq: 300
}

const GOLDEN_SEGMENTS: ReadonlyArray<ListedSegment> = [
  { segmentId: idOf("segment", 2), createdAtMs: 1_772_386_240_000, segmentBytes: 1 },
  { segmentId: idOf("segment", 1), createdAtMs: 1_772_386_245_678, segmentBytes: 8_388_608 },
  { segmentId: idOf("segment", 3), createdAtMs: 1_772_386_245_678, segmentBytes: 2 ** 40 }
]

describe("damaged lists", () => {
  itRefusesDamage("segment list", LIST.list, (bytes) => decodeSegmentList(withBytes(bytes)))

  it("from a newer release are refused, even with a valid checksum", () => {
    const newer = Buffer.from(LIST.list)
    newer[0] = 2
    assertRefused(withBytes(resealed(newer)), /version 2 is unknown to this release/)
  })

  it("are refused if a segment belongs to another period, occurs twice or is out of order", () => {
    const [first, second] = decodeSegmentList(LIST)
    const swapped = bodyOf([
      [0, first!.segmentId],
      [0, second!.segmentId]
    ])
    const inOrder = first!.segmentId < second!.segmentId
    if (inOrder) assert.lengthOf(decodeSegmentList(swapped), 2)
    else assertRefused(swapped, /not in the order of their keys/)
    assertRefused(
      bodyOf([
        [5, first!.segmentId],
        [0, first!.segmentId]
      ]),
      /not in the order of their keys/
    )
    assertRefused(bodyOf([[limits.segmentListPeriodMs, first!.segmentId]]), /invalid segment creation time/)
  })

  it("cause no allocation for a wrong count", () => {
    const empty = encodeSegmentList(KEY, []).list
    const lying = Buffer.concat([empty.subarray(0, -5), Buffer.from([0xff, 0xff, 0xff, 0x7f]), Buffer.alloc(4)])
    assertRefused(withBytes(resealed(lying)), /segments of 268435455 does not fit into the segment list/)
  })

  const columns: Readonly<Record<string, Partial<SegmentList>>> = {
    "bucket set": { bucketSet: "express" },
    period: { periodMs: PERIOD_MS + limits.segmentListPeriodMs },
    window: { throughSeq: 4_712 },
    count: { segmentCount: SEGMENTS.length + 1 }
  }
  for (const [what, change] of Object.entries(columns)) {
    it(`are refused if they are stored under another ${what}`, () => assertRefused({ ...LIST, ...change }))
  }
})

/** A list with a right checksum of segments as they are told: how long after the one before, and id. */
const bodyOf = (segments: ReadonlyArray<readonly [afterMs: number, segmentId: string]>): SegmentList => {
  const empty = encodeSegmentList(KEY, []).list
  const parts = segments.map(([afterMs, segmentId]) =>
    Buffer.concat([varint(afterMs), Buffer.from(segmentId, "hex"), Buffer.from([9])])
  )
  const head = empty.subarray(0, -5)
  const list = resealed(Buffer.concat([head, Buffer.from([segments.length]), ...parts, Buffer.alloc(4)]))
  return { ...KEY, segmentCount: segments.length, list }
}

const varint = (value: number): Buffer => {
  const bytes: Array<number> = []
  for (let left = value; ;) {
    const byte = left % 128
    left = Math.floor(left / 128)
    bytes.push(left > 0 ? byte + 128 : byte)
    if (left === 0) return Buffer.from(bytes)
  }
}
