/**
 * Finds the runs of merged or compacted segments that contain given offsets. It reads a run only if the
 * run may contain offsets that no newer run has, and it reports its progress.
 */
import { Effect } from "effect"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { type SegmentAddress } from "#core/ports/segment-store.ts"
import { type OffsetRange, overlap } from "./index-walk.ts"
import { type LaterRun, readRun, type LocatedRun, locateRuns } from "./later-outputs.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"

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
