/**
 * Compares a source partition with its mirror partition, one offset range at a time, while both keep growing.
 *
 * The mirror partition is read from the cache or the buckets, as for a consumer. The read does not go through a
 * listener, because a listener may require authentication.
 */
import { Effect } from "effect"
import { fetchOnce } from "#core/client/fetch-once.ts"
import { type When } from "#core/client/list-offsets.ts"
import { offsetAt } from "#core/client/topics.ts"
import { sliceRun } from "#core/fetch/run-bytes.ts"
import { gapRunOf } from "#core/fetch/gap-runs.ts"
import { copyChunks } from "#core/model/copy-bytes.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { shiftOf, termStartOf } from "#core/log/state/topic-ownership.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { type ClusterError } from "#core/client/cluster-error.ts"
import { type Comparison, compareBatches, type OffsetRange } from "./compare-batches.ts"
import { mirrorLimits } from "./limits.ts"
import { type Failure, MirrorError } from "./mirror-error.ts"
import { type OpenMirror } from "./mirror-services.ts"
import { sourcePlaceOf, startOffsetsOf } from "./mirrored-topic.ts"
import { shiftBatches } from "./shifted-source.ts"

export interface Verified extends Comparison {
  /**
   * The offsets below `nextOffset` have been compared. Those from `nextOffset` to `endOffset` remain to be compared.
   */
  readonly nextOffset: number
  readonly endOffset: number
}

export interface VerifiedPartition extends Verified {
  /**
   * The number of offsets that the source has beyond the end of the mirror partition. Older agents do not report it.
   */
  readonly uncopied?: number
}

/**
 * Compares up to `mirrorVerifyBytes` at the start of the range. The default range is everything copied so far. Offsets
 * that either cluster has deleted are skipped.
 */
export const verifyPartition = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  state: PartitionState,
  range: OffsetRange = { offset: 0, endOffset: state.highWatermark }
): Effect.fn.Return<VerifiedPartition, Failure> {
  const endOffset = Math.min(range.endOffset, state.highWatermark)
  const nothing = {
    records: 0,
    markers: 0,
    bytes: 0,
    goneAtSource: 0,
    differsAt: undefined,
    nextOffset: endOffset,
    endOffset
  }
  const sourceEnd = yield* readSourceOffset(mirror, state, "latest")
  if (sourceEnd < endOffset) return { ...nothing, differsAt: sourceEnd }
  const uncopied = Math.max(0, sourceEnd - Math.max(state.highWatermark, mirrorStartOf(state)))
  const offset = Math.max(range.offset, mirrorStartOf(state), yield* readSourceOffset(mirror, state, "earliest"))
  if (offset >= endOffset) return { ...nothing, uncopied }
  const bytesMax = mirrorLimits.mirrorVerifyBytes
  return { ...(yield* compareRange(mirror, state, { offset, endOffset, bytesMax })), uncopied }
})

/** Returns the first offset from which the partition consists of the source's batches. */
export const mirrorStartOf = (state: PartitionState): number =>
  Math.max(state.logStartOffset, startOffsetsOf(state.topic)[state.partition] ?? 0, termStartOf(state))

/** Returns the source's start or end offset, translated into this cluster's offsets. */
export const readSourceOffset = (
  { source }: OpenMirror,
  state: PartitionState,
  when: When
): Effect.Effect<number, ClusterError> =>
  Effect.map(
    offsetAt(source, sourcePlaceOf(state), when, mirrorLimits.mirrorQueryMs),
    (offset) => offset + shiftOf(state)
  )

/** Reads from the source partition. The offsets of the request and of the batches are this cluster's. */
export const readSourcePartition = Effect.fnUntraced(function* (
  { source }: OpenMirror,
  state: PartitionState,
  { offset, bytesMax }: { readonly offset: number; readonly bytesMax: number }
) {
  const shift = shiftOf(state)
  const bounds = { partitionBytes: bytesMax, timeoutMs: mirrorLimits.mirrorQueryMs }
  const [fetched] = yield* fetchOnce(source, [{ ...sourcePlaceOf(state), offset: offset - shift }], bounds)
  return { batches: shiftBatches(fetched!.batches, shift), nextOffset: fetched!.nextOffset + shift }
})

/** The mirror partition must contain the range. Offsets that the source does not have are not compared. */
export const compareRange = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  state: PartitionState,
  { offset, endOffset, bytesMax }: OffsetRange & { readonly bytesMax: number }
): Effect.fn.Return<Verified, Failure> {
  const here = yield* readMirrorPartition(mirror, state, { offset, endOffset, bytesMax })
  const there = yield* readSourcePartition(mirror, state, { offset, bytesMax: here.batches.length })
  const nextOffset = Math.min(here.nextOffset, there.nextOffset, endOffset)
  const comparison = yield* Effect.try({
    try: () => compareBatches({ source: there.batches, copy: here.batches }, { offset, endOffset: nextOffset }),
    catch: (cause) =>
      new MirrorError({ message: `the records starting at offset ${offset} cannot be read: ${String(cause)}` })
  })
  return { ...comparison, nextOffset, endOffset }
})

/** Reads from the mirror partition, and returns at least one batch. */
export const readMirrorPartition = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  state: PartitionState,
  { offset, endOffset, bytesMax }: OffsetRange & { readonly bytesMax: number }
) {
  const untilMs = (yield* monotonicMs) + mirrorLimits.mirrorVerifyMs
  const parts: Array<Buffer> = []
  let [nextOffset, bytesLeft] = [offset, bytesMax]
  do {
    const run = yield* loadRunAt(mirror, state, nextOffset)
    const range = { fromOffset: nextOffset, bytesMax: bytesLeft, minOneBatch: true }
    const read = mirror.runs.read(run, (bytes) => {
      const { chunks, ...extent } = sliceRun(bytes, run, range)
      parts.push(copyChunks(chunks))
      return extent
    })
    const slice = Effect.isEffect(read) ? yield* read : read
    mirror.runs.noteServed(run, slice.isWhole)
    nextOffset = slice.nextOffset
    bytesLeft -= slice.bytes
  } while (nextOffset < endOffset && bytesLeft > 0 && (yield* monotonicMs) < untilMs)
  return { batches: Buffer.concat(parts), nextOffset }
})

/** Returns the run of the mirror partition that contains the offset. */
export const loadRunAt = Effect.fnUntraced(function* (
  { pages, log }: OpenMirror,
  state: PartitionState,
  offset: number
) {
  const isResident = offset >= state.residentOffset
  const table = isResident ? state : (pages.cached(state, offset) ?? (yield* pages.load(state, offset))).runs
  const run = table.run(table.runIndexOf(offset))
  return log.state.abandoned.has(run.segment) ? gapRunOf(run) : run
})
