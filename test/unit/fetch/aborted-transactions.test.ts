/**
 * Tests that aborted transactions move from memory to abort pages, and that a read_committed fetch lists them correctly
 * wherever they are.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import * as Memory from "#backends/metadata/memory.ts"
import { UNKNOWN_CLIENT } from "#core/model/client-libraries.ts"
import { listOffsets } from "#core/agent/handlers/02-list-offsets.ts"
import { emptiedBatch } from "#replication/rewrite/compaction/cleaner/rewrite-batch.ts"
import { listAborted } from "#core/fetch/aborted-transactions.ts"
import { hasEnough, wantedOf } from "#core/fetch/fetch-plan.ts"
import { decodeAbortPage, encodeAbortPage } from "#core/log/checkpoint/abort-page.ts"
import { encodeCheckpoint, restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { EntryError } from "#core/log/format/entry-bytes.ts"
import { abortPageKeyOf, pageKeyOf } from "#core/log/state/generations.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { AbortList, lastStableOffsetOf } from "#core/log/state/transaction-log.ts"
import { cutAfter } from "#core/log/upkeep/log-recovery.ts"
import { limits } from "#core/model/limits.ts"
import { MIRROR_CONFIG } from "#core/model/mirror-config.ts"
import { type IndexPage } from "#core/ports/metadata-store.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { buildMarker } from "#core/records/transaction-marker.ts"
import { buildCopy } from "#replication/mirror/copy/copied-batches.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { withLimits } from "../../support/limits.ts"
import { digest } from "../../support/log-digest.ts"
import { type PartitionOptions, TOPIC_ID, TransactionalPartition } from "../../fakes/transactional-partition.ts"
import { CONSUMERS } from "./committed-consumers.ts"
import { lending } from "./made-segment.ts"

const LATEST = -1
const MAX_TIMESTAMP = -3
const KEY = abortPageKeyOf(TOPIC_ID, 0)

/** Pages hold two transactions, and two transactions are enough for a page. */
const start = Effect.fnUntraced(function* (options: Partial<PartitionOptions> = {}) {
  yield* withLimits({ abortsSealedMin: 2, abortsPerPage: 2 })
  return new TransactionalPartition({ store: yield* Memory.make, ...options })
})

/** Writes aborted transactions that each take two offsets. */
const abort = (log: TransactionalPartition, count: number): void => {
  for (let index = 0; index < count; index += 1) {
    log.write("short", "k", "v")
    log.end("short", "aborted")
  }
}

const storedPages = Effect.fnUntraced(function* ({ store }: TransactionalPartition) {
  const pages: Array<IndexPage> = []
  for (;;) {
    const query = { kind: "since", timestampMs: -1, fromOffset: pages.at(-1)?.nextOffset ?? 0 } as const
    const page = yield* store.findIndexPage({ ...KEY, query })
    if (page === undefined) return pages
    pages.push(page)
  }
})

const baseOffsetsOf = (log: TransactionalPartition) =>
  Effect.map(storedPages(log), (pages) => pages.map(({ baseOffset }) => baseOffset))

const deleteRecords = (log: TransactionalPartition, offset: number) =>
  log.submit({ kind: "delete-records", starts: [{ topicId: TOPIC_ID, partition: 0, offset, position: 0 }] })

const recordAt = (baseOffset: number, producerId: number): Buffer =>
  buildBatch({ baseOffset, producerId, isTransactional: true, records: [{ key: null, value: Buffer.from("v") }] })

const abortMarkerAt = (baseOffset: number, producerId: number): Buffer =>
  buildMarker({ outcome: "aborted", baseOffset, producerId, producerEpoch: 0, timestampMs: 1 })

