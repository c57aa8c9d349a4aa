/**
 * Finds the old copies from which the runs of lost local segments can be restored (move/old-copy-pages.ts).
 *
 *     lost run    [0 ............................. 90)
 *     old runs    [0 ... 30)  [30 ... 50)
 *     gap                                 [50 .... 90)    written after the topic was pinned
 *
 * Invariants:
 * - An old copy counts as absent only if every bucket that may have it has confirmed that, except the lost region's.
 * - If an old copy is deleted or damaged, the copies that other moves have left of the same offsets are used.
 * - A restore never brings back an aborted record whose transaction compaction has made the partition forget.
 */
import { Effect } from "effect"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { type CommandRefused, unavailable } from "#core/server/cluster-commands.ts"
import { frontierOf, generationAt, LAST_MERGE_GENERATION } from "#core/log/state/generations.ts"
import { type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { isForeignSet } from "#core/model/topic-placement.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { portLimits } from "#core/ports/limits.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { segmentKey, segmentKeyPrefix } from "#core/segment/segment-key.ts"
import { type IndexSource, walkPages } from "../garbage-collection/page-walk.ts"
import { FIRST_GENERATION } from "../rewrite/merge/merge-backlog.ts"
import { batchesFrom } from "../rewrite/compaction/cleaner/rewrite-batch.ts"
import { readOldRuns } from "../rewrite/move/old-copy-pages.ts"
import { allBucketsOf } from "../quorum/expected-buckets.ts"
import { within } from "../quorum/timeouts.ts"
import { readFirstValid, readRunBatches } from "../copies/any-copy.ts"
import { withRetries } from "#replication/copies/present.ts"
import { bucketLimits } from "./limits.ts"
import { type IsLost } from "./lost-offsets.ts"
import { type BucketAccess, checkIdentities } from "./remaining-copies.ts"
import { type OffsetRange } from "#core/log/format/partition.ts"

export interface Loss {
  readonly region: string
  readonly isLost: IsLost
  /** The buckets that are expected to respond. */
  readonly buckets: ReadonlyArray<Bucket>
  /** Whether the abandoned region has one of those buckets. */
  readonly isResponding: boolean
  /** Caches whether an old segment still exists, because many partitions share one. */
  readonly existing: BoundedMap<Uuid, boolean>
  /** The latest listings, by the key after which they start. */
  readonly listings: BoundedMap<string, Listing>
  /** The sets whose segments are probed one by one, because a listing is in flight or has failed. */
  readonly unlistedSets: Set<string>
  /** Caches whether each open plan reads a lost segment, by its id (saving-plans.ts). */
  readonly hasLostInputs: Map<Uuid, boolean>
  /** Collects the topics that may have old copies which cannot be restored. */
  readonly partlyUsable: Set<Uuid>
  /** Only a dry run has it, because a restore reads the records anyway. */
  readonly verification: Verification | undefined
}

/** The keys that any bucket of a set has in a range. The range excludes `after`, and includes `through`. */
interface Listing {
  readonly after: string
  readonly through: string
  readonly keys: ReadonlySet<string>
}

/** Makes the search read the records of old copies, so that it notices damaged ones. */
export interface Verification {
  /** The agent's region. The agent does not read the local sets of other regions for this. */
  readonly region: string
  /** The monotonic time at which the reading stops. */
  readonly untilMs: number
  /** Collects the names of the topics with old copies that were not read. */
  readonly skipped: Set<string>
}

export const makeLoss = (
  loss: Pick<Loss, "region" | "isLost" | "buckets" | "partlyUsable" | "verification">
): Loss => ({
  ...loss,
  isResponding: loss.buckets.some(({ region }) => region === loss.region),
  existing: new BoundedMap(bucketLimits.oldSegmentsRemembered),
  listings: new BoundedMap(bucketLimits.oldListingsRemembered),
  unlistedSets: new Set(),
  hasLostInputs: new Map()
})

export interface RestorablePartition {
  /** The gaps of each lost run that has old copies, by the run's base offset, in offset order. */
  readonly gaps: ReadonlyMap<number, ReadonlyArray<OffsetRange>>
  /** The number of live offsets in the old copies. */
  readonly offsetCount: number
}

export type Restorable = ReadonlyMap<PartitionState, RestorablePartition>

type Source = IndexSource & Omit<BucketAccess, "buckets">

/** A search stops at this monotonic time. The first old copy that it finds sets the time, except in a dry run. */
interface Search {
  untilMs?: number
}

/**
 * Searches the topics whose moves have not ended, including deleted topics that can still be undeleted. Except in a dry
 * run, only an empty result is sure to be complete, so the caller must search again after its restore.
 */
export const findRestorable = Effect.fnUntraced(function* (
  source: Source,
  loss: Loss,
  databaseMs: number
): Effect.fn.Return<Restorable, CommandRefused> {
  const { state } = source
  const partitions = [...state.moves.values()]
    .filter(({ topicId }) => databaseMs < (state.keptTopics.get(topicId)?.untilMs ?? Infinity))
    .flatMap(({ topicId }) => state.storedTopicById(topicId)?.partitions ?? [])
  const search: Search = loss.verification === undefined ? {} : { untilMs: Infinity }
  const found = yield* Effect.forEach(partitions, (partition) => searchPartition(source, loss, partition, search), {
    concurrency: bucketLimits.restoredPartitionsAtOnce
  })
  return new Map(found.filter(([, { gaps }]) => gaps.size > 0))
})

const searchPartition = Effect.fnUntraced(function* (
  source: Source,
  loss: Loss,
  partition: PartitionState,
  search: Search
) {
  const lost: Array<RunRef> = []
  const rewritten = { partition, baseOffset: 0, nextOffset: frontierOf(partition, FIRST_GENERATION) }
  const take = (runs: ReadonlyArray<RunRef>) => void lost.push(...runs.filter(({ segment }) => loss.isLost(segment)))
  const isLate = Effect.map(monotonicMs, (nowMs) => nowMs >= (search.untilMs ?? Infinity))
  if (!(yield* isLate)) yield* Effect.mapError(walkPages(source, [rewritten], { take }), unavailable)
  const gaps = new Map<number, ReadonlyArray<OffsetRange>>()
  let offsetCount = 0
  for (const run of lost) {
    if (yield* isLate) break
    const copies = yield* findOldCopies(source, loss, partition, run)
    if (copies.length === 0) continue
    search.untilMs ??= (yield* monotonicMs) + bucketLimits.oldCopiesSearchedMs
    gaps.set(run.baseOffset, gapsOf(run, copies))
    offsetCount += countLiveOffsets(partition, copies)
  }
  return [partition, { gaps, offsetCount }] as const
})

export const countLiveOffsets = ({ logStartOffset }: PartitionState, ranges: ReadonlyArray<OffsetRange>): number =>
  ranges.reduce((sum, range) => sum + Math.max(0, range.nextOffset - Math.max(range.baseOffset, logStartOffset)), 0)

/** Consecutive batches of a run. */
export interface OldCopy extends OffsetRange {
  readonly run: RunRef
  /** The position of the batches in the result of `readBatches`. */
  readonly fromByte: number
  readonly toByte: number
}

const wholeCopyOf = (run: RunRef): OldCopy => {
  const { baseOffset, nextOffset } = run
  return { run, baseOffset, nextOffset, fromByte: 0, toByte: Infinity }
}

/**
 * Returns the usable old copies within a lost run. They are in offset order, and do not overlap. A restore passes
 * `batchesByRun`, which makes the function read every copy that it returns, and store the batches there.
 */
export const findOldCopies = Effect.fnUntraced(function* (
  source: Source,
  loss: Loss,
  partition: PartitionState,
  lost: RunRef,
  batchesByRun?: Map<RunRef, Buffer>
): Effect.fn.Return<ReadonlyArray<OldCopy>, CommandRefused> {
  const recorded = yield* Effect.mapError(readOldRuns(source.store, partition, lost), unavailable)
  let candidates = recorded.filter(
    ({ nextOffset, segment }) =>
      nextOffset > partition.logStartOffset && !loss.isLost(segment) && !source.state.abandoned.has(segment)
  )
  const isMergedAtMost = generationAt(partition, lost.baseOffset).generation <= LAST_MERGE_GENERATION
  const usable = new Map<RunRef, ReadonlyArray<OldCopy>>()
  for (;;) {
    const chosen = yield* chooseExisting(source, loss, partition, candidates)
    // A run that is not whole may have been compacted since its move.
    const isWhole = isMergedAtMost || isUnchanged(lost, yield* cutAt(source, loss, chosen, lost.baseOffset), recorded)
    const examine = Effect.fnUntraced(function* (run: RunRef) {
      if (usable.has(run)) return
      if (isWhole && batchesByRun === undefined && !(yield* shouldVerify(loss, partition, run)))
        return void usable.set(run, [wholeCopyOf(run)])
      const batches = yield* readBatches(source, loss, run)
      if (batches === undefined) return
      batchesByRun?.set(run, batches)
      usable.set(run, isWhole ? [wholeCopyOf(run)] : withoutTransactions(run, batches))
    })
    yield* Effect.forEach(chosen, examine, { concurrency: bucketLimits.oldRunsReadAtOnce, discard: true })
    if (chosen.some((run) => gapsOf(run, usable.get(run) ?? []).length > 0))
      loss.partlyUsable.add(partition.topic.topicId)
    const damaged = new Set(chosen.filter((run) => !usable.has(run)))
    if (damaged.size === 0)
      return chosen.flatMap((run) => usable.get(run)!).filter(({ nextOffset }) => nextOffset > partition.logStartOffset)
    candidates = candidates.filter((run) => !damaged.has(run))
  }
})

/** Returns the sorted runs with the offsets and sizes that they have from `offset` onwards. */
const cutAt = Effect.fnUntraced(function* (source: Source, loss: Loss, runs: ReadonlyArray<RunRef>, offset: number) {
  const [first] = runs
  const batches = first !== undefined && first.baseOffset < offset ? yield* readBatches(source, loss, first) : undefined
  if (batches === undefined) return runs
  return runs.with(0, { ...first!, baseOffset: offset, byteLength: batchesFrom(batches, offset).length })
})

/** Where the sorted runs overlap, it takes the first one whose segment exists, and does not check the others. */
const chooseExisting = Effect.fnUntraced(function* (
  source: Source,
  loss: Loss,
  { topic }: PartitionState,
  runs: ReadonlyArray<RunRef>
): Effect.fn.Return<ReadonlyArray<RunRef>, CommandRefused> {
  const isGone = (run: RunRef) => Effect.map(checkExists(source, loss, run), (exists) => !exists)
  for (let candidates = runs; ;) {
    const chosen = withoutOverlaps(candidates)
    const gone = new Set(yield* Effect.filter(chosen, isGone, { concurrency: bucketLimits.oldSegmentsCheckedAtOnce }))
    if (gone.size === 0) return chosen
    // A segment that a rewrite had replaced before the move may remain, but nothing records its offsets.
    loss.partlyUsable.add(topic.topicId)
    candidates = candidates.filter((run) => !gone.has(run))
  }
})

const withoutOverlaps = (sorted: ReadonlyArray<RunRef>): ReadonlyArray<RunRef> => {
  const kept: Array<RunRef> = []
  for (const run of sorted) if (run.baseOffset >= (kept.at(-1)?.nextOffset ?? 0)) kept.push(run)
  return kept
}

/**
 * Returns whether the lost run has all the bytes of its old runs, which proves that compaction has removed none. The
 * recorded runs between the copies count too, although their segments are lost or deleted.
 */
export const isUnchanged = (lost: RunRef, copies: ReadonlyArray<RunRef>, recorded: ReadonlyArray<RunRef>): boolean => {
  const gaps = gapsOf(lost, copies)
  const isInGap = (run: RunRef): boolean =>
    gaps.some(({ baseOffset, nextOffset }) => baseOffset <= run.baseOffset && run.nextOffset <= nextOffset)
  const all = [...copies, ...withoutOverlaps(recorded.filter(isInGap))]
  return (
    sumOf(all, ({ baseOffset, nextOffset }) => nextOffset - baseOffset) === lost.nextOffset - lost.baseOffset &&
    sumOf(all, ({ byteLength }) => byteLength) === lost.byteLength
  )
}

/** Returns the parts of the run before, between and after its transactional batches. */
export const withoutTransactions = (run: RunRef, batches: Buffer): ReadonlyArray<OldCopy> => {
  const parts: Array<OldCopy> = []
  let rest = wholeCopyOf(run)
  let nextOffset = run.baseOffset
  batchHeader.walkBatches(batches, (at, length) => {
    const isTransactional = batchHeader.isTransactional(batches, at)
    if (isTransactional && at > rest.fromByte) parts.push({ ...rest, nextOffset, toByte: at })
    nextOffset = batchHeader.nextOffset(batches, at)
    if (isTransactional) rest = { ...rest, baseOffset: nextOffset, fromByte: at + length }
  })
  return rest.fromByte < batches.length ? [...parts, rest] : parts
}

/** Returns the offsets of the run that are in none of the copies. */
export const gapsOf = (run: OffsetRange, copies: ReadonlyArray<OffsetRange>): ReadonlyArray<OffsetRange> =>
  [run.baseOffset, ...copies.map(({ nextOffset }) => nextOffset)]
    .map((baseOffset, index) => ({ baseOffset, nextOffset: copies[index]?.baseOffset ?? run.nextOffset }))
    .filter(({ baseOffset, nextOffset }) => baseOffset < nextOffset)

/** A segment with a damaged footer exists too, because each of its runs has a checksum of its own. */
const checkExists = Effect.fnUntraced(function* (source: Source, loss: Loss, run: RunRef) {
  const { segmentId } = run.segment
  const known = loss.existing.get(segmentId)
  if (known !== undefined) return known
  const key = segmentKey(run.segment)
  const findListing = () => loss.listings.values().find(({ after, through }) => after < key && key <= through)
  const listing = findListing()
  const probe = (holders: ReadonlyArray<Bucket>) => readFirstValid(holders, { key, range: { last: 1 } }, () => true)
  const exists = listing?.keys.has(key) ?? (yield* readCopy(source, loss, run, probe)) ?? false
  loss.existing.set(segmentId, exists)
  const { bucketSet } = run.segment
  if (exists || findListing() !== undefined || loss.unlistedSets.has(bucketSet)) return exists
  loss.unlistedSets.add(bucketSet)
  if (yield* Effect.isSuccess(listFollowing(source, loss, run))) loss.unlistedSets.delete(bucketSet)
  return false
})

/**
 * Lists the segments that follow a deleted one. Keys sort by creation time, so one request to each bucket covers any
 * number of deleted segments. To probe each of them could take longer than the command's timeout.
 */
const listFollowing = Effect.fnUntraced(function* (source: Source, loss: Loss, run: RunRef) {
  const { bucketSet } = run.segment
  const request = { prefix: segmentKeyPrefix(bucketSet), after: segmentKey(run.segment), limit: portLimits.listKeysMax }
  const { prefix, after, limit } = request
  // Tiering writes its target before it deletes its source, so a moving segment is seen if the targets are listed last.
  const targets = source.bucketSets.get(bucketSet)?.moves?.to ?? []
  const isTarget = ({ name }: Bucket): number => Number(targets.includes(name))
  const holders = holdersOf(source, loss, run).toSorted((left, right) => isTarget(left) - isTarget(right))
  const pages = yield* Effect.forEach(holders, (bucket) =>
    withRetries(within(bucket, prefix, "list", source.getTimeoutMs, bucket.store.list(request)))
  )
  yield* checkHolders(source, loss, holders)
  // Only a full page may have omitted keys. "~" sorts after every character of a key.
  const [through = `${prefix}~`] = pages.flatMap((page) => page[limit - 1]?.key ?? []).toSorted()
  loss.listings.set(after, { after, through, keys: new Set(pages.flat().map(({ key }) => key)) })
})

/** Returns whether a dry run reads this copy, and notes the topic if it does not. */
const shouldVerify = Effect.fnUntraced(function* ({ verification }: Loss, { topic }: PartitionState, run: RunRef) {
  if (verification === undefined) return false
  const { region, untilMs, skipped } = verification
  if ((yield* monotonicMs) < untilMs && !isForeignSet(run.segment.bucketSet, region)) return true
  skipped.add(topic.name)
  return false
})

/** Returns the run's batches with their offsets, or undefined if no bucket has a valid copy. */
export const readBatches = (
  source: Source,
  loss: Loss,
  run: RunRef
): Effect.Effect<Buffer | undefined, CommandRefused> =>
  readCopy(source, loss, run, (holders) => readRunBatches(holders, run))

/** Returns undefined only if the buckets that lack a valid copy are really this cluster's. */
const readCopy = Effect.fnUntraced(function* <A>(
  source: Source,
  loss: Loss,
  run: RunRef,
  read: (holders: ReadonlyArray<Bucket>) => Effect.Effect<A | undefined, ObjectStoreError>
): Effect.fn.Return<A | undefined, CommandRefused> {
  const holders = holdersOf(source, loss, run)
  // A read that found no valid copy is repeated, because the network may have damaged the bytes.
  const found = yield* read(holders).pipe(
    Effect.repeat({ while: (copy) => copy === undefined, times: 1 }),
    Effect.timeout(bucketLimits.restoreStepMs),
    Effect.mapError(({ message }) =>
      unavailable(`a bucket may have an old copy, and cannot be read (${message}): try again when it responds`)
    )
  )
  if (found === undefined) yield* checkHolders(source, loss, holders)
  return found
})

const checkHolders = (source: Source, loss: Loss, holders: ReadonlyArray<Bucket>) => {
  const others = holders.filter(({ region }) => region !== loss.region)
  return Effect.mapError(checkIdentities(source, others), unavailable)
}

const holdersOf = ({ bucketSets }: Source, { buckets }: Loss, { segment }: RunRef): ReadonlyArray<Bucket> => {
  const set = bucketSets.get(segment.bucketSet)
  return set === undefined ? [] : buckets.filter(({ name }) => allBucketsOf(set).includes(name))
}
