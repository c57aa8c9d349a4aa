/**
 * Compares a source partition with its mirror partition, one offset range at a time, while both keep growing.
 *
 * The mirror partition is read from the cache or the buckets, as for a consumer. The read does not go through a
 * listener, because a listener may require authentication.
 */
import { Effect, identity } from "effect"
import { type When } from "#core/client/admin/list-offsets.ts"
import { offsetAt } from "#core/client/admin/topics.ts"
import { sliceRun } from "#core/fetch/run-bytes.ts"
import { gapRunOf } from "#core/fetch/gap-runs.ts"
import { loadRunAt as loadStoredRunAt } from "#core/fetch/run-lookup.ts"
import { copyChunks } from "#core/model/memory/copy-bytes.ts"
import { foreignReadProblem } from "#core/model/topic-placement.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { shiftOf, termStartOf } from "#core/log/features/ownership/topic-ownership.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { type AbortSearch, abortSearchOf, findAborted } from "#core/fetch/aborted-transactions.ts"
import { feedProgressOf } from "#core/log/features/feeds/feed-progress.ts"
import { tryInSlices } from "#core/runtime/slices.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { type Comparison, compareBatches, type OffsetRange } from "./compare-batches.ts"
import { separateStaleWrites } from "../forward/stale-writes.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure, MirrorError } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { hasNewId, sourcePlaceOf, startOffsetsOf } from "../mirrored-topic.ts"
import { missedOf } from "../mirrors-in-log.ts"
import { toLocalOffset } from "../offsets/translation.ts"
import { recordedIdOf, sourceTopicOf, syncedPlaceOf } from "../offsets/two-way-topics.ts"
import { compareTranslated, type IsCommitted, readTranslated, type SourceRead } from "../ownership/translated-ranges.ts"
import { foreignCountOf, uncarriedOf } from "../reverse/stored-progress.ts"
import { shiftBatches } from "../copy/shifted-source.ts"
import { fetchAt } from "../source/source-cluster.ts"

type BoundedRange = OffsetRange & { readonly bytesMax: number }

export interface Verified extends Comparison {
  /**
   * The offsets below `nextOffset` have been compared. Those from `nextOffset` to `endOffset` remain to be compared.
   */
  readonly nextOffset: number
  readonly endOffset: number
}

export interface VerifiedPartition extends Verified {
  /** The number of offsets that the source has beyond the end of the mirror partition. */
  readonly uncopied?: number
  /** The number of records that only the source has, because they are stale writes (copy/missed-notes.ts). */
  readonly staleRecords?: number
  /** The number of late offsets that the reverse feed has found at the source, and that are not carried over yet. */
  readonly lateOffsets?: number
  /** The number of offsets that the source lacks, because the reverse feed has stopped. */
  readonly unfed?: number
  /** The number of offsets that the source has deleted, and that this cluster keeps because it has owned them. */
  readonly deletedAtSource?: number
}

const NOTHING_COMPARED: Comparison = { records: 0, markers: 0, bytes: 0, goneAtSource: 0, differsAt: undefined }

/**
 * Compares up to `mirrorVerifyBytes` at the start of the range. The default range is everything copied or fed so far. Offsets
 * that either cluster has deleted are skipped.
 */
export const verifyPartition = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  state: PartitionState,
  range: OffsetRange = { offset: 0, endOffset: state.highWatermark }
): Effect.fn.Return<VerifiedPartition, Failure> {
  const fed = feedProgressOf(mirror.log.state, state)
  const endOffset = Math.min(range.endOffset, fed?.offset ?? state.highWatermark)
  const nothing = { ...NOTHING_COMPARED, nextOffset: endOffset, endOffset }
  const sourceEnd = yield* readSourceOffset(mirror, state, "latest")
  if (isOtherTopic(mirror, state.topic)) return { ...nothing, differsAt: mirrorStartOf(state) }
  if (sourceEnd < endOffset) return { ...nothing, differsAt: sourceEnd }
  const uncopied = Math.max(0, sourceEnd - Math.max(state.highWatermark, mirrorStartOf(state)))
  const sourceStart = yield* readSourceOffset(mirror, state, "earliest")
  const deletedAtSource = Math.max(0, Math.min(sourceStart, translatedEndOf(mirror, state)) - mirrorStartOf(state))
  const stale = missedOf(mirror.log.state, mirror.document.name).ranges.filter(
    (each) => each.kind === "stale" && each.topicId === state.topic.topicId && each.partition === state.partition
  )
  const staleRecords = sumOf(stale, ({ fromOffset, nextOffset }) => nextOffset - fromOffset)
  const { carriedOffset } = mirror.log.state.offsetMaps.get(state.topic.topicId, state.partition)
  const lateOffsets = foreignCountOf(uncarriedOf(fed?.foreign ?? [], carriedOffset))
  const unfed = fed?.stop === undefined ? 0 : state.highWatermark - fed.offset
  const uncompared = { uncopied, deletedAtSource, staleRecords, lateOffsets, unfed }
  const offset = Math.max(range.offset, mirrorStartOf(state), sourceStart)
  if (offset >= endOffset) return { ...nothing, ...uncompared }
  const bytesMax = mirrorLimits.mirrorVerifyBytes
  // An abandoned batch is empty too, so only the stale writes that the result counts are left out.
  const isCounted = (at: number): boolean => stale.some((each) => each.fromOffset <= at && at < each.nextOffset)
  const compared = yield* compareRange(mirror, state, { offset, endOffset, bytesMax }, isCounted)
  // The command searches for missed tombstones if the source lacks records. A promoted topic has written its own.
  return { ...compared, ...uncompared, ...(fed && { goneAtSource: 0 }) }
})