describe("abort pages", () => {
  it.effect("take the aborted transactions out of memory, and leave a short list there", () =>
    Effect.gen(function* () {
      const log = yield* start()
      abort(log, 5)
      yield* log.flush(2)
      assert.deepEqual(yield* baseOffsetsOf(log), [0, 4, 8])
      assert.isEmpty(log.partition.transactions.aborted)
      abort(log, 1)
      yield* log.flush(2)
      assert.lengthOf(log.partition.transactions.aborted, 1)
      assert.deepEqual(yield* baseOffsetsOf(log), [0, 4, 8])
    })
  )

  it.effect("have fixed bytes, whatever happens between the seal and the flush", () =>
    Effect.gen(function* () {
      const pagesAfter = Effect.fnUntraced(function* (change: (log: TransactionalPartition) => void) {
        const log = yield* start()
        log.write("long", "k", "v")
        abort(log, 3)
        yield* log.flush()
        change(log)
        yield* log.flush()
        return (yield* storedPages(log)).map(({ page }) => Buffer.from(page).toString("hex"))
      })
      const pages = yield* pagesAfter(() => {})
      assert.deepEqual(pages, [
        "80ccccccccccccccccccccccccccccccccff7f0000020102010102019ac24fe6",
        "80ccccccccccccccccccccccccccccccccff7f050001010101ae221e86"
      ])
      assert.deepEqual(yield* pagesAfter((log) => deleteRecords(log, 5)), pages)
      assert.deepEqual(yield* pagesAfter((log) => log.end("long", "committed")), pages)
      assert.deepEqual(yield* pagesAfter((log) => (log.end("long", "aborted"), abort(log, 2))), pages)
    })
  )

  it.effect("are described by a checkpoint", () =>
    Effect.gen(function* () {
      const log = yield* start()
      for (let window = 0; window < 2; window += 1) {
        abort(log, 2)
        yield* log.flush()
      }
      const restored = createLogState(0)
      restoreLogState(restored, encodeCheckpoint(log.state))
      assert.equal(digest(restored), digest(log.state))
      const { aborts } = restored.topicById(TOPIC_ID)!.partitions[0]!.transactions!
      assert.include(aborts, { pagedOffset: 4, sealedCount: 2, sealedStableOffset: 8 })
    })
  )

  it.effect("are not written below level 5, and take over an idle mirror topic's list at level 5", () =>
    Effect.gen(function* () {
      const log = yield* start({ formatLevel: 4, configs: { [MIRROR_CONFIG]: "old" } })
      const batches = Buffer.concat([0, 2, 4].flatMap((offset) => [recordAt(offset, 7), abortMarkerAt(offset + 1, 7)]))
      const { summary, copied } = buildCopy({ topicId: TOPIC_ID, partition: 0, expectedOffset: 0 }, batches).batch
      log.commit(batches, { batches: [summary], copied })
      yield* log.flush(4)
      assert.isEmpty(yield* storedPages(log))
      log.submit({ kind: "raise-format", level: 5 })
      yield* log.flush(2)
      assert.isEmpty(log.partition.transactions.aborted)
      assert.lengthOf((yield* log.fetch(yield* log.newPages(), { offset: 0 })).aborted, 3)
      const { seq } = log.state
      yield* log.flush()
      assert.equal(log.state.seq, seq, "an idle log must not be flushed again")
    })
  )

  it.effect("are deleted below the log start, by a recovery that lost their entries, and with their topic", () =>
    Effect.gen(function* () {
      const log = yield* start()
      abort(log, 6)
      yield* log.flush(2)
      const backup = createLogState(0)
      restoreLogState(backup, encodeCheckpoint(log.state))
      abort(log, 2)
      yield* log.flush(2)
      deleteRecords(log, 7)
      yield* log.collectGarbage()
      assert.deepEqual(yield* baseOffsetsOf(log), [4, 8, 12])
      yield* cutAfter(log.store, { state: backup } as never)
      assert.deepEqual(yield* baseOffsetsOf(log), [4, 8])
      yield* log.store.deleteIndexPages(TOPIC_ID)
      assert.isEmpty(yield* storedPages(log))
    })
  )

  it.effect("are rejected if they are damaged or stored under another key", () =>
    Effect.gen(function* () {
      const log = yield* start()
      abort(log, 2)
      yield* log.flush(2)
      const [row] = yield* storedPages(log)
      const page = Buffer.from(row.page).fill(9, 22, 23)
      for (const change of [{ page }, { partition: 0 }, { baseOffset: 1 }, { nextOffset: 5 }]) {
        assert.throws(() => decodeAbortPage({ ...row, ...change }), EntryError)
      }
    })
  )

  it.effect("keep transactions that end at the same offset together", () =>
    Effect.gen(function* () {
      yield* withLimits({ abortsPerPage: 2 })
      const resident = new AbortList(
        [5, 9, 9, 12].map((lastOffset, at) => ({ producerId: at, firstOffset: at, lastOffset }))
      )
      const aborts = { resident, cleanedOffset: 0, pagedOffset: 0, sealedCount: 4, sealedStableOffset: 13 }
      const { page, count } = encodeAbortPage(KEY, aborts, 0)
      assert.equal(count, 3)
      assert.include(decodeAbortPage(page), { nextOffset: 10, stableOffset: 3 })
    })
  )

  it("have keys that fit the table and belong to no generation", () => {
    const last = limits.partitionsPerTopicMax - 1
    assert.isBelow(abortPageKeyOf(TOPIC_ID, last).partition, 2 ** 31)
    assert.isAbove(KEY.partition, pageKeyOf(TOPIC_ID, last, 0).partition)
    assert.isBelow(KEY.partition, pageKeyOf(TOPIC_ID, 0, 1).partition)
    assert.equal(abortPageKeyOf(TOPIC_ID, 5).partition - KEY.partition, pageKeyOf(TOPIC_ID, 0, 5).partition)
  })
})

