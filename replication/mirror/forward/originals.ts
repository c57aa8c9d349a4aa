/**
 * Finds the original of a batch that looks like a retry, by comparing their records. Sequences alone prove nothing if
 * two producers may have the same id, or if compaction at the source removed the original before it was copied.
 */
import { Effect } from "effect"
import { type Cluster } from "#core/client/cluster.ts"
import { sliceRun } from "#core/fetch/run-bytes.ts"
import { loadRunAt } from "#core/fetch/run-lookup.ts"
import { type PartitionOffset } from "#core/client/admin/list-offsets.ts"
import { compareWithBatch, compareWithStored } from "#core/produce/retries/original-records.ts"
import { type SearchServices, searchSince } from "#core/fetch/timestamp-search.ts"
import { type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { isAmbiguousId, type Issuer } from "#core/log/state/producer-id-ranges.ts"
import { copyChunks } from "#core/model/memory/copy-bytes.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type Match, type Retry } from "#core/records/compare-records.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { SegmentUnreadable } from "#core/ports/segment-store.ts"
import { foreignReadProblem } from "#core/model/topic-placement.ts"
import { type Failure } from "../mirror-error.ts"
import { untranslatedIdOf } from "../source/source-producer-ids.ts"
import { forwardLimits } from "./limits.ts"
import { fetchAt } from "../source/source-cluster.ts"

type Finding = Effect.Effect<Original | undefined, Failure>

/**
 * Describes a batch that was read from the source. Its client is unknown, and may give each attempt new timestamps, so
 * these count only where they must distinguish two producers.
 */
export const retryOf = (issuer: Issuer, batch: Buffer): Retry => ({
  batch,
  comparesTimestamps: isAmbiguousId(issuer, untranslatedIdOf(issuer, batchHeader.producerId(batch, 0)))
})

export const findOriginalAtSource = (source: Cluster, place: PartitionOffset, retry: Retry): Finding =>
  fetchAt(source, place, retry.batch.length).pipe(
    Effect.flatMap(({ batches }) => compareWithBatch(batches, place.offset, retry)),
    Effect.map((match) => originalOf(match, place.offset))
  )

/** `offset` is where the original must be, or -1 if the log no longer knows that. `budget` then limits the scan. */
export const findOriginalHere = (
  services: SearchServices,
  state: PartitionState,
  offset: number,
  retry: Retry,
  budget: ScanBudget = {}
): Finding =>
  offset < 0
    ? Effect.map(new OriginalScan(services, state).find([retry], budget), (originals) => originals?.[0])
    : Effect.map(compareWithStored(services, state, offset, retry), (match) => originalOf(match, offset))

export interface Original {
  readonly offset: number
  /** False if it has only some of the retry's records, as after a compaction. */
  readonly isWhole: boolean
}

const originalOf = (match: Match, offset: number): Original | undefined =>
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

/** A call stops reading when it has reached one of these limits. `untilMs` is a time of the monotonic clock. */
export interface ScanBudget {
  readonly untilMs?: number
  readonly runsMax?: number
  readonly bytesMax?: number
}

type ByProducer = ReadonlyMap<string, ReadonlyArray<Wanted>>

const covers = (outer: Sequences, inner: Sequences): boolean => outer.first <= inner.first && inner.end <= outer.end

/** A producer's late sequences lie between those from before and after the promotion, so each side has its own range. */
const rangeKeyOf = ({ producer }: Sequences, isAfterPromotion: boolean): string => `${producer}/${isAfterPromotion}`

/**
 * Reads a partition to find the originals of retries whose offsets the log state does not know. It needs no producer
 * state, so it also works after a producer has expired or has changed its epoch.
 *
 * A scan can be continued, also with other retries. It notes each producer's sequences on its way, and starts again only
 * if it may have passed an original. Most carry-overs therefore read a partition once, however many steps they have.
 */
export class OriginalScan {
  readonly #services: SearchServices
  readonly #partition: PartitionState
  readonly #promotedOffset: number
  #fromOffset = Infinity
  #nextOffset = Infinity
  /** Ranges that contain all sequences between those two offsets, by `rangeKeyOf`. */
  readonly #passed = new Map<string, Sequences>()
  /** The results so far for the retries of the last call. */
  #found = new Map<string, Original | undefined>()

  /** The scan starts at the retries' timestamps, or at `promotedOffset` if that is earlier. */
  constructor(services: SearchServices, partition: PartitionState, promotedOffset = Infinity) {
    this.#services = services
    this.#partition = partition
    this.#promotedOffset = promotedOffset
  }

  /**
   * Searches the records that the partition has now. Returns a result for each retry, or undefined if the budget ends
   * first. Calls must not overlap, or follow a failed one.
   */
  readonly find = Effect.fnUntraced(
    { self: this },
    function* (
      this: OriginalScan,
      retries: ReadonlyArray<Retry>,
      { untilMs = Infinity, runsMax = Infinity, bytesMax = Infinity }: ScanBudget
    ): Effect.fn.Return<ReadonlyArray<Original | undefined> | undefined, Failure> {
      if (retries.length === 0) return []
      const wanted = retries.map((retry) => {
        const key = `${batchHeader.baseOffset(retry.batch, 0)}/${batchHeader.crc(retry.batch, 0)}`
        return { ...this.#sequencesOf(retry.batch, 0), retry, key }
      })
      const endOffset = this.#partition.highWatermark
      const earliestOffset = yield* findEarliestOffset(this.#services, this.#partition, retries)
      this.#prepare(wanted, Math.min(this.#promotedOffset, earliestOffset))
      const byProducer = Map.groupBy(wanted, ({ producer }) => producer)
      const isDone = (): boolean =>
        this.#unreadOffset >= endOffset || wanted.every(({ key }) => this.#found.get(key)?.isWhole)
      for (let runCount = 0, bytes = 0; !isDone();) {
        if (runCount >= runsMax || bytes >= bytesMax || (runCount > 0 && (yield* monotonicMs) >= untilMs))
          return undefined
        const next = yield* this.#takeRuns(endOffset)
        const read = yield* Effect.forEach(next.runs, (run) => this.#readRun(run, byProducer), {
          concurrency: "unbounded"
        })
        for (const stored of read.flat()) yield* this.#compare(stored, byProducer)
        runCount += next.runs.length
        bytes += next.bytes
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
      const ranges = [false, true].map((isAfterPromotion) => this.#passed.get(rangeKeyOf(each, isAfterPromotion)))
      return (
        !this.#found.has(each.key) &&
        ranges.some((passed) => (passed === undefined ? this.#isFull : covers(passed, each)))
      )
    }
    if (fromOffset < this.#fromOffset || wanted.some(mayHaveMissed)) {
      this.#fromOffset = this.#nextOffset = fromOffset
      this.#passed.clear()
    }
    this.#found = new Map(wanted.map(({ key }) => [key, this.#found.get(key)]))
  }

  /** Returns the runs to read next. A scan that read one at a time could not catch up with a busy partition. */
  readonly #takeRuns = Effect.fnUntraced({ self: this }, function* (this: OriginalScan, endOffset: number) {
    const { forwardScanRunsAtOnce, forwardScanBytesAtOnce } = forwardLimits
    const runs: Array<RunRef> = []
    let bytes = 0
    while (this.#unreadOffset < endOffset && runs.length < forwardScanRunsAtOnce && bytes < forwardScanBytesAtOnce) {
      const run = yield* loadRunAt(this.#services.pages, this.#partition, this.#unreadOffset)
      this.#nextOffset = run.nextOffset
      runs.push(run)
      bytes += run.byteLength
    }
    return { runs, bytes }
  })

  /** Passes a run, and returns copies of its batches that have wanted sequences. */
  #readRun(run: RunRef, wanted: ByProducer): Effect.Effect<ReadonlyArray<Buffer>, Failure> {
    const { log, runs } = this.#services
    if (log.state.abandoned.has(run.segment)) return Effect.succeed([])
    const fromOffset = Math.max(this.#fromOffset, this.#partition.logStartOffset)
    const read = runs.read(run, (bytes) => {
      const { chunks } = sliceRun(bytes, run, { fromOffset, bytesMax: bytes.length, minOneBatch: true })
      return chunks.flatMap((chunk) => this.#pass(chunk, wanted))
    })
    return Array.isArray(read) ? Effect.succeed(read) : read
  }

  #pass(batches: Buffer, wanted: ByProducer): Array<Buffer> {
    const candidates: Array<Buffer> = []
    batchHeader.walkBatches(batches, (at, length) => {
      if (batchHeader.producerId(batches, at) < 0 || batchHeader.isTransactional(batches, at)) return
      const stored = this.#sequencesOf(batches, at)
      const key = rangeKeyOf(stored, batchHeader.baseOffset(batches, at) >= this.#promotedOffset)
      const { producer, first, end } = this.#passed.get(key) ?? stored
      if (this.#passed.has(key) || !this.#isFull)
        this.#passed.set(key, { producer, first: Math.min(first, stored.first), end: Math.max(end, stored.end) })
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
export const findEarliestOffset = (
  services: SearchServices,
  partition: PartitionState,
  retries: ReadonlyArray<Retry>
): Effect.Effect<number, Failure> => {
  const earliestMsOf = ({ batch, comparesTimestamps }: Retry): number =>
    batchHeader.baseTimestamp(batch, 0) - (comparesTimestamps ? 0 : forwardLimits.forwardRestampedWithinMs)
  const timestampMs = retries.reduce((earliest, retry) => Math.min(earliest, earliestMsOf(retry)), Infinity)
  if (timestampMs <= 0) return Effect.succeed(partition.logStartOffset)
  const search = searchSince(services, partition, timestampMs, (batch) =>
    Effect.succeed({ offset: batchHeader.baseOffset(batch, 0), timestampMs })
  )
  return Effect.map(search, (first) => first?.offset ?? partition.highWatermark)
}

/** Returns services whose reads fail once the topic is pinned to another region than `region`, which is this agent's. */
export const withPinCheck = <A extends SearchServices>(services: A, state: PartitionState, region: string): A => {
  const read: SearchServices["runs"]["read"] = (run, use) => {
    const problem = foreignReadProblem(state.topic, region)
    if (problem === undefined) return services.runs.read(run, use)
    return Effect.fail(new SegmentUnreadable({ segmentId: run.segment.segmentId, failures: [problem] }))
  }
  return { ...services, runs: { ...services.runs, read } }
}
