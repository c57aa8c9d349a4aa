/**
 * Goal: a search by time finds the very record that a reader of all records would, wherever they lie and wherever the log
 * starts: in a page, in memory, within a run or a batch.
 * Method: random partitions of a few pages, compressed or not, with timestamps out of order; every answer is compared with
 * one that is found by looking at all records. Nothing waits: races with what leaves memory are in index-pages.test.ts.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { vi } from "vitest"
import { NOTHING_ABANDONED } from "#core/log/features/risks/segment-risks.ts"
import {
  firstAtOrAfter,
  type SearchServices,
  withLargestTimestamp,
  withRunPermits
} from "#core/fetch/timestamp-search.ts"
import { stampRun } from "#core/fetch/run-bytes.ts"
import { type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { type DecodedPage } from "#core/log/checkpoint/index-page.ts"
import { RunTable } from "#core/log/state/run-table.ts"
import { type Int64, int64Of } from "#core/model/int64.ts"
import { limits } from "#core/model/limits.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { withLimits } from "../../support/limits.ts"
import { randomOf } from "../log/log-builders.ts"
import { lending } from "./made-segment.ts"

interface TimedRecord {
  readonly offset: number
  readonly timestampMs: Int64
}

/** Nanoseconds since 1970. Doubles of this size are 256 apart. */
const NANOSECONDS = 1_700_000_000_000_000_001n

/** Adds to every timestamp of the batch. */
const shiftTimestamps = (batch: Buffer, shift: bigint): Buffer => {
  for (const at of [batchHeader.AT_BASE_TIMESTAMP, batchHeader.AT_MAX_TIMESTAMP]) {
    batch.writeBigInt64BE(batch.readBigInt64BE(at) + shift, at)
  }
  batchHeader.writeCrc(batch, 0)
  return batch
}

const tableOf = (runs: ReadonlyArray<RunRef>): RunTable => {
  const table = new RunTable()
  for (const run of runs) table.add(run)
  return table
}

/** A partition whose first pages are not in memory; all its records; and how often pages were asked for. */
const partitionOf = (seed: number, isAppendTime: boolean, shiftOfRun: (run: number) => bigint = () => 0n) => {
  const random = randomOf(seed)
  const whole = (max: number): number => Math.floor(random() * max)
  const bytesOf = new Map<number, Buffer>()
  const records: Array<TimedRecord> = []
  const runs: Array<RunRef> = []
  for (let n = 0, offset = 0; n < 24; n += 1) {
    const baseOffset = offset
    const appendTimeMs = 1_000 + n * 10
    const batches = Array.from({ length: 1 + whole(2) }, () => {
      const timesMs = Array.from({ length: 1 + whole(4) }, () => 1_000 + n * 5 + whole(40))
      for (const timestampMs of timesMs) {
        records.push({
          offset,
          timestampMs: isAppendTime ? appendTimeMs : int64Of(BigInt(timestampMs) + shiftOfRun(n))
        })
        offset += 1
      }
      const batch = buildBatch({
        records: timesMs.map((timestampMs) => ({ key: null, value: null, timestampMs })),
        codec: whole(5)
      })
      return shiftTimestamps(batch, shiftOfRun(n))
    })
    const bytes = Buffer.concat(batches)
    const times = records.filter((record) => record.offset >= baseOffset).map(({ timestampMs }) => Number(timestampMs))
    const run: RunRef = {
      segment: {
        segmentId: n.toString(16).padStart(32, "0"),
        seq: n + 1,
        createdAtMs: 0,
        bucketSet: "quorum",
        ackedBuckets: [],
        segmentBytes: bytes.length,
        blockOffsets: [0, bytes.length],
        appendTimeMs
      },
      byteOffset: 0,
      byteLength: bytes.length,
      crc: crc32c(bytes),
      baseOffset,
      nextOffset: offset,
      maxTimestampMs: Math.min(Math.max(...times), limits.timestampMsMax),
      timestampType: isAppendTime ? "append" : "create",
      excluded: []
    }
    stampRun(bytes, run)
    bytesOf.set(baseOffset, bytes)
    runs.push(run)
  }
  return { runs, records, read: (run: RunRef) => bytesOf.get(run.baseOffset)! }
}

