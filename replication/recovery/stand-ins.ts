/**
 * Rebuilds the segments of a lost region from the outputs of moves.
 *
 * A topic may have been written while it was pinned, and then moved out of its region, all after the backup. Only the
 * move's outputs still have those batches. They also have batches whose original segments exist, so the two are
 * compared. Consecutive batches without an original become a *stand-in*, which the replay commits like any segment.
 *
 *     the move's output    a    b  c    marker    d    e
 *     original segments    a                           e
 *     stand-ins                [b  c]            [d]
 *
 * Invariants:
 * - A stand-in is dated just after the last original or marker before it, so the partition keeps its order. If the move
 *   has not copied the offsets before it, that original is unknown, and the batch's timestamp is used where it is plausible.
 * - A stand-in is in the bucket set of its output, so its records reach no further region.
 * - Stand-ins are written in order, before the recovery's first entry. After an interruption they count as originals.
 * - If the region returns, its originals are not restored a second time (replaced-originals.ts).
 */
import { hash } from "node:crypto"
import { Effect } from "effect"
import { readInlineId } from "#core/log/features/inline/inline-id.ts"
import { isPackId } from "#core/log/features/inline/format.ts"
import { isMovedOutId } from "#core/log/features/rewrites/format.ts"
import { partitionKeyOf, type TopicPartition } from "#core/log/format/partition.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { RecoveryFailed } from "#core/log/upkeep/log-recovery.ts"
import { limits } from "#core/model/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { type ObjectStoreError } from "#core/ports/object-store.ts"
import { type SegmentAddress } from "#core/ports/segment-store.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { isCarriedBatch } from "#core/records/carried-batch.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { stampBatch } from "#core/records/stamp-batch.ts"
import { SegmentBuilder } from "#core/segment/segment-builder.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { summarizeBatch } from "#core/segment/segment-summary.ts"
import { noteProgress } from "../copies/progress.ts"
import { buildCopy } from "../mirror/copy/copied-batches.ts"
import { fingerprintOf, MovedBatchBudget, MovedBatches } from "./batch-fingerprints.ts"
import { bytesOfRun } from "./found-segment.ts"
import { type OffsetRange } from "./index-walk.ts"
import { readRunBytes, type RunPlace } from "./later-outputs.ts"
import { recoveryLimits } from "./limits.ts"
import { locateAll, type OutputSearch, readCoveringRuns, type Source, sourcesOf } from "./output-search.ts"
import { isPurged } from "./recovered-topics.ts"
import { receiptIdOf, standInCountNameOf, standInIdOf } from "./replaced-originals.ts"
import { groupLengthOf, type LoaderParts, makeDurable, readValidCopy } from "./segment-loader.ts"
import { storedPartitionOf } from "./transaction-progress.ts"
import {
  committableRange,
  listSegments,
  segmentStatusOf,
  type StoredSegment,
  type TimeRange
} from "./unknown-segments.ts"
import { MovedAuthors } from "./moved-authors.ts"

interface StandInParts extends Omit<LoaderParts, "isDryRun">, Pick<OutputSearch, "report"> {
  readonly state: MutableLogState
  /** The size limit of the process's heap, which limits the number of moved batches. */
  readonly heapBytes?: number
}

export interface StandIn extends Required<StoredSegment> {
  readonly receipt: Required<StoredSegment>
  readonly partitionKey: string
}

/** A partition that a move has copied beyond the backup's high watermark. */
interface Moved extends TopicPartition {
  readonly sources: ReadonlyArray<Source>
  readonly batches: MovedBatches
  /** The creation times of the original segments that have a batch. A mirror's batches are keyed by their offsets. */
  readonly originals: Map<string | number, Array<number>>
  readonly authors: MovedAuthors
}

/** Consecutive batches of an output. */
interface Draft extends Pick<RunPlace, "segment" | "byteOffset"> {
  readonly createdAtMs: number
  readonly baseOffset: number
  readonly isCopy: boolean
  byteLength: number
  crc: number
  batchCount: number
}

type Reading<A> = Effect.fn.Return<A, ObjectStoreError | RecoveryFailed>

/**
 * Changes nothing. The log must end where the backup does, and `bucketSets` must be the available sets. Outputs up to
 * the end of `earlierGaps` are ignored, because they have the offsets of a log that an earlier recovery has replaced.
 */
