/**
 * The part of the metadata store's contract that covers segment lists and progress notes.
 *
 * metadata-store.contract.ts runs these tests against each adapter. A list is opaque to the store, so the tests use
 * arbitrary bytes.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { limits } from "#core/model/limits.ts"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type SegmentList, type SegmentListQuery } from "#core/ports/metadata-store.ts"
import { assertDies, type Make, type Store } from "./rows.ts"

const PERIOD_MS = limits.segmentListPeriodMs
const EVER_MS = Number.MAX_SAFE_INTEGER - (Number.MAX_SAFE_INTEGER % PERIOD_MS)

const listOf = (period: number, throughSeq: number, change: Partial<SegmentList> = {}): SegmentList => ({
  shard: 0,
  bucketSet: "quorum",
  periodMs: period * PERIOD_MS,
  throughSeq,
  segmentCount: 3,
  list: Buffer.from(`list ${period}/${throughSeq}`),
  ...change
})

const queryOf = (change: Partial<SegmentListQuery> = {}): SegmentListQuery => ({
  shard: 0,
  bucketSet: "quorum",
  fromMs: 0,
  beforeMs: EVER_MS,
  limit: portLimits.segmentListsPerRead,
  ...change
})

const listsOf = (store: Store, change: Partial<SegmentListQuery> = {}) =>
  Effect.map(store.segmentLists(queryOf(change)), (lists) =>
    lists.map((list) => ({ ...list, list: Buffer.from(list.list) }))
  )

/** Returns the period number and the `throughSeq` of each list. */
const placesOf = (store: Store, change: Partial<SegmentListQuery> = {}) =>
  Effect.map(listsOf(store, change), (lists) => lists.map((list) => [list.periodMs / PERIOD_MS, list.throughSeq]))

export const segmentLists = (make: Make): void => {
  writingLists(make)
  readingLists(make)
  unsoundLists(make)
  shrinkingLists(make)
}

const shrinkingLists = (make: Make): void => {
  it.live("a segment list shrinks only from the count that was read, and goes with its last segment", () =>
    Effect.gen(function* () {
      const store = yield* make
      const others = [listOf(1, 6), listOf(2, 5)]
      yield* store.writeSegmentLists([listOf(1, 5), ...others, listOf(1, 5, { bucketSet: "garbage/quorum" })])
      const shorter = listOf(1, 5, { segmentCount: 1, list: Buffer.from("shorter") })
      const shrink = (countBefore: number, ...lists: ReadonlyArray<SegmentList>) =>
        store.shrinkSegmentLists(lists.map((list) => ({ ...list, countBefore })))
      const [emptied, shortened] = [listOf(3, 5), listOf(3, 6)]
      yield* store.writeSegmentLists([emptied, shortened])
      yield* shrink(3, shorter, { ...emptied, segmentCount: 0 }, { ...shortened, segmentCount: 2 })
      yield* shrink(2, { ...shortened, segmentCount: 0 }, { ...others[0]!, segmentCount: 0 })
      for (const segmentCount of [2, 0]) yield* shrink(3, listOf(1, 5, { segmentCount }))
      yield* shrink(3)
      assert.deepEqual(yield* listsOf(store), [shorter, ...others])
      yield* shrink(1, listOf(1, 5, { segmentCount: 0 }))
      assert.deepEqual(yield* listsOf(store), others)
      assert.deepEqual(yield* placesOf(store, { bucketSet: "garbage/quorum" }), [[1, 5]])
    })
  )
}