describe("a read_committed fetch", () => {
  it.effect("reads pages only as far as a transaction of its records can reach", () =>
    Effect.gen(function* () {
      const log = yield* start()
      log.write(undefined, "k", "v")
      log.write("long", "k", "v")
      abort(log, 5)
      log.end("long", "aborted")
      abort(log, 8)
      yield* log.flush(2)
      const readOneBatch = Effect.fnUntraced(function* (offset: number) {
        let abortPages = 0
        const readIndexPages: typeof log.store.readIndexPages = (ranges) => {
          abortPages += ranges.filter(({ partition }) => partition === KEY.partition).length
          return log.store.readIndexPages(ranges)
        }
        const pages = yield* log.newPages({ ...log.store, readIndexPages })
        const { aborted } = yield* log.fetch(pages, { offset, bytesMax: 1 })
        return [aborted.map(({ firstOffset }) => firstOffset), abortPages]
      })
      assert.deepEqual(yield* readOneBatch(0), [[], 0])
      assert.deepEqual(yield* readOneBatch(1), [[1], 3])
      assert.deepEqual(yield* readOneBatch(13), [[13], 1])
    })
  )

  it.effect("gets a retriable error and no records if a page is deleted during the read", () =>
    Effect.gen(function* () {
      const log = yield* start()
      abort(log, 4)
      yield* log.flush(2)
      const deletion = Effect.suspend(() => (deleteRecords(log, 8), log.collectGarbage()))
      const read = yield* log.fetch(yield* log.newPages(), { offset: 0 }, deletion)
      assert.deepInclude(read, { errorCode: errorCodes.KAFKA_STORAGE_ERROR, records: [], bytes: 0 })
    })
  )

  it.effect("lists transactions that leave memory during the read", () =>
    Effect.gen(function* () {
      const log = yield* start()
      abort(log, 4)
      assert.lengthOf((yield* log.fetch(yield* log.newPages(), { offset: 0 }, log.flush(2))).aborted, 4)
    })
  )

  it.effect("waits until its minimum size is available below the last stable offset", () =>
    Effect.gen(function* () {
      const log = yield* start()
      log.write(undefined, "k", "v")
      log.write("open", "k", "v".repeat(500))
      const isReady = (offset: number, minBytes: number) =>
        hasEnough([wantedOf(log.partition, { offset, bytesMax: 1_000, isCommittedOnly: true })], minBytes)
      assert.deepEqual([isReady(0, 1), isReady(0, 500), isReady(1, 1)], [true, false, false])
      log.end("open", "committed")
      assert.deepEqual([isReady(0, 500), isReady(1, 1)], [true, true])
    })
  )

  it.effect("stops at the log start if the first records of an open transaction were deleted", () =>
    Effect.gen(function* () {
      const log = yield* start()
      for (const key of "abc") log.write("open", key, "v")
      deleteRecords(log, 2)
      assert.equal(lastStableOffsetOf(log.partition), 2)
      log.end("open", "aborted")
      const read = yield* log.fetch(yield* log.newPages(), { offset: 2 })
      assert.deepEqual(read.aborted, [{ producerId: 0, firstOffset: 0, lastOffset: 3 }])
    })
  )
})

