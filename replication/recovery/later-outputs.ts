/**
 * Reads the merged and compacted segments ("later outputs") that the lost log wrote after the backup. Their batches
 * carry the offsets of the lost log. Up to the restored log's high watermarks, both logs have the same offsets. These
 * segments can add up to terabytes, so this module reads only byte ranges.
 *
 * A search for given offsets reads a run only if the run may contain offsets that no newer run has, and it reports its
 * progress.
 */
import { Effect, Result } from "effect"
import { acceptedBatches, isRunValid, readInlineRun } from "#core/fetch/run-bytes.ts"
import { type RunRef } from "#core/log/state/log-state.ts"
import { type Bucket, type ByteRange, type ObjectBytes, type ObjectStoreError } from "#core/ports/object-store.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { decodeFooter, SEGMENT_TAIL_BYTES, SegmentFormatError, type SegmentRun } from "#core/segment/segment-format.ts"
import { type SegmentAddress, segmentKey } from "#core/segment/segment-key.ts"
import { withRetries } from "#replication/copies/present.ts"
import { overlap } from "./index-walk.ts"
import { currentRangeOf, type Outdated } from "./outdated-outputs.ts"
import { type OffsetRange, partitionKeyOf } from "#core/log/format/partition.ts"

/** The fields that are needed to read a run. */
export type StoredRun = Omit<RunRef, "segment"> & {
  readonly segment: SegmentAddress & Pick<RunRef["segment"], "appendTimeMs">
}

export interface LaterRun extends StoredRun {
  /** Whether the run has fewer records than offsets. */
  readonly isCompacted: boolean
  /** The run as it is stored, if only some of its offsets may be used. */
  readonly whole?: StoredRun
}

/**
 * A run that lies somewhere within this offset range. The exact range is unknown until the run is read, because a
 * footer has no offsets, and compaction may have removed the first batches.
 */
export interface LocatedRun extends OffsetRange {
  readonly address: SegmentAddress
  readonly entry: SegmentRun
  /** The run's records from this offset on belong to another history of the log, and must not be used. */
  readonly forkOffset?: number
  readonly outdated?: Outdated
}

/** If the batch headers are closer together than this on average, they are read with one request. */
const HEADER_DISTANCE_BYTES = 64 * 1024

/**
 * Locates the wanted runs of a segment from its footer and their first batch headers. It omits runs that have no valid
 * copy.
 */
const locateRuns = Effect.fnUntraced(function* (
  buckets: ReadonlyArray<Bucket>,
  address: SegmentAddress,
  isWanted: (partitionKey: string) => boolean
): Effect.fn.Return<ReadonlyArray<LocatedRun>, ObjectStoreError> {
  const key = segmentKey(address)
  const wanted = ((yield* readFooter(buckets, key)) ?? []).filter((entry) => isWanted(partitionKeyOf(entry)))
  if (wanted.length === 0) return []
  const areClose = wanted.at(-1)!.byteOffset - wanted[0]!.byteOffset < wanted.length * HEADER_DISTANCE_BYTES
  const located: Array<LocatedRun> = []
  for (const entries of areClose ? [wanted] : wanted.map((entry) => [entry])) {
    const offset = entries[0]!.byteOffset
    const length = entries.at(-1)!.byteOffset + batchHeader.BATCH_HEADER_BYTES - offset
    const found = yield* readFirstValid(buckets, { key, range: { offset, length } }, ({ bytes }) => {
      if (bytes.length < length) return undefined
      const runs = entries.flatMap((entry) => locateByHeader(bytes.subarray(entry.byteOffset - offset), address, entry))
      return runs.length === entries.length ? runs : undefined
    })
    located.push(...(found ?? []))
  }
  return located
})

const locateByHeader = (header: Buffer, address: SegmentAddress, entry: SegmentRun): ReadonlyArray<LocatedRun> => {
  if (batchHeader.magic(header, 0) !== batchHeader.MAGIC_V2) return []
  const lastOffset = batchHeader.lastOffset(header, 0)
  const { offsetCount } = entry
  return [{ address, entry, baseOffset: lastOffset + 1 - offsetCount, nextOffset: lastOffset + offsetCount }]
}

/** Returns the runs of a segment, or undefined if no bucket has a valid footer. The first read has `firstBytes`. */
export const readFooter = Effect.fnUntraced(function* (
  buckets: ReadonlyArray<Bucket>,
  key: string,
  firstBytes: number = SEGMENT_TAIL_BYTES
) {
  for (let last = firstBytes; ;) {
    const found = yield* readFirstValid(buckets, { key, range: { last } }, (tail) => runsOrLength(tail, last))
    if (typeof found !== "number") return found
    last = found
  }
})

/**
 * Returns the runs of the footer, or the number of bytes to read if the footer is longer than the bytes that were
 * requested.
 */
