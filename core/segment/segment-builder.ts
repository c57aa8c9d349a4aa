/**
 * Builds a segment from batches [pure].
 *
 * Batches are sorted by (topicId, partition), and keep their arrival order within a partition. Their bytes are copied
 * once, when the segment is sealed, and must not be modified until then.
 *
 * Invariant: a sealed segment decodes (segment-format.ts) to exactly the runs in its commit. The CRCs of the runs and
 * of the whole object are derived from the CRCs that the batches had when they were added. If a buffer is accidentally
 * modified before the write, a bucket that verifies checksums rejects the object, and any reader detects the damage.
 *
 * The caller decides when to seal, and must seal when `add` refuses a batch.
 */
import { copyChunks } from "#core/model/memory/copy-bytes.ts"
import { combineCrc32c } from "#core/records/crc32c-combine.ts"
import { BATCH_HEADER_BYTES } from "#core/records/batch-header.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { AssertionFailed, assert, assertCount } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"
import { type Uuid, isUuid } from "#core/model/uuid.ts"
import { SEGMENT_HEADER_BYTES, encodeSegmentHeader, encodeSegmentTail } from "./segment-format.ts"
import {
  type BatchSummary,
  type CopiedRun,
  type ForwardedBatch,
  type RunSummary,
  type TransactionStep
} from "./run-summary.ts"
import { type SegmentIdentity } from "./segment-key.ts"

export interface SegmentBatch {
  readonly topicId: Uuid
  readonly partition: number
  readonly timestampType: "create" | "append"
  /** These bytes must not be modified until the segment is sealed. */
  readonly batch: Buffer
  /** The CRC-32C of `batch` (core/records/crc32c-combine.ts). If it is omitted, the builder reads the bytes. */
  readonly crc?: number
  readonly summary: BatchSummary
  /**
   * Set only for a mirrored batch (see RunSummary). Such a batch starts at the expected offset, or later if the source
   * partition has a gap.
   */
  readonly copied?: CopiedRun
  /** Set only for late records that are carried over (see RunSummary). They get a run of their own. */
  readonly carried?: RunSummary["carried"]
  /** The client that produced the batch. It is not stored. */
  readonly sender?: { readonly principal: string; readonly clientId: string | null; readonly peer: string }
}

/** The index of a batch's run, and the index of the batch within that run. */
interface BatchSlot {
  readonly run: number
  readonly batch: number
}

export interface SealedSegment {
  /** The body for a PUT: the whole object in one chunk, and its checksum. */
  readonly chunks: readonly [Buffer] & { readonly crc32c: number }
  readonly segmentBytes: number
  /** The boundaries of the segment's cache blocks (see `blockOffsetsOf`). */
  readonly blockOffsets: ReadonlyArray<number>
  readonly runs: ReadonlyArray<RunSummary>
  /** Returns the location in `runs` of a batch, given the ticket that `SegmentBuilder.add` returned for it. */
  readonly slotOf: (ticket: number) => BatchSlot
}

/**
 * The result of `add` if the batch cannot be added to this segment. Seal the segment, and add the batch to the next
 * one.
 */
export const REFUSED = -1

export class SegmentBuilder {
  readonly #topics = new Map<Uuid, Map<number, OpenRun>>()
  /** For each ticket, the batch's run and its index in that run. */
  readonly #ticketRun: Array<OpenRun> = []
  readonly #ticketBatch: Array<number> = []
  #byteLength = 0
  #sealed = false

  /** The total size of the batches. */
  get byteLength(): number {
    return this.#byteLength
  }

  get batchCount(): number {
    return this.#ticketBatch.length
  }

  get isEmpty(): boolean {
    return this.#ticketBatch.length === 0
  }

