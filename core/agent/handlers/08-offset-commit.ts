/**
 * OffsetCommit (key 8), v1-10. zookeeper-offsets.ts refuses v0.
 *
 * The response is sent once the offsets are in the log. v2-4 may set a retention time, v6+ has the leader epoch, and
 * v10 uses topic ids instead of names. A missing partition or oversized metadata fails only that partition, while a
 * group error applies to all partitions. If a partition is listed twice, its last offset wins.
 *
 * The timestamp of v1 is ignored, so the retention of an offset starts when the offset is stored.
 */
import { Effect } from "effect"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { ERROR_UNCONFIRMED } from "#core/log/kafka-error.ts"
import { type ActingCoordinator } from "#core/groups/coordinator/acting-coordinator.ts"
import { commitOffsets } from "#core/groups/coordinator/committed-offsets.ts"
import { defineGroupApi, type GroupClient } from "#core/groups/coordinator/group-api.ts"
import { OFFSET_EXPIRY_MS_MAX, readAtSeqOf } from "#core/model/copied-offset.ts"
import { MIRROR_CLIENT_HOST } from "#core/model/mirror-config.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { onGroup, groupHandler } from "../groups/group-handler.ts"
import { commitUnlessLate } from "../late-requests/offsets.ts"
import {
  type Certainty,
  findPartition,
  findTopic,
  confirmIfMissing,
  type TopicReference,
  errorOfMissing
} from "#core/server/topic-lookup.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { type Access, FULL_ACCESS } from "#core/security/authorization/access.ts"
import { authorizeTopic, confirmIfMissingOrDenied } from "#core/security/requests/access-checks.ts"
import { type AgentServices } from "../handler.ts"

type Request = RequestOf<typeof OffsetCommit>
type Topic = Request["topics"][number]
type Partition = Topic["partitions"][number]

/** The first version that identifies topics by id. */
const TOPIC_ID_VERSION = 10

const referenceOf = ({ name, topicId }: Topic, apiVersion: number): TopicReference =>
  apiVersion >= TOPIC_ID_VERSION ? { name: null, topicId } : { name, topicId: UUID_ZERO }

export const offsetCommitApi = defineGroupApi({
  api: OffsetCommit,
  isRepeatable: true,
  handle: (request, coordinator, client) => {
    const references = request.topics.map((topic) => ({
      ...referenceOf(topic, client.apiVersion),
      partitions: topic.partitions.map(({ partitionIndex }) => partitionIndex)
    }))
    const confirmed = confirmIfMissing(coordinator.log, references)
    return Effect.flatMap(confirmed, (certainty) => commit(request, coordinator, client, certainty))
  },
  // Clients retry this error at the same agent. After the other retriable errors, they stop sending heartbeats until they
  // have found a coordinator again.
  duringOutage: ({ topics }) => bodyOf(topics, () => errorCodes.COORDINATOR_LOAD_IN_PROGRESS),
  refusalOf:
    ({ topics }) =>
    (errorCode) =>
      bodyOf(topics, () => errorCode)
})

export const offsetCommit = groupHandler(
  offsetCommitApi,
  onGroup("Read", offsetCommitApi),
  (services) => (request, context, access) =>
    access === FULL_ACCESS
      ? commitUnlessLate(services, offsetCommitApi, request, context)
      : commitAllowed(services, request, context, access)
)

/**
 * Proxies the commit only for the topics that the client may read. If this agent does not know a topic id, it cannot
 * check the permission. That topic is not proxied, because the coordinator might know the id and commit the offset
 * unchecked.
 */
const commitAllowed = Effect.fnUntraced(function* (
  services: AgentServices,
  request: Request,
  context: RequestContext,
  access: Access
) {
  const { log } = services
  const references = request.topics.map((topic) => referenceOf(topic, context.apiVersion))
  const certainty = yield* confirmIfMissingOrDenied(log, access, "Read", references)
  const errors = new Map<Topic, number>()
  for (const [index, reference] of references.entries()) {
    const topic = request.topics[index]!
    if (!authorizeTopic(log.state, access, "Read", reference)) errors.set(topic, errorCodes.TOPIC_AUTHORIZATION_FAILED)
    else if (findTopic(log.state, reference) === undefined)
      errors.set(topic, errorOf(errorOfMissing(reference, certainty)))
  }
  const refused = bodyOf([...errors.keys()], (topic) => errors.get(topic)!)
  const topics = request.topics.filter((topic) => !errors.has(topic))
  if (topics.length === 0) return refused
  const response = yield* commitUnlessLate(services, offsetCommitApi, { ...request, topics }, context)
  return "hangup" in response ? response : { ...response, topics: [...refused.topics, ...response.topics] }
})

const bodyOf = (
  topics: ReadonlyArray<Topic>,
  errorOf: (topic: Topic, partition: Partition) => number
): ResponseInput<typeof OffsetCommit> => ({
  topics: topics.map((topic) => ({
    name: topic.name,
    topicId: topic.topicId,
    partitions: topic.partitions.map((partition) => ({
      partitionIndex: partition.partitionIndex,
      errorCode: errorOf(topic, partition)
    }))
  }))
})

const commit = (
  request: Request,
  coordinator: ActingCoordinator,
  client: GroupClient,
  certainty: Certainty
): Effect.Effect<ResponseInput<typeof OffsetCommit>> => {
  const { apiVersion, clientId, clientHost } = client
  const { groupId, memberId, groupInstanceId, generationIdOrMemberEpoch, retentionTimeMs } = request
  const errors = new Map<Partition, number>()
  const valid: Array<{ readonly topicId: string; readonly partition: Partition }> = []
  for (const topic of request.topics) {
    const reference = referenceOf(topic, apiVersion)
    const known = findTopic(coordinator.log.state, reference)
    for (const partition of topic.partitions) {
      const found = findPartition(known, reference, partition.partitionIndex, certainty)
      if (typeof found === "number") errors.set(partition, errorOf(found))
      else valid.push({ topicId: found.topic.topicId, partition })
    }
  }
  const buildResponse = () => bodyOf(request.topics, (_topic, partition) => errors.get(partition)!)
  if (valid.length === 0) return Effect.sync(buildResponse)
  const expiresAtMs =
    retentionTimeMs < 0 ? -1 : Math.min(coordinator.log.databaseMs() + retentionTimeMs, OFFSET_EXPIRY_MS_MAX)
  const offsets = valid.map(({ topicId, partition }) => ({
    topicId,
    partition: partition.partitionIndex,
    // Some clients commit -2 for "the beginning". Clients treat any negative offset as no offset.
    offset: Math.max(partition.committedOffset, -1),
    leaderEpoch: Math.max(partition.committedLeaderEpoch, -1),
    metadata: partition.committedMetadata ?? "",
    expiresAtMs
  }))
  const claim = {
    groupId,
    version: apiVersion,
    copy: clientHost === MIRROR_CLIENT_HOST ? { readAtSeq: readAtSeqOf(clientId) } : undefined,
    memberId,
    instanceId: groupInstanceId,
    generationId: generationIdOrMemberEpoch,
    partitions: offsets
  }
  return Effect.map(commitOffsets(coordinator, claim, client, offsets), (codes) => {
    for (const [index, { partition }] of valid.entries()) errors.set(partition, codes[index]!)
    return buildResponse()
  })
}

/** Replaces ERROR_UNCONFIRMED, which Java group members treat as fatal. */
const errorOf = (missing: number): number =>
  missing === ERROR_UNCONFIRMED ? errorCodes.COORDINATOR_NOT_AVAILABLE : missing
