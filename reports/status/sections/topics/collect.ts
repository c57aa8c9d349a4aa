/** Selects the topics that the status lists, and reads their details from the log state. */
import { Effect } from "effect"
import { OTHER_TOPICS } from "#core/agent/topic-traffic.ts"
import { effectiveTopicConfig } from "#core/config/topic-config.ts"
import { type GroupLag, surveyLags } from "#core/groups/coordinator/group-lag.ts"
import { isBehind, type Pace, paceOf, urgencyOf } from "#core/groups/rules/pace.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { type LogState, type TopicState } from "#core/log/state/log-state.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { makeYielder } from "#core/runtime/slices.ts"
import { sumOfTraffic } from "../../overview/overview.ts"
import { byName } from "../../overview/assemble.ts"
import { statusLimits } from "../../limits.ts"
import { SLICE } from "../../overview/log-facts.ts"
import { type Collector, defineSection, Largest, type StatusSource } from "../../collector.ts"
import { type GroupMarks, GroupWatch } from "../../group-watch.ts"
import { lagFieldsOf } from "../../lag.ts"
import {
  type Consumer,
  type PartitionSize,
  type Retention,
  section as view,
  type TopicsFields,
  type TopicStatus
} from "./view.ts"

export const makeCollector = (watch: GroupWatch["Service"]): Collector<TopicsFields> => ({
  collect: Effect.fnUntraced(function* ({ topics, reports, stateOfTopic, log: { state } }: StatusSource) {
    const { statusListedMax, statusGroupPartitionsMax, statusPartitionsMax } = statusLimits
    const traffic = Map.groupBy(
      reports.flatMap(({ report }) => report.topics),
      ({ name }) => name
    )
    const listed = topics
      .map(({ unconfirmedMirror: _mirror, ...topic }) => ({
        ...topic,
        state: stateOfTopic(topic),
        ...sumOfTraffic(traffic.get(topic.name) ?? [])
      }))
      .toSorted(byAttention)
      .slice(0, statusListedMax)
    const consumers = yield* findConsumers(state, listed, watch.marks())
    const snapshots = findSnapshots(state)
    const partitionsMax = Math.min(statusGroupPartitionsMax, Math.floor(statusPartitionsMax / listed.length))
    const yieldAfter = makeYielder(SLICE)
    const shown: Array<TopicStatus> = []
    for (const row of listed) {
      // The topic may have been deleted since the list was made.
      const topic = state.topicByName(row.name)
      const details = topic && {
        ...sizesOf(topic, partitionsMax),
        retention: retentionOf(topic, state),
        ...(snapshots.has(topic.topicId) && { snapshots: snapshots.get(topic.topicId)!.list() }),
        consumers: consumers.get(row.name)!.list()
      }
      shown.push({ ...row, ...details })
      yield* yieldAfter(row.partitions)
    }
    return { topics: { total: topics.length, shown, ...(traffic.has(OTHER_TOPICS) && { hasUncountedTraffic: true }) } }
  }),
  withoutConfigs: ({ topics }) => ({
    topics: { ...topics, shown: topics.shown.map((topic) => ({ ...topic, retention: null })) }
  })
})

export const section = defineSection(view, Effect.map(GroupWatch, makeCollector))

/** The listed topics share a limit on their partitions, so the page asks for those of the topic that is open. */
export const withAllPartitions = ({ topics }: TopicsFields, state: LogState, name?: string): TopicsFields => {
  const topic = name === undefined ? undefined : state.topicByName(name)
  const sizes = topic && sizesOf(topic, statusLimits.statusPartitionsMax)
  return { topics: { ...topics, shown: topics.shown.map((row) => (row.name === name ? { ...row, ...sizes } : row)) } }
}

const byAttention = (left: TopicStatus, right: TopicStatus): number => {
  const rank = ({ state }: TopicStatus): number => (state === "available" ? 1 : 0)
  const bytes = (topic: TopicStatus): number => topic.bytesWrittenPerSecond + topic.bytesReadPerSecond
  return rank(left) - rank(right) || bytes(right) - bytes(left) || byName(left, right)
}

const sizesOf = ({ partitions }: TopicState, partitionsMax: number) => {
  const largest = new Largest<PartitionSize>(partitionsMax)
  let total = 0
  for (const { partition, logStartOffset: startOffset, highWatermark: endOffset, sizeBytes } of partitions) {
    total += sizeBytes
    largest.add(sizeBytes, () => ({ partition, startOffset, endOffset, sizeBytes }))
  }
  return { sizeBytes: total, largestPartitions: largest.list().shown }
}

const retentionOf = (topic: TopicState, state: LogState): Retention => {
  const config = effectiveTopicConfig(topic.configs, state.configsOf(ALL_BROKERS))
  const limitOf = (value: number): number => (config.isDeletedFrom && value < Number.MAX_SAFE_INTEGER ? value : -1)
  return {
    ms: limitOf(config.retentionMs),
    bytesPerPartition: limitOf(config.retentionBytes),
    isCompacted: config.isCompacted,
    followsSource: isMirrored(topic)
  }
}

/** Returns the names of the snapshots that have each topic, by its id. */
const findSnapshots = (state: LogState): ReadonlyMap<string, Largest<string>> => {
  const byTopic = new Map<string, Largest<string>>()
  for (const { name, expiresAtMs, topics } of state.snapshots.taken) {
    for (const { topicId } of topics)
      byTopic.getOrInsertComputed(topicId, () => new Largest(statusLimits.statusNamesMax)).add(expiresAtMs, () => name)
  }
  return byTopic
}

/** Returns the worst pace in each topic in which the group is stalled or slow, by the topic's name. */
const findBehind = (group: GroupLag, marks: GroupMarks): ReadonlyMap<string, Pace> => {
  const paces = new Map<string, Pace>()
  const own = marks.get(group.groupId)
  if (own === undefined) return paces
  group.forEachPartition((log, _offset, lag) => {
    const pace = paceOf(own.get(log), lag)
    if (isBehind(pace) && paces.get(log.topic.name) !== "stalled") paces.set(log.topic.name, pace)
  }, 0)
  return paces
}

/** Visits every committed offset and start offset once, and returns the consumers of each listed topic by its name. */
const findConsumers = Effect.fnUntraced(function* (
  state: LogState,
  listed: ReadonlyArray<TopicStatus>,
  marks: GroupMarks
) {
  const consumers = new Map(listed.map(({ name }) => [name, new Largest<Consumer>(statusLimits.statusNamesMax)]))
  const yieldAfter = makeYielder(SLICE)
  const { ofGroup, ofShareGroup } = surveyLags(state)
  const add = (group: GroupLag, kind: Pick<Consumer, "isShareGroup">): void => {
    const { groupId, byTopic, isLowerBound } = group
    const paces = findBehind(group, marks)
    for (const [{ name, partitions }, own] of byTopic) {
      const pace = paces.get(name)
      consumers.get(name)?.add(urgencyOf(pace, own.lag + own.missed), () => ({
        group: truncate(groupId),
        ...(pace && { pace }),
        ...lagFieldsOf({ ...own, isLowerBound: isLowerBound && own.partitions < partitions.length }),
        ...kind
      }))
    }
  }
  for (const group of state.groups()) {
    add(ofGroup(group), {})
    yield* yieldAfter(1 + group.offsets.size + group.records.size)
  }
  for (const group of state.shares.groups()) {
    add(ofShareGroup(group), { isShareGroup: true })
    yield* yieldAfter(1 + state.shares.partitionsOf(group.groupId).length + group.members.length)
  }
  return consumers
})
