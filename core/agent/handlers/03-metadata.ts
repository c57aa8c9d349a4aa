/**
 * Metadata (key 3), v0-13.
 *
 * The brokers are the agents that this listener's clients should use, and one of them leads each partition. Any agent
 * serves any partition, so leaders only spread the load and keep clients in their region.
 * A pinned topic is the exception: the agents of its region lead it, and it has no leaders while that region is down.
 * The leaders and their epoch are chosen for each client (regions/client-routes.ts). A busy producer of librdkafka gets
 * several node ids for each leader (core/produce/producer-spreading.ts).
 *
 * - In v0, an empty list requests all topics. In v1+, null requests all topics.
 * - v4+ has allowAutoTopicCreation. Older versions always allow it.
 * - v10-11 can encode topic ids and null names, but clients must not use them. As in Kafka, if a request does use them,
 *   every topic in it gets INVALID_REQUEST.
 * - v12+ looks up a topic by id if its name is null.
 * - v13 has a top-level error (KIP-1102), which is never set.
 *
 * If auto-creation is allowed, a missing topic is created before the response, whereas Kafka first returns
 * UNKNOWN_TOPIC_OR_PARTITION. Internal topics are never auto-created, because tools check their existence to see
 * whether groups are in use. A name that a mirror's source may own gets a retriable error (name-guard.ts). So do
 * the topics beyond the partitions that one request may create, and the client's next request creates more of them.
 *
 * A topic reports the number of replicas that it was created with. When an agent dies, the in-sync list gets shorter
 * (regions/replicas.ts), but durability is not affected, because the records are in the buckets.
 *
 * Clients repeat the same requests, so the encoded response is cached if all its topics exist (metadata-cache.ts). Only
 * clients with the same permissions and routes share a cached response.
 */
