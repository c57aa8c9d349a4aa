/**
 * Computes the lag of consumer groups and share groups, for the status and the metrics [pure]. The log state has the
 * groups' offsets and subscriptions, so all agents compute the same figures.
 *
 *     offset    0 ...... 100 .......... 900 ....... 1,000
 *                        ^ committed    ^ log start  ^ end
 *                        |  missed 800  |  lag 100   |
 *
 * In a partition in which a group has no offset, all records count as lag if the group consumes the topic. The consumer
 * may have started at the end instead, so these records are also reported as `uncommitted`.
 */
import { shareGroupConfigOf } from "#core/config/share-config.ts"
import { type GroupRecord } from "#core/log/features/groups/group-log.ts"
import { type ShareGroup } from "#core/log/features/shares/format.ts"
import { lagOf as shareLagOf, startOffsetOf } from "#core/log/features/shares/share-partition.ts"
import { type LogState, type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { memoized } from "#core/model/collections/memoized.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { decodeSubscribedTopics } from "#core/protocol/consumer-protocol.ts"
import { CONSUMER_PROTOCOL_TYPE } from "#core/groups/rules/classic-group.ts"
import { memberKey } from "#core/groups/rules/consumer/consumer-group.ts"
import { decodeMember } from "#core/groups/rules/consumer/consumer-records.ts"
import { CLASSIC_GROUP_KEY, decodeGroupSnapshot } from "#core/groups/rules/group-record.ts"
import { unlessMalformed } from "#core/groups/rules/versioned-record.ts"

export interface Lag {
  /** The records that the group has not consumed, and can still read. */
  lag: number
  /** The records that were deleted before the group had consumed them. */
  missed: number
  /** The part of `lag` in partitions in which the group has no offset. */
  uncommitted: number
  /** The number of partitions that these figures cover. */
  partitions: number
}

export interface GroupLag extends Readonly<Lag>, Pick<Progress, "subscribed"> {
  readonly groupId: string
  /** The records that `lag` omits, because the group has no offset in their partitions and may never read them. */
  readonly uncounted: number
  readonly isLowerBound: boolean
  readonly byTopic: ReadonlyMap<TopicState, Readonly<Lag>>
  /** Visits the partitions with an offset, and at most `othersMax` others. */
  readonly forEachPartition: (visit: VisitPartition, othersMax: number) => void
}

/** `offset` is the committed offset, the start offset of a share group, or `NO_OFFSET`. */
type VisitPartition = (log: PartitionState, offset: number, lag: number, missed: number) => void

export const NO_OFFSET = -1

/** What the two kinds of group have in common. */
interface Progress {
  readonly groupId: string
  readonly forEachOffset: (visit: VisitPartition) => void
  readonly hasOffset: (log: PartitionState) => boolean
  /** The topics that the members consume. If there are no members, the group consumes those in which it has offsets. */
  readonly subscribed: ReadonlySet<TopicState | undefined>
  /** False if the group may never read the existing records of the partitions in which it has no offset. */
  readonly readsAll: boolean
}

/**
 * Counts the records from `offset` on, including deleted ones. The transaction markers at the end of the partition are not
 * counted. An exactly-once application commits the offset after its last record, so they would look like permanent lag.
 */
const recordsFrom = (log: PartitionState, offset: number): number =>
  Math.max(0, log.highWatermark - log.trailingMarkers - offset)

const readableOf = (log: PartitionState): number => recordsFrom(log, log.logStartOffset)

/**
 * Makes the functions for one pass over the groups. The pass visits the partitions of a topic once, so a group costs only
 * as much as its offsets and subscriptions, however many partitions its topics have.
 */
export const surveyLags = (state: LogState) => {
  const sizesOf = memoized(({ partitions }: TopicState) => partitions.map(readableOf))
  const totalOf = memoized((topic: TopicState) => sizesOf(topic).reduce((sum, size) => sum + size, 0))
  const measure = (progress: Progress): GroupLag => {
    const byTopic = sumOffsets(progress)
    const incomplete = [...(progress.subscribed.size > 0 ? progress.subscribed : byTopic.keys())].filter(
      (topic): topic is TopicState =>
        topic !== undefined && (byTopic.get(topic)?.partitions ?? 0) < topic.partitions.length
    )
    const uncommitted = new Map(incomplete.map((topic) => [topic, totalOf(topic)]))
    if (incomplete.length > 0) {
      progress.forEachOffset(({ topic, partition }) => {
        if (uncommitted.has(topic)) uncommitted.set(topic, uncommitted.get(topic)! - (sizesOf(topic)[partition] ?? 0))
      })
    }
    const counted = progress.readsAll ? incomplete : []
    for (const topic of counted) {
      const [{ lag, missed }, records] = [byTopic.get(topic) ?? noLag(), uncommitted.get(topic)!]
      byTopic.set(topic, { lag: lag + records, missed, uncommitted: records, partitions: topic.partitions.length })
    }
    const uncounted = progress.readsAll ? 0 : uncommitted.values().reduce((sum, records) => sum + records, 0)
    return {
      groupId: progress.groupId,
      subscribed: progress.subscribed,
      ...byTopic.values().reduce(addLags, noLag()),
      uncounted,
      isLowerBound: uncounted > 0,
      byTopic,
      forEachPartition: (visit, othersMax) => {
        progress.forEachOffset(visit)
        const others = counted.values().flatMap(({ partitions }) => partitions)
        for (const log of others.filter((each) => !progress.hasOffset(each)).take(othersMax))
          visit(log, NO_OFFSET, readableOf(log), 0)
      }
    }
  }
  return {
    ofGroup: (group: GroupRecord): GroupLag => measure(groupProgress(state, group)),
    ofShareGroup: (group: ShareGroup): GroupLag => measure(shareProgress(state, group))
  }
}

const noLag = (): Lag => ({ lag: 0, missed: 0, uncommitted: 0, partitions: 0 })

const addLags = (left: Lag, right: Lag): Lag => ({
  lag: left.lag + right.lag,
  missed: left.missed + right.missed,
  uncommitted: left.uncommitted + right.uncommitted,
  partitions: left.partitions + right.partitions
})

const sumOffsets = ({ forEachOffset }: Progress): Map<TopicState, Lag> => {
  const byTopic = new Map<TopicState, Lag>()
  forEachOffset(({ topic }, _offset, lag, missed) => {
    const sum = byTopic.getOrInsertComputed(topic, noLag)
    sum.lag += lag
    sum.missed += missed
    sum.partitions += 1
  })
  return byTopic
}

/** A client may commit a negative offset, which means that it has none. */
const groupProgress = (state: LogState, { groupId, offsets, records }: GroupRecord): Progress => {
  const subscriptions = subscriptionsOf(records)
  return {
    groupId,
    forEachOffset: (visit) =>
      offsets.forEach((topicId, partition, offset) => {
        const log = state.topicById(topicId)?.partitions[partition]
        if (log === undefined || offset < 0) return
        const lag = recordsFrom(log, Math.max(offset, log.logStartOffset))
        visit(log, offset, lag, recordsFrom(log, offset) - lag)
      }),
    hasOffset: ({ topic, partition }) => (offsets.get(topic.topicId, partition)?.offset ?? NO_OFFSET) >= 0,
    subscribed: new Set(
      subscriptions?.flatMap(({ topicNames, topicIds }) => [
        ...topicNames.map((name) => state.topicByName(name)),
        ...topicIds.map((topicId) => state.topicById(topicId))
      ])
    ),
    readsAll: subscriptions !== undefined
  }
}

const shareProgress = (state: LogState, { groupId, members }: ShareGroup): Progress => ({
  groupId,
  forEachOffset: (visit) => {
    for (const share of state.shares.partitionsOf(groupId)) {
      const log = state.topicById(share.topicId)?.partitions[share.partition]
      if (log === undefined) continue
      const lag = shareLagOf(share, log)
      const withDeleted = shareLagOf(share, { logStartOffset: 0, highWatermark: log.highWatermark })
      visit(log, startOffsetOf(share, log), lag, withDeleted - lag)
    }
  },
  hasOffset: ({ topic: { topicId }, partition }) =>
    state.shares.partition({ groupId, topicId, partition }) !== undefined,
  subscribed: new Set(members.flatMap(({ topicNames }) => topicNames.map((name) => state.topicByName(name)))),
  readsAll: shareGroupConfigOf(state, groupId).offsetReset === "earliest"
})

interface Subscription {
  readonly topicNames: ReadonlyArray<string>
  /** The assigned topics, which include those that a regular expression matches. */
  readonly topicIds: ReadonlyArray<Uuid>
}

/**
 * Reads the topics that a group consumes from its records in the log, which every agent has.
 *
 * Returns an empty list if all members have left. Returns undefined if the subscriptions are unknown: the consumers assign
 * partitions themselves, run against a mirror's source, or use a protocol that Meridian cannot read.
 */
const subscriptionsOf = (records: ReadonlyMap<string, Uint8Array>): ReadonlyArray<Subscription> | undefined => {
  if (records.size === 0) return undefined
  const classic = records.get(CLASSIC_GROUP_KEY)
  if (classic !== undefined) return readClassic(classic)
  const all = [...records].flatMap(([key, record]) => (key.startsWith(memberKey("")) ? [readMember(record)] : []))
  return all.every((each) => each !== undefined) ? all : undefined
}

export const hasSubscriptions = ({ records }: GroupRecord): boolean => (subscriptionsOf(records)?.length ?? 0) > 0

/** Decodes each record once. The coordinator reports a malformed record when it loads the group. */
export const reader = <Value>(decode: (record: Uint8Array) => Value | undefined) =>
  memoized((record: Uint8Array) => unlessMalformed(() => decode(record)))

const readClassic = reader((record): ReadonlyArray<Subscription> | undefined => {
  const { protocolType, members } = decodeGroupSnapshot(record)
  if (protocolType !== CONSUMER_PROTOCOL_TYPE) return undefined
  const lists = members.map(({ subscription }) => decodeSubscribedTopics(subscription))
  if (!lists.every((list) => list !== undefined)) return undefined
  return lists.length === 0 ? [] : [{ topicNames: [...new Set(lists.flat())], topicIds: [] }]
})

const readMember = reader((record): Subscription => {
  const { topicNames, assigned } = decodeMember("", record, undefined)
  return { topicNames, topicIds: [...assigned.keys()] }
})