const writingLists = (make: Make): void => {
  describe("segment lists", () => {
    it.live("are written once, in any order: what is there stays", () =>
      Effect.gen(function* () {
        const store = yield* make
        yield* store.writeSegmentLists([])
        assert.deepEqual(yield* listsOf(store), [])
        yield* store.writeSegmentLists([listOf(5, 2 ** 40), listOf(4, 7)])
        yield* store.writeSegmentLists([listOf(5, 2 ** 40), listOf(4, 8)])
        yield* store.writeSegmentLists([
          listOf(4, 7, { segmentCount: 1, list: Buffer.from("other") }),
          listOf(6, 7, { segmentCount: 0 })
        ])
        const expected = [listOf(4, 7), listOf(4, 8), listOf(5, 2 ** 40), listOf(6, 7, { segmentCount: 0 })]
        assert.deepEqual(yield* listsOf(store), expected)
      })
    )

    it.live("of one call may have the same place: the first stays", () =>
      Effect.gen(function* () {
        const store = yield* make
        yield* store.writeSegmentLists([listOf(1, 1), listOf(1, 1, { list: Buffer.from("other") })])
        assert.deepEqual(yield* listsOf(store), [listOf(1, 1)])
      })
    )

    it.live("keep the largest size, and the caller its bytes", () =>
      Effect.gen(function* () {
        const store = yield* make
        const around = Buffer.alloc(portLimits.segmentListBytesMax + 20, 3)
        around.write("first", 10)
        const expected = Buffer.from(around.subarray(10, -10))
        const small = { list: around.subarray(0, 3) }
        yield* store.writeSegmentLists([listOf(0, 1, { list: around.subarray(10, -10) }), listOf(1, 1, small)])
        around.fill("x")
        assert.equal(around.toString("latin1", 0, 3), "xxx")
        for (const _ of [1, 2]) {
          const [found] = yield* store.segmentLists(queryOf({ limit: 1 }))
          assert.isTrue(expected.equals(Buffer.from(found!.list)))
          found!.list.fill(0)
        }
      })
    )
  })
}

const readingLists = (make: Make): void => {
  describe("segment lists are read", () => {
    it.live("by shard and bucket set, the empty one too", () =>
      Effect.gen(function* () {
        const store = yield* make
        const marker = listOf(0, 1, { bucketSet: "", segmentCount: 0 })
        const others = [listOf(1, 2, { bucketSet: "quorum2" }), listOf(1, 3, { shard: 1 }), listOf(1, 4)]
        yield* store.writeSegmentLists([...others, marker])
        assert.deepEqual(yield* listsOf(store), [others[2]!])
        assert.deepEqual(yield* listsOf(store, { bucketSet: "quorum2" }), [others[0]!])
        assert.deepEqual(yield* listsOf(store, { shard: 1 }), [others[1]!])
        assert.deepEqual(yield* listsOf(store, { bucketSet: "" }), [marker])
        assert.deepEqual(yield* listsOf(store, { bucketSet: "Quorum" }), [])
        assert.deepEqual(yield* listsOf(store, { shard: 2 }), [])
      })
    )

    it.live("from a period on and before another, ascending as numbers are, after a place", () =>
      Effect.gen(function* () {
        const store = yield* make
        const places = [
          [10, 2],
          [9, 100],
          [9, 20],
          [100, 1],
          [0, 5]
        ] as const
        for (const [period, throughSeq] of places) yield* store.writeSegmentLists([listOf(period, throughSeq)])
        const all = [
          [0, 5],
          [9, 20],
          [9, 100],
          [10, 2],
          [100, 1]
        ]
        assert.deepEqual(yield* placesOf(store), all)
        const between = { fromMs: 9 * PERIOD_MS, beforeMs: 100 * PERIOD_MS }
        assert.deepEqual(yield* placesOf(store, between), all.slice(1, 4))
        assert.deepEqual(yield* placesOf(store, { fromMs: 1, beforeMs: 9 * PERIOD_MS }), [])
        const after = (period: number, throughSeq: number) => ({ after: { periodMs: period * PERIOD_MS, throughSeq } })
        assert.deepEqual(yield* placesOf(store, after(0, 5)), all.slice(1))
        assert.deepEqual(yield* placesOf(store, after(9, 19)), all.slice(1))
        assert.deepEqual(yield* placesOf(store, after(9, 20)), all.slice(2))
        assert.deepEqual(yield* placesOf(store, { ...between, ...after(9, 100) }), all.slice(3, 4))
        assert.deepEqual(yield* placesOf(store, { ...between, ...after(0, 1) }), all.slice(1, 4))
        assert.deepEqual(yield* placesOf(store, after(100, 1)), [])
      })
    )

    it.live("at most so many at a time, and what one call leaves the next one brings", () =>
      Effect.gen(function* () {
        const store = yield* make
        const count = portLimits.segmentListsPerWrite
        yield* store.writeSegmentLists(Array.from({ length: count }, (_, period) => listOf(period, 1)))
        assert.lengthOf(yield* placesOf(store, { limit: 7 }), 7)
        const found: Array<number> = []
        for (let after: SegmentListQuery["after"]; ;) {
          const lists = yield* store.segmentLists(queryOf({ limit: 33, ...(after === undefined ? {} : { after }) }))
          if (lists.length === 0) break
          found.push(...lists.map(({ periodMs }) => periodMs / PERIOD_MS))
          after = lists.at(-1)!
        }
        assert.deepEqual(
          found,
          Array.from({ length: count }, (_, period) => period)
        )
      })
    )

    it.live("some 16 MiB of them at a time, and at least one", () =>
      Effect.gen(function* () {
        const store = yield* make
        const list = Buffer.alloc(portLimits.segmentListBytesMax, 1)
        const fitting = Math.floor(metadataStoreLimits.segmentListBytesPerRead / portLimits.segmentListBytesMax)
        for (let period = 0; period <= fitting; period += 1) {
          yield* store.writeSegmentLists([listOf(period, 1, { list })])
        }
        assert.lengthOf(yield* placesOf(store), fitting)
        const after = { periodMs: (fitting - 1) * PERIOD_MS, throughSeq: 1 }
        assert.deepEqual(yield* placesOf(store, { after }), [[fitting, 1]])
      })
    )
  })
}

