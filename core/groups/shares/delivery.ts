/**
 * Delivers records to a consumer. A fetch waits for records, and makes attempts to deliver them. An attempt locks
 * offsets in the log, reads them, and hands them to the session.
 *
 * Invariants:
 * - Whatever the attempt has locked and not delivered is released with its old delivery count, also if the consumer has
 *   disconnected. A record that nobody has seen therefore never reaches the delivery limit.
 * - Records are delivered only while their lock is certain to last, so not after another consumer has accepted them.
 *   After a read that has used up the grace of the lock, the attempt renews the lock first.
 */
import { Effect, Option, Latch } from "effect"
import { type ShareGroupConfig } from "#core/config/share-config.ts"
import { withHold } from "#core/fetch/cache/shared-load.ts"
import { type WantedShare } from "#core/log/features/shares/format.ts"
import { byBaseOffset, joinRanges, rangesInside, rangesOutside } from "#core/log/features/shares/offset-ranges.ts"
import { lockedBy } from "#core/log/features/shares/share-partition.ts"
import { type OffsetRange } from "#core/log/format/partition.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { isForeignTopic } from "#core/model/topic-placement.ts"
import { type Entropy } from "#core/ports/entropy.ts"
import { type Hold, type RequestHandles } from "#core/server/request.ts"
import { shareLimits } from "./limits.ts"
import { findEmptyFrom, type LockedRead, readLocked, type ReadServices } from "./locked-records.ts"
import { readableOffsetOf, type ShareQueue } from "./share-queues.ts"
import { type ShareSession } from "./share-session.ts"
import { type ShareSessions, storedLockMsOf } from "./share-sessions.ts"

export interface DeliveryServices extends ReadServices {
  readonly shares: ShareSessions
  readonly entropy: Entropy["Service"]
  readonly cluster: { readonly region: string }
}

export interface Candidate {
  readonly state: PartitionState
  readonly queue: ShareQueue
  /** The records that the attempt expects from this partition. */
  readonly claim: number
}

export interface Demand {
  readonly session: ShareSession
  readonly config: ShareGroupConfig
  readonly candidates: ReadonlyArray<Candidate>
  readonly recordsMax: number
  readonly bytesMax: number
  readonly hold: Hold
}

interface Attempt extends Demand {
  readonly lockId: number
  readonly startedMs: number
  readonly empty: Map<PartitionState, ReadonlyArray<OffsetRange>>
  readonly delivered: Map<PartitionState, ReadonlyArray<OffsetRange>>
}

/** Returns the partitions that have records for the consumer, or that could not be read. */
export const attemptDelivery = (services: DeliveryServices, demand: Demand): Effect.Effect<ReadonlyArray<LockedRead>> =>
  Effect.acquireUseRelease(
    Effect.sync(() => startAttempt(services, demand)),
    ({ attempt, decided }) =>
      Effect.flatMap(Effect.timeoutOption(decided, shareLimits.shareCommitWaitMs), (result) =>
        Option.isSome(result) ? readAndDeliver(services, attempt) : Effect.succeed([])
      ),
    ({ attempt, decided }) =>
      Effect.sync(() => services.shares.fork(Effect.map(decided, () => settleRest(services, attempt))))
  )

const startAttempt = ({ shares, entropy, cluster: { region } }: DeliveryServices, demand: Demand) => {
  const { session, config, candidates, recordsMax } = demand
  // The first 48 bits of a version 4 UUID are random.
  const lockId = 1 + Number.parseInt(entropy.uuid().slice(0, 12), 16)
  const attempt: Attempt = { ...demand, lockId, startedMs: shares.nowMs(), empty: new Map(), delivered: new Map() }
  const partitions = candidates.map(({ queue: { topicId, partition, yielding }, state }): WantedShare => ({
    topicId,
    partition,
    readableOffset: readableOffsetOf(state, config),
    hasYielded: yielding !== undefined
  }))
  const decided = shares.steps.add({
    groupId: session.groupId,
    region,
    lockId,
    lockMs: storedLockMsOf(config),
    recordsMax,
    pendingMax: config.pendingMax,
    deliveryLimit: config.deliveryLimit,
    partitions
  })
  for (const { queue, claim } of candidates) queue.claimed += claim
  const endClaims = (): void => {
    for (const { queue, claim } of candidates) {
      queue.claimed -= claim
      shares.queues.wake(queue, config)
    }
  }
  shares.fork(Effect.map(decided, endClaims))
  shares.steps.flush()
  return { attempt, decided }
}

