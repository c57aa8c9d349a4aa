/**
 * The part of the metadata store's contract that covers bulk reads and deletions of index pages, both as single calls
 * and through core/log/tail/bulk-pages.ts. metadata-store.contract.ts runs these tests against each adapter.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { deletePagesBefore, readPageRanges, writePages } from "#core/log/tail/bulk-pages.ts"
import { limits } from "#core/model/limits.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type IndexPage, type IndexPageRange, isFullPageRead } from "#core/ports/metadata-store.ts"
import { assertDies, type Make, nonceOf, type Store } from "./rows.ts"

const TOPIC = nonceOf(0xa)
const OTHER_TOPIC = nonceOf(0xb)
const END = Number.MAX_SAFE_INTEGER

/** Returns `count` pages of ten offsets each. The first page starts at offset 10. */
const pagesOf = (partition: number, count: number, change: Partial<IndexPage> = {}): ReadonlyArray<IndexPage> =>
  Array.from({ length: count }, (_, index) => ({
    topicId: TOPIC,
    partition,
    baseOffset: 10 * index + 10,
    nextOffset: 10 * index + 20,
    maxTimestampMs: index,
    page: Buffer.from([0, 255, partition % 256, index % 256]),
    ...change
  }))

const rangeOf = (fromOffset: number, toOffset: number, change: Partial<IndexPageRange> = {}): IndexPageRange => ({
  topicId: TOPIC,
  partition: 0,
  fromOffset,
  toOffset,
  pagesMax: END,
  ...change
})

const whole = (partition: number): IndexPageRange => rangeOf(0, END, { partition })

const baseOffsetsOf = (lists: ReadonlyArray<ReadonlyArray<IndexPage>>) =>
  lists.map((pages) => pages.map(({ baseOffset }) => baseOffset))

const readOffsets = (store: Store, ranges: ReadonlyArray<IndexPageRange>) =>
  Effect.map(readPageRanges(store, ranges), baseOffsetsOf)

export const bulkPages = (make: Make): void => {
  describe("a bulk read of index pages", () => {
    selectingPages(make)
    limitingReads(make)
  })
  describe("a bulk deletion of index pages", () => deletingPages(make))
}

const selectingPages = (make: Make): void => {
  it.live("returns the page that covers the start of each range, and the pages that start before its end", () =>
    Effect.gen(function* () {
      const store = yield* make
      yield* store.writeIndexPages([...pagesOf(0, 5), ...pagesOf(1, 1), ...pagesOf(0, 2, { topicId: OTHER_TOPIC })])
      const cases: ReadonlyArray<readonly [IndexPageRange, ReadonlyArray<number>]> = [
        [rangeOf(25, 41), [20, 30, 40]],
        [rangeOf(20, 40), [20, 30]],
        [rangeOf(0, 10), []],
        [rangeOf(0, 11), [10]],
        [rangeOf(30, 0), [30]],
        [rangeOf(2 ** 40, END), [50]],
        [rangeOf(19, END, { pagesMax: 2 }), [10, 20]],
        [rangeOf(0, END, { pagesMax: 1 }), [10]],
        [whole(1), [10]],
        [rangeOf(0, END, { topicId: OTHER_TOPIC }), [10, 20]],
        [whole(2), []]
      ]
      assert.deepEqual(
        yield* readOffsets(
          store,
          cases.map(([range]) => range)
        ),
        cases.map(([, expected]) => expected)
      )
      assert.deepEqual(yield* store.readIndexPages([]), [])
    })
  )

  it.live("returns the page that each search finds", () =>
    Effect.gen(function* () {
      const store = yield* make
      const timestampsMs = [5, 9, 3, 9, 7]
      const pages = pagesOf(0, 5).map((page, index) => ({ ...page, maxTimestampMs: timestampsMs[index]! }))
      yield* store.writeIndexPages([
        ...pages,
        ...pagesOf(1, 2),
        ...pagesOf(0, 1, { topicId: OTHER_TOPIC, maxTimestampMs: 99 })
      ])
      const since = (timestampMs: number, fromOffset: number, partition = 0) =>
        rangeOf(0, END, { partition, search: { kind: "since", timestampMs, fromOffset } })
      const largest = (fromOffset: number, partition = 0) =>
        rangeOf(0, END, { partition, search: { kind: "largest-timestamp", fromOffset } })
      const cases: ReadonlyArray<readonly [IndexPageRange, ReadonlyArray<number>]> = [
        [since(0, 0), [10]],
        [since(9, 0), [20]],
        [largest(0), [20]],
        [since(6, 21), [40]],
        [since(10, 0), []],
        [largest(21), [40]],
        [largest(50), [50]],
        [largest(51), []],
        [since(1, 0, 1), [20]],
        [largest(0, 2), []]
      ]
      assert.deepEqual(
        yield* readOffsets(
          store,
          cases.map(([range]) => range)
        ),
        cases.map(([, expected]) => expected)
      )
      assert.deepEqual(
        (yield* store.readIndexPages([since(9, 0)]))[0]!.map(({ page }) => [...page]),
        [[0, 255, 0, 1]]
      )
      yield* assertDies(store.readIndexPages([largest(0), whole(0)]))
    })
  )

  it.live("returns every field of a page", () =>
    Effect.gen(function* () {
      const store = yield* make
      const written = pagesOf(3, 1, { baseOffset: 2 ** 40, nextOffset: 2 ** 41, maxTimestampMs: -1 })
      yield* store.writeIndexPages(written)
      const [pages] = yield* store.readIndexPages([whole(3)])
      assert.deepEqual(
        pages!.map((row) => ({ ...row, page: Buffer.from(row.page) })),
        written
      )
    })
  )

  it.live("treats invalid ranges as a programming error", () =>
    Effect.gen(function* () {
      const store = yield* make
      const tooMany = Array.from({ length: portLimits.indexRangesPerRead + 1 }, () => whole(0))
      yield* assertDies(store.readIndexPages(tooMany))
      for (const change of [{ pagesMax: 0 }, { toOffset: Infinity }, { fromOffset: -1 }, { topicId: "x" }]) {
        yield* assertDies(store.readIndexPages([rangeOf(0, 1, change)]))
      }
    })
  )
}