const PAGE_RUNS = 5

const searchable = (
  { runs, read }: ReturnType<typeof partitionOf>,
  at: { readonly pages: number; readonly logStartOffset: number }
) => {
  const pages = Array.from({ length: at.pages }, (_, page): DecodedPage => {
    const some = runs.slice(page * PAGE_RUNS, (page + 1) * PAGE_RUNS)
    return {
      baseOffset: some[0]!.baseOffset,
      nextOffset: some.at(-1)!.nextOffset,
      maxTimestampMs: Math.max(...some.map(({ maxTimestampMs }) => maxTimestampMs)),
      position: 0,
      runs: tableOf(some),
      memoryBytes: 0
    }
  })
  const resident = tableOf(runs.slice(at.pages * PAGE_RUNS))
  const highWatermark = runs.at(-1)!.nextOffset
  const state = {
    topic: { topicId: "1".repeat(32) },
    partition: 0,
    logStartOffset: at.logStartOffset,
    highWatermark,
    residentOffset: resident.runCount === 0 ? highWatermark : resident.baseOffset,
    runCount: resident.runCount,
    run: (index: number) => resident.run(index),
    runIndexOf: (offset: number) => resident.runIndexOf(offset)
  } as unknown as PartitionState
  const load = (offset: number) => pages.find((page) => page.baseOffset <= offset && offset < page.nextOffset)!
  const service = {
    cached: () => undefined,
    load: (_state: PartitionState, offset: number) => Effect.sync(() => load(offset)),
    firstSince: (_state: PartitionState, since: { readonly timestampMs: number; readonly fromOffset: number }) =>
      Effect.sync(() =>
        pages.find((page) => page.baseOffset >= since.fromOffset && page.maxTimestampMs >= since.timestampMs)
      ),
    largest: (_state: PartitionState, fromOffset: number) =>
      Effect.sync(() =>
        pages
          .filter(({ baseOffset }) => baseOffset >= fromOffset)
          .reduce<DecodedPage | undefined>(
            (a, b) => (a === undefined || b.maxTimestampMs > a.maxTimestampMs ? b : a),
            undefined
          )
      )
  }
  return {
    state,
    services: {
      runs: lending(read),
      pages: service,
      log: { state: { abandoned: NOTHING_ABANDONED }, barrier: Effect.void }
    } as unknown as SearchServices
  }
}

const NOWHERE: TimedRecord = { offset: -1, timestampMs: -1 }