describe("the list of aborted transactions in a response", () => {
  const assertDelivered = (response: ReturnType<typeof listAborted>, offsets: ReadonlyArray<number>): void => {
    for (const [name, consume] of Object.entries(CONSUMERS)) assert.deepEqual(consume(response), offsets, name)
  }

  it("omits a transaction of which only an empty header remains", () => {
    const stale = { producerId: 7, firstOffset: 0, lastOffset: 1 }
    const response = listAborted([emptiedBatch(recordAt(0, 7), -1), recordAt(2, 7)], [stale])
    assert.isEmpty(response.aborted)
    assertDelivered(response, [2])
  })

  it("ends before a producer's next records if its aborted transaction has no marker", () => {
    const unmarked = { producerId: 7, firstOffset: 0, lastOffset: 1 }
    const response = listAborted([Buffer.concat([recordAt(0, 7), recordAt(1, 8), recordAt(2, 7)])], [unmarked])
    assert.equal(response.nextOffset, 2)
    assert.deepEqual(response.records, [Buffer.concat([recordAt(0, 7), recordAt(1, 8)])])
    assertDelivered(response, [1])
  })

  it("leaves no empty chunk if the response ends where a chunk starts", () => {
    const chunks = [recordAt(0, 7), recordAt(2, 7)]
    assert.deepEqual(listAborted(chunks, [{ producerId: 7, firstOffset: 0, lastOffset: 1 }]).records, [chunks[0]])
  })

  it("follows the order of the records, not of the markers or the first offsets", () => {
    const candidates = [7, 8].map((producerId, index) => ({ producerId, firstOffset: index, lastOffset: 12 + index }))
    const records = [recordAt(10, 8), recordAt(11, 7), abortMarkerAt(12, 7), abortMarkerAt(13, 8), recordAt(14, 7)]
    assertDelivered(listAborted(records, candidates), [14])
  })
})

describe("ListOffsets with read_committed", () => {
  it.effect("returns no offset at or beyond the last stable offset", () =>
    Effect.gen(function* () {
      const log = yield* start()
      log.write(undefined, "k", "v")
      log.nowMs += 1
      for (const key of "ab") log.write("open", key, "v")
      const services = {
        log: { state: log.state, barrier: Effect.void },
        cluster: { region: "east" },
        runs: lending((run) => log.readRun(run))
      }
      const offsetsAt = (isolationLevel: number) =>
        Effect.forEach([LATEST, MAX_TIMESTAMP, log.nowMs - 1, log.nowMs], (timestamp) => {
          const topics = [{ name: "t", partitions: [{ partitionIndex: 0, currentLeaderEpoch: -1, timestamp }] }]
          const response = listOffsets.make(services)(
            { isolationLevel, topics },
            { apiVersion: 9, client: UNKNOWN_CLIENT }
          )
          return Effect.map(response, ({ topics: [topic] }) => topic.partitions[0].offset)
        })
      assert.deepEqual(yield* offsetsAt(0), [3, 1, 0, 1])
      assert.deepEqual(yield* offsetsAt(1), [1, -1, 0, -1])
      deleteRecords(log, 2)
      assert.deepEqual(yield* offsetsAt(1), [2, -1, -1, -1])
    })
  )
})