const readAndDeliver = Effect.fnUntraced(function* (services: DeliveryServices, attempt: Attempt) {
  const { log, shares, cluster } = services
  const { session, lockId, bytesMax } = attempt
  const { isCommittedOnly } = attempt.config
  // A topic may have been deleted, or pinned to another region, during a wait.
  const isReadable = ({ topic }: PartitionState): boolean =>
    log.state.topicById(topic.topicId) === topic && !isForeignTopic(topic, cluster.region)
  const locked = attempt.candidates
    .map(({ state, queue }) => ({ state, queue, ranges: lockedBy(log.state.shares.partition(queue), lockId) }))
    .filter(({ state, ranges }) => ranges.length > 0 && isReadable(state))
  if (locked.length === 0) return []
  const releases: Array<() => void> = []
  const release = (): void => releases.splice(0).forEach((each) => each())
  attempt.hold(release)
  const reads = yield* readLocked(services, locked, {
    bytesMax,
    isCommittedOnly,
    hold: (each) => void releases.push(each)
  })
  const lockedAtMs = isGraceOver(shares, attempt.startedMs)
    ? yield* renewLocks(services, attempt, locked)
    : locked.map(() => attempt.startedMs)
  const results = reads.map((read, at) =>
    handOver(services, attempt, { queue: locked[at]!.queue, lockedAtMs: lockedAtMs[at]! }, read)
  )
  const sizes = results.flatMap(({ batches }) => batches.map(({ baseOffset, nextOffset }) => nextOffset - baseOffset))
  if (sizes.length > 0) session.batchOffsets = sizes.reduce((largest, size) => Math.max(largest, size))
  else {
    // The next read must not wait for memory that this one still holds.
    release()
    for (const [at, { state, ranges, empty, isUnreadable }] of reads.entries()) {
      if (isUnreadable || ranges.length > 0 || !isReadable(state)) continue
      const further = yield* withHold((hold) => findEmptyFrom(services, locked[at]!, { isCommittedOnly, hold }))
      attempt.empty.set(state, joinRanges([...empty, ...further].sort(byBaseOffset)))
      if (further.length === 0) pause(shares, locked[at]!.queue)
    }
  }
  return results.filter(({ ranges, isUnreadable }) => ranges.length > 0 || isUnreadable)
})

const isGraceOver = (shares: ShareSessions, lockedAtMs: number): boolean =>
  shares.nowMs() - lockedAtMs >= shareLimits.shareLockGraceMs

/** Returns for each queue the earliest time at which its lock can have started or been renewed. */
const renewLocks = (
  { log, shares }: DeliveryServices,
  { session, lockId, startedMs }: Attempt,
  locked: ReadonlyArray<{ readonly queue: ShareQueue }>
): Effect.Effect<ReadonlyArray<number>> => {
  const renewedMs = shares.nowMs()
  const renewals = locked.map(({ queue }) => {
    const ranges = lockedBy(log.state.shares.partition(queue), lockId)
    const renewed = ranges.map((range) => ({ ...range, outcome: "renewed" as const }))
    const decided = shares.settle(session, queue, renewed)
    return Effect.map(decided, (result) => (result === "settled" ? renewedMs : startedMs))
  })
  shares.steps.flush()
  return Effect.timeoutOrElse(Effect.all(renewals), {
    duration: shareLimits.shareCommitWaitMs,
    orElse: () => Effect.succeed(locked.map(() => startedMs))
  })
}

const handOver = (
  { log, shares }: DeliveryServices,
  attempt: Attempt,
  { queue, lockedAtMs }: { readonly queue: ShareQueue; readonly lockedAtMs: number },
  read: LockedRead
): LockedRead => {
  const { session, lockId, config } = attempt
  const nowMs = shares.nowMs()
  const isTooLate = isGraceOver(shares, lockedAtMs) || session.isClosed
  const ranges = isTooLate ? [] : rangesInside(read.ranges, lockedBy(log.state.shares.partition(queue), lockId))
  session.hold(
    queue,
    ranges.map((range) => ({ ...range, untilMs: nowMs + config.lockMs }))
  )
  session.noteServed(queue)
  shares.telemetry.noteDelivery(ranges)
  attempt.delivered.set(read.state, ranges)
  attempt.empty.set(read.state, read.empty)
  if (read.isUnreadable) pause(shares, queue)
  return { ...read, ranges, batches: ranges.length > 0 ? read.batches : [] }
}

const pause = (shares: ShareSessions, queue: ShareQueue): void => {
  queue.pausedUntilMs = shares.nowMs() + shareLimits.shareUnreadablePauseMs
}

