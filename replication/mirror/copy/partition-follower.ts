/**
 * Follows one partition of a source. It decides which of the fetched batches go to the copier, and how to react to a
 * problem.
 *
 * Invariants:
 * - A mirror partition never combines records from two different histories of the source. Whenever reading starts or
 *   continues after an interruption, and at each new leader epoch, the last copied record is compared with the source's
 *   record at that offset. If they differ, the partition is marked as diverged in the log. Mirroring of the partition
 *   continues only if the source later returns the copied record again, which can happen if the differing response
 *   came from a deposed leader.
 * - Batches and offsets of a source topic with another id are never used. If the source has no ids, the history is
 *   checked after every fetch, and before its log start offset deletes records here (source-history.ts).
 * - An offset range that the source deleted before it was copied, or that holds a stale write, is recorded in the log
 *   before the mirror skips it.
 * - A partition is marked as unverified before the mirror passes a gap that may hide a tombstone
 *   (missed-tombstones.ts).
 * - A topic is marked as transactional before the first batch of a transaction is written.
 */
import { Effect } from "effect"
import { type PartitionPlace } from "#core/client/admin/list-offsets.ts"
import { type Fetched, type PartitionEnds, type PartitionProblem, type Reader } from "#core/client/reading/reader.ts"
import { type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { isMirrored, shiftOf, termOf, termStartOf } from "#core/log/features/ownership/topic-ownership.ts"
import { pauseAfter } from "#core/model/backoff.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type ByteLimit } from "./byte-limit.ts"
import { hasTransactions, splitBatches } from "./copied-batches.ts"
import { findStaleOfLostTerms, LostFeeds } from "../forward/lost-feeds.ts"
import { type BatchesInFlight, findRepeatedWrites, forgetCommitted } from "../forward/repeated-writes.ts"
import { findStaleWrites, replaceStaleWrites } from "../forward/stale-writes.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure, MirrorError } from "../mirror-error.ts"
import { type PartitionReport } from "../status/mirror-report.ts"
import { type OpenMirror } from "../mirror-services.ts"
import {
  divergedOf,
  divergedText,
  goneText,
  isRecreated,
  isSealed,
  isTransactional,
  sourceNameOf,
  sourcePlaceOf
} from "../mirrored-topic.ts"
import { classifyMissed, type NoteMissed } from "./missed-notes.ts"
import { markIfTombstonesMissed, missedTombstonesText, unverifiedEndOf } from "./missed-tombstones.ts"
import { PartitionCopier } from "./partition-copier.ts"
import { PartitionLag } from "../status/partition-lag.ts"
import { DirectProducers } from "../plan/direct-producers.ts"
import { type DirectLoads } from "../throughput/direct-loads.ts"
import {
  type BatchMark,
  compareHistory,
  compareOldest,
  isStillAtSource,
  lacksSourceId,
  markOfLast
} from "../source/source-history.ts"
import { updateLinks } from "../ownership/topic-changes.ts"
import { type RestrictionWatch } from "../sync/source-restrictions.ts"
import { compareRange } from "../verify/verify.ts"
import { withSourceOffsets } from "../source/source-cluster.ts"

/** The state that all followers of one mirror share on an agent. */
export interface Following extends OpenMirror {
  readonly reader: Reader
  readonly limit: ByteLimit
  readonly noteMissed: NoteMissed
  readonly loads: DirectLoads
  readonly restrictions: RestrictionWatch
  bytesCopied: number
}

export interface Follower {
  readonly state: PartitionState
  readonly place: PartitionPlace
  /** The offset at which mirroring started. */
  readonly startOffset: number
  /** The term of the topic that this follower copies, and its shift. All offsets of a follower are this cluster's. */
  readonly term: number
  readonly shift: number
  readonly copier: PartitionCopier
  readonly lag: PartitionLag
  readonly direct: DirectProducers
  readonly inFlight: BatchesInFlight
  readonly lostFeeds: LostFeeds
  isReading: boolean
  /** The time at which reading may restart, or undefined if the backoff has not been computed yet. */
  retryAtMs: number | undefined
  failures: number
  problem: string | undefined
  /** The source's last reported log start offset. Without topic ids, only `confirmStart` makes it the `sourceStart`. */
  reportedStart: number
  sourceStart: number
  /** The monotonic time when the source last confirmed the end offset. */
  contactAtMs: number
  /** The monotonic time when this agent was assigned the partition. */
  readonly assignedAtMs: number
  /**
   * The source's last leader epoch in which the mirror verified that the source's log still matches the mirror
   * partition.
   */
  checkedEpoch: number | undefined
  /** The last batch that was fetched. It is set only if the source has no topic ids. */
  lastBatch?: BatchMark | undefined
}

export const newFollower = (following: Following, state: PartitionState, startOffset: number): Follower => {
  const follower: Follower = {
    state,
    place: sourcePlaceOf(state),
    startOffset,
    term: termOf(state.topic),
    shift: shiftOf(state),
    copier: new PartitionCopier(state, following, ({ batch: { batch, summary }, nextOffset }) => {
      const { offsetCount: offsets, maxTimestampMs: timestampMs } = summary
      follower.lag.copied({ nextOffset, offsets, bytes: batch.length, timestampMs })
      const nowMs = following.log.databaseMs()
      follower.direct.add(batch, follower.lag.backlogEnd, nowMs)
      if (follower.lag.waitedMs(nowMs) > mirrorLimits.mirrorMeteredLagMs)
        following.loads.noteBehind(state.topic.name, nowMs)
      else if (nextOffset > follower.lag.backlogEnd) following.loads.add(state, batch, nowMs)
      forgetCommitted(follower.inFlight, state)
      follower.failures = 0
      if (follower.isReading) follower.problem = undefined
      following.bytesCopied += batch.length
    }),
    lag: new PartitionLag(),
    direct: new DirectProducers(following.log.state, shiftOf(state)),
    inFlight: new Map(),
    lostFeeds: new LostFeeds(),
    isReading: false,
    retryAtMs: 0,
    failures: 0,
    problem: undefined,
    reportedStart: 0,
    sourceStart: 0,
    contactAtMs: -Infinity,
    assignedAtMs: monotonicMsOf(following.clock),
    checkedEpoch: undefined
  }
  return follower
}

/** Returns whether the follower's term has not ended. Its shift is wrong for any record after that term. */
export const isCurrent = ({ state: { topic }, term }: Follower): boolean =>
  isMirrored(topic) && !isSealed(topic) && termOf(topic) === term

/** Returns whether it is time to call `startReading`. `nowMs` is a monotonic time. */
export const isDue = (following: Following, follower: Follower, nowMs: number): boolean => {
  const { copier } = follower
  if (follower.isReading && copier.failure !== undefined) stopReading(following, follower, copier.failure)
  if (follower.isReading) return false
  const backoff = { firstMs: mirrorLimits.mirrorRetryMs, maxMs: mirrorLimits.mirrorRetryMsMax }
  follower.retryAtMs ??= nowMs + pauseAfter(++follower.failures, backoff)
  return nowMs >= follower.retryAtMs && copier.isIdle
}

/** Starts reading at the end offset of the mirror partition, according to the log state. */
export const startReading = ({ reader }: Following, follower: Follower): void => {
  const { copier } = follower
  if (!isCurrent(follower)) return
  copier.restart()
  copier.skipTo(follower.startOffset)
  Object.assign(follower, { isReading: true, retryAtMs: undefined, checkedEpoch: undefined })
  reader.read({ ...follower.place, fromOffset: copier.nextOffset - follower.shift })
}

export const stopReading = ({ reader }: Following, follower: Follower, problem?: string): void => {
  // A follower that has already stopped must not stop the reader again, because another follower may be reading the
  // same source partition by now.
  if (follower.isReading) reader.stop(follower.place.topic, follower.place.partition)
  follower.isReading = false
  follower.problem = problem
}

export const recordEnds = (following: Following, follower: Follower, ends: PartitionEnds): void => {
  if (isOtherTopic(following, follower) || isRecreated(follower.state.topic, ends.topicId)) return
  follower.lag.sourceEnded(ends.highWatermark, following.log.databaseMs())
  follower.contactAtMs = monotonicMsOf(following.clock)
  follower.reportedStart = ends.logStartOffset
  if (!isDiverged(follower) && !lacksSourceId(follower.state.topic)) follower.sourceStart = ends.logStartOffset
  if (ends.highWatermark === follower.state.highWatermark) follower.problem = undefined
}

export const hasUnconfirmedStart = (follower: Follower): boolean =>
  follower.reportedStart > Math.max(follower.sourceStart, follower.state.logStartOffset) &&
  follower.isReading &&
  !isDiverged(follower)

/** Accepts the reported log start offset, unless the source has other records than the mirror partition. */
export const confirmStart = Effect.fnUntraced(function* (
  following: Following,
  follower: Follower
): Effect.fn.Return<void, Failure> {
  const { reportedStart, state } = follower
  if ((yield* compareOldest(following, state)) === "other") {
    yield* Effect.catch(failAsDiverged(following, follower), ({ message }) =>
      Effect.sync(() => stopReading(following, follower, message))
    )
  } else if (!isDiverged(follower)) follower.sourceStart = reportedStart
})

export const handleFetched = Effect.fnUntraced(function* (
  following: Following,
  follower: Follower,
  fetched: Fetched
): Effect.fn.Return<void, Failure> {
  const { log, limit } = following
  const { copier, state } = follower
  yield* refreshOtherTopic(following, follower)
  if (isOtherTopic(following, follower)) return yield* failAsDiverged(following, follower)
  if (isRecreated(state.topic, fetched.topicId)) {
    return yield* new MirrorError({ message: "the source's brokers disagree about the id of the topic" })
  }
  const epoch = batchHeader.leaderEpoch(fetched.batches, 0)
  const isContinuous =
    !fetched.isAfterInterruption &&
    epoch === follower.checkedEpoch &&
    (follower.lastBatch === undefined || (yield* isStillAtSource(following, state, follower.lastBatch)))
  if (!isContinuous) yield* checkHistory(following, follower)
  yield* following.restrictions.admit(state.topic, !isContinuous)
  follower.checkedEpoch = epoch
  follower.lastBatch = lacksSourceId(state.topic) ? markOfLast(fetched.batches) : undefined
  if (!isTransactional(state.topic) && hasTransactions(fetched.batches)) {
    yield* updateLinks(log, [state.topic], () => ({ isTransactional: true }))
  }
  yield* markIfTombstonesMissed(following, follower, fetched)
  const copied = yield* omitStaleWrites(following, follower, fetched)
  // A partition with little to write waits for the byte limit after it writes, not before, so that its records do not
  // queue behind those of the busy partitions.
  if (copied.batches.length <= mirrorLimits.mirrorQuietBytes && follower.isReading) {
    return yield* Effect.andThen(copier.take(copied), limit.waitFor(fetched.batches.length))
  }
  for (const piece of splitBatches(copied, limit.turnBytes)) {
    yield* limit.waitFor(piece.batches.length)
    if (!follower.isReading || copier.failure !== undefined) return
    yield* copier.take(piece)
  }
})

/** Records the offsets of stale writes in the log (forward/stale-writes.ts), and returns what remains to be copied. */
const omitStaleWrites = Effect.fnUntraced(function* (
  following: Following,
  { state, place, term, inFlight, lostFeeds }: Follower,
  fetched: Fetched
): Effect.fn.Return<Fetched, Failure> {
  const [{ log, noteMissed, document }, { topic, partition }] = [following, state]
  const ofEarlierTerms = term === 0 ? [] : findStaleWrites(log.state, state, term, fetched.batches)
  const others = replaceStaleWrites(fetched.batches, ofEarlierTerms)
  const found = [...ofEarlierTerms, ...(yield* findStaleOfLostTerms(following, state, lostFeeds, others))]
  // Another mirror of the same source topic may still be in an earlier term, and its writes are acknowledged.
  const isSibling = (other: TopicState): boolean =>
    other !== topic && isMirrored(other) && sourceNameOf(other) === place.topic
  const stale = found.length === 0 || log.state.topics().some(isSibling) ? [] : found
  if (document.forward === true)
    stale.push(...(yield* findRepeatedWrites(following, state, inFlight, replaceStaleWrites(fetched.batches, stale))))
  for (const { offset: fromOffset, endOffset: nextOffset } of stale) {
    if (!(yield* noteMissed({ topicId: topic.topicId, partition, fromOffset, nextOffset, kind: "stale" }))) {
      return yield* new MirrorError({ message: "the offsets of a stale write could not be recorded in the commit log" })
    }
    yield* logEvent("mirror.stale_write_omitted", { mirror: document.name, ...place, fromOffset, nextOffset })
  }
  return { ...fetched, batches: replaceStaleWrites(fetched.batches, stale) }
})

export const handleProblem = Effect.fnUntraced(function* (
  following: Following,
  follower: Follower,
  { reason, ends, offset, error }: PartitionProblem
): Effect.fn.Return<void, Failure> {
  yield* refreshOtherTopic(following, follower)
  const isBehind = ends !== undefined && offset < ends.logStartOffset
  if (isBehind && !isDiverged(follower) && !isOtherTopic(following, follower)) {
    return yield* skipDeleted(following, follower, ends.logStartOffset)
  }
  if (reason === "OffsetOutOfRange" || reason === "Truncated") return yield* failAsDiverged(following, follower)
  const messages = {
    UnknownTopic: goneText(following.document.name, follower.state.topic.name),
    Damaged: `${error.message}: move the partition's leadership to another replica at the source`,
    Refused: `${error.message}: make sure that the mirror's user has permission to read the topic`
  }
  return yield* new MirrorError({ message: messages[reason] })
})

export const reportOf = (following: Following, follower: Follower): PartitionReport => {
  const { log, document, clock } = following
  const { topic, partition, highWatermark } = follower.state
  const [nowMs, silentMs] = [log.databaseMs(), updateContact(following, follower)]
  // The lag is unknown after a divergence, because the offsets of two different histories cannot be compared.
  const isStopped = isDiverged(follower) || isOtherTopic(following, follower)
  const isKnown = !isStopped && silentMs <= mirrorLimits.mirrorLagKnownMs
  const unverified = unverifiedEndOf(follower.state) > 0 ? missedTombstonesText(document.name, topic.name) : undefined
  const nextOffset = Math.max(highWatermark, follower.startOffset)
  return {
    topic: topic.name,
    partition,
    lag: isKnown ? follower.lag.at(nextOffset, nowMs) : undefined,
    backlog: Math.max(0, follower.lag.backlogEnd - nextOffset),
    copied: nextOffset - Math.max(follower.state.logStartOffset, follower.startOffset),
    direct: follower.direct.report(nowMs),
    lastContactAtMs: Number.isFinite(silentMs) ? Math.round(nowMs - silentMs) : undefined,
    awaitedMs: Number.isFinite(silentMs) ? undefined : Math.round(monotonicMsOf(clock) - follower.assignedAtMs),
    trouble: isStopped ? divergedText(document.name, topic.name) : (follower.problem ?? unverified)
  }
}

/**
 * Returns whether the source topic was recreated. The reader refreshes the topic id after every response that could
 * indicate a recreated topic.
 */
const isOtherTopic = ({ source }: Following, { state, place }: Follower): boolean =>
  isRecreated(state.topic, source.view()?.topics.get(place.topic)?.topicId ?? UUID_ZERO)

/** A divergence must not be concluded from a view that is older than the mirror topic, as after a restart. */
const refreshOtherTopic = (following: Following, follower: Follower): Effect.Effect<unknown, Failure> =>
  isOtherTopic(following, follower) ? following.source.viewAfter(following.source.view()!.number) : Effect.void

const isDiverged = ({ state }: Follower): boolean => divergedOf(state.topic).includes(state.partition)

/** Fails if the source's log has diverged from the mirror partition. */
const checkHistory = Effect.fnUntraced(function* (following: Following, follower: Follower) {
  const { state, copier, startOffset } = follower
  yield* copier.settled
  // Abandoned offsets are empty here, although the source still has their records.
  const endOffset = following.log.state.abandoned.intactEndOf(state, state.highWatermark)
  const last = { offset: endOffset - 1, endOffset, bytesMax: 1 }
  const hasRecords = last.offset >= Math.max(startOffset, state.logStartOffset, termStartOf(state))
  const found = hasRecords ? yield* compareRange(following, state, last) : undefined
  if (found?.differsAt !== undefined) return yield* failAsDiverged(following, follower)
  const isCompared = found !== undefined && found.records + found.markers > 0
  if (!isCompared && lacksSourceId(state.topic) && (yield* compareHistory(following, state)) === "other")
    return yield* failAsDiverged(following, follower)
  if (!isDiverged(follower)) return
  const isContinued = endOffset === state.highWatermark && isCompared
  yield* isContinued ? mark(following, follower, "continued") : failAsDiverged(following, follower)
})

const failAsDiverged = Effect.fnUntraced(function* (following: Following, follower: Follower) {
  const mirror = following.document.name
  // A sealed topic is not marked as diverged, because the abort markers that a promotion writes also differ from the
  // source.
  if (follower.isReading && isCurrent(follower) && !isDiverged(follower)) {
    yield* mark(following, follower, "diverged")
    yield* logEvent("mirror.source_diverged", { mirror, ...follower.place })
  }
  return yield* new MirrorError({ message: divergedText(mirror, follower.state.topic.name) })
})

const mark = ({ log }: Following, { state, term }: Follower, as: "diverged" | "continued") =>
  updateLinks(log, [state.topic], (link) => {
    if (link.term !== term) return {}
    const others = link.diverged.filter((partition) => partition !== state.partition)
    return { diverged: as === "diverged" ? [...others, state.partition] : others }
  })

/**
 * Skips the records that the source has deleted. Its log now starts at `nextOffset`, which is beyond the end of the
 * mirror partition.
 */
const skipDeleted = Effect.fnUntraced(function* (following: Following, follower: Follower, nextOffset: number) {
  const { log, noteMissed, document } = following
  const { copier, state, place } = follower
  yield* copier.settled
  yield* log.ownBarrier
  const fromOffset = copier.nextOffset
  // `isSettled` must be true, so that the lost range and the transactions that are open before it are known exactly.
  if (copier.isSettled && fromOffset < nextOffset) {
    const { topicId } = state.topic
    const kind = yield* classifyMissed(following, state)
    if (!(yield* noteMissed({ topicId, partition: state.partition, fromOffset, nextOffset, kind }))) {
      return yield* new MirrorError({
        message: "the source has deleted records, and their offsets could not be recorded in the commit log"
      })
    }
    const facts = { mirror: document.name, ...place, fromOffset, nextOffset }
    yield* kind === "lost" ? logEvent("mirror.records_missed", facts) : logEvent("mirror.records_expired", facts)
    copier.skipTo(nextOffset)
    yield* copier.settled
  }
  // Reading restarts without a backoff. Otherwise the source might delete records faster than the mirror follows.
  if (copier.isSettled && follower.isReading) startReading(following, follower)
  else stopReading(following, follower, copier.failure)
})

/**
 * Updates `follower.contactAtMs` from the reader. Returns the time since that contact, or `Infinity` if there has been
 * none.
 */
const updateContact = ({ reader, clock }: Following, follower: Follower): number => {
  const { topic, partition } = follower.place
  follower.contactAtMs = Math.max(follower.contactAtMs, reader.confirmedAtMs(topic, partition) ?? -Infinity)
  return monotonicMsOf(clock) - follower.contactAtMs
}

/**
 * Fetch responses usually confirm a partition's end offset, without which its lag becomes unknown. But the reader does
 * not fetch a partition whose batches are still waiting to be written, so its end offset is requested with ListOffsets.
 * Each leader gets its own request, so that a broker that is down affects only its own partitions.
 */
export const probeEnds = (following: Following, followers: Iterable<Follower>): Effect.Effect<void> => {
  const { source, log, clock } = following
  const { mirrorEndProbeMs } = mirrorLimits
  const silent = [...followers].filter((each) => updateContact(following, each) >= mirrorEndProbeMs && each.isReading)
  const byLeader = Map.groupBy(silent, ({ place }) => source.view()?.topics.get(place.topic)?.leaders[place.partition])
  const probe = Effect.fnUntraced(function* (some: ReadonlyArray<Follower>) {
    const places = some.map((follower) => ({ ...follower.place, follower }))
    for (const { follower, offset } of yield* withSourceOffsets(source, places, "latest", mirrorEndProbeMs)) {
      follower.lag.sourceReached(offset + follower.shift, log.databaseMs())
      follower.contactAtMs = monotonicMsOf(clock)
    }
  })
  // Errors are ignored, because the reader already reports why a broker cannot be reached.
  return Effect.forEach(byLeader.values(), (some) => Effect.ignore(Effect.timeout(probe(some), mirrorEndProbeMs)), {
    concurrency: mirrorLimits.mirrorCommandsAtOnce,
    discard: true
  })
}