import { Effect, Semaphore } from "effect"
import { changeItems, lacksRoomFor } from "#core/log/commit-log.ts"
import { sizeOfTopic } from "#core/log/state/state-size.ts"
import { agentLimits } from "../limits.ts"
import { type RoutedClient, type Routes } from "#core/ports/cluster-view.ts"
import { atOnce } from "#core/model/at-once.ts"
import { inSlices } from "#core/runtime/slices.ts"
import { type TopicState } from "#core/log/state/log-state.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { encodeResponse } from "#core/protocol/frame.ts"
import { type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { topicIdOf } from "#core/model/topic-id.ts"
import { isInternalTopic } from "#core/model/internal-topics.ts"
import { isTopicName } from "#core/model/topic-name.ts"
import { uuidToBase64, UUID_ZERO } from "#core/model/uuid.ts"
import { type AgentServices, defineHandler, PER_RESOURCE } from "../handler.ts"
import { EncodedReply, type RequestContext } from "#core/server/reply.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { ERROR_UNCONFIRMED } from "#core/log/kafka-error.ts"
import { defaultReplicationFactor, describePartition, describeTopic } from "../topics/replicas.ts"
import { currentSettingsOf } from "../topics/resource-configs.ts"
import {
  type Certainty,
  errorOfMissing,
  findTopic,
  confirmState,
  type TopicReference
} from "#core/server/topic-lookup.ts"
import { type Access } from "#core/security/authorization/access.ts"
import { topicResource } from "#core/security/rules/acl.ts"
import { AUTHORIZED_OPERATIONS_UNKNOWN } from "#core/security/rules/operation-set.ts"
import { auditChange } from "#core/security/authorization/change-audit.ts"
import { newTopicConfigsOf, submitCreation } from "../topics/new-topic.ts"
import { authorizeTopic, clusterOperationsOf, confirmIfMissingOrDenied } from "#core/security/requests/access-checks.ts"

type Request = RequestOf<typeof Metadata>
type TopicResponse = ResponseInput<typeof Metadata>["topics"][number]

/** The first version that may use the topic ids and null names that v10 introduced. */
const BY_ID_SINCE = 12

const refused: (reference: TopicReference, errorCode: number) => TopicResponse = describeTopic

const described = (routes: Routes, topic: TopicState): TopicResponse => {
  const partitions = topic.partitions.map((_, partition) => describePartition(routes, topic.topicId, partition))
  return describeTopic(topic, errorCodes.NONE, partitions)
}

/**
 * Creates the topic, unless another agent has just done so. If the outcome is unknown, the function returns
 * LEADER_NOT_AVAILABLE, because librdkafka treats every other error for a topic as permanent.
 */
const createOnDemand = (
  services: AgentServices,
  context: RequestContext,
  name: string
): Effect.Effect<TopicState | number> => {
  const { log, entropy, refusals } = services
  const chosen = newTopicConfigsOf(log.state, name, new Map())
  const command = {
    kind: "create-topic" as const,
    topicId: topicIdOf(entropy.uuid(), defaultReplicationFactor(services, context.listener)),
    name,
    partitions: currentSettingsOf(services).numPartitions,
    configs: [...chosen.configs]
  }
  const refuseAsFull = () => Effect.as(refusals.noRoomForTopic(context, name), errorCodes.POLICY_VIOLATION)
  if (lacksRoomFor(log, sizeOfTopic(command.partitions, command.configs))) return refuseAsFull()
  const audit = auditChange("audit.create_topic", context, {
    topic: name,
    partitions: command.partitions,
    configs: Object.fromEntries(command.configs)
  })
  return Effect.matchEffect(Effect.andThen(audit, submitCreation(log, command, chosen)), {
    onFailure: () => Effect.succeed(errorCodes.LEADER_NOT_AVAILABLE),
    onSuccess: (result): Effect.Effect<TopicState | number> => {
      if (result === "full") return refuseAsFull()
      if (result === "collides") return Effect.succeed(errorCodes.INVALID_TOPIC_EXCEPTION)
      return Effect.succeed(log.state.topicByName(name) ?? errorCodes.LEADER_NOT_AVAILABLE)
    }
  })
}

/** Returns the topic, or the response that refuses it. */
const resolveTopic = Effect.fnUntraced(function* (
  services: AgentServices,
  context: RequestContext,
  reference: TopicReference,
  may: { readonly access: Access; readonly create: boolean; readonly certainty: Certainty; partitionsLeft: number }
): Effect.fn.Return<TopicState | TopicResponse> {
  const { name } = reference
  const isByName = reference.topicId === UUID_ZERO
  if (!authorizeTopic(services.log.state, may.access, "Describe", reference)) {
    const denial = refused({ ...reference, name: isByName ? name : null }, errorCodes.TOPIC_AUTHORIZATION_FAILED)
    return { ...denial, isInternal: false }
  }
  const found = findTopic(services.log.state, reference)
  if (found !== undefined) return found
  if (!isByName) return refused(reference, errorOfMissing(reference, may.certainty))
  if (name === null || !isTopicName(name)) return refused(reference, errorCodes.INVALID_TOPIC_EXCEPTION)
  if (may.certainty === "unconfirmed") return refused(reference, ERROR_UNCONFIRMED)
  if (may.create && !may.access.authorize("Create", topicResource(name))) {
    return refused(reference, errorCodes.TOPIC_AUTHORIZATION_FAILED)
  }
  if (!may.create || isInternalTopic(name)) return refused(reference, errorCodes.UNKNOWN_TOPIC_OR_PARTITION)
  if ((yield* services.checkName(name, "automatic")) !== undefined)
    return refused(reference, errorCodes.LEADER_NOT_AVAILABLE)
  may.partitionsLeft -= currentSettingsOf(services).numPartitions
  if (may.partitionsLeft < 0) return refused(reference, errorCodes.LEADER_NOT_AVAILABLE)
  const created = yield* createOnDemand(services, context, name)
  return typeof created === "number" ? refused(reference, created) : created
})

/** Resolves the topics concurrently, so that new topics are committed together. Then it chooses all leaders at once. */
const buildTopicResponses = Effect.fnUntraced(function* (
  services: AgentServices,
  context: RequestContext & RoutedClient,
  request: Request,
  access: Access
) {
  const references = distinct(request.topics!)
  const certainty = yield* confirmIfMissingOrDenied(services.log, access, "Describe", references)
  const create =
    currentSettingsOf(services).autoCreateTopics && (context.apiVersion < 4 || request.allowAutoTopicCreation)
  const may = { access, create, certainty, partitionsLeft: agentLimits.partitionsPerRequestMax }
  const topics = yield* changeItems(references.map((reference) => resolveTopic(services, context, reference, may)))
  const topicIds = topics.flatMap((topic) => ("configs" in topic ? [topic.topicId] : []))
  const routes = services.cluster.routesFor(context, topicIds)
  return topics.map((topic) => ("configs" in topic ? described(routes, topic) : topic))
})

/**
 * Removes duplicate topics, as Kafka does, because a topic's description can be ten thousand times as long as its name.
 * A topic that is requested by id is found whatever name comes with it.
 */
const distinct = (requested: ReadonlyArray<TopicReference>): ReadonlyArray<TopicReference> => [
  ...new Map(
    requested.map(({ name, topicId }) => [topicId === UUID_ZERO ? ` ${name}` : topicId, { name, topicId }])
  ).values()
]

/** Returns INVALID_REQUEST for each topic, because these versions have no top-level error. */
const malformed = (requested: ReadonlyArray<TopicReference>) => ({
  brokers: [],
  clusterId: null,
  controllerId: -1,
  // These versions do not allow a null name.
  topics: distinct(requested).map(({ name, topicId }) =>
    refused({ name: name ?? "", topicId }, errorCodes.INVALID_REQUEST)
  ),
  errorCode: errorCodes.NONE
})

const isById = ({ name, topicId }: TopicReference): boolean => name === null || topicId !== UUID_ZERO

/**
 * Returns the cache key. Requests with the same key get the same response until topics, partitions or agents change.
 */
const keyOf = (request: Request, { apiVersion, listener }: RequestContext): string => {
  const { topics, includeTopicAuthorizedOperations, includeClusterAuthorizedOperations } = request
  const operations = (includeTopicAuthorizedOperations ? 1 : 0) + (includeClusterAuthorizedOperations ? 2 : 0)
  const names = topics?.map(({ name, topicId }) => `${name ?? ""}/${topicId}`).join(" ") ?? "all"
  return `${apiVersion} ${listener} ${operations} ${names}`
}

const isFound = ({ errorCode }: TopicResponse): boolean => errorCode === errorCodes.NONE

const isForAll = ({ topics }: Request, { apiVersion }: RequestContext): boolean =>
  topics === null || (apiVersion === 0 && topics.length === 0)

/** The number of partitions that are described between yields. This takes a few milliseconds. */
const PARTITIONS_PER_SLICE = 5_000

function* describeInSlices(
  services: AgentServices,
  routes: Routes,
  access: Access
): Generator<void, Array<TopicResponse>> {
  const topics: Array<TopicResponse> = []
  let partitions = 0
  for (const topic of services.log.state.topics()) {
    if (partitions >= PARTITIONS_PER_SLICE) {
      partitions = 0
      yield
    }
    if (access.allows("Describe", topicResource(topic.name))) topics.push(described(routes, topic))
    partitions += topic.partitions.length
  }
  return topics
}

/** Describes all topics. Every leader must be a listed broker, so a change of the brokers repeats the work at once. */
const describeAll = Effect.fnUntraced(function* (services: AgentServices, routes: Routes, access: Access) {
  const brokers = services.cluster.brokers("")
  const topics = yield* inSlices(describeInSlices(services, routes, access))
  return brokers === services.cluster.brokers("") ? topics : atOnce(describeInSlices(services, routes, access))
})

const respond = Effect.fnUntraced(function* (
  services: AgentServices,
  request: Request,
  context: RequestContext & RoutedClient,
  access: Access
) {
  const { log, cluster, metadataCache } = services
  const { apiVersion, listener } = context
  const routes = cluster.routesFor(context)
  const key = `${routes.key()} ${access.permissionsKey()}${keyOf(request, context)}`
  // Do not use this listener's broker list as a cache input. The list differs between listeners, so clients of two
  // listeners would keep invalidating each other's cached responses.
  const inputs = [log.state.topics(), log.state.clusterId, cluster.brokers("")]
  const known = metadataCache.get(key, inputs)
  if (known !== undefined) {
    // Shadow mode must audit denials for cached responses too.
    for (const reference of request.topics ?? []) authorizeTopic(log.state, access, "Describe", reference)
    return known
  }
  const topics = isForAll(request, context)
    ? yield* describeAll(services, routes, access)
    : yield* buildTopicResponses(services, context, request, access)
  const isKept = topics.every(isFound)
  if (request.includeTopicAuthorizedOperations) {
    for (const [index, topic] of topics.entries()) {
      // As in Kafka, a topic that does not exist yet also reports its operations.
      if (topic.name !== null && topic.errorCode !== errorCodes.TOPIC_AUTHORIZATION_FAILED)
        topics[index] = { ...topic, topicAuthorizedOperations: access.operationsOn(topicResource(topic.name)) }
    }
  }
  const body = {
    brokers: routes.brokers(),
    clusterId: uuidToBase64(log.state.clusterId ?? UUID_ZERO),
    controllerId: cluster.leaderOf(listener, "controller", 0).nodeId,
    topics,
    clusterAuthorizedOperations: request.includeClusterAuthorizedOperations
      ? clusterOperationsOf(access)
      : AUTHORIZED_OPERATIONS_UNKNOWN,
    errorCode: errorCodes.NONE
  }
  // If the topics or brokers have changed since `inputs` was read, the response may not match `inputs`, so it is not
  // cached.
  const isSame = inputs[0] === log.state.topics() && inputs[2] === cluster.brokers("")
  if (!isKept || !isSame) return body
  const { chunks, errors } = encodeResponse({ api: Metadata, version: apiVersion, correlationId: 0, body })
  const reply = new EncodedReply(chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks), errors)
  metadataCache.set(key, inputs, reply)
  return reply
})

export const metadata = defineHandler(Metadata, PER_RESOURCE, (services) => {
  // Requests for all topics take turns, so that the first one fills the cache for the others.
  const turns = Semaphore.makeUnsafe(1)
  return Effect.fnUntraced(function* (request, context, access) {
    const requested = request.topics
    if (requested !== null && context.apiVersion < BY_ID_SINCE && requested.some(isById)) return malformed(requested)
    context.history.metadataRequests++
    const routed = { ...context, brokerIds: services.spreading.brokerIdsOf(context) }
    const response = respond(services, request, routed, access)
    if (!isForAll(request, context)) return yield* response
    // Wait for a log barrier, because clients that list topics have often just created one through another agent.
    yield* confirmState(services.log)
    return yield* turns.withPermit(response)
  })
})