const settleRest = ({ log, shares }: DeliveryServices, attempt: Attempt): void => {
  const { session, lockId } = attempt
  for (const { state, queue } of attempt.candidates) {
    const undelivered = rangesOutside(
      lockedBy(log.state.shares.partition(queue), lockId),
      attempt.delivered.get(state) ?? []
    )
    const empty = (attempt.empty.get(state) ?? []).filter((range) => rangesInside(undelivered, [range]).length > 0)
    const skipped = empty.map((range) => ({ ...range, lockId, deliveryCount: 0, outcome: "skipped" as const }))
    const returned = rangesOutside(undelivered, empty).map((range) => ({ ...range, outcome: "released" as const }))
    void shares.settle(session, queue, [...skipped, ...returned].sort(byBaseOffset))
  }
  shares.steps.flush()
}

interface ShareFetching extends Pick<RequestHandles, "hold" | "onEndLongPolls"> {
  readonly session: ShareSession
  /** Returns the partitions that the consumer may read now. It is called again after each wait. */
  readonly partitions: () => ReadonlyArray<PartitionState>
  /** The partitions in which the same request acknowledges records, which makes room for further ones. */
  readonly acknowledged: ReadonlySet<PartitionState>
  readonly recordsMax: number
  readonly bytesMax: number
  readonly waitMs: number
}

/** Waits until a consumer's partitions have records, chooses how many it may have, and tries to deliver them. */
export const fetchShares = Effect.fnUntraced(function* (
  services: DeliveryServices,
  fetching: ShareFetching
): Effect.fn.Return<ReadonlyArray<LockedRead>> {
  const { shares } = services
  const woken = Latch.makeUnsafe()
  let untilMs = shares.nowMs() + fetching.waitMs
  fetching.onEndLongPolls(() => {
    untilMs = -Infinity
    woken.openUnsafe()
  })
  let misses = 0
  for (let current = fetching; ; current = { ...fetching, acknowledged: new Set() }) {
    woken.closeUnsafe()
    const { queues, dueMs, ...plan } = planAttempt(services, current)
    if (plan.candidates.length > 0) {
      const reads = yield* attemptDelivery(services, { ...current, ...plan })
      if (reads.length > 0 || shares.nowMs() >= untilMs) return reads
      if (++misses > 1) yield* Effect.sleep(shareLimits.shareRetryMs)
      continue
    }
    shares.steps.flush()
    if (queues.length === 0 || shares.nowMs() >= untilMs) return []
    misses = 0
    const waitMs = Math.min(Math.min(untilMs, dueMs) - shares.nowMs(), shareLimits.shareRecheckMs)
    yield* shares.queues.wait(queues, { recordsMax: plan.recordsMax, woken }, Math.ceil(waitMs))
  }
})

/** `dueMs` is the end of the earliest pause or yield. */
const planAttempt = ({ log, shares }: DeliveryServices, fetching: ShareFetching) => {
  const { groupId, isClosed } = fetching.session
  const config = shares.configOf(groupId)
  const all = (isClosed ? [] : fetching.partitions()).map((state) => {
    const queue = shares.queues.open({ groupId, topicId: state.topic.topicId, partition: state.partition })
    return { state, queue, ...shares.queues.supplyOf(queue, config) }
  })
  const stocked = shares.isDraining ? [] : all.filter(({ backlog }) => backlog > 0)
  // A consumer gets its next records in the entry that frees their room. Without an equal share, a few would keep all of it.
  const members = log.state.shares.group(groupId)?.members.length || 1
  const recordsMax = Math.max(
    1,
    Math.min(fetching.recordsMax, Math.floor((config.pendingMax * (stocked.length || 1)) / members))
  )
  const candidates: Array<Candidate> = []
  let unclaimed = recordsMax
  let dueMs = Infinity
  for (const { state, queue, backlog, available } of stocked) {
    const count = (fetching.acknowledged.has(state) ? backlog : available) - queue.claimed
    if (count <= 0 || candidates.length >= shareLimits.sharePartitionsPerAcquisition) continue
    const fromMs = shares.queues.takeTurn(queue, backlog <= recordsMax)
    if (fromMs > shares.nowMs()) dueMs = Math.min(dueMs, fromMs)
    else {
      candidates.push({ state, queue, claim: Math.min(count, unclaimed) })
      unclaimed -= candidates.at(-1)!.claim
    }
  }
  return { config, candidates, recordsMax, dueMs, queues: all.map(({ queue }) => queue) }
}
