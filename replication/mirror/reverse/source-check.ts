/**
 * Compares partitions with the source's end offsets. This is how a feed starts, recovers from a failure, and finds late
 * writers while it has nothing to send.
 *
 * If the source ends beyond the position, the check reads the batches in between. The feed's own batches were written by
 * an earlier attempt or another agent, so the position advances by their records. All other batches are foreign.
 */
import { Effect, Semaphore } from "effect"
import { type View } from "#core/client/cluster.ts"
import { leaderIn } from "#core/client/leaders.ts"
import { listOffsetsAt } from "#core/client/admin/list-offsets.ts"
import { createPartitions, offsetAt } from "#core/client/admin/topics.ts"
import { type FeedPosition, feedProgressOf, type FeedStop } from "#core/log/features/feeds/feed-progress.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { lastStableOffsetOf } from "#core/log/state/transaction-log.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { errorCodes, errorName, isRetriable } from "#core/protocol/error-codes.ts"
import { digestOfRecord } from "#core/records/compare-records.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure, failureText, isUnreadable, MirrorError } from "../mirror-error.ts"
import { offsetsByPlace, placeText } from "../mirrored-topic.ts"
import { compareOldest, hasFirstLeader } from "../source/source-history.ts"
import { confirmSourceTopic } from "../source/source-identity.ts"
import { mirrorStartOf } from "../verify/verify.ts"
import { readCommitted } from "./committed-reads.ts"
import { type FedPartition, type Route } from "./fed-partition.ts"
import { type Feeding, notify } from "./feeding.ts"
import { feedLimits } from "./limits.ts"
import { PositionWalk, type Step } from "./position-walk.ts"
import { removedText, scanSource } from "./source-scan.ts"
import { producersText } from "../status/problems.ts"
import { recreatedOrTruncatedStop, recreatedStop, refusalText } from "./stop-text.ts"
import { fetchAt } from "../source/source-cluster.ts"
import * as batchHeader from "#core/records/batch-header.ts"

type Partitions = ReadonlyArray<FedPartition>

interface Checking extends Feeding {
  readonly scans: Semaphore.Semaphore
}

export const checkForever = Effect.fnUntraced(function* (feeding: Feeding): Effect.fn.Return<never> {
  const { partitions, wake, nowMs } = feeding
  const scans = Semaphore.makeUnsafe(feedLimits.scansAtOnce)
  for (;;) {
    wake.check.closeUnsafe()
    const atMs = nowMs()
    // All partitions that are in sync are checked at the same moments, so that they share requests.
    const roundMs = (Math.floor(atMs / feedLimits.checkMs) + 1) * feedLimits.checkMs
    const waiting = [...partitions].filter((each) => !each.isChecking && !each.isStoppedPermanently)
    const due = waiting.filter(({ checkAtMs }) => checkAtMs <= atMs)
    for (const partition of due) partition.checkAtMs = roundMs
    // The acknowledgement of a batch in flight is a check too.
    const idle = due.filter(({ sent }) => sent === 0)
    for (const partition of idle) partition.isChecking = true
    if (idle.length > 0) yield* feeding.fork(checkAll({ ...feeding, scans }, idle))
    const nextMs = waiting.reduce((earliest, { checkAtMs }) => Math.min(earliest, checkAtMs), roundMs)
    yield* partitions.size === 0 ? wake.check.await : Effect.timeoutOption(wake.check.await, nextMs - atMs)
    yield* Effect.sleep(mirrorLimits.mirrorGatherMs)
  }
})

/** Ends the check of the partitions. */
const finish = (feeding: Feeding, partitions: Partitions, failure?: Failure): void => {
  for (const partition of partitions) {
    if (failure !== undefined && partition.sent === 0) partition.fail(failureText(failure), feeding.nowMs())
    partition.isChecking = false
    notify(feeding, partition)
  }
}

const orFinish = (feeding: Feeding, partitions: Partitions) => (check: Effect.Effect<unknown, Failure>) =>
  Effect.catch(check, (failure) => Effect.sync(() => finish(feeding, partitions, failure)))