export const findStandIns = Effect.fnUntraced(function* (
  parts: StandInParts,
  earlierGaps: ReadonlyArray<TimeRange>
): Reading<ReadonlyArray<StandIn>> {
  const moved = yield* findMoved(parts, Math.max(parts.state.timeMs, ...earlierGaps.map(({ untilMs }) => untilMs)))
  if (moved.size === 0) return []
  yield* parts.report(`comparing ${moved.size} moved partitions with the segments that the log does not know\n`)
  const budget = new MovedBatchBudget(parts.heapBytes)
  for (const partition of moved.values()) yield* addMovedBatches(parts, partition, budget)
  if (budget.problem !== undefined) return yield* new RecoveryFailed({ message: budget.problem })
  yield* listSegments(parts.buckets, committableRange(parts.state), (some) => addOriginals(parts, moved, some))
  const standIns: Array<StandIn> = []
  for (const partition of moved.values()) {
    const drafts = yield* draftStandIns(parts, partition)
    for (const draft of drafts) standIns.push(standInOf(parts, partition, draft))
    const topic = parts.state.topicById(partition.topicId)
    if (topic === undefined || !isMirrored(topic)) continue
    for (const text of partition.authors.doubtsOf(drafts))
      yield* parts.report(`${topic.name}/${partition.partition} ${text}\n`)
  }
  return standIns
})

export const writeStandIns = Effect.fnUntraced(function* (
  parts: StandInParts & { readonly store: MetadataStore["Service"] },
  standIns: ReadonlyArray<StandIn>
) {
  const counts = new Map(parts.replaced?.counts)
  for (const { receipt, partitionKey, ...standIn } of standIns) {
    for (const { address, unwritten } of [standIn, receipt])
      yield* makeDurable({ ...parts, isDryRun: false }, { address, bytes: yield* unwritten.build, validBuckets: [] })
    counts.set(partitionKey, (counts.get(partitionKey) ?? 0) + 1)
    yield* noteProgress(parts.store, standInCountNameOf(partitionKey), counts.get(partitionKey)!)
  }
})

const findMoved = Effect.fnUntraced(function* ({ state, buckets, bucketSets, report }: StandInParts, fromMs: number) {
  const outputs: Array<SegmentAddress> = []
  yield* listSegments(buckets, { fromMs, untilMs: Infinity }, (some) =>
    Effect.sync(() => {
      for (const { address } of some) {
        if (isMovedOutId(address.segmentId) && bucketSets.get(address.bucketSet) !== undefined) outputs.push(address)
      }
    })
  )
  const search: OutputSearch = { buckets, report, read: new Map() }
  const moved = new Map<string, Moved>()
  for (const [key, runs] of yield* locateAll(search, outputs.reverse(), () => true)) {
    const { topicId, partition } = runs[0]!.entry
    if (isPurged(state, topicId)) continue
    const baseOffset = storedPartitionOf(state, { topicId, partition })?.highWatermark ?? 0
    const range = { baseOffset, nextOffset: Infinity }
    const later = yield* readCoveringRuns(search, runs, [range])
    if (later.length === 0) continue
    const [sources, batches] = [sourcesOf(later, range), new MovedBatches()]
    const authors = new MovedAuthors(sources, batches)
    moved.set(key, { topicId, partition, sources, batches, originals: new Map(), authors })
  }
  return moved
})

const addMovedBatches = Effect.fnUntraced(function* (
  parts: StandInParts,
  moved: Moved,
  budget: MovedBatchBudget
): Reading<void> {
  for (const { run, ...range } of moved.sources) {
    if (run === undefined) continue
    const bytes = yield* readOutput(parts, run)
    batchHeader.walkBatches(bytes, (at) => {
      if (!endsIn(range, bytes, at)) return
      if (budget.take()) moved.batches.add(bytes, at)
      moved.authors.addMoved(parts.state, bytes, at)
    })
  }
})

const endsIn = ({ baseOffset, nextOffset }: OffsetRange, bytes: Buffer, at: number): boolean =>
  baseOffset < batchHeader.nextOffset(bytes, at) && batchHeader.nextOffset(bytes, at) <= nextOffset

const addOriginals = Effect.fnUntraced(function* (
  { state }: StandInParts,
  moved: ReadonlyMap<string, Moved>,
  segments: ReadonlyArray<StoredSegment>
): Reading<void> {
  const unread = segments.filter(({ address }) => ["unknown", "pack"].includes(segmentStatusOf(state, address)))
  while (unread.length > 0) {
    const group = unread.splice(0, groupLengthOf(unread, recoveryLimits.recoveryBytesAtOnce))
    for (const [index, copy] of (yield* Effect.forEach(group, readValidCopy, { concurrency: "unbounded" })).entries()) {
      if (typeof copy === "string") continue
      for (const run of copy.summary.runs) {
        const partition = moved.get(partitionKeyOf(run))
        if (partition !== undefined) addOriginalRun(partition, group[index]!.address, bytesOfRun(copy.bytes, run))
      }
    }
  }
})

const addOriginalRun = (moved: Moved, address: SegmentAddress, bytes: Buffer): void => {
  const isPack = isPackId(address.segmentId)
  let isCopy = false
  batchHeader.walkBatches(bytes, (at) => {
    isCopy ||= !isPack && batchHeader.baseOffset(bytes, at) > 0
  })
  batchHeader.walkBatches(bytes, (at) => {
    if (isPack && batchHeader.isControl(bytes, at)) return
    const { createdAtMs } = isPack ? readInlineId(bytes, at) : address
    const key = isCopy ? moved.authors.matchCopy(bytes, at, createdAtMs) : moved.batches.match(bytes, at)
    if (key !== undefined) moved.originals.set(key, [...(moved.originals.get(key) ?? []), createdAtMs])
  })
}