const isOtherTopic = ({ log, source }: OpenMirror, topic: TopicState): boolean => {
  const topicId = source.view()?.topics.get(sourceTopicOf(log.state, topic))?.topicId ?? UUID_ZERO
  return hasNewId(recordedIdOf(log.state, topic), topicId)
}

export const mirrorStartOf = ({ topic, partition, logStartOffset }: PartitionState): number =>
  Math.max(logStartOffset, startOffsetsOf(topic)[partition] ?? 0)

/** Returns the offset below which the partition does not consist of the source's batches. */
const translatedEndOf = ({ log }: OpenMirror, state: PartitionState): number =>
  feedProgressOf(log.state, state)?.offset ?? termStartOf(state)

/** Returns the source's start or end offset, translated into this cluster's offsets. */
export const readSourceOffset = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  state: PartitionState,
  when: When
): Effect.fn.Return<number, Failure> {
  const place = syncedPlaceOf(mirror.log.state, state)
  const offset = yield* offsetAt(mirror.source, place, when, mirrorLimits.mirrorQueryMs)
  // The translation of offset 0 skips leading markers and aborted records, which the source has not deleted.
  return when === "earliest" && offset === 0 ? 0 : yield* toLocalOffset(mirror, state, offset)
})

/** Reads the source's records from one of this cluster's offsets on. */
export const readSourcePartition = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  state: PartitionState,
  { offset, bytesMax }: { readonly offset: number; readonly bytesMax: number }
): Effect.fn.Return<SourceRead, Failure> {
  const translatedEnd = translatedEndOf(mirror, state)
  if (offset < translatedEnd) {
    const read = yield* readTranslated(mirror, state, { offset, bytesMax })
    return { ...read, nextOffset: Math.min(read.nextOffset, translatedEnd) }
  }
  const shift = shiftOf(state)
  const fetched = yield* fetchAt(mirror.source, { ...sourcePlaceOf(state), offset: offset - shift }, bytesMax)
  const batches = shiftBatches(fetched.batches, shift)
  return { batches, nextOffset: fetched.nextOffset + shift, localOffsetOf: identity }
})

/** The mirror partition must contain the range. Offsets that the source does not have are not compared. */
export const compareRange = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  state: PartitionState,
  { offset, endOffset, bytesMax }: BoundedRange,
  mayBeStale?: (offset: number) => boolean
): Effect.fn.Return<Verified, Failure> {
  const search = offset < translatedEndOf(mirror, state) ? abortSearchOf(state, offset) : undefined
  const { batches, ...here } = yield* readMirrorPartition(mirror, state, { offset, endOffset, bytesMax })
  const read = yield* readSourcePartition(mirror, state, { offset, bytesMax: batches.length })
  const there = { ...read, batches: separateStaleWrites(batches, read, mayBeStale).copied }
  const isCommitted = search && (yield* loadCommitted(mirror, search, batches))
  const range = { offset, endOffset: Math.min(here.nextOffset, there.nextOffset, endOffset) }
  const comparison = yield* tryInSlices(
    isCommitted === undefined
      ? compareBatches({ source: there.batches, copy: batches }, range)
      : compareTranslated(mirror, state, { here: { batches, isCommitted }, there }, range),
    (cause) => new MirrorError({ message: `the records starting at offset ${offset} cannot be read: ${String(cause)}` })
  )
  return { ...comparison, nextOffset: range.endOffset, endOffset }
})

/** Returns a test for the records of these batches that belong to no aborted or open transaction. */
export const loadCommitted = Effect.fnUntraced(function* (
  { pages }: OpenMirror,
  search: AbortSearch,
  batches: Buffer
): Effect.fn.Return<IsCommitted, Failure> {
  const byProducer = Map.groupBy(yield* findAborted(pages, search, [batches]), ({ producerId }) => producerId)
  return (producerId, offset) =>
    offset < (search.state.transactions?.open.get(producerId) ?? Infinity) &&
    !(byProducer.get(producerId) ?? []).some(
      ({ firstOffset, lastOffset }) => firstOffset <= offset && offset <= lastOffset
    )
})

/** Reads from the mirror partition, and returns at least one batch. Fails if the topic is pinned to another region. */
export const readMirrorPartition = Effect.fnUntraced(function* (
  mirror: Pick<OpenMirror, "log" | "pages" | "runs" | "directory">,
  state: PartitionState,
  { offset, endOffset, bytesMax }: BoundedRange
) {
  const problem = foreignReadProblem(state.topic, mirror.directory.self.region)
  if (problem !== undefined) return yield* new MirrorError({ message: problem })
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
  { pages, log }: Pick<OpenMirror, "log" | "pages">,
  state: PartitionState,
  offset: number
) {
  const run = yield* loadStoredRunAt(pages, state, offset)
  return log.state.abandoned.has(run.segment) ? gapRunOf(run) : run
})