const runsOrLength = ({ bytes, objectBytes }: ObjectBytes, requestedBytes: number) => {
  try {
    const footer = decodeFooter(bytes, objectBytes)
    if (footer.kind === "index") return footer.index.runs
    return objectBytes - footer.offset > requestedBytes ? objectBytes - footer.offset : undefined
  } catch (error) {
    if (error instanceof SegmentFormatError) return undefined
    throw error
  }
}

/** Reads the whole run to find its exact offsets. Returns undefined if no bucket has a valid and usable copy. */
const readRun = Effect.fnUntraced(function* (
  buckets: ReadonlyArray<Bucket>,
  { address, entry, forkOffset = Infinity, outdated }: LocatedRun
): Effect.fn.Return<LaterRun | undefined, ObjectStoreError> {
  const { byteOffset, byteLength, crc, maxTimestampMs, offsetCount } = entry
  const range = { offset: byteOffset, length: byteLength }
  const bytes = yield* readFirstValid(buckets, { key: segmentKey(address), range }, (copy) =>
    copy.bytes.length === byteLength && crc32c(copy.bytes) === crc ? copy.bytes : undefined
  )
  if (bytes === undefined) return undefined
  let nextOffset = 0
  let records = 0
  batchHeader.walkBatches(bytes, (at) => {
    nextOffset = batchHeader.nextOffset(bytes, at)
    records += batchHeader.recordCount(bytes, at)
  })
  const segment = { ...address, appendTimeMs: address.createdAtMs }
  const place = { segment, byteOffset, byteLength, crc, baseOffset: nextOffset - offsetCount, nextOffset }
  const isCompacted = records < offsetCount
  const whole: StoredRun = { ...place, maxTimestampMs, timestampType: "create", excluded: [], isCopied: true }
  const current = currentRangeOf(place, bytes, outdated)
  const usable = { baseOffset: current.baseOffset, nextOffset: Math.min(current.nextOffset, forkOffset) }
  if (usable.baseOffset === place.baseOffset && usable.nextOffset === nextOffset) return { ...whole, isCompacted }
  return usable.baseOffset < usable.nextOffset ? { ...whole, ...usable, isCompacted, whole } : undefined
})

/**
 * Reads the run's accepted batches, and writes their offsets into their headers. Returns undefined if no bucket has a
 * valid copy.
 */
export const readRunBatches = (
  buckets: ReadonlyArray<Bucket>,
  stored: StoredRun
): Effect.Effect<Buffer | undefined, ObjectStoreError> => {
  const run = stored as RunRef
  if (run.segment.inlineBytes !== undefined) return Effect.succeed(readInlineRun(run.segment.inlineBytes, run))
  const range = { offset: run.byteOffset, length: run.byteLength }
  return readFirstValid(buckets, { key: segmentKey(run.segment), range }, ({ bytes }) =>
    isRunValid(bytes, run) ? acceptedBatches(bytes, run) : undefined
  )
}

const DEFINITE: ReadonlyArray<ObjectStoreError["reason"]> = ["NotFound", "RangeNotSatisfiable"]

/**
 * Returns the first copy that `parse` accepts, or undefined if no bucket has such a copy. If it finds none, and a
 * bucket did not respond, it fails.
 */
export const readFirstValid = Effect.fnUntraced(function* <A>(
  buckets: ReadonlyArray<Bucket>,
  { key, range }: { readonly key: string; readonly range: ByteRange },
  parse: (read: ObjectBytes) => A | undefined
): Effect.fn.Return<A | undefined, ObjectStoreError> {
  let failure: ObjectStoreError | undefined
  for (const { store } of buckets) {
    const read = yield* Effect.result(withRetries(store.get(key, range)))
    const parsed = Result.isSuccess(read) ? parse(read.success) : undefined
    if (parsed !== undefined) return parsed
    if (Result.isFailure(read) && !DEFINITE.includes(read.failure.reason)) failure = read.failure
  }
  return failure === undefined ? undefined : yield* failure
})

export interface OutputSearch {
  /** The available buckets. */
  readonly buckets: ReadonlyArray<Bucket>
  readonly report: (text: string) => Effect.Effect<void>
  /** The runs that have been read, so that no run is read twice. */
  readonly read: Map<LocatedRun, LaterRun | undefined>
}

type Searching<A> = Effect.fn.Return<A, ObjectStoreError>

const OUTPUTS_AT_ONCE = 16
/** The number of concurrent reads for one partition. */
const RUNS_AT_ONCE = 4
const OUTPUTS_PER_LINE = 500
const RUNS_PER_LINE = 100

/**
 * Searches the outputs in groups. It calls `take` with the runs of each group, keyed by `partitionKeyOf`, until `take`
 * returns `enough`.
 */
