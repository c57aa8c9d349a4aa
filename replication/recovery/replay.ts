/**
 * Commits the segments that a restored database lacks, in the order of their creation. A dry run commits them only to
 * the log state in memory, so that it can report what `--accept` will do. A dry run also reports anything that it could
 * not check.
 *
 * Invariants:
 * - Every segment is accounted for: each of its batches is restored, is a proven duplicate, or is listed with a reason
 *   (ledger.ts).
 * - Without `--accept-gaps`, the replay stops before the first segment that it cannot restore. The log's time has not
 *   passed that segment, and no agent can start, so another invocation of the recovery can still commit the segment.
 * - With `--accept-gaps`, the gap is recorded before the log's time passes it, and every later invocation tries again
 *   to restore its segments (gap-notes.ts).
 * - The records of packs are restored as their original inline commits, each like a segment (inline-commits.ts).
 * - A transaction is restored whole or is aborted, unless a lost region had a part of it (transaction-replay.ts).
 * - Memory does not grow with the number of segments. The listing is streamed, and runs move to index pages as they do
 *   in an agent.
 */
import { Effect } from "effect"
import { type BatchResult } from "#core/log/format/batch-result.ts"
import { type OffsetRange } from "#core/log/format/partition.ts"
import { type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { endOffsetOf, isAhead } from "#core/log/state/producer-states.ts"
import { type CommitLogError } from "#core/log/commit-log.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { RecoveryFailed } from "#core/log/upkeep/log-recovery.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { limits } from "#core/model/limits.ts"
import { bucketSetOfTopic, pinnedRegionOf } from "#core/model/topic-placement.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { type ObjectStoreError } from "#core/ports/object-store.ts"
import { utcText } from "#core/segment/utc-text.ts"
import { type CarryParts, planCarriedSteps, reviewCarried, withStepsOfCopies } from "./carried-steps.ts"
import { CommitOrder } from "./commit-order.ts"
import { forwardedAfterRollback } from "./copied-retries.ts"
import { offsetsText, reportDoubt, restartAdvice } from "./doubts.ts"
import { type EarlierAttempts, makeEarlierAttempts } from "./earlier-attempts.ts"
import { EndedTransactions } from "./ended-transactions.ts"
import { continuesCopy, type FoundSegment, nextOffsetOf } from "./found-segment.ts"
import {
  isInGap,
  lateAddressOf,
  type LeftOutParts,
  listLeftOut,
  mayBeCollected,
  noteGap,
  noteSettled
} from "./gap-notes.ts"
import { commitGroup } from "./group-commit.ts"
import { makeIndexWalker, type PartsAt } from "./index-walk.ts"
import { RecoveryLedger, type Verdict } from "./ledger.ts"
import { InlineCommits, openInlineCommits } from "./inline-commits.ts"
import { recoveryLimits } from "./limits.ts"
import {
  type CopyParts,
  findDisplacedOffsets,
  fitCopies,
  isAuthorUnproven,
  resolveAuthor,
  withProvenAuthor
} from "./mirror-copies.ts"
import { noteMirrorGaps } from "./mirror-gaps.ts"
import { carryOvertakenCopies } from "./overtaken-copies.ts"
import { openMarkers } from "./pack-reader.ts"
import { endWaysBack, holdCopiedTopic, promoteTopic } from "./recovered-owners.ts"
import {
  ensurePartition,
  makePlacementSearch,
  mayBeLaggingWrite,
  regionToPinOf,
  setPin,
  type TopicParts,
  type WasPlacedAfter
} from "./recovered-topics.ts"
import { Retries } from "./retries.ts"
import { loadSegment } from "./segment-loader.ts"
import { makeSegmentQueue, type SegmentQueue } from "./segment-queue.ts"
import { amendSequences, ProducerHistory } from "./sequence-check.ts"
import { copiedOffsetOf, promotionNotesOf } from "./source-records.ts"
import {
  abortEmptyTransactions,
  batchesWantedBefore,
  endFinishedTransactionIn,
  endPastTransactions,
  endTransactionsBefore,
  fenceProducers,
  readMarkers,
  type TransactionParts
} from "./transaction-replay.ts"
import { planTransactionalBatches } from "./transactional-batches.ts"
import { committableRange, openListing, type StoredSegment, type TimeRange } from "./unknown-segments.ts"
import { type BlindSpot } from "./witnesses.ts"
import { type CommitSegmentResult } from "#core/log/features/segments/format.ts"
import { type BatchSummary, type RunSummary } from "#core/segment/run-summary.ts"

export interface ReplayParts
  extends
    Omit<CopyParts, "firstCrcs" | "copiedTopics" | "order" | "partsAt">,
    Omit<TopicParts, "ledger">,
    Pick<TransactionParts, "lostSets" | "lacksBucket" | "listsAllDurable" | "followsArchive" | "archivedUntilMs">,
    Pick<LeftOutParts, "notedGaps" | "collectedUntilMs"> {
  readonly store: MetadataStore["Service"]
  readonly acceptsGaps: boolean
  readonly blindSpots: ReadonlyArray<BlindSpot>
  /** The time range that a later recovery searches again if the operator asks for it (gap-notes.ts). */
  readonly unsearched?: TimeRange | undefined
  /** The number of segments that the log lacks, for the progress lines. */
  readonly total: number
  readonly report: (text: string) => Effect.Effect<void>
}

export type ReplayError = RecoveryFailed | MetadataError | ObjectStoreError | CommitLogError

interface Replay extends ReplayParts, CarryParts, TopicParts, Omit<TransactionParts, "passedGaps"> {
  readonly order: CommitOrder<FoundSegment>
  readonly queue: SegmentQueue
  readonly retries: Retries
  readonly wasPlacedAfter: WasPlacedAfter
  readonly history: ProducerHistory
  readonly earlier: EarlierAttempts
  /** The offsets of the copies that were refused because they start beyond the end of their partition, and of that gap. */
  readonly copiesAhead: Map<PartitionState, OffsetRange>
  /** A segment that was created at or after this time may be in the time range of a recorded gap. */
  gapFromMs: number
  segmentsRead: number
  /** The segment that was last taken from the queue. It enters `order` only after the due segments are committed. */
  next?: FoundSegment | undefined
  /**
   * The time ranges in which earlier recoveries could not restore some segments. Each range is cut off at the log's
   * time at the start of this recovery.
   */
  readonly passedGaps: ReadonlyArray<TimeRange>
}

type Replaying<A = void> = Effect.fn.Return<A, ReplayError>

export const replaySegments = Effect.fnUntraced(function* (parts: ReplayParts): Replaying<RecoveryLedger> {
  const { store, state, recovery, buckets, notedGaps, unsearched } = parts
  const range = committableRange(state)
  const retries = new Retries()
  const ledger = new RecoveryLedger(state, parts.followsArchive, recovery.isResumed)
  const ended = new EndedTransactions()
  const inlineCommits = parts.hasPacks ? yield* openInlineCommits(buckets, state) : new InlineCommits(state)
  const listNext = yield* openListing(buckets, range)
  const replay: Replay = {
    ...parts,
    order: new CommitOrder<FoundSegment>(state, (segment) => batchesWantedBefore({ state, ended }, segment)),
    ended,
    nextPack: parts.hasPacks || recovery.isResumed ? yield* openMarkers(parts) : Effect.undefined,
    requireConsent: Effect.suspend(() => requireConsent(replay)),
    queue: makeSegmentQueue(parts, listNext, inlineCommits, (found) => retries.add(found)),
    retries,
    carriedRanges: new Map(),
    overtakenOffsets: new Map(),
    copiedEnds: new Map(),
    copiesAhead: new Map(),
    unwritten: new BoundedMap(recoveryLimits.recoveryUnwrittenSegments),
    wasPlacedAfter: makePlacementSearch(buckets),
    history: new ProducerHistory(),
    earlier: makeEarlierAttempts(parts),
    ledger,
    partsAt: makeReportingWalker(parts, ledger),
    firstCrcs: new Map(),
    copiedTopics: new Set(Array.from(promotionNotesOf(state).keys(), ({ topicId }) => topicId)),
    gapFromMs: recovery.hasGaps() || unsearched !== undefined ? 0 : Infinity,
    segmentsRead: 0,
    passedGaps: notedGaps.map(({ fromMs, untilMs }) => ({ fromMs, untilMs: Math.min(untilMs, state.timeMs) }))
  }
  if (unsearched !== undefined && !parts.isDryRun) yield* noteGap(store, state.shard, unsearched, "unsearched")
  yield* readMarkers(replay)
  yield* abortEmptyTransactions(replay)
  // Segments that an earlier recovery could not restore come first. They are copied with the log's current time as
  // their creation time. Other commits advance that time, and a repeated invocation must give the copies the same time.
  yield* listLeftOut(parts, (some) => Effect.forEach(some, (stored) => restoreLate(replay, stored), { discard: true }))
  for (const { untilMs } of parts.blindSpots) yield* passGap(replay, { fromMs: range.fromMs, untilMs })
  yield* restoreAll(replay)
  yield* endWaysBack(replay)
  yield* reportCopiesAhead(replay)
  yield* reviewCarried(replay, Math.min(parts.committableFromMs, ...notedGaps.map(({ fromMs }) => fromMs)))
  yield* fenceProducers(replay)
  return ledger
})

/** Walks the index, and records in the ledger when a dry run needs a run that it has dropped from memory. */
const makeReportingWalker = ({ store, state, recovery }: ReplayParts, ledger: RecoveryLedger): PartsAt => {
  const partsAt = makeIndexWalker(store, state)
  return (partition, offset) =>
    Effect.suspend(() => {
      if (recovery.isDropped(partition, offset)) ledger.notChecked(partition)
      return partsAt(partition, offset)
    })
}

const restoreAll = Effect.fnUntraced(function* (replay: Replay): Replaying {
  const { queue, order, ledger, report } = replay
  let committedAtMs = 0
  for (let next = yield* queue.take; next !== undefined; next = yield* queue.take) {
    const { stored, found } = next
    const { createdAtMs } = stored.address
    replay.next = typeof found === "string" ? undefined : found
    if (typeof found === "string" || order.isFull || createdAtMs - committedAtMs >= recoveryLimits.recoveryGroupMs) {
      yield* commitDue(replay, createdAtMs)
      committedAtMs = createdAtMs
    }
    if (typeof found === "string") {
      yield* report(ledger.leftOut(stored.key, found))
      yield* passGap(replay, { fromMs: createdAtMs, untilMs: createdAtMs })
    } else {
      yield* reportUnprovenAuthor(replay, found)
      order.add(found)
    }
    yield* reportProgress(replay, createdAtMs)
  }
  replay.next = undefined
  yield* commitDue(replay, Infinity)
})

const reportProgress = (replay: Replay, createdAtMs: number): Effect.Effect<void> => {
  const { total, report } = replay
  const step = Math.ceil(total / recoveryLimits.recoveryProgressLines)
  replay.segmentsRead += 1
  return replay.segmentsRead % Math.max(step, recoveryLimits.recoveryProgressSegments) === 0
    ? report(`${replay.segmentsRead} of ${total} segments are read, up to ${utcText(createdAtMs)}\n`)
    : Effect.void
}

const requireConsent = ({ ledger, acceptsGaps, isDryRun }: Replay): Effect.Effect<void, RecoveryFailed> => {
  ledger.hasGaps = true
  return acceptsGaps || isDryRun ? Effect.void : Effect.fail(new RecoveryFailed({ message: STOPPED_AT_GAP }))
}

const STOPPED_AT_GAP =
  "the recovery has stopped before the gap above, and has discarded nothing. Make a valid copy available and run it again, " +
  "or add --accept-gaps"

/** Records that segments of this time range may be missing. Fails unless gaps are accepted or this is a dry run. */
const passGap = Effect.fnUntraced(function* (replay: Replay, range: TimeRange): Replaying {
  const { store, state, recovery, isDryRun } = replay
  yield* requireConsent(replay)
  if (!isDryRun) yield* noteGap(store, state.shard, range)
  yield* recovery.noteGaps
  replay.gapFromMs = Math.min(replay.gapFromMs, range.fromMs)
})

const MAY_BE_COLLECTED =
  "it may be a leftover of garbage collection, because it is older than storage.free.delay.ms and its buckets were outside the quorum"

/**
 * Restores a segment that an earlier recovery could not restore. The operator accepted its loss then, so
 * `--accept-gaps` is not needed if the segment is still unreadable.
 */
const restoreLate = Effect.fnUntraced(function* (replay: Replay, stored: StoredSegment): Replaying {
  const { store, state, ledger, report, isDryRun } = replay
  const address = lateAddressOf(stored.address, state.timeMs)
  if (!state.segments.has(address.segmentId)) {
    if (mayBeCollected(replay, stored)) return yield* report(ledger.leftOut(stored.key, MAY_BE_COLLECTED))
    const found = yield* loadSegment(replay, stored, address)
    if (typeof found === "string") return yield* report(ledger.leftOut(stored.key, found))
    yield* reportUnprovenAuthor(replay, found)
    yield* commit(replay, found)
  }
  if (!isDryRun) yield* noteSettled(store, stored.address.segmentId)
})

/** Lists the runs of a skipped segment that may be a mirror's first copy, but that are restored as records of producers. */
const reportUnprovenAuthor = Effect.fnUntraced(function* (replay: Replay, found: FoundSegment): Replaying {
  const { state, hasEarlierGaps, passedGaps } = replay
  if (!hasEarlierGaps || !isAuthorUnproven(state, found) || !isInGap(passedGaps, found.stored.address)) return
  for (const run of found.runs) {
    const partition = partitionOf(replay, run)
    if (partition === undefined || copiedOffsetOf(state, partition) !== 0) continue
    const records = `gets ${nextOffsetOf(run)} records from ${found.stored.key}`
    yield* reportDoubt(
      replay,
      partition,
      `${records}. If they are the mirror's first copy, a carry-over would repeat them`
    )
  }
})

const commitDue = Effect.fnUntraced(function* (replay: Replay, addedBeforeMs: number): Replaying {
  for (;;) {
    yield* readMarkers(replay)
    if (yield* commitGroup(replay, addedBeforeMs)) continue
    const found = replay.order.next(addedBeforeMs)
    if (found === undefined) return yield* endPastTransactions(replay, addedBeforeMs - limits.commandResolveMs)
    if (yield* appendMarkerBeforeCopies(replay, found)) continue
    yield* reportRepeatedAttempts(replay, found)
    replay.order.remove(found)
    yield* commit(replay, found)
  }
})

/**
 * The copies that follow a rollback start after the markers of the topic's own transactions. Without those markers the
 * copies would not fit, or a batch that the rollback refused would take a marker's offset, and be repeated by its copy.
 * Returns whether it has ended a transaction.
 */
const appendMarkerBeforeCopies = Effect.fnUntraced(function* (replay: Replay, next: FoundSegment): Replaying<boolean> {
  const { order } = replay
  if (next.author !== "mirror" && !order.hasCopiedRetry(next)) return false
  for (const run of next.runs) {
    const partition = partitionOf(replay, run)
    if (partition?.transactions?.firstOpenOffset === undefined || isMirrored(partition.topic)) continue
    if ((run.copied?.expectedOffset ?? Infinity) <= partition.highWatermark || order.isCopiedLater(partition)) continue
    if (yield* endFinishedTransactionIn(replay, run, next.createdAtMs)) return true
  }
  return false
})

const reportRepeatedAttempts = Effect.fnUntraced(function* (replay: Replay, next: FoundSegment): Replaying {
  for (const run of replay.order.runsRepeatedByCopies(next)) {
    const partition = partitionOf(replay, run)
    const text = `gets records from ${next.stored.key} that the mirror's copy of their retry may repeat`
    if (partition !== undefined) yield* reportDoubt(replay, partition, text)
  }
})

/**
 * Lists the copies of forwarded writes that do not continue the sequences of their producer's restored batches. This
 * covers the retries that commit-order.ts cannot match, because they are late, or have a new epoch or an ambiguous id.
 */
const reportRepeatingCopies = Effect.fnUntraced(function* (replay: Replay, found: FoundSegment): Replaying {
  for (const { run, clientId, copied } of forwardedAfterRollback(replay.state, found)) {
    const partition = partitionOf(replay, run)
    const producer = partition?.producers?.get(clientId)
    if (partition === undefined || producer === undefined || copied.baseOffset < partition.highWatermark) continue
    if (copied.producerEpoch === producer.epoch && isAhead(producer, copied)) continue
    const lastOffset = endOffsetOf(producer) - 1
    if (lastOffset < partition.logStartOffset || lastOffset >= partition.highWatermark) continue
    const { run: last } = (yield* replay.partsAt(partition, lastOffset))[0]!
    if (last !== undefined && (last.isCopied || last.segment.seq <= replay.firstBackupSeq)) continue
    const records = `has records of producer ${clientId} up to offset ${lastOffset}`
    const text = `${records} that the mirror's copy of their retry may repeat at offset ${copied.baseOffset}`
    yield* reportDoubt(replay, partition, text)
  }
})

const commit = Effect.fnUntraced(function* (replay: Replay, found: FoundSegment): Replaying {
  // The listing can include a remainder that has been committed since.
  if (found.lateRanges !== undefined && replay.state.segments.has(found.segmentId)) return replay.retries.remove(found)
  yield* reportRepeatingCopies(replay, found)
  const { remainders, segment } = yield* planCarriedSteps(replay, withProvenAuthor(replay.state, found))
  const commitRemainder = (remainder: FoundSegment) => commitPlanned(replay, remainder, remainder)
  for (const remainder of remainders) yield* commitRemainder(remainder)
  const isLate = isInGap(replay.passedGaps, found.stored.address)
  yield* commitPlanned(replay, found, yield* carryOvertakenCopies(replay, { segment, isLate }, commitRemainder))
})

const commitPlanned = Effect.fnUntraced(function* (
  replay: Replay,
  found: FoundSegment,
  planned: FoundSegment
): Replaying {
  const { store, recovery, retries, ledger, report, isDryRun } = replay
  const isLate = isInGap(replay.passedGaps, found.stored.address)
  const { segment, displaced } = yield* prepare(replay, planned)
  yield* endTransactionsBefore(replay, segment)
  retries.remove(found)
  const isOfFenced = ({ transaction, producerId }: BatchSummary): boolean =>
    transaction !== undefined &&
    producerId < replay.firstLostProducerId &&
    replay.state.transactions.ofProducer(producerId) === undefined
  ledger.hasLateTransactions ||=
    replay.passedGaps.length > 0 && segment.runs.some(({ batches }) => batches.some(isOfFenced))
  const { before, after, omitted, lines } = yield* planTransactionalBatches(replay, segment)
  for (const line of lines) yield* report(line)
  yield* recovery.endTransactions(before)
  const amend = (first: CommitSegmentResult) => amendSequences(replay, segment, first)
  const committed = yield* recovery.commit(segment, { amend, omitted, after })
  const verdicts = segment.runs.map((run, index) => {
    const facts = {
      run,
      isOvertaken: isLate || displaced.has(run),
      isRefusedStep: segment.refusedRuns?.has(index) === true
    }
    return committed.runs[index]!.map(({ result }) => verdictOf(replay, facts, result))
  })
  segment.runs.forEach((run, index) => trackCopiesAhead(replay, run, verdicts[index]![0]!))
  noteUnwritten(replay, segment)
  if (isLate) ledger.gapFilled(segment, verdicts)
  const listed = ledger.committed(found.stored.key, segment, verdicts)
  if (listed !== "") yield* report(listed)
  // If the log refers to no part of this segment, mark it as settled. Otherwise a later recovery would mistake it for a
  // segment that still has to be restored.
  const isUnreferenced = verdicts.every((runVerdicts) => !runVerdicts.includes("restored"))
  if (isUnreferenced && !isDryRun && segment.createdAtMs >= replay.gapFromMs)
    yield* noteSettled(store, segment.segmentId)
})

const noteUnwritten = ({ isDryRun, unwritten }: Replay, { segmentId, stored }: FoundSegment): void => {
  if (isDryRun && (stored.unwritten !== undefined || segmentId !== stored.address.segmentId))
    unwritten.set(segmentId, stored)
}

const trackCopiesAhead = (replay: Replay, run: RunSummary, verdict: Verdict): void => {
  const partition = partitionOf(replay, run)
  if (partition === undefined || run.copied === undefined) return
  const known = replay.copiesAhead.get(partition)
  if (verdict !== "ahead" && (verdict !== "restored" || known === undefined)) return
  const nextOffset = Math.max(known?.nextOffset ?? 0, nextOffsetOf(run))
  // If other records have taken the first missing offsets, no later copy can fill them.
  const endBefore = verdict === "ahead" ? partition.highWatermark : run.copied.expectedOffset
  const isOvertaken = known !== undefined && known.baseOffset < Math.min(known.nextOffset, endBefore)
  if (isOvertaken && verdict === "restored") return
  replay.copiesAhead.set(partition, {
    baseOffset: isOvertaken ? known.baseOffset : partition.highWatermark,
    nextOffset
  })
}

/** A mirror copies the refused offsets again, but not into a topic that is promoted. */
const reportCopiesAhead = Effect.fnUntraced(function* (replay: Replay): Replaying {
  for (const [partition, { baseOffset, nextOffset }] of replay.copiesAhead) {
    if (isMirrored(partition.topic) || nextOffset <= baseOffset) continue
    const why = "no segment has the mirror's copy of the first of them"
    yield* reportDoubt(replay, partition, `${offsetsText(baseOffset, nextOffset)} are missing: ${why}`)
  }
})

interface Prepared {
  readonly segment: FoundSegment
  /** The copied runs whose offsets are already occupied by other records. */
  readonly displaced: ReadonlySet<RunSummary>
}

/**
 * Creates, extends, pins or promotes topics so that the log accepts the segment, marks the batches that an earlier
 * invocation has restored, and trims mirrored runs so that they start at their partitions' end offsets.
 */
const prepare = Effect.fnUntraced(function* (replay: Replay, found: FoundSegment): Replaying<Prepared> {
  const { state, recovery } = replay
  // Runs are sorted by partition. Starting with the highest partition adds all missing partitions of a topic in one
  // step.
  for (const run of found.runs.toReversed()) {
    if (partitionOf(replay, run) === undefined) yield* ensurePartition(replay, run, found.stored.key)
  }
  const segment = yield* resolveAuthor(replay, found)
  // These runs are not in the source, so a mirror that continued after them would diverge from it.
  const ownRuns = segment.author === "producers" ? segment.runs : (segment.promotionRuns ?? [])
  for (const { topicId } of ownRuns) {
    const topic = state.topicById(topicId)
    if (topic !== undefined && isMirrored(topic)) yield* promoteTopic(replay, topic)
  }
  for (const { topicId } of segment.runs) {
    const topic = state.topicById(topicId)
    if (topic === undefined) continue
    yield* restorePin(replay, topic, found.stored)
    if (found.author === "producers" || isMirrored(topic)) continue
    if (segment.author === "mirror") replay.ledger.topicCopied(topicId)
    yield* holdCopiedTopic(replay, topic)
  }
  if (segment.author === "producers")
    return { segment: yield* replay.earlier.omitFrom(replay, segment), displaced: new Set() }
  const displaced = yield* findDisplaced(replay, segment)
  const mayFollowGap = (partition: PartitionState) =>
    Effect.map(findLaterCopy(replay, partition, segment.createdAtMs), (isFound) => !isFound)
  const { fitted, holes } = yield* fitCopies(
    replay,
    segment,
    recovery.hasGaps() || replay.order.isAfterLoss ? mayFollowGap : () => Effect.succeed(false)
  )
  for (const { partition, baseOffset, nextOffset } of holes) {
    const offsets = offsetsText(baseOffset, nextOffset)
    const text = `${offsets} are missing, and become a gap: no segment has the mirror's copy of them`
    yield* reportDoubt(replay, partition, text + restartAdvice(partition.topic))
  }
  yield* requireNoCopyAhead(replay, fitted)
  yield* noteMirrorGaps(replay, holes)
  return { segment: yield* withStepsOfCopies(replay, fitted), displaced }
})

/**
 * Pins the topic to the region of a local segment, unless the topic seems to have left that region. A write to another
 * region is no proof, because its agent may have lagged, or an earlier recovery may have missed a pin. The report
 * therefore lists the records that agents will move there.
 */
const restorePin = Effect.fnUntraced(function* (
  replay: Replay,
  topic: TopicState,
  { address, key }: StoredSegment
): Replaying {
  const region = regionToPinOf(replay.state, topic, address)
  if (region === undefined) return
  const isLate = isInGap(replay.passedGaps, address)
  // The proof may be in a bucket that the earlier recovery could read, and that is unavailable now.
  const mayLackProof = isLate && replay.lostSets.has(bucketSetOfTopic(topic.configs))
  const followsArchive = replay.followsArchive === true
  const mayHaveLeft = mayLackProof || (followsArchive && mayBeLaggingWrite(replay.state, topic, address))
  if (!mayHaveLeft && !(yield* replay.wasPlacedAfter(topic, address.createdAtMs)))
    return replay.ledger.topicPinned(topic.topicId, yield* setPin(replay, topic, region))
  const current = pinnedRegionOf(topic.configs)
  if (current === undefined) return
  yield* replay.report(
    `topic ${topic.name} stays pinned to ${current}, so its records in ${key} will leave ${region}. ` +
      `If it must be in ${region}, pin it there before you start the agents of ${current}\n`
  )
  // Scripts for 0.3.0 rely on a first recovery from a backup needing no consent here.
  if (followsArchive || replay.hasEarlierGaps) yield* requireConsent(replay)
})

/** Returns whether the mirror wrote the partition's next offsets again, as it does after a failed write. */
const findLaterCopy = Effect.fnUntraced(function* (
  { order, queue, next }: Replay,
  partition: PartitionState,
  sinceMs: number
) {
  if (order.isCopiedLater(partition) || (next !== undefined && continuesCopy(next, partition))) return true
  while (!queue.has((later) => continuesCopy(later, partition))) {
    if (!(yield* queue.readAhead(sinceMs + recoveryLimits.recoveryRetrySearchMs))) return false
  }
  return true
})

/**
 * A mirrored run that starts beyond the end of its partition is normally one that the lost log rejected too, and the
 * mirror copies its offsets again. Refusing it needs `--accept-gaps` in two cases:
 * - Its segment is committed early to limit memory, so the previous run may be in a segment that has not been read yet.
 * - The topic has no mirror, and no later segment has the missing offsets.
 */
const requireNoCopyAhead = Effect.fnUntraced(function* (
  replay: Replay,
  { runs, stored, createdAtMs }: FoundSegment
): Replaying {
  for (const run of runs) {
    const partition = partitionOf(replay, run)
    const { expectedOffset } = run.copied!
    if (partition === undefined || expectedOffset <= partition.highWatermark) continue
    if (!replay.order.wasTakenEarly) {
      if (isMirrored(partition.topic) || run.carried !== undefined) continue
      if (yield* findLaterCopy(replay, partition, createdAtMs)) continue
    }
    const offsets = offsetsText(partition.highWatermark, expectedOffset)
    yield* reportDoubt(
      replay,
      partition,
      `${offsets} were not found in time, so the mirror's copy in ${stored.key} is not restored`
    )
  }
})

const findDisplaced = Effect.fnUntraced(function* (
  replay: Replay,
  { runs, stored }: FoundSegment
): Replaying<ReadonlySet<RunSummary>> {
  const displaced = new Set<RunSummary>()
  for (const run of runs) {
    const partition = partitionOf(replay, run)
    const range = partition && (yield* findDisplacedOffsets(replay, partition, run))
    if (range === undefined) continue
    const offsets = offsetsText(range.baseOffset, range.nextOffset)
    yield* reportDoubt(
      replay,
      partition!,
      `${offsets} hold a repeated first batch, so the mirror's copy in ${stored.key} is not restored`
    )
    displaced.add(run)
  }
  return displaced
})

const partitionOf = ({ state }: Replay, { topicId, partition }: RunSummary): PartitionState | undefined =>
  state.topicById(topicId)?.partitions[partition]

interface RunFacts {
  readonly run: RunSummary
  /** Whether other records may have taken the offsets of this copied run. */
  readonly isOvertaken: boolean
  /** Whether the run is a step of a carry-over that the recovery has refused. */
  readonly isRefusedStep: boolean
}

const verdictOf = (replay: Replay, { run, isOvertaken, isRefusedStep }: RunFacts, result: BatchResult): Verdict => {
  switch (result) {
    case "accepted":
      return "restored"
    // The log rejects these batches only if they are proven duplicates (sequence-check.ts).
    case "duplicate":
    case "duplicateWithoutOffset":
    case "outOfOrderSequence":
    case "invalidProducerEpoch":
    case "unverifiable":
      return "duplicate"
    case "notInTransaction":
      return "omitted"
    case "unknownTopic":
      return "deletedTopic"
    case "notNext":
      if (run.carried !== undefined) return isRefusedStep ? "passed" : "duplicate"
      if (run.copied!.expectedOffset > partitionOf(replay, run)!.highWatermark) return "ahead"
      return isOvertaken || nextOffsetOf(run) > partitionOf(replay, run)!.highWatermark ? "passed" : "duplicate"
    case "unknownPartition":
    case "mirrored":
    case "tooLate":
    case "clockAhead":
    case "unknownTransactionalProducer":
    case "staleTransaction":
    case "snapshotPending":
    case "held":
    case "originalAtRisk":
    case "transactionTooLarge":
    case "declined":
      throw new RecoveryFailed({ message: `a prepared segment was refused: ${result}` })
  }
}
