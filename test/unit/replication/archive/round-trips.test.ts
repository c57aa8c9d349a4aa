/**
 * Goal: a rebuild makes no call to the database for each partition, and builds the same database as one that does.
 * Method: the real command (archive-world.ts), on a store that records its calls.
 */
import { Effect } from "effect"
import { assert, describe, it } from "vitest"
import { decorated } from "#backends/metadata/store-calls.ts"
import { readPageRanges } from "#core/log/tail/bulk-pages.ts"
import { abortPageKeyOf, jumpPageKeyOf, oldCopyPageKeysOf, pageKeyOf } from "#core/log/state/generations.ts"
import { cutAfter } from "#core/log/upkeep/log-recovery.ts"
import { openLog } from "../../../../bin/commands/shared/offline-log.ts"
import { createTopicOf, idOf } from "../../log/log-builders.ts"
import { produced } from "../recovery/recovery-world.ts"
import { ArchiveWorld, JUNK, STARTS } from "./archive-world.ts"

const WIDE = idOf("topic", 2)
const numbersBelow = (length: number) => Array.from({ length }, (_, number) => number)

/** Every partition has two index pages in the base, and one that the replay writes. */
const start = (partitions: number) => {
  const w = new ArchiveWorld({ seed: 1 })
  const writePage = () => {
    w.run(w.log.write(numbersBelow(partitions).map((partition) => produced("a", { topicId: WIDE, partition }))))
    w.pass(2_000)
    w.flushIndex()
  }
  w.submit(createTopicOf("wide", 2, partitions))
  writePage()
  writePage()
  w.start()
  writePage()
  w.pass(20_000)
  return w
}

const keysOf = (partition: number) => [
  ...numbersBelow(6).map((generation) => pageKeyOf(WIDE, partition, generation)),
  abortPageKeyOf(WIDE, partition),
  jumpPageKeyOf(WIDE, partition),
  ...oldCopyPageKeysOf(WIDE, partition)
]

const pagesOf = (w: ArchiveWorld, partitions: number) => {
  const all = { fromOffset: 0, toOffset: 1_000, pagesMax: 100 }
  const ranges = numbersBelow(partitions).flatMap((partition) => keysOf(partition).map((key) => ({ ...key, ...all })))
  return w.run(readPageRanges(w.log.store, ranges)).flat()
}

const countCalls = (partitions: number) => {
  const w = start(partitions)
  w.crash()
  const counts: Record<string, number> = {}
  const existing = decorated(w.log.store, (name, call) =>
    Effect.suspend(() => ((counts[name] = (counts[name] ?? 0) + 1), call))
  )
  assert.include(w.rebuild({ existing }), STARTS)
  return counts
}

describe("a rebuild of many partitions", () => {
  it("makes the same calls for 240 partitions as for 10, except to continue full reads of pages", () => {
    const { readIndexPages: fewReads, ...few } = countCalls(10)
    const { readIndexPages: manyReads, ...many } = countCalls(240)
    assert.deepEqual(many, few)
    // Each of the two cuts checks 12 keys of a partition, and one read has 1,000 keys.
    assert.isAtMost(manyReads - fewReads, 4)
  })

  it("builds the same database as with a deletion for every key and a lookup for every page", () => {
    const rebuild = (isBatched: boolean) => {
      const w = start(20)
      const original = pagesOf(w, 20)
      w.crash()
      const { store } = w.log
      // Every key seems to end with a page that must be cut. It contains no offset, so it saves no lookup either.
      const endless = { baseOffset: Number.MAX_SAFE_INTEGER, nextOffset: Number.MAX_SAFE_INTEGER, page: JUNK }
      const readIndexPages = (ranges) =>
        ranges[0].pagesMax <= 2
          ? Effect.succeed(ranges.map((range) => [{ ...range, ...endless }]))
          : store.readIndexPages(ranges)
      const output = w.rebuild({ existing: isBatched ? store : { ...store, readIndexPages } })
      assert.include(output, STARTS)
      assert.lengthOf(original, 60)
      assert.deepEqual(pagesOf(w, 20), original)
      const lists = { shard: 0, bucketSet: "quorum", fromMs: 0, beforeMs: Number.MAX_SAFE_INTEGER, limit: 1_000 }
      return {
        output,
        rows: w.run(store.read({ shard: 0, after: 0, limit: 500 })),
        lists: w.run(store.segmentLists(lists)),
        checkpoints: w.run(store.checkpoints(0)),
        notes: w.run(store.progressNotes())
      }
    }
    assert.deepEqual(rebuild(true), rebuild(false))
  })

  it("finishes with the same pages if it is killed between writing a window's pages and storing its row", () => {
    const w = start(20)
    const original = pagesOf(w, 20)
    w.crash()
    const [process, { store }] = [w.spawn(), w.log]
    const kill = Effect.andThen(
      Effect.sync(() => process.kill()),
      Effect.never
    )
    const writeIndexPages = (pages) =>
      Effect.andThen(store.writeIndexPages(pages), pages[0].baseOffset === 2 ? kill : Effect.void)
    assert.equal(w.recover({ command: "rebuild", existing: { ...store, writeIndexPages } }, process), "KILLED")
    let deleted = 0
    const cutIndexPages = (at) => Effect.tap(store.cutIndexPages(at), (pages) => Effect.sync(() => (deleted += pages)))
    assert.include(w.rebuild({ existing: { ...store, cutIndexPages } }), STARTS)
    assert.equal(deleted, 20)
    assert.deepEqual(pagesOf(w, 20), original)
  })

  it("cuts the surplus pages of every kind and in every group of partitions, and no others", () => {
    const w = start(300)
    const original = pagesOf(w, 300)
    const surplus = [0, 249, 250, 299]
      .flatMap(keysOf)
      .flatMap((key) =>
        [3, 4].map((baseOffset) => ({ ...original[0], ...key, baseOffset, nextOffset: baseOffset + 1 }))
      )
    w.run(w.log.store.writeIndexPages(surplus))
    assert.lengthOf(pagesOf(w, 300), original.length + surplus.length)
    w.run(Effect.flatMap(openLog(w.log.store), ({ tail }) => cutAfter(w.log.store, tail)))
    assert.deepEqual(pagesOf(w, 300), original)
  })
})