/** Checks the partitions of each leader separately, so that a broker that is down affects only its own partitions. */
const checkAll = (checking: Checking, partitions: Partitions): Effect.Effect<unknown> =>
  Effect.gen(function* () {
    const { source } = checking
    const topics = new Set(partitions.map(({ place }) => place.topic))
    source.follow(topics)
    const isOutdated = partitions.some(({ isFailing }) => isFailing)
    const unknown = topics.values().find((topic) => source.view()?.topics.has(topic) !== true)
    const view = yield* source.viewAfter(isOutdated ? (source.view()?.number ?? 0) : 0, unknown)
    const groups = Map.groupBy(partitions, (partition) => destinationOf(checking, view, partition))
    yield* Effect.forEach(
      groups,
      ([destination, some]) => {
        if (destination === undefined) return Effect.sync(() => finish(checking, some))
        if (typeof destination === "string") return addPartitions(checking, destination, some)
        return orFinish(checking, some)(checkAtLeader(checking, view, some))
      },
      { concurrency: "unbounded", discard: true }
    )
  }).pipe(orFinish(checking, partitions))

/**
 * Returns the partition's leader, or the name of its topic if the source lacks the partition. Otherwise it notes the
 * problem in the partition, and returns undefined.
 */
const destinationOf = (
  { nowMs }: Feeding,
  view: View,
  partition: FedPartition
): Route["leader"] | string | undefined => {
  const { place } = partition
  const known = view.topics.get(place.topic)
  const { errorCode = errorCodes.UNKNOWN_TOPIC_OR_PARTITION, topicId = UUID_ZERO, leaders = [] } = known ?? {}
  const isRefused = errorCode !== errorCodes.NONE && !isRetriable(errorCode)
  if (errorCode === errorCodes.UNKNOWN_TOPIC_OR_PARTITION || isRefused) {
    partition.doubt({ kind: "refused", detail: refusalText(errorCode, place.topic) }, nowMs())
  } else if (errorCode !== errorCodes.NONE) {
    partition.fail(`Metadata at the source: ${errorName(errorCode)}`, nowMs())
  } else if (!partition.recognize(topicId)) {
    partition.doubt(recreatedStop(place.topic), nowMs())
  } else if (place.partition >= leaders.length) {
    return place.topic
  } else {
    const leader = leaderIn(view, place.topic, place.partition)
    if (leader !== undefined) return leader
    partition.fail("the source's partition has no leader", nowMs())
  }
  return undefined
}

/** Adds the partitions that clients have added in this cluster. A later check finds their leaders. */
const addPartitions = (feeding: Feeding, name: string, partitions: Partitions): Effect.Effect<void> => {
  const count = partitions[0]!.state.topic.partitions.length
  return Effect.match(createPartitions(feeding.source, { name, count }, mirrorLimits.mirrorQueryMs), {
    onSuccess: () => finish(feeding, partitions, { message: "the source has not created the partition yet" }),
    onFailure: (error) => {
      const detail = `the source does not add partitions (${failureText(error)}): grant the mirror's user Alter on ${name}, or increase its partitions to ${count}`
      if (error.reason === "Refused") for (const partition of partitions) partition.halt({ kind: "refused", detail })
      finish(feeding, partitions, error)
    }
  })
}

const checkAtLeader = Effect.fnUntraced(function* (checking: Checking, view: View, partitions: Partitions) {
  const { source, nowMs } = checking
  const [startedMs, before] = [nowMs(), partitions.map(({ position }) => position.sourceOffset)]
  const places = partitions.map(({ place }) => place)
  const ends = offsetsByPlace(yield* listOffsetsAt(source, places, "latest", mirrorLimits.mirrorRequestMs))
  const compare = Effect.fnUntraced(function* (partition: FedPartition, index: number) {
    const stop = index < mirrorLimits.mirrorFeedHistoriesMax ? yield* findRecreation(checking, partition) : undefined
    if (stop !== undefined) return partition.doubt(stop, nowMs())
    const { place, position, sent } = partition
    const end = ends.get(placeText(place)) ?? -1
    // The end offset may be older than a batch that was sent meanwhile.
    if (sent > 0 || position.sourceOffset !== before[index]) return
    if (end < position.sourceOffset) {
      const detail = `the source has truncated the partition from offset ${position.sourceOffset} to ${end}`
      return partition.doubt({ kind: "diverged", detail }, nowMs())
    }
    if (end > position.sourceOffset) return yield* checking.scans.withPermit(catchUp(checking, partition, end))
    const leader = leaderIn(view, place.topic, place.partition)!
    partition.confirm({ leader, topicId: view.topics.get(place.topic)!.topicId }, startedMs)
  })
  yield* Effect.forEach(
    partitions,
    (partition, index) =>
      Effect.map(compare(partition, index), () => finish(checking, [partition])).pipe(orFinish(checking, [partition])),
    { concurrency: "unbounded", discard: true }
  )
})