describe("a search by time", () => {
  it.effect("of many partitions reads only as many runs at a time as the agent reads blocks", () =>
    Effect.gen(function* () {
      const { state, services } = searchable(partitionOf(1, false), { pages: 0, logStartOffset: 0 })
      const read = vi.spyOn(services.runs, "read").mockReturnValue(Effect.never)
      const search = firstAtOrAfter(withRunPermits(services), state, 0)
      const searches = Array.from({ length: 2 * limits.blockReadsInFlight }, () => search)
      yield* Effect.forEach(searches, (each) => Effect.forkChild(each, { startImmediately: true }))
      assert.equal(read.mock.calls.length, limits.blockReadsInFlight)
    })
  )

  it.effect("ignores the timestamp of a deleted record that a concurrent merge has joined with live ones", () =>
    Effect.gen(function* () {
      const partition = partitionOf(1, false, (run) => ({ 0: 9_000n, 12: 5_000n })[run] ?? 0n)
      const { runs, read } = partition
      const inputs = runs.slice(0, PAGE_RUNS + 1)
      const bytes = Buffer.concat(inputs.map(read))
      const merged = { ...runs[0], nextOffset: inputs.at(-1).nextOffset, byteLength: bytes.length }
      const at = { pages: 3, logStartOffset: runs[1].baseOffset }
      const before = searchable(partition, at)
      const { state, services } = searchable(
        { runs: [merged, ...runs.slice(inputs.length)], read: (run) => (run.baseOffset === 0 ? bytes : read(run)) },
        at
      )
      // The first page is read before the merge. The query then returns the merged page, which contains its offset.
      const { load } = services.pages
      vi.spyOn(services.pages, "load").mockImplementationOnce(before.services.pages.load)
      vi.spyOn(services.pages, "largest").mockImplementationOnce(load)
      const expected = yield* withLargestTimestamp(before.services, before.state)
      assert.deepEqual(yield* withLargestTimestamp(services, state), expected)
    })
  )

  for (const isAppendTime of [false, true]) {
    for (const seed of [1, 2, 3, 4]) {
      it.effect(
        `returns the same as a scan of all records, seed ${seed}${isAppendTime ? ", times of the log" : ""}`,
        () =>
          Effect.gen(function* () {
            const partition = partitionOf(seed, isAppendTime)
            const { records } = partition
            const end = records.length
            for (const pages of [0, 2, 4]) {
              for (let logStartOffset = 0; logStartOffset <= end; logStartOffset += 3) {
                const { state, services } = searchable(partition, { pages, logStartOffset })
                const live = records.filter(({ offset }) => offset >= logStartOffset)
                const at = `${pages} pages, log start ${logStartOffset}`
                for (let timestampMs = 995; timestampMs < 1_300; timestampMs += 17) {
                  const expected = live.find((record) => record.timestampMs >= timestampMs) ?? NOWHERE
                  assert.deepEqual(
                    yield* firstAtOrAfter(services, state, timestampMs),
                    expected,
                    `${at}, ${timestampMs}`
                  )
                }
                const latest = live.reduce((a, b) => (b.timestampMs > a.timestampMs ? b : a), NOWHERE)
                assert.deepEqual(yield* withLargestTimestamp(services, state), latest, `${at}, latest`)
              }
            }
          })
      )
    }
  }
})

describe("a search among timestamps that are too large for the index", () => {
  const mixes: Readonly<Record<string, (run: number) => bigint>> = {
    "all in nanoseconds": () => NANOSECONDS,
    "nanoseconds in a few runs, pages apart": (run) => ([1, 2, 17, 22].includes(run) ? NANOSECONDS : 0n),
    "the largest in the first page": (run) => (run < 3 ? NANOSECONDS : 2n ** 52n)
  }
  for (const [mix, shiftOfRun] of Object.entries(mixes)) {
    it.effect(`compares all 64 bits: ${mix}`, () =>
      Effect.gen(function* () {
        yield* withLimits({ searchIndexPagesMax: 1 })
        const partition = partitionOf(5, false, shiftOfRun)
        const { records } = partition
        const wanted = records.flatMap(({ timestampMs }, index) => (index % 5 === 0 ? [timestampMs] : []))
        for (const pages of [0, 4]) {
          for (const logStartOffset of [0, 7, 30]) {
            const { state, services } = searchable(partition, { pages, logStartOffset })
            const live = records.slice(logStartOffset)
            const at = `${pages} pages, log start ${logStartOffset}`
            for (const timestampMs of [...wanted, 2n ** 63n - 1n]) {
              const expected = live.find((record) => record.timestampMs >= timestampMs) ?? NOWHERE
              assert.deepEqual(yield* firstAtOrAfter(services, state, timestampMs), expected, `${at}, ${timestampMs}`)
            }
            const latest = live.reduce((a, b) => (b.timestampMs > a.timestampMs ? b : a))
            assert.deepEqual(yield* withLargestTimestamp(services, state), latest, `${at}, latest`)
          }
        }
      })
    )
  }

  for (const limit of [{ searchRunsMax: 3 }, { searchBytesMax: 300 }]) {
    it.effect(`fails instead of reading beyond ${Object.keys(limit)[0]}`, () =>
      Effect.gen(function* () {
        yield* withLimits(limit)
        const partition = partitionOf(5, false, () => NANOSECONDS)
        const { state, services } = searchable(partition, { pages: 2, logStartOffset: 0 })
        const error = yield* Effect.flip(withLargestTimestamp(services, state))
        assert.strictEqual(error._tag, "IndexPageUnreadable")
      })
    )
  }
})
