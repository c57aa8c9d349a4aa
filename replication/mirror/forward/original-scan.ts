/**
 * Reads a partition to find the originals of retries whose offsets the log state does not know. It needs no producer
 * state, so it also works after a producer has expired or has changed its epoch.
 *
 * A scan can be continued, also with other retries. It notes each producer's sequences on its way, and starts again only
 * if it may have passed an original. Most carry-overs therefore read a partition once, however many steps they have.
 */
import { Effect } from "effect"
import { sliceRun } from "#core/fetch/run-bytes.ts"
import { loadRunAt } from "#core/fetch/run-lookup.ts"
import { type SearchServices, searchSince } from "#core/fetch/timestamp-search.ts"
import { compareWithBatch } from "#core/fetch/original-records.ts"
import { type PartitionState } from "#core/log/state/topic-state.ts"
import { copyChunks } from "#core/model/copy-bytes.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type Match, type Retry } from "#core/records/compare-records.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { type Failure } from "../mirror-error.ts"
import { untranslatedIdOf } from "../source-producer-ids.ts"
import { forwardLimits } from "./limits.ts"

export interface Original {
  readonly offset: number
  /** False if it has only some of the retry's records, as after a compaction. */
  readonly isWhole: boolean
}

export const originalOf = (match: Match, offset: number): Original | undefined =>
  match === "whole" || match === "partial" ? { offset, isWhole: match === "whole" } : undefined

/** The sequences from `first` to before `end`. The producer is identified by its client's id and its epoch. */
interface Sequences {
  readonly producer: string
  readonly first: number
  readonly end: number
}

interface Wanted extends Sequences {
  readonly retry: Retry
  /** Identifies the retry when the scan is continued. */
  readonly key: string
}

type ByProducer = ReadonlyMap<string, ReadonlyArray<Wanted>>

const covers = (outer: Sequences, inner: Sequences): boolean => outer.first <= inner.first && inner.end <= outer.end

export class OriginalScan {
  readonly #services: SearchServices
  readonly #partition: PartitionState
  #fromOffset = Infinity
  #nextOffset = Infinity
  /** For each producer, a range that contains all of its sequences between those two offsets. */
  readonly #passed = new Map<string, Sequences>()
  /** The results so far for the retries of the last call. */
  #found = new Map<string, Original | undefined>()

  constructor(services: SearchServices, partition: PartitionState) {
    this.#services = services
    this.#partition = partition
  }