export const searchOutputs = Effect.fnUntraced(function* (
  { buckets, report }: OutputSearch,
  outputs: ReadonlyArray<SegmentAddress>,
  visitor: {
    readonly isWanted: (partitionKey: string, output: SegmentAddress) => boolean
    readonly take: (
      runs: ReadonlyMap<string, ReadonlyArray<LocatedRun>>
    ) => Effect.Effect<"enough" | "more", ObjectStoreError>
  }
): Searching<void> {
  for (let first = 0; first < outputs.length; first += OUTPUTS_PER_LINE) {
    const some = outputs.slice(first, first + OUTPUTS_PER_LINE)
    const locate = (output: SegmentAddress) => locateRuns(buckets, output, (key) => visitor.isWanted(key, output))
    const located = yield* Effect.forEach(some, locate, { concurrency: OUTPUTS_AT_ONCE })
    const taken = yield* visitor.take(Map.groupBy(located.flat(), ({ entry }) => partitionKeyOf(entry)))
    yield* report(`${first + some.length} of ${outputs.length} merged or compacted segments are searched\n`)
    if (taken === "enough") return
  }
})

/** Returns the wanted runs of all outputs, keyed by `partitionKeyOf`, in the order of the outputs. */
export const locateAll = Effect.fnUntraced(function* (
  search: OutputSearch,
  outputs: ReadonlyArray<SegmentAddress>,
  isWanted: (partitionKey: string, output: SegmentAddress) => boolean
): Searching<ReadonlyMap<string, ReadonlyArray<LocatedRun>>> {
  const located = new Map<string, ReadonlyArray<LocatedRun>>()
  yield* searchOutputs(search, outputs, {
    isWanted,
    take: (some) =>
      Effect.sync(() => {
        for (const [key, runs] of some) located.set(key, (located.get(key) ?? []).concat(runs))
        return "more"
      })
  })
  return located
})

/**
 * Reads the runs that cover the ranges. `located` and the result belong to one partition, and are sorted newest first.
 */
export const readCoveringRuns = Effect.fnUntraced(function* (
  search: OutputSearch,
  located: ReadonlyArray<LocatedRun>,
  ranges: ReadonlyArray<OffsetRange>
): Searching<ReadonlyArray<LaterRun>> {
  const found: Array<LaterRun> = []
  let open = ranges
  const isNeeded = (run: OffsetRange): boolean => open.some((range) => overlap(range, run))
  for (let next = 0; next < located.length && open.length > 0;) {
    const some: Array<LocatedRun> = []
    for (; next < located.length && some.length < RUNS_AT_ONCE; next += 1) {
      if (isNeeded(located[next]!)) some.push(located[next]!)
    }
    const read = yield* Effect.forEach(some, (run) => readOnce(search, run), { concurrency: RUNS_AT_ONCE })
    const runs = read.filter((run) => run !== undefined).filter(isNeeded)
    found.push(...runs)
    open = uncoveredRangesOf(runs, open)
  }
  return found
})

/**
 * Returns the offset at which the last of these runs ends, or `offset` if that is larger. The runs belong to one
 * partition.
 */
export const readEndOffset = Effect.fnUntraced(function* (
  search: OutputSearch,
  located: ReadonlyArray<LocatedRun>,
  offset: number
): Searching<number> {
  let end = offset
  for (const run of located.toSorted((left, right) => right.nextOffset - left.nextOffset)) {
    if (run.nextOffset <= end) break
    end = Math.max(end, (yield* readOnce(search, run))?.nextOffset ?? 0)
  }
  return end
})

const readOnce = Effect.fnUntraced(function* ({ buckets, report, read }: OutputSearch, located: LocatedRun) {
  if (read.has(located)) return read.get(located)
  const run = yield* readRun(buckets, located)
  read.set(located, run)
  if (read.size % RUNS_PER_LINE === 0) yield* report(`${read.size} merged or compacted runs are read\n`)
  return run
})

export const uncoveredRangesOf = (
  later: ReadonlyArray<LaterRun>,
  ranges: ReadonlyArray<OffsetRange>
): ReadonlyArray<OffsetRange> =>
  ranges.flatMap((range) => sourcesOf(later, range).filter(({ run }) => run === undefined))

/** Returns whether some of these offsets would come from a compacted run. */
export const isAnyCompacted = (later: ReadonlyArray<LaterRun>, ranges: ReadonlyArray<OffsetRange>): boolean =>
  ranges.some((range) => sourcesOf(later, range).some(({ run }) => run?.isCompacted === true))

export interface Source extends OffsetRange {
  readonly run: LaterRun | undefined
}

/** Splits the range into parts, each with the newest run that contains it, or with no run if none does. */
export const sourcesOf = (later: ReadonlyArray<LaterRun>, range: OffsetRange): ReadonlyArray<Source> => {
  const within = later.filter((run) => overlap(run, range))
  const sources: Array<Source> = []
  for (let baseOffset = range.baseOffset; baseOffset < range.nextOffset;) {
    let nextOffset = range.nextOffset
    let holding: LaterRun | undefined
    for (const run of within) {
      if (run.nextOffset <= baseOffset) continue
      if (run.baseOffset <= baseOffset) holding = run
      nextOffset = Math.min(nextOffset, holding?.nextOffset ?? run.baseOffset)
      if (holding !== undefined) break
    }
    sources.push({ baseOffset, nextOffset, run: holding })
    baseOffset = nextOffset
  }
  return sources
}
