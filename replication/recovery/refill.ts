/**
 * Restores the unreadable offsets that survey.ts has found, with rewrites that the recovery performs itself
 * (docs/internals/decisions/0031). The batches come from merged or compacted segments of the lost log. Offsets that are in none
 * of those segments become a gap, like the gaps that compaction leaves, so that consumers can continue.
 *
 * Invariants:
 * - Nothing is deleted from a bucket, and no offset changes.
 * - A gap is created only if the survey has reported it. Stranded runs that no output has stay in their segments.
 * - If a compacted output is used, the newest outputs are used for all offsets from the log start offset on. Compaction
 *   may have removed a tombstone from the compacted output, and the older value of its key would otherwise reappear at
 *   a lower offset.
 * - The recovery can be stopped at any moment. The ranges that are already rewritten are readable, and the next survey
 *   finds the rest.
 */
import { Effect } from "effect"
import { chunksOf, takeWhile } from "effect/Array"
import { outputIdOf, type RewritePlan } from "#core/log/features/rewrites/format.ts"
import { type OffsetRange } from "#core/log/format/partition.ts"
import { type MutableLogState, type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { frontierOf, generationAt, pageKeyOf, type RewritePiece } from "#core/log/state/generations.ts"
import { logLimits } from "#core/log/limits.ts"
import { prefetchPages } from "#core/log/tail/bulk-pages.ts"
import { RecoveryFailed } from "#core/log/upkeep/log-recovery.ts"
import { limits } from "#core/model/limits.ts"
import { bucketSetOfTopic, QUORUM_SET } from "#core/model/topic-placement.ts"
import { type Entropy } from "#core/ports/entropy.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { type ObjectStoreError } from "#core/ports/object-store.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { gapBatchOf } from "#core/fetch/gap-runs.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { markLive } from "#replication/garbage-collection/mark.ts"
import { sweepRange } from "#replication/garbage-collection/sweep.ts"
import { ALL_TIME } from "#replication/garbage-collection/time-range.ts"
import { bucketsOf } from "../quorum/expected-buckets.ts"
import { rewriteLimits } from "../rewrite/limits.ts"
import { OutputBuilder } from "../rewrite/output-builder.ts"
import { deleteHiddenPages, pagesOfRewrite, writeVerifiedPages } from "../rewrite/swap-pages.ts"
import { type Gap } from "../buckets/lost-offsets.ts"
import { recordOldCopies } from "../rewrite/move/old-copy-pages.ts"
import { AbortScan, findMissingAbortPages, firstAbortPageOf } from "./abort-pages.ts"
import { offsetsText } from "./doubts.ts"
import { type IndexPart, makeIndexWalker, overlap } from "./index-walk.ts"
import { isAnyCompacted, type LaterRun, readRunBatches, type Source, sourcesOf } from "./later-outputs.ts"
import { exactUntilText, pinnedText, restoredText } from "./ledger.ts"
import { noteMirrorGaps } from "./mirror-gaps.ts"
import { notePlannedOutputs } from "./outdated-outputs.ts"
import { regionToPinOf, restoreTopic, setPin, showsPlacement, type TopicParts } from "./recovered-topics.ts"
import { putOrReplace, type Stores } from "./segment-loader.ts"
import { type PartitionLoss, type SurveyParts } from "./survey.ts"

export interface RefillParts extends Stores, PinParts {
  readonly entropy: Entropy["Service"]
}

type Refilling<A = void> = Effect.fn.Return<A, RecoveryFailed | MetadataError | ObjectStoreError>

/**
 * Rewrites all unreadable ranges. `isOld` means that the segment lists may contain segments that garbage collection has
 * deleted since the backup, even if no record is missing.
 */
export const refillAll = Effect.fnUntraced(function* (
  parts: RefillParts,
  found: { readonly losses: ReadonlyArray<PartitionLoss>; readonly isOld: boolean }
): Refilling {
  const { store, state, recovery } = parts
  if (found.losses.some(({ unreadable }) => unreadable.some(({ why }) => why === "pages")))
    yield* notePlannedOutputs(parts)
  yield* endPlans(parts)
  const lossOf = new Map(found.losses.map((loss) => [loss.partition, loss]))
  const partitions = state.storedTopics().flatMap((topic) => topic.partitions)
  for (const some of chunksOf(partitions, logLimits.recoveryPartitionsPerRead)) {
    const firstPages = yield* prefetchPages(store, some.flatMap(firstAbortPageOf))
    for (const partition of some) {
      const missing = yield* findMissingAbortPages(firstPages, partition)
      if (missing === undefined) continue
      const loss = lossOf.get(partition) ?? { partition, unreadable: [], stranded: [], later: [], mergedOffset: 0 }
      yield* restoreAbortPages(parts, loss, missing)
    }
  }
  const losses = found.losses.filter(({ unreadable }) => unreadable.length > 0)
  if (losses.length === 0 && !found.isOld) return
  yield* recovery.flush
  yield* restorePins(parts, losses, false)
  for (const ofTopic of Map.groupBy(losses, ({ partition }) => partition.topic).values()) {
    yield* noteMirrorGaps(parts, ofTopic.flatMap(gapsOf))
    for (const loss of ofTopic) yield* refill(parts, loss)
  }
  // Update the garbage lists now. Otherwise a scrub would report the deleted segments as lost until the agents' first
  // garbage collection.
  yield* recovery.flush
  const nowMs = yield* store.now
  const sweep = { store, shard: state.shard, confirm: Effect.succeed(nowMs) }
  const sweepAll = Effect.flatMap(markLive(parts, nowMs), (marker) =>
    Effect.forEach(parts.bucketSets.values(), ({ name: bucketSet }) =>
      sweepRange({ ...sweep, bucketSet, marker }, ALL_TIME)
    )
  )
  yield* Effect.catchTag(sweepAll, "IndexUnreadable", ({ message }) => Effect.fail(new RecoveryFailed({ message })))
})

const gapsOf = ({ partition, unreadable }: PartitionLoss): ReadonlyArray<Gap> =>
  unreadable.flatMap((range) => (range.isRecoverable ? [] : [{ ...range, partition }]))

/** Finishes all sealed rewrite plans and drops the unsealed ones, whose outputs may have been deleted as orphans. */
const endPlans = Effect.fnUntraced(function* ({ store, state, recovery }: RefillParts): Refilling {
  for (const rewrite of state.rewrites.open) {
    const { planId, sealedSeq } = rewrite
    if (sealedSeq > 0 && (yield* writeVerifiedPages(store, pagesOfRewrite(state, rewrite))).length > 0) {
      return yield* new RecoveryFailed({
        message: `an index page of plan ${planId} does not read back as it was written`
      })
    }
    if (sealedSeq > 0 && rewrite.plan.kind === "move") yield* recordOldCopies(store, state, rewrite)
    yield* recovery.step({ name: sealedSeq > 0 ? "swapped" : "dropped", planId })
  }
  for (const { planId, hidden } of state.rewrites.swapped) {
    yield* deleteHiddenPages(store, hidden)
    yield* recovery.step({ name: "ended", planId })
  }
})

/** This must precede the partition's refill, after which a lost range can no longer be told from a compacted one. */
const restoreAbortPages = Effect.fnUntraced(function* (
  parts: RefillParts,
  loss: PartitionLoss,
  missing: OffsetRange
): Refilling {
  const { store, state } = parts
  const { partition, unreadable, later } = loss
  const refiller: Refiller = { ...parts, loss, isCompacted: isAnyCompacted(later, unreadable), read: new Map() }
  const scan = new AbortScan(
    missing,
    unreadable.filter(({ isRecoverable }) => !isRecoverable)
  )
  const partsAt = makeIndexWalker(store, state)
  for (let offset = missing.baseOffset; offset < missing.nextOffset;) {
    for (const part of yield* partsAt(partition, offset)) {
      if (offset >= missing.nextOffset) break
      for (const { baseOffset, nextOffset } of part.run === undefined ? sourcesOf(later, part) : [part]) {
        scan.add(yield* readPartBatches(refiller, { ...part, baseOffset, nextOffset }))
      }
      offset = part.nextOffset
    }
  }
  yield* scan.write(store, partition)
})

/** Rewrites the unreadable ranges of one partition. No plan may be open, and all runs must be in index pages. */
const refill = Effect.fnUntraced(function* (parts: RefillParts, loss: PartitionLoss): Refilling {
  const { partition, unreadable, later } = loss
  const isCompacted = isAnyCompacted(later, unreadable)
  const ranges = isCompacted
    ? [{ baseOffset: partition.logStartOffset, nextOffset: unreadable.at(-1)!.nextOffset }]
    : unreadable
  const refiller: Refiller = { ...parts, loss, isCompacted, read: new Map() }
  let doneOffset = 0
  for (const range of ranges) {
    for (let offset = Math.max(range.baseOffset, doneOffset); offset < range.nextOffset; offset = doneOffset) {
      // The range is rewritten into the next higher generation, which currently ends where the offset range of this
      // generation starts.
      const { generation, nextOffset } = generationAt(partition, offset)
      const last = ranges.findLast(({ baseOffset }) => baseOffset < nextOffset)!
      doneOffset = yield* sweep(refiller, generation + 1, Math.min(last.nextOffset, nextOffset))
    }
  }
})

interface Refiller extends RefillParts {
  readonly loss: PartitionLoss
  readonly isCompacted: boolean
  /** A cache for the run of a later output that was read last. */
  readonly read: Map<LaterRun, Buffer | undefined>
}

interface OpenPiece extends Pick<RewritePiece, "generation" | "baseOffset"> {
  nextOffset: number
  inputBytes: number
  position: number
  appendTimeMs: number
  bytes: number
  readonly batches: Array<Buffer>
}

/**
 * Rewrites the partition into this generation up to at least `endOffset`, and returns the offset at which the
 * generation then ends.
 */
const sweep = Effect.fnUntraced(function* (
  refiller: Refiller,
  generation: number,
  endOffset: number
): Refilling<number> {
  const { store, state } = refiller
  const { partition, stranded } = refiller.loss
  const isStranded = (part: IndexPart): boolean => stranded.some((range) => overlap(range, part))
  const partsAt = makeIndexWalker(store, state)
  const frontier = frontierOf(partition, generation)
  const key = pageKeyOf(partition.topic.topicId, partition.partition, generation)
  // The lost log may have left index pages beyond the offset at which this generation ends.
  yield* store.cutIndexPages({ ...key, offset: frontier })
  const before = partition.rewrittenRanges.find(({ nextOffset }) => nextOffset === frontier)
  let position = Math.max(before?.position ?? 0, partition.logStartPosition)
  let offset = Math.max(frontier, partition.logStartOffset)
  let piece: OpenPiece | undefined
  while (offset < endOffset) {
    const parts = yield* partsAt(partition, offset)
    for (const [index, part] of parts.entries()) {
      if (offset >= endOffset) break
      if (part.nextOffset <= offset) continue
      if (isStranded(part)) {
        if (piece !== undefined) yield* swapIn(refiller, piece)
        const kept = takeWhile(parts.slice(index, index + rewriteLimits.mergeJoinRunsMax), isStranded)
        piece = undefined
        offset = kept.at(-1)!.nextOffset
        position = kept.at(-1)!.position ?? position
        yield* joinRuns(refiller, kept, { generation, position })
        continue
      }
      let inputBytes = part.run?.byteLength ?? Math.max(0, (part.position ?? 0) - position)
      position = part.position ?? position
      // A piece of a rewrite must end at a run boundary. In a range whose index pages are missing, the piece can end at
      // any offset.
      const ranges = part.run === undefined ? sourcesOf(refiller.loss.later, part) : [part]
      for (const { baseOffset, nextOffset } of ranges) {
        const batches = yield* readPartBatches(refiller, { ...part, baseOffset, nextOffset })
        piece ??= {
          generation,
          baseOffset,
          nextOffset,
          inputBytes: 0,
          position,
          appendTimeMs: 0,
          bytes: 0,
          batches: []
        }
        piece.batches.push(batches)
        piece.bytes += batches.length
        piece.inputBytes += inputBytes
        piece.appendTimeMs = Math.max(piece.appendTimeMs, part.run?.segment.appendTimeMs ?? state.timeMs)
        Object.assign(piece, { nextOffset, position })
        inputBytes = 0
        offset = nextOffset
        if (piece.bytes < rewriteLimits.mergeRunBytes && offset < endOffset) continue
        yield* swapIn(refiller, piece)
        piece = undefined
      }
    }
  }
  return offset
})

const readPartBatches = Effect.fnUntraced(function* (refiller: Refiller, part: IndexPart): Refilling<Buffer> {
  const { buckets, loss, isCompacted } = refiller
  const { partition, unreadable, later } = loss
  if (part.run !== undefined && refiller.state.abandoned.has(part.run.segment)) return gapBatchOf(part)
  const isUnreadable = unreadable.some((range) => overlap(range, part))
  const own = part.run === undefined || isUnreadable ? undefined : yield* readRunBatches(buckets, part.run)
  if (own !== undefined && !isCompacted) return own
  const found: Array<Buffer> = []
  for (const source of sourcesOf(later, part)) {
    const bytes = source.run === undefined ? own : yield* readLaterBatches(refiller, source.run)
    const isAcceptedLoss =
      source.nextOffset <= partition.logStartOffset ||
      unreadable.some((range) => !range.isRecoverable && overlap(range, source))
    if (bytes === undefined && !isAcceptedLoss)
      return yield* failure(partition, source, "no available bucket has a valid copy of them")
    const within = batchesWithin(bytes ?? Buffer.alloc(0), source)
    if (source.run !== undefined && !within.every((batch) => fits(batch, part))) {
      const why = `${segmentKey(source.run.segment)} has other records at these offsets, from a log that continued from an earlier backup`
      return yield* failure(partition, source, why)
    }
    found.push(...within)
  }
  const last = found.at(-1)
  const isWhole = last !== undefined && batchHeader.nextOffset(last, 0) === part.nextOffset
  return Buffer.concat(isWhole ? found : [...found, gapBatchOf(part)])
})

const readLaterBatches = Effect.fnUntraced(function* ({ buckets, read }: Refiller, run: LaterRun) {
  if (read.has(run)) return read.get(run)
  const bytes = yield* readRunBatches(buckets, run.whole ?? run)
  read.clear()
  read.set(run, bytes)
  return bytes
})

/** Returns the batches that end within the range. */
const batchesWithin = (bytes: Buffer, { baseOffset, nextOffset }: Source): ReadonlyArray<Buffer> =>
  batchHeader
    .splitBatches(bytes)
    .filter((batch) => batchHeader.nextOffset(batch, 0) > baseOffset && batchHeader.nextOffset(batch, 0) <= nextOffset)

/** Returns whether the batch can belong to the part, judging by the offsets and the timestamp in the index. */
const fits = (batch: Buffer, { run }: IndexPart): boolean =>
  run === undefined ||
  batchHeader.recordCount(batch, 0) === 0 ||
  ((run.isCopied === true || batchHeader.baseOffset(batch, 0) >= run.baseOffset) &&
    Math.min(batchHeader.maxTimestamp(batch, 0), limits.timestampMsMax) <= run.maxTimestampMs)

const failure = ({ topic, partition }: PartitionState, { baseOffset, nextOffset }: OffsetRange, why: string) =>
  new RecoveryFailed({
    message: `${topic.name}/${partition} ${offsetsText(baseOffset, nextOffset)} cannot be rewritten: ${why}`
  })

/** A generation grows without gaps, so runs that cannot be read enter it through a join, which needs no bucket. */
const joinRuns = Effect.fnUntraced(function* (
  refiller: Refiller,
  parts: ReadonlyArray<IndexPart>,
  place: Pick<RewritePiece, "generation" | "position">
): Refilling {
  const { state, recovery, entropy } = refiller
  const { topic, partition } = refiller.loss.partition
  const runs = parts.map(({ run }) => run!)
  const range = { baseOffset: runs[0]!.baseOffset, nextOffset: runs.at(-1)!.nextOffset }
  const inputBytes = runs.reduce((sum, { byteLength }) => sum + byteLength, 0)
  const joined = [{ topicId: topic.topicId, partition, ...place, ...range, inputBytes, runs }]
  const planId = entropy.uuid()
  yield* recovery.step({ name: "planned", planId, plan: { ...emptyPlanOf(state, topic), joined } })
  yield* recovery.step({ name: "sealed", planId })
  yield* endPlans(refiller)
})

/** The plan has no compaction parameters, so the next compaction pass treats the whole partition as dirty. */
const emptyPlanOf = ({ timeMs }: MutableLogState, { configs }: PartitionState["topic"]): RewritePlan => ({
  kind: "merge",
  createdAtMs: timeMs,
  bucketSet: bucketSetOfTopic(configs),
  parameters: [],
  outputs: []
})

/**
 * Writes the piece as the output of a new plan, and completes that plan. Unavailable buckets get their copies from a
 * later scrub.
 */
const swapIn = Effect.fnUntraced(function* (refiller: Refiller, open: OpenPiece): Refilling {
  const { store, state, recovery, entropy } = refiller
  const { topic, partition } = refiller.loss.partition
  const { generation, baseOffset, nextOffset, inputBytes, position } = open
  const piece = { topicId: topic.topicId, partition, generation, baseOffset, nextOffset, inputBytes, position }
  const output = { segmentId: outputIdOf(entropy.uuid()), pieces: [piece] }
  const plan = { ...emptyPlanOf(state, topic), outputs: [output] }
  const builder = new OutputBuilder(plan, output)
  builder.add(Buffer.concat(open.batches))
  builder.endPiece()
  const { chunks, written } = builder.seal(open.appendTimeMs)
  const set = refiller.bucketSets.get(plan.bucketSet)
  if (set === undefined) {
    return yield* failure(refiller.loss.partition, open, `the topology has no bucket set ${plan.bucketSet}`)
  }
  const { should } = bucketsOf(set, plan.createdAtMs, yield* store.now)
  const buckets = refiller.buckets.filter(({ name }) => should.includes(name))
  const needed = Math.min(set.writes, should.length)
  if (buckets.length < needed) {
    return yield* new RecoveryFailed({ message: `${needed} of the buckets ${should.join(", ")} must be available` })
  }
  const key = segmentKey({ ...plan, segmentId: output.segmentId })
  yield* Effect.forEach(buckets, (bucket) => putOrReplace(bucket, key, chunks), { concurrency: "unbounded" })
  const planId = entropy.uuid()
  yield* recovery.step({ name: "planned", planId, plan })
  for (const { name } of buckets) yield* recovery.step({ name: "written", planId, bucket: name, outputs: [written] })
  yield* recovery.step({ name: "sealed", planId })
  yield* endPlans(refiller)
})

export type PinParts = Omit<TopicParts, "ledger"> & Pick<SurveyParts, "lostSets" | "report">

interface PinChange {
  readonly topic: TopicState
  /** The region is undefined if the topic was unpinned. */
  readonly region: string | undefined
}

export const pinChangesOf = (
  { state, lostSets }: Pick<PinParts, "state" | "lostSets">,
  losses: ReadonlyArray<PartitionLoss>
): ReadonlyArray<PinChange> =>
  [...Map.groupBy(losses, ({ partition }) => partition.topic)].flatMap(([topic, ofTopic]) => {
    const outputs = ofTopic.flatMap(({ later }) => later[0]?.segment ?? [])
    const [newest] = outputs.sort((left, right) => right.createdAtMs - left.createdAtMs)
    if (newest === undefined || !showsPlacement(state, topic.topicId, newest)) return []
    const wasUnpinned = newest.bucketSet === QUORUM_SET && lostSets.has(bucketSetOfTopic(topic.configs))
    const region = regionToPinOf(state, topic, newest)
    return wasUnpinned || region !== undefined ? [{ topic, region }] : []
  })

/**
 * Gives each topic that must be refilled the placement that its newest output shows. A topic is unpinned only if it was
 * moved out of a region that is lost, because a rewrite can write only to the bucket set of the topic's placement.
 */
export const restorePins = Effect.fnUntraced(function* (
  parts: PinParts & { readonly followsArchive?: boolean },
  losses: ReadonlyArray<PartitionLoss>,
  isDryRun: boolean
): Effect.fn.Return<void, RecoveryFailed> {
  const { state, report } = parts
  const wording = { isDryRun, exactUntil: exactUntilText(parts) }
  for (const { topic, region } of pinChangesOf(parts, losses)) {
    const { topicId, name, partitions } = topic
    if (state.topicById(topicId) === undefined) {
      yield* restoreTopic(parts, topicId, partitions.length)
      yield* report(`${restoredText(state.topicById(topicId)!, name, wording)}\n`)
    }
    yield* report(`${pinnedText(yield* setPin(parts, state.topicById(topicId)!, region), wording)}\n`)
  }
})