const unsoundLists = (make: Make): void => {
  it.live("segment lists of unsound size, number or place are a programmer's error, and nothing is written", () =>
    Effect.gen(function* () {
      const store = yield* make
      const tooMany = Array.from({ length: portLimits.segmentListsPerWrite + 1 }, (_, period) => listOf(period, 1))
      const unsound: ReadonlyArray<ReadonlyArray<SegmentList>> = [
        tooMany,
        [listOf(1, 1), listOf(1, 0)],
        [listOf(1, 1), listOf(0.5, 1)],
        [listOf(-1, 1)],
        [listOf(1, 1, { shard: -1 })],
        [listOf(1, 1, { segmentCount: -1 })],
        [listOf(1, 1, { list: Buffer.alloc(0) })],
        [listOf(1, 1, { list: Buffer.alloc(portLimits.segmentListBytesMax + 1) })]
      ]
      for (const lists of unsound) yield* assertDies(store.writeSegmentLists(lists))
      assert.deepEqual(yield* listsOf(store), [])
      for (const limit of [0, portLimits.segmentListsPerRead + 1]) {
        yield* assertDies(store.segmentLists(queryOf({ limit })))
      }
    })
  )
}

export const progressNotes = (make: Make): void => {
  describe("a note of progress", () => {
    it.live("is 0 at first, and only grows, each by itself", () =>
      Effect.gen(function* () {
        const store = yield* make
        assert.equal(yield* store.progress("scrub"), 0)
        const steps = [
          [0, 0],
          [5, 5],
          [4, 5],
          [5, 5],
          [2 ** 50, 2 ** 50],
          [6, 2 ** 50]
        ] as const
        for (const [value, expected] of steps) {
          yield* store.noteProgress({ name: "scrub", value })
          assert.equal(yield* store.progress("scrub"), expected)
        }
        const long = "größer/".padEnd(portLimits.progressNameLengthMax, "x")
        yield* store.noteProgress({ name: long, value: 3 })
        assert.equal(yield* store.progress(long), 3)
        assert.equal(yield* store.progress("Scrub"), 0)
        assert.equal(yield* store.progress("scrub"), 2 ** 50)
      })
    )

    it.live("without a name, with too long a one, or below 0 is a programmer's error", () =>
      Effect.gen(function* () {
        const store = yield* make
        const tooLong = "x".repeat(portLimits.progressNameLengthMax + 1)
        for (const note of [
          { name: "", value: 1 },
          { name: tooLong, value: 1 },
          { name: "a", value: -1 },
          { name: "a", value: 0.5 }
        ]) {
          yield* assertDies(store.noteProgress(note))
        }
        assert.equal(yield* store.progress("a"), 0)
      })
    )
  })
}