const draftStandIns = Effect.fnUntraced(function* (parts: StandInParts, moved: Moved): Reading<ReadonlyArray<Draft>> {
  const { sources, originals, authors } = moved
  const drafts: Array<Draft> = []
  let createdAtMs = parts.state.timeMs
  let isAfterHole = false
  for (const { run, ...range } of sources) {
    isAfterHole ||= run === undefined
    if (run === undefined) continue
    const { segment } = run
    const bytes = yield* readOutput(parts, run)
    let { baseOffset } = range
    let open: Draft | undefined
    batchHeader.walkBatches(bytes, (at, length) => {
      const [offset, nextOffset] = [batchHeader.baseOffset(bytes, at), batchHeader.nextOffset(bytes, at)]
      if (!endsIn(range, bytes, at)) return
      const timestampMs = batchHeader.maxTimestamp(bytes, at)
      const datedMs =
        isAfterHole && timestampMs < segment.createdAtMs ? Math.max(createdAtMs, timestampMs) : createdAtMs
      const isCopy = authors.isCopy(offset, datedMs)
      const passedMs =
        (originals.get(offset) ?? originals.get(fingerprintOf(bytes, at)))?.shift() ??
        (isCopy ? undefined : timeOfRecordless(bytes, at))
      // The batch of a carry-over needs a run of its own.
      const isAlone = passedMs !== undefined || isCarriedBatch(bytes, at)
      if (isAlone || open?.isCopy !== isCopy || open.batchCount === limits.segmentBatchesMax) open = undefined
      if (passedMs === undefined) {
        createdAtMs = datedMs
        open ??= { segment, byteOffset: run.byteOffset + at, createdAtMs, baseOffset, isCopy, ...EMPTY }
        if (open.batchCount++ === 0) drafts.push(open)
        open.byteLength += length
        open.crc = crc32c(bytes.subarray(at, at + length), open.crc)
      } else createdAtMs = Math.max(createdAtMs, Math.min(passedMs + 1, segment.createdAtMs))
      if (isAlone) open = undefined
      isAfterHole &&= passedMs === 0
      baseOffset = nextOffset
    })
  }
  return drafts
})

const EMPTY = { byteLength: 0, crc: 0, batchCount: 0 }

/** Returns the time of a marker, 0 for an empty batch, and undefined for a batch that has a producer's records. */
const timeOfRecordless = (bytes: Buffer, at: number): number | undefined => {
  if (batchHeader.recordCount(bytes, at) === 0) return 0
  return batchHeader.isControl(bytes, at) ? batchHeader.maxTimestamp(bytes, at) : undefined
}

const standInOf = (parts: StandInParts, moved: Moved, draft: Draft): StandIn => {
  // Segments of the same millisecond are committed in the order of their ids, so the id starts with the offset.
  const digits = draft.baseOffset.toString(16).padStart(12, "0") + hash("sha256", JSON.stringify(draft))
  const segmentId = standInIdOf(digits.slice(0, 32))
  // Like every output, the receipt has the offsets of the lost log.
  const receipt = unwrittenOf(parts, moved, { ...draft, isCopy: true }, receiptIdOf(segmentId))
  return { ...unwrittenOf(parts, moved, draft, segmentId), receipt, partitionKey: partitionKeyOf(moved) }
}

const unwrittenOf = (
  parts: StandInParts,
  { topicId, partition }: Moved,
  draft: Draft,
  segmentId: Uuid
): Required<StoredSegment> => {
  const { segment, createdAtMs, baseOffset, byteLength } = draft
  const address = { segmentId, createdAtMs, bucketSet: segment.bucketSet }
  const seal = (bytes: Buffer): Buffer => {
    const builder = new SegmentBuilder()
    if (draft.isCopy) builder.add(buildCopy({ topicId, partition, expectedOffset: baseOffset }, bytes).batch)
    else {
      batchHeader.walkBatches(bytes, (at, length) => {
        // The batch must look as its producer sent it, or it would be mistaken for a mirror's copy.
        stampBatch(bytes, at, { baseOffset: 0, leaderEpoch: -1 })
        const [batch, summary] = [bytes.subarray(at, at + length), summarizeBatch(bytes, at, "create")]
        builder.add({ topicId, partition, timestampType: "create", batch, summary })
      })
    }
    return builder.seal(address).chunks[0]
  }
  const build = Effect.map(readOutput(parts, draft), seal)
  return { address, key: segmentKey(address), copies: [], unwritten: { bytes: byteLength, build } }
}

const readOutput = Effect.fnUntraced(function* ({ buckets }: StandInParts, place: RunPlace): Reading<Buffer> {
  const bytes = yield* readRunBytes(buckets, place)
  if (bytes !== undefined) return bytes
  return yield* new RecoveryFailed({ message: `${segmentKey(place.segment)} can no longer be read: try again` })
})