  /**
   * Returns a result for each retry, or undefined if the monotonic clock reaches `untilMs` first. The scan starts at the
   * retries' timestamps, or at `fromOffset` if that is earlier. Calls must not overlap, or follow a failed one.
   */
  readonly find = Effect.fnUntraced(
    { self: this },
    function* (
      this: OriginalScan,
      retries: ReadonlyArray<Retry>,
      { fromOffset = Infinity, untilMs }: { readonly fromOffset?: number; readonly untilMs: number }
    ): Effect.fn.Return<ReadonlyArray<Original | undefined> | undefined, Failure> {
      if (retries.length === 0) return []
      const wanted = retries.map((retry) => {
        const key = `${batchHeader.baseOffset(retry.batch, 0)}/${batchHeader.crc(retry.batch, 0)}`
        return { ...this.#sequencesOf(retry.batch, 0), retry, key }
      })
      this.#prepare(wanted, Math.min(fromOffset, yield* findEarliestOffset(this.#services, this.#partition, retries)))
      const byProducer = Map.groupBy(wanted, ({ producer }) => producer)
      const isDone = (): boolean =>
        this.#unreadOffset >= this.#partition.highWatermark || wanted.every(({ key }) => this.#found.get(key)?.isWhole)
      for (let runs = 0; !isDone(); runs++) {
        if (runs > 0 && (yield* monotonicMs) >= untilMs) return undefined
        for (const stored of yield* this.#readRun(byProducer)) yield* this.#compare(stored, byProducer)
      }
      return wanted.map(({ key }) => this.#found.get(key))
    }
  )

  get #unreadOffset(): number {
    return Math.max(this.#nextOffset, this.#partition.logStartOffset)
  }

  get #isFull(): boolean {
    return this.#passed.size >= forwardLimits.forwardScanProducersMax
  }

  #prepare(wanted: ReadonlyArray<Wanted>, fromOffset: number): void {
    const mayHaveMissed = (each: Wanted): boolean => {
      const passed = this.#passed.get(each.producer)
      return !this.#found.has(each.key) && (passed === undefined ? this.#isFull : covers(passed, each))
    }
    if (fromOffset < this.#fromOffset || wanted.some(mayHaveMissed)) {
      this.#fromOffset = this.#nextOffset = fromOffset
      this.#passed.clear()
    }
    this.#found = new Map(wanted.map(({ key }) => [key, this.#found.get(key)]))
  }

  /** Passes the next run, and returns copies of its batches that have wanted sequences. */
  readonly #readRun = Effect.fnUntraced(
    { self: this },
    function* (this: OriginalScan, wanted: ByProducer): Effect.fn.Return<ReadonlyArray<Buffer>, Failure> {
      const { log, pages, runs } = this.#services
      const fromOffset = this.#unreadOffset
      const run = yield* loadRunAt(pages, this.#partition, fromOffset)
      this.#nextOffset = run.nextOffset
      if (log.state.abandoned.has(run.segment)) return []
      const read = runs.read(run, (bytes) => {
        const { chunks } = sliceRun(bytes, run, { fromOffset, bytesMax: bytes.length, minOneBatch: true })
        return chunks.flatMap((chunk) => this.#pass(chunk, wanted))
      })
      return Array.isArray(read) ? read : yield* read
    }
  )

  #pass(batches: Buffer, wanted: ByProducer): Array<Buffer> {
    const candidates: Array<Buffer> = []
    batchHeader.walkBatches(batches, (at, length) => {
      if (batchHeader.producerId(batches, at) < 0 || batchHeader.isTransactional(batches, at)) return
      const stored = this.#sequencesOf(batches, at)
      const { producer, first, end } = this.#passed.get(stored.producer) ?? stored
      if (this.#passed.has(producer) || !this.#isFull)
        this.#passed.set(producer, { producer, first: Math.min(first, stored.first), end: Math.max(end, stored.end) })
      if (wanted.get(producer)?.some((each) => covers(stored, each)))
        candidates.push(copyChunks([batches.subarray(at, at + length)]))
    })
    return candidates
  }

  #compare(batch: Buffer, wanted: ByProducer): Effect.Effect<unknown, Failure> {
    const stored = this.#sequencesOf(batch, 0)
    const isOpen = (each: Wanted): boolean => covers(stored, each) && this.#found.get(each.key)?.isWhole !== true
    return Effect.forEach(wanted.get(stored.producer)!.filter(isOpen), ({ first, key, retry }) => {
      const offset = batchHeader.baseOffset(batch, 0) + first - stored.first
      return Effect.map(compareWithBatch(batch, offset, retry), (match) =>
        this.#found.set(key, originalOf(match, offset) ?? this.#found.get(key))
      )
    })
  }

  #sequencesOf(batches: Buffer, at: number): Sequences {
    const producerId = untranslatedIdOf(this.#services.log.state, batchHeader.producerId(batches, at))
    const first = batchHeader.baseSequence(batches, at)
    const producer = `${producerId}/${batchHeader.producerEpoch(batches, at)}`
    return { producer, first, end: first + batchHeader.offsetCount(batches, at) }
  }
}

/** Returns the offset of the first batch whose timestamps are late enough for an original. */
const findEarliestOffset = (
  services: SearchServices,
  partition: PartitionState,
  retries: ReadonlyArray<Retry>
): Effect.Effect<number, Failure> => {
  const earliestMsOf = ({ batch, comparesTimestamps }: Retry): number =>
    batchHeader.baseTimestamp(batch, 0) - (comparesTimestamps ? 0 : forwardLimits.forwardRestampedWithinMs)
  const timestampMs = retries.reduce((earliest, retry) => Math.min(earliest, earliestMsOf(retry)), Infinity)
  if (timestampMs <= 0) return Effect.succeed(partition.logStartOffset)
  const search = searchSince(services, partition, timestampMs, (batches, at) => {
    return { offset: batchHeader.baseOffset(batches, at), timestampMs }
  })
  return Effect.map(search, (first) => first?.offset ?? partition.highWatermark)
}