/**
 * Without a topic id, a feed that starts or resumes must recognize the source's topic by its records. Returns the reason
 * to stop if the source seems to have another topic of that name.
 */
const findRecreation = Effect.fnUntraced(function* (
  checking: Checking,
  { promotion: { sourceTopic, sourceTopicId }, route, foreign, state }: FedPartition
): Effect.fn.Return<FeedStop | undefined, Failure> {
  if (sourceTopicId !== undefined || route !== undefined || foreign.length > 0) return undefined
  // The offset map covers only the progress that the log state has.
  const endOf = (each: PartitionState): number => feedProgressOf(checking.log.state, each)?.offset ?? 0
  // An empty partition has nothing to compare, so it depends on another partition, and on that one's leader.
  const sample = [state, ...state.topic.partitions].find((each) => mirrorStartOf(each) < endOf(each))
  if (sample === undefined) return undefined
  // The feed can end during the comparison, and the log state then forgets its progress.
  const { offset: endOffset, sourceOffset } = feedProgressOf(checking.log.state, sample)!
  const compare = checking.scans.withPermit(compareOldest(checking, sample, { sourceTopic, endOffset }))
  // Unreadable old records must not block the feed, and with it a rollback. The end offset is still compared.
  // Any other failure must be retried, because a partition that is in sync is not compared again.
  const verdict = yield* Effect.catchIf(compare, isUnreadable, () => Effect.succeed("unknown"))
  if (verdict === "other") return recreatedStop(sourceTopic)
  // The caller checks the end offset of its own partition only.
  if (sample === state) return undefined
  const place = { topic: sourceTopic, partition: sample.partition }
  if ((yield* offsetAt(checking.source, place, "latest", mirrorLimits.mirrorQueryMs)) >= sourceOffset) return undefined
  // A recreated topic can start with the same records, if it is loaded again.
  if (yield* hasFirstLeader(checking.source, place)) return recreatedStop(sourceTopic)
  return verdict === "same" ? undefined : recreatedOrTruncatedStop(place)
})

/** Moves the position towards the source's end offset. It gives up if the partition is reset meanwhile. */
const catchUp = Effect.fnUntraced(function* (
  feeding: Feeding,
  partition: FedPartition,
  end: number
): Effect.fn.Return<void, Failure> {
  partition.loseSync()
  // The source may have records from another agent, which this agent's log state does not contain yet.
  yield* feeding.log.ownBarrier
  while (partition.position.sourceOffset < end && partition.hasRoomForJumps) {
    let { position } = partition
    const batches = yield* fetchFrom(feeding, partition, position.sourceOffset)
    yield* confirmSourceTopic(feeding, partition.place, partition.promotion.sourceTopicId)
    if (partition.position !== position) return
    if (batches.length === 0) {
      return partition.doubt({ kind: "diverged", detail: removedText(position.sourceOffset, end) }, feeding.nowMs())
    }
    const { ranges, foreignProducerIds, divergence } = scanSource(batches, position, partition.producerId)
    const isFirstFed = position.records === 0 && ranges[0]?.isForeign === false
    const isLost = isFirstFed && (yield* isOfLostFeed(feeding, partition, batches))
    if (partition.position !== position) return
    if (isLost) return partition.halt(LOST_FEED_STOP)
    for (const { isForeign, count } of ranges) {
      if (isForeign) {
        const producers = producersText([...foreignProducerIds].slice(0, mirrorLimits.mirrorLateProducersShown))
        if (!partition.passForeign(count, producers)) return
        // The first fed record must start a fetch, so that it is compared.
        if (position.records === 0) break
      } else {
        const step = yield* countRecords(feeding, partition, position, count)
        if (partition.position !== position) return
        if (typeof step === "string") return partition.halt({ kind: "diverged", detail: step })
        partition.advance(step)
      }
      position = partition.position
    }
    if (divergence !== undefined) return partition.halt({ kind: "diverged", detail: divergence })
  }
  // A stopped partition waits for the next round, so that a busy late writer is not read continuously.
  if (partition.foreign.length === 0) partition.checkAtMs = 0
})

