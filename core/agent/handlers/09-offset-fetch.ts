/**
 * OffsetFetch (key 9), v1-10.
 *
 * Any agent responds from its own log state after a barrier, so a group that moves between regions never sees an older
 * offset. v2+ may request all topics (null), v8+ may request many groups, and v10 uses topic ids. A missing offset is
 * returned as -1, without an error. With `requireStable` (v7+, KIP-447), a partition for which an open transaction has
 * staged an offset gets UNSTABLE_OFFSET_COMMIT, and the client retries.
 */
import { Effect } from "effect"
import { type Client } from "#core/model/client-libraries.ts"
import { offsetFetchProblem } from "#core/groups/rules/consumer/consumer-views.ts"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { type CommittedOffset } from "#core/log/features/groups/group-offsets.ts"
import { type GroupRecord } from "#core/log/features/groups/group-log.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { type RequestOf, type ResponseOf } from "#core/protocol/schema.ts"
import { committedEpochFor } from "../topics/offset-epochs.ts"
import { defineHandler, PER_RESOURCE } from "../handler.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { confirmState } from "#core/server/topic-lookup.ts"
import { type Access } from "#core/security/authorization/access.ts"
import { groupResource, topicResource } from "#core/security/rules/acl.ts"

type GroupRequest = RequestOf<typeof OffsetFetch>["groups"][number]
type GroupResponse = ResponseOf<typeof OffsetFetch>["groups"][number]
type TopicResponse = GroupResponse["topics"][number]
type PartitionResponse = TopicResponse["partitions"][number]

/** The first versions that have multiple groups, topic ids, and a top-level error. */
const GROUPS_VERSION = 8
const TOPIC_ID_VERSION = 10
const ERROR_VERSION = 2

const NO_OFFSET = { committedOffset: -1, committedLeaderEpoch: -1, metadata: "" }

const refusedPartition = (partitionIndex: number, errorCode: number): PartitionResponse => ({
  partitionIndex,
  ...NO_OFFSET,
  errorCode
})

/** The values that are the same for all groups of a request. */
interface Reading {
  readonly state: LogState
  readonly access: Access
  readonly client: Client
  readonly isById: boolean
  readonly requireStable: boolean
}

const committedPartition = ({ state, client }: Reading, partition: PartitionState, committed: CommittedOffset) => ({
  partitionIndex: partition.partition,
  committedOffset: committed.offset,
  committedLeaderEpoch: committedEpochFor(state, client, partition, committed),
  metadata: committed.metadata,
  errorCode: errorCodes.NONE
})

const buildTopicResponses = (reading: Reading, { groupId, topics }: GroupRequest): Array<TopicResponse> => {
  const { state, access, isById } = reading
  const group = state.group(groupId)
  if (topics === null)
    return allTopics(reading, group).filter(({ name }) => access.allows("Describe", topicResource(name)))
  return topics.map(({ name, topicId, partitionIndexes }) => {
    const topic = isById ? state.topicById(topicId) : state.topicByName(name)
    const isUnknownId = isById && topic === undefined
    const isRefused = isUnknownId || !access.authorize("Describe", topicResource(topic?.name ?? name))
    const errorCode = isUnknownId ? errorCodes.UNKNOWN_TOPIC_ID : errorCodes.TOPIC_AUTHORIZATION_FAILED
    const partitions = partitionIndexes.map((index) => {
      if (isRefused) return refusedPartition(index, errorCode)
      const committed = topic && group?.offsets.get(topic.topicId, index)
      if (committed === undefined) return refusedPartition(index, errorCodes.NONE)
      return committedPartition(reading, topic!.partitions[index]!, committed)
    })
    return { name, topicId, partitions }
  })
}

const allTopics = (reading: Reading, group: GroupRecord | undefined): Array<TopicResponse> => {
  const topics: Array<{ name: string; topicId: string; partitions: Array<PartitionResponse> }> = []
  for (const committed of group?.offsets ?? []) {
    const { topicId } = committed
    const { name, partitions } = reading.state.topicById(topicId)!
    const response = committedPartition(reading, partitions[committed.partition]!, committed)
    const last = topics.at(-1)
    if (last?.topicId === topicId) last.partitions.push(response)
    else topics.push({ name, topicId, partitions: [response] })
  }
  return topics
}

/**
 * Validates the epoch that a member of the consumer protocol sends, so that the member cannot read the offsets of
 * partitions that it has lost.
 */
const memberProblem = (state: LogState, { groupId, memberId, memberEpoch }: GroupRequest): number =>
  offsetFetchProblem(state.group(groupId)?.records, memberId, memberEpoch)

/** Returns the requested groups. Older versions request a single group and identify topics by name. */
const groupsOf = (request: RequestOf<typeof OffsetFetch>, apiVersion: number): ReadonlyArray<GroupRequest> => {
  if (apiVersion >= GROUPS_VERSION) return request.groups
  const topics = request.topics?.map((topic) => ({ ...topic, topicId: UUID_ZERO })) ?? null
  return [{ groupId: request.groupId, memberId: null, memberEpoch: -1, topics }]
}