  /**
   * Adds a batch and returns its ticket, which numbers the batches in the order of `add` calls, starting at 0. Returns
   * REFUSED if the partition's timestamp type has changed, if a mirrored batch does not continue where the previous one
   * ended, or if the segment is full (segmentBatchesMax, segmentBytesMax). An empty builder never refuses a batch.
   */
  add(entry: SegmentBatch): number {
    assert(!this.#sealed, "cannot add a batch to a sealed segment")
    const { batch, summary } = entry
    if (!isValid(entry)) refuse(entry)
    const ticket = this.#ticketBatch.length
    if (ticket >= limits.segmentBatchesMax) return REFUSED
    if (ticket > 0 && this.#byteLength + batch.length > limits.segmentBytesMax) return REFUSED
    const run = this.#getOrCreateRun(entry)
    if (run.timestampType !== entry.timestampType || !isNextCopy(run, entry)) return REFUSED
    if (run.batchCount > 0 && (run.carried ?? entry.carried) !== undefined) return REFUSED
    if (entry.copied !== undefined) addCopied(run.copied!, entry.copied)
    this.#ticketRun.push(run)
    this.#ticketBatch.push(run.batchCount)
    run.batchCount++
    run.chunks = appended(run.chunks, batch)
    run.summaries = appended(run.summaries, summary)
    run.byteLength += batch.length
    run.offsetCount += summary.offsetCount
    if (summary.maxTimestampMs > run.maxTimestampMs) run.maxTimestampMs = summary.maxTimestampMs
    run.crc = entry.crc === undefined ? crc32c(batch, run.crc) : combineCrc32c(run.crc, entry.crc, batch.length)
    this.#byteLength += batch.length
    return ticket
  }

  /** Finishes the segment, in a buffer from `allocate`. It may be called only once. */
  seal(identity: SegmentIdentity, allocate?: (bytes: number) => Buffer): SealedSegment {
    assert(!this.#sealed, "a segment must be sealed only once")
    assert(!this.isEmpty, "a segment must contain at least one batch")
    this.#sealed = true
    const runs = this.#sortedRuns()
    const summaries: Array<RunSummary> = []
    let byteOffset = SEGMENT_HEADER_BYTES
    for (let index = 0; index < runs.length; index++) {
      const run = runs[index]!
      run.index = index
      run.byteOffset = byteOffset
      summaries.push(summaryOf(run))
      byteOffset += run.byteLength
    }
    assert(byteOffset === SEGMENT_HEADER_BYTES + this.#byteLength, "the runs must add up to the size of the batches")
    const tail = encodeSegmentTail({ ...identity, runs })
    return {
      chunks: buildBody(runs, tail, allocate),
      segmentBytes: byteOffset + tail.length,
      blockOffsets: blockOffsetsOf(runs),
      runs: summaries,
      slotOf: slotFinder(this.#ticketRun, this.#ticketBatch)
    }
  }

  /**
   * Returns the runs sorted by topic and partition. It sorts the topics first and then each topic's partitions, because
   * comparing partition numbers is cheaper than comparing topic ids.
   */
  #sortedRuns(): ReadonlyArray<OpenRun> {
    const runsOf = (topicId: Uuid) => [...this.#topics.get(topicId)!.values()].sort((a, b) => a.partition - b.partition)
    return [...this.#topics.keys()].sort().flatMap(runsOf)
  }

  #getOrCreateRun(entry: SegmentBatch): OpenRun {
    let partitions = this.#topics.get(entry.topicId)
    if (partitions === undefined) {
      assert(isUuid(entry.topicId), `topicId must be 32 hex digits, got ${entry.topicId}`)
      partitions = new Map()
      this.#topics.set(entry.topicId, partitions)
    }
    let run = partitions.get(entry.partition)
    if (run === undefined) {
      assertCount(entry.partition, "partition")
      partitions.set(entry.partition, (run = new OpenRun(entry)))
    }
    return run
  }
}

class OpenRun {
  readonly topicId: Uuid
  readonly partition: number
  readonly timestampType: "create" | "append"
  chunks: Array<Buffer> = []
  summaries: Array<BatchSummary> = []
  batchCount = 0
  /** The run's index in the sealed segment, or -1 before sealing. */
  index = -1
  byteOffset = -1
  byteLength = 0
  offsetCount = 0
  maxTimestampMs = Number.MIN_SAFE_INTEGER
  crc = 0
  readonly copied: OpenCopy | undefined
  readonly carried: RunSummary["carried"]

  constructor({ topicId, partition, timestampType, copied, carried }: SegmentBatch) {
    this.topicId = topicId
    this.partition = partition
    this.timestampType = timestampType
    this.copied = copied && { expectedOffset: copied.expectedOffset, transactions: [] }
    this.carried = carried
  }
}

interface OpenCopy extends CopiedRun {
  readonly transactions: Array<TransactionStep>
  forwarded?: Array<ForwardedBatch>
}

const addCopied = (open: OpenCopy, { transactions, forwarded = [] }: CopiedRun): void => {
  open.transactions.push(...transactions)
  for (const batch of forwarded) (open.forwarded ??= []).push(batch)
}

/** Most runs have one batch, but the first `push` to an empty array allocates room for 17. */
const appended = <Item>(items: Array<Item>, item: Item): Array<Item> => {
  if (items.length === 0) return [item]
  items.push(item)
  return items
}

const isNextCopy = ({ copied, offsetCount }: OpenRun, { copied: next }: SegmentBatch): boolean =>
  copied === undefined || next === undefined
    ? copied === next
    : copied.expectedOffset + offsetCount === next.expectedOffset

const isValid = ({ batch, summary }: SegmentBatch): boolean =>
  batch.length >= BATCH_HEADER_BYTES &&
  Number.isSafeInteger(summary.offsetCount) &&
  summary.offsetCount > 0 &&
  Number.isSafeInteger(summary.maxTimestampMs)

/**
 * Throws for an invalid batch. `add` runs for every batch, so this function is separate from `isValid` and the message
 * is built only when needed.
 */
const refuse = ({ batch, summary }: SegmentBatch): never => {
  const { offsetCount, maxTimestampMs } = summary
  throw new AssertionFailed(
    `a batch must have at least ${BATCH_HEADER_BYTES} bytes, a positive offset count and a safe integer timestamp; ` +
      `got ${batch.length} bytes, offsetCount ${offsetCount}, maxTimestampMs ${maxTimestampMs}`
  )
}

const buildBody = (
  runs: ReadonlyArray<OpenRun>,
  tail: Buffer,
  allocate: ((bytes: number) => Buffer) | undefined
): SealedSegment["chunks"] => {
  const header = encodeSegmentHeader()
  const parts = [header]
  let crc = crc32c(header)
  for (const run of runs) {
    for (const batch of run.chunks) parts.push(batch)
    crc = combineCrc32c(crc, run.crc, run.byteLength)
  }
  parts.push(tail)
  return Object.assign([copyChunks(parts, allocate)] as const, { crc32c: crc32c(tail, crc) })
}

const summaryOf = (run: OpenRun): RunSummary => ({
  topicId: run.topicId,
  partition: run.partition,
  byteOffset: run.byteOffset,
  byteLength: run.byteLength,
  crc: run.crc,
  timestampType: run.timestampType,
  batches: run.summaries,
  ...(run.copied === undefined ? {} : { copied: run.copied }),
  ...(run.carried === undefined ? {} : { carried: run.carried })
})

/**
 * Returns the `slotOf` function of a sealed segment. That function captures only numbers and no batches, so that the
 * batches' memory can be released as soon as the segment is sealed.
 */
const slotFinder = (ticketRun: ReadonlyArray<OpenRun>, ticketBatch: ReadonlyArray<number>) => {
  const runs = Int32Array.from(ticketRun, (run) => run.index)
  return (ticket: number): BatchSlot => {
    const run = runs[ticket]
    assert(run !== undefined, "the ticket was never issued")
    return { run, batch: ticketBatch[ticket]! }
  }
}

/**
 * Splits a segment into the blocks that readers cache. A block consists of whole runs, up to limits.blockBytes unless a
 * single run is larger. Returns the start of each block, followed by the end of the last. The runs must be ascending
 * and contiguous, and there must be at least one.
 */
export const blockOffsetsOf = (
  runs: ReadonlyArray<{ readonly byteOffset: number; readonly byteLength: number }>
): ReadonlyArray<number> => {
  const offsets: Array<number> = []
  let end = 0
  for (const { byteOffset, byteLength } of runs) {
    end = byteOffset + byteLength
    const begin = offsets.at(-1)
    if (begin === undefined || end - begin > limits.blockBytes) offsets.push(byteOffset)
  }
  return [...offsets, end]
}