/** Fetches from the offset, or from the source's log start if that is later. */
const fetchFrom = Effect.fnUntraced(function* ({ source }: Feeding, { place }: FedPartition, offset: number) {
  const { batches } = yield* fetchAt(source, { ...place, offset }, feedLimits.scanBytes)
  if (batches.length > 0) return batches
  const start = yield* offsetAt(source, place, "earliest", mirrorLimits.mirrorQueryMs)
  return start <= offset ? batches : (yield* fetchAt(source, { ...place, offset: start }, feedLimits.scanBytes)).batches
})

/** Returns the step over the next `count` committed records in this cluster, or the reason why they are lost. */
const countRecords = Effect.fnUntraced(function* (
  feeding: Feeding,
  { state }: FedPartition,
  from: FeedPosition,
  count: number
): Effect.fn.Return<Step | string, Failure> {
  const walk = new PositionWalk(from)
  const left = (): number => from.records + count - walk.records
  while (left() > 0) {
    const { offset } = walk
    if (offset >= lastStableOffsetOf(state)) {
      return yield* new MirrorError({ message: "the source has records of the feed that this agent has not seen yet" })
    }
    const read = yield* readCommitted(feeding, [{ state, offset }], feedLimits.partitionReadBytes, ([each]) => {
      for (const batch of each!.batches) {
        const firstOffset = Math.max(batchHeader.baseOffset(batch, 0), walk.offset)
        const records = Math.min(batchHeader.nextOffset(batch, 0) - firstOffset, left())
        if (records > 0) walk.passRecords(firstOffset, records)
      }
      if (left() > 0) walk.skipTo(each!.nextOffset)
      return each!
    })
    if (read.problem !== undefined) return yield* new MirrorError({ message: read.problem })
    if (read.gapOffset < walk.offset) {
      return `this cluster has lost records after offset ${read.gapOffset}, and cannot tell whether the source has them`
    }
  }
  return walk.takeStep()
})

const LOST_FEED_STOP: FeedStop = {
  kind: "diverged",
  detail: "the source contains records from the feed of an earlier promotion, which a recovery has lost"
}

/**
 * Recognizes the records that the feed of a lost promotion has written to the source.
 *
 * A feed's producer id depends only on the topic's term and on the offset of the promotion. If a recovery has lost a
 * promotion, a forced promotion at the same offset therefore gets the same id. Its feed must not take the earlier feed's
 * records for its own, or the source would never get the records that have the same sequence numbers.
 *
 * Returns true if the source's first record under the feed's id differs from the first record to feed, or if there is
 * no record to feed. `batches` start at the position. The log state must include every record that was fed before them.
 */
const isOfLostFeed = Effect.fnUntraced(function* (
  feeding: Feeding,
  { state, position }: FedPartition,
  batches: Buffer
): Effect.fn.Return<boolean, MirrorError> {
  const there = findRecord(batches, position.sourceOffset)
  // Retention or compaction may have removed the record at the source.
  if (there?.offset !== position.sourceOffset) return false
  for (let { offset } = position; offset < lastStableOffsetOf(state);) {
    const read = yield* readCommitted(feeding, [{ state, offset }], feedLimits.partitionReadBytes, ([each]) => {
      const [first] = each!.batches
      return { ...each!, here: first && findRecord(first, offset) }
    })
    if (read.problem !== undefined) return yield* new MirrorError({ message: read.problem })
    // The caller reports records that this cluster has lost.
    if (read.gapOffset < (read.here?.offset ?? read.nextOffset)) return false
    if (read.here !== undefined) return read.here.digest !== there.digest
    offset = read.nextOffset
  }
  return true
})

/** Returns the first batch's first record at or after the offset. A source may change timestamps and headers. */
const findRecord = (batches: Buffer, fromOffset: number) => {
  const cursor = new RecordCursor()
  for (cursor.open(batches); cursor.next();) {
    if (cursor.offset >= fromOffset) return { offset: cursor.offset, digest: digestOfRecord(cursor, 0, 0) }
  }
  return undefined
}