/** Kafka responds to every repetition of a partition. Meridian does so for this many in a request. */
const REPEATS_MAX = 100

/**
 * Removes repeated requests for all offsets of the same group, because each response can be a hundred thousand times as
 * long as the group name that requests it. It also limits repeated partitions, whose metadata can have 4 KB each.
 */
const distinct = (requested: ReadonlyArray<GroupRequest>): ReadonlyArray<GroupRequest> => {
  const requestedInFull = new Set<string>()
  const seen = new Map<string, Map<string, Set<number>>>()
  let repeats = 0
  return requested.flatMap((group) => {
    const { groupId, topics } = group
    if (topics === null) return !requestedInFull.has(groupId) && requestedInFull.add(groupId) ? group : []
    const byTopic = seen.getOrInsertComputed(groupId, () => new Map())
    const kept = topics.map((topic) => {
      const key = topic.name || topic.topicId
      const indexes = byTopic.getOrInsertComputed(key, () => new Set())
      const isKept = (index: number): boolean =>
        indexes.has(index) ? ++repeats <= REPEATS_MAX : Boolean(indexes.add(index))
      return { ...topic, partitionIndexes: topic.partitionIndexes.filter(isKept) }
    })
    return { ...group, topics: kept }
  })
}

/**
 * The error that is returned while the database is unavailable. It makes clients rediscover the coordinator and retry.
 * Java group members before Kafka 4 would treat COORDINATOR_NOT_AVAILABLE as fatal.
 */
const REDIRECT_ERROR = errorCodes.NOT_COORDINATOR

/**
 * The number of offsets (about 2 µs each) after which the handler yields to the event loop, so that it does not stall
 * the sequencer. It yields only between groups.
 */
const OFFSETS_PER_TURN = 5_000

export const offsetFetch = defineHandler(OffsetFetch, PER_RESOURCE, ({ log }) =>
  Effect.fnUntraced(function* (request, { apiVersion, client }, access) {
    const isConfirmed = (yield* confirmState(log)) === "confirmed"
    const { requireStable } = request
    const reading = { state: log.state, access, client, isById: apiVersion >= TOPIC_ID_VERSION, requireStable }
    const groups: Array<GroupResponse> = []
    let countThisTurn = 0
    for (const group of distinct(groupsOf(request, apiVersion))) {
      const response = isConfirmed ? buildGroupResponse(reading, group) : refusedGroup(group, REDIRECT_ERROR)
      groups.push(response)
      countThisTurn += 1
      for (const { partitions } of response.topics) countThisTurn += partitions.length
      if (countThisTurn < OFFSETS_PER_TURN) continue
      countThisTurn = 0
      yield* Effect.yieldNow
    }
    if (apiVersion >= GROUPS_VERSION) return { groups }
    const { errorCode } = groups[0]!
    if (errorCode === errorCodes.NONE || apiVersion >= ERROR_VERSION) {
      return { errorCode, topics: groups[0]!.topics }
    }
    const topics = (request.topics ?? []).map(({ name, partitionIndexes }) => ({
      name,
      partitions: partitionIndexes.map((partitionIndex) => refusedPartition(partitionIndex, errorCode))
    }))
    return { topics }
  })
)

const refusedGroup = ({ groupId }: GroupRequest, errorCode: number) => ({ groupId, topics: [], errorCode })

const buildGroupResponse = (reading: Reading, group: GroupRequest): GroupResponse => {
  const { state, access, requireStable } = reading
  const { groupId } = group
  const errorCode = access.authorize("Describe", groupResource(groupId))
    ? memberProblem(state, group)
    : errorCodes.GROUP_AUTHORIZATION_FAILED
  if (errorCode !== errorCodes.NONE) return refusedGroup(group, errorCode)
  const topics = buildTopicResponses(reading, group)
  const mayBeUnstable = requireStable && state.transactions.stagingFor(groupId).length > 0
  return { groupId, topics: mayBeUnstable ? refuseUnstable(reading, groupId, topics) : topics, errorCode }
}

/** Replaces each offset that an open transaction may still change with UNSTABLE_OFFSET_COMMIT. */
const refuseUnstable = ({ state, isById }: Reading, groupId: string, topics: ReadonlyArray<TopicResponse>) => {
  const placeOf = ({ topicId, name }: TopicResponse, { partitionIndex: partition }: PartitionResponse) => ({
    topicId: isById ? topicId : (state.topicByName(name)?.topicId ?? UUID_ZERO),
    partition
  })
  const places = topics.flatMap((topic) => topic.partitions.map((each) => placeOf(topic, each)))
  const isStaged = state.transactions.findStaged(groupId, places)
  return topics.map((topic) => ({
    ...topic,
    partitions: topic.partitions.map((each) =>
      each.errorCode === errorCodes.NONE && isStaged(placeOf(topic, each))
        ? refusedPartition(each.partitionIndex, errorCodes.UNSTABLE_OFFSET_COMMIT)
        : each
    )
  }))
}
