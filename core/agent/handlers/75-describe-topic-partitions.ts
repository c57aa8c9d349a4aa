/**
 * DescribeTopicPartitions (key 75), v0 (KIP-966).
 *
 * Returns topics sorted by name, starting at the cursor. The client's limit and `agentLimits.describedPartitionsMax`
 * cap the number of partitions, and the next cursor marks where to continue. An empty list requests all topics. As in
 * Kafka, every topic gets INVALID_REQUEST if the cursor's topic is not in the list or its partition is negative.
 * Leaders and replicas are the same as in Metadata.
 */
import { Effect } from "effect"
import { type Routes } from "#core/ports/cluster-view.ts"
import { type TopicState } from "#core/log/state/log-state.ts"
import { agentLimits } from "../limits.ts"
import { isTopicName } from "#core/model/topic-name.ts"
import { DescribeTopicPartitions } from "#core/protocol/api/75-describe-topic-partitions.ts"
import { type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { type AgentServices, defineHandler, PER_RESOURCE } from "../handler.ts"
import { describePartition, describeTopic } from "../topics/replicas.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type Certainty, confirmState, errorOfMissing, referenceTo } from "#core/server/topic-lookup.ts"
import { topicResource } from "#core/security/rules/acl.ts"
import { confirmIfMissingOrDenied } from "#core/security/requests/access-checks.ts"

type Request = RequestOf<typeof DescribeTopicPartitions>
type Response = ResponseInput<typeof DescribeTopicPartitions>
type TopicResponse = Response["topics"][number]

const described = (routes: Routes, topic: TopicState, first: number, end: number): TopicResponse => {
  const partitions = topic.partitions.slice(first, end).map(({ partition }) => ({
    ...describePartition(routes, topic.topicId, partition),
    // As in Kafka, this API reports a missing leader only by its id.
    errorCode: errorCodes.NONE,
    eligibleLeaderReplicas: [],
    lastKnownElr: []
  }))
  return describeTopic(topic, errorCodes.NONE, partitions)
}

const refused = (name: string, errorCode: number): TopicResponse => describeTopic(referenceTo(name), errorCode)

/** Returns the sorted topic names from the cursor on, or undefined if the cursor is invalid. */
const namesOf = ({ log }: AgentServices, { topics, cursor }: Request): ReadonlyArray<string> | undefined => {
  const from = cursor?.topicName ?? ""
  const isForAll = topics.length === 0
  const all = isForAll
    ? log.state.topics().map(({ name }) => name)
    : [...new Set(topics.map(({ name }) => name))].sort()
  const names = all.filter((name) => name >= from)
  const isCursorValid = cursor === null || (cursor.partitionIndex >= 0 && (isForAll || names.includes(from)))
  return isCursorValid ? names : undefined
}

/** Describes as many of the topics as fit into one response. */
const buildPage = (
  services: AgentServices,
  request: Request,
  names: ReadonlyArray<string>,
  { routes, certainty }: { readonly routes: Routes; readonly certainty: Certainty }
): Response => {
  const { log } = services
  const topics: Array<TopicResponse> = []
  let left = Math.max(1, Math.min(agentLimits.describedPartitionsMax, request.responsePartitionLimit))
  for (const topicName of names) {
    if (left === 0) return { topics, nextCursor: { topicName, partitionIndex: 0 } }
    const topic = log.state.topicByName(topicName)
    if (topic === undefined) {
      const missing = errorOfMissing(referenceTo(topicName), certainty)
      topics.push(refused(topicName, isTopicName(topicName) ? missing : errorCodes.INVALID_TOPIC_EXCEPTION))
      continue
    }
    const first = topicName === request.cursor?.topicName ? request.cursor.partitionIndex : 0
    const end = Math.min(topic.partitions.length, first + left)
    topics.push(described(routes, topic, first, end))
    if (end < topic.partitions.length) {
      return { topics, nextCursor: { topicName, partitionIndex: end } }
    }
    left -= Math.max(0, end - first)
  }
  return { topics, nextCursor: null }
}

export const describeTopicPartitions = defineHandler(DescribeTopicPartitions, PER_RESOURCE, (services) =>
  Effect.fnUntraced(function* (request, context, access) {
    const { log } = services
    const isForAll = request.topics.length === 0
    const references = request.topics.map(({ name }) => referenceTo(name))
    const certainty = yield* isForAll
      ? confirmState(log)
      : confirmIfMissingOrDenied(log, access, "Describe", references)
    const names = namesOf(services, request)
    if (names === undefined) {
      const topics = request.topics.map(({ name }) => refused(name, errorCodes.INVALID_REQUEST))
      return { topics, nextCursor: null }
    }
    // Filter before paging, or the next cursor could reveal a hidden topic.
    const visible = names.filter((name) => access.allows("Describe", topicResource(name)))
    const denied = isForAll ? [] : names.filter((name) => !access.authorize("Describe", topicResource(name)))
    const page = buildPage(services, request, visible, { routes: services.cluster.routesFor(context), certainty })
    const topics = [
      ...page.topics.map((topic) => ({
        ...topic,
        topicAuthorizedOperations: access.operationsOn(topicResource(topic.name!))
      })),
      ...denied.map((name) => ({ ...refused(name, errorCodes.TOPIC_AUTHORIZATION_FAILED), isInternal: false }))
    ]
    return { ...page, topics }
  })
)