const limitingReads = (make: Make): void => {
  it.live("stops at the limit on pages, and is continued within the list that was cut", () =>
    Effect.gen(function* () {
      const store = yield* make
      const full = portLimits.indexPagesPerRead
      const written = [pagesOf(0, 2), pagesOf(1, full + 5), [], pagesOf(3, 1)]
      yield* writePages(store, written.flat())
      const ranges = [whole(0), { ...whole(1), pagesMax: full + 3 }, whole(2), whole(3)]
      const first = yield* store.readIndexPages(ranges)
      assert.deepEqual(baseOffsetsOf(first), baseOffsetsOf([written[0]!, written[1]!.slice(0, full - 2)]))
      assert.isTrue(isFullPageRead(first))
      assert.deepEqual(yield* readOffsets(store, ranges), baseOffsetsOf(written.with(1, pagesOf(1, full + 3))))
    })
  )

  it.live("stops after the page that reaches the limit on bytes", () =>
    Effect.gen(function* () {
      const store = yield* make
      const full = Math.ceil(portLimits.indexPageBytesPerRead / limits.indexPageBytesMax)
      const written = pagesOf(0, full + 1, { page: Buffer.alloc(limits.indexPageBytesMax, 7) })
      yield* writePages(store, written)
      const first = yield* store.readIndexPages([whole(0), whole(1)])
      assert.deepEqual(baseOffsetsOf(first), baseOffsetsOf([written.slice(0, full)]))
      assert.deepEqual(yield* readOffsets(store, [whole(0), whole(1)]), baseOffsetsOf([written, []]))
    })
  )
}

const deletingPages = (make: Make): void => {
  it.live("deletes the pages that end by the offset of their own partition", () =>
    Effect.gen(function* () {
      const store = yield* make
      const other = pagesOf(0, 3, { topicId: OTHER_TOPIC })
      yield* store.writeIndexPages([...pagesOf(0, 3), ...pagesOf(1, 3), ...pagesOf(2, 3), ...other])
      const below = [
        { topicId: OTHER_TOPIC, partition: 0, offset: END },
        { topicId: TOPIC, partition: 1, offset: 20 },
        { topicId: TOPIC, partition: 0, offset: 29 },
        { topicId: TOPIC, partition: 1, offset: 30 },
        { topicId: TOPIC, partition: 2, offset: 0 },
        { topicId: TOPIC, partition: 9, offset: END }
      ]
      assert.deepEqual(yield* store.deleteIndexPagesBefore(below), { pages: 6, completed: 6 })
      assert.deepEqual(yield* store.deleteIndexPagesBefore([]), { pages: 0, completed: 0 })
      const ranges = [whole(0), whole(1), whole(2), rangeOf(0, END, { topicId: OTHER_TOPIC })]
      assert.deepEqual(yield* readOffsets(store, ranges), [[20, 30], [30], [10, 20, 30], []])
    })
  )

  it.live("deletes a limited number of pages in one call, starting with the first pages", () =>
    Effect.gen(function* () {
      const store = yield* make
      const full = portLimits.indexPagesPerDelete
      const pages = pagesOf(1, 2 * full + 1)
      yield* writePages(store, [...pagesOf(0, 1), ...pages])
      // Partition 0 is listed twice, and its page must count only once.
      const below = [0, 0, 1].map((partition) => ({ topicId: TOPIC, partition, offset: pages.at(-1)!.baseOffset }))
      const first = yield* store.deleteIndexPagesBefore(below)
      assert.equal(first.pages, full)
      assert.isBelow(first.completed, below.length)
      assert.deepEqual(yield* readOffsets(store, [whole(0), whole(1)]), baseOffsetsOf([[], pages.slice(full - 1)]))
      yield* deletePagesBefore(store, below)
      assert.deepEqual(yield* readOffsets(store, [whole(1)]), baseOffsetsOf([pages.slice(-1)]))
    })
  )

  it.live("treats too many partitions and invalid offsets as a programming error", () =>
    Effect.gen(function* () {
      const store = yield* make
      const at = { topicId: TOPIC, partition: 0, offset: 1 }
      const tooMany = Array.from({ length: portLimits.indexRangesPerDelete + 1 }, () => at)
      yield* assertDies(store.deleteIndexPagesBefore(tooMany))
      yield* assertDies(store.deleteIndexPagesBefore([{ ...at, offset: Infinity }]))
    })
  )
}
