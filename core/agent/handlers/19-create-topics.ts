/**
 * CreateTopics (key 19), v0-7.
 *
 * Any agent can create topics, and every agent knows the topic once the response is sent. The bucket set replicates the
 * records, so the replication factor may exceed the number of agents. The factor and any manual assignment are kept
 * only so that they can be reported later. The factor is encoded in the topic id, and declare-replicas.ts stores the
 * assignment.
 *
 * In v4+, -1 selects the default number of partitions. v5+ returns the configs, and v7+ the topic id.
 *
 * Errors are per topic, with Kafka's messages. The checks run in Kafka's order: the name, whether the topic exists, the
 * configs, and then assignments and counts. A name that is listed twice gets a single INVALID_REQUEST.
 */
import { Effect } from "effect"
import { changeItems, lacksRoomFor } from "#core/log/commit-log.ts"
import { NO_ROOM_FOR_TOPICS, sizeOfTopic } from "#core/log/state/state-size.ts"
import { CLUSTER_METADATA, isInternalTopic } from "#core/model/internal-topics.ts"
import { agentLimits } from "../limits.ts"
import { limits } from "#core/model/limits.ts"
import { declaredReplicasOf, topicIdOf } from "#core/model/topic-id.ts"
import { collisionKey, topicNameProblem } from "#core/model/topic-name.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { brokersProblem, defaultReplicationFactor } from "../topics/replicas.ts"
import { currentSettingsOf, dynamicConfigsOf } from "../topics/resource-configs.ts"
import { declareReplicas } from "../topics/declare-replicas.ts"
import { describeTopicConfigs } from "../topics/config-description.ts"
import { type AgentServices, defineHandler, PER_RESOURCE } from "../handler.ts"
import { DONE, errorCodes, type Outcome, refusal, invalidRequest } from "#core/protocol/error-codes.ts"
import { outcomeOfCommand } from "#core/log/kafka-error.ts"
import { confirmState } from "#core/server/topic-lookup.ts"
import { type Access } from "#core/security/authorization/access.ts"
import { topicResource } from "#core/security/rules/acl.ts"
import { auditChange } from "#core/security/authorization/change-audit.ts"
import { sizeProblem } from "#core/log/change-configs.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { missingRestrictions, restrictionsText } from "#core/model/restrictions.ts"
import { type NewTopicConfigs, newTopicConfigsOf, submitCreation } from "../topics/new-topic.ts"
import { topicChangeProblem } from "../topics/placement-check.ts"
import { type NameRefusal } from "../topics/name-guard.ts"
import { type CreateTopic } from "#core/log/features/topics/format.ts"

type RequestedTopic = RequestOf<typeof CreateTopics>["topics"][number]
type TopicResult = ResponseInput<typeof CreateTopics>["topics"][number]

const assignmentProblem = ({ assignments, numPartitions, replicationFactor }: RequestedTopic): Outcome | undefined => {
  if (replicationFactor !== -1) {
    return invalidRequest("A manual partition assignment was specified, but replication factor was not set to -1.")
  }
  if (numPartitions !== -1) {
    return invalidRequest("A manual partition assignment was specified, but numPartitions was not set to -1.")
  }
  const seen = new Set<number>()
  for (const { partitionIndex, brokerIds } of assignments) {
    const problem = seen.has(partitionIndex)
      ? `Found multiple manual partition assignments for partition ${partitionIndex}`
      : brokersProblem(brokerIds, assignments[0]!.brokerIds.length)
    if (problem !== undefined) return refusal(errorCodes.INVALID_REPLICA_ASSIGNMENT, problem)
    seen.add(partitionIndex)
  }
  return assignments.every((_, partition) => seen.has(partition))
    ? undefined
    : refusal(errorCodes.INVALID_REPLICA_ASSIGNMENT, "partitions should be a consecutive 0-based integer sequence")
}

const countProblem = ({ numPartitions, replicationFactor }: RequestedTopic): Outcome | undefined => {
  const wrongFactor = (rule: string) => refusal(errorCodes.INVALID_REPLICATION_FACTOR, `Replication factor ${rule}.`)
  if (replicationFactor === 0 || replicationFactor < -1)
    return wrongFactor("must be larger than 0, or -1 to use the default value")
  if (replicationFactor > limits.replicationFactorMax)
    return wrongFactor(`must not be above ${limits.replicationFactorMax}`)
  if (numPartitions === 0 || numPartitions < -1) {
    return refusal(errorCodes.INVALID_PARTITIONS, "Number of partitions was set to an invalid non-positive value.")
  }
  return undefined
}

const configProblem = (services: AgentServices, topic: RequestedTopic): Outcome | undefined => {
  const nulls = topic.configs.filter(({ value }) => value === null).map(({ name }) => name)
  const { kept, configs: requested } = configsOf(services, topic)
  const problem =
    nulls.length > 0
      ? `Null value not supported for topic configs: ${nulls.join(",")}`
      : (topicChangeProblem(services, { before: new Map(), after: requested }) ?? sizeProblem(requested))
  if (problem === undefined) return undefined
  const isInherited = missingRestrictions(kept, requested).size < kept.size
  const hint = `. The name keeps ${restrictionsText(kept)} from a deleted topic, unless the request sets another value`
  return refusal(errorCodes.INVALID_CONFIG, isInherited ? problem + hint : problem)
}

/** If a config is listed twice, the last value wins, as in Kafka. */
const configsOf = ({ log }: AgentServices, topic: RequestedTopic): NewTopicConfigs =>
  newTopicConfigsOf(log.state, topic.name, new Map(topic.configs.map(({ name, value }) => [name, value ?? ""])))

const nameProblem = (name: string, access: Access): Outcome | undefined => {
  if (name === CLUSTER_METADATA) {
    return invalidRequest(`Creation of internal topic ${name} is prohibited.`)
  }
  if (!access.authorize("Create", topicResource(name))) return DENIED
  const problem = topicNameProblem(name)
  return problem === undefined ? undefined : refusal(errorCodes.INVALID_TOPIC_EXCEPTION, problem)
}

/** Runs the checks that do not depend on existing topics. */
const contentProblem = (services: AgentServices, requested: RequestedTopic): Outcome | undefined =>
  configProblem(services, requested) ??
  (requested.assignments.length > 0 ? assignmentProblem(requested) : countProblem(requested))

const refused = (name: string, outcome: Outcome): TopicResult => ({
  name,
  topicId: UUID_ZERO,
  ...outcome,
  configs: []
})

const TOO_MANY_PARTITIONS = refusal(errorCodes.POLICY_VIOLATION, "Excessively large number of partitions per request.")
const FULL = refusal(errorCodes.POLICY_VIOLATION, NO_ROOM_FOR_TOPICS)
const DENIED = refusal(errorCodes.TOPIC_AUTHORIZATION_FAILED, "Authorization failed.")
const REPEATED = invalidRequest("Duplicate topic name.")
const UNSETTLED = refusal(errorCodes.REQUEST_TIMED_OUT, "the metadata database is not responding")

/** Returns an error if the name exists, or differs from an existing name only in '.' and '_'. */
const takenProblem = ({ log }: AgentServices, name: string): Outcome | undefined => {
  if (log.state.topicByName(name) !== undefined) {
    return refusal(errorCodes.TOPIC_ALREADY_EXISTS, `Topic '${name}' already exists.`)
  }
  const other = log.state.topicByCollisionKey(collisionKey(name))
  return other === undefined
    ? undefined
    : refusal(errorCodes.INVALID_TOPIC_EXCEPTION, `Topic '${name}' collides with existing topic: ${other.name}`)
}

/**
 * Builds the result for a created topic. Configs that the request set are returned exactly as the client wrote them.
 */
const created = (services: AgentServices, command: CreateTopic): TopicResult => ({
  name: command.name,
  topicId: command.topicId,
  ...DONE,
  numPartitions: command.partitions,
  replicationFactor: declaredReplicasOf(command.topicId)!,
  configs: describeTopicConfigs(new Map(command.configs), dynamicConfigsOf(services), null).map(
    ({ name, value, readOnly, configSource, isSensitive }) => ({
      name,
      value: command.configs.find(([own]) => own === name)?.[1] ?? value,
      readOnly,
      configSource,
      isSensitive
    })
  )
})

/** Hides the configs from a client that may create the topic but may not describe its configs. */
const shown = (response: TopicResult, access: Access): TopicResult =>
  response.errorCode !== errorCodes.NONE || access.allows("DescribeConfigs", topicResource(response.name))
    ? response
    : {
        ...response,
        numPartitions: -1,
        replicationFactor: -1,
        configs: [],
        topicConfigErrorCode: errorCodes.TOPIC_AUTHORIZATION_FAILED
      }

const partitionsOf = (services: AgentServices, { assignments, numPartitions }: RequestedTopic): number => {
  if (assignments.length > 0) return assignments.length
  return numPartitions === -1 ? currentSettingsOf(services).numPartitions : numPartitions
}

const create = Effect.fnUntraced(function* (
  services: AgentServices,
  requested: RequestedTopic,
  { validateOnly, context }: { readonly validateOnly: boolean; readonly context: RequestContext }
): Effect.fn.Return<TopicResult> {
  const { name, assignments, replicationFactor } = requested
  // Kafka checks first whether the name exists.
  const [taken, problem] = [takenProblem(services, name), contentProblem(services, requested)]
  if (problem !== undefined) return refused(name, taken ?? problem)
  const chosen = configsOf(services, requested)
  const replicas =
    assignments[0]?.brokerIds.length ??
    (replicationFactor === -1 ? defaultReplicationFactor(services, context.listener) : replicationFactor)
  const command: CreateTopic = {
    kind: "create-topic",
    topicId: topicIdOf(services.entropy.uuid(), replicas),
    name,
    partitions: partitionsOf(services, requested),
    configs: [...chosen.configs]
  }
  const { topicId, partitions, configs } = command
  const unavailable = taken ?? outcomeOf(yield* services.checkName(name, validateOnly ? "validation" : "explicit"))
  if (!validateOnly)
    yield* auditChange("audit.create_topic", context, { topic: name, partitions, configs: Object.fromEntries(configs) })
  if (unavailable !== undefined) return refused(name, unavailable)
  if (!isInternalTopic(name) && lacksRoomFor(services.log, sizeOfTopic(partitions, configs))) return refused(name, FULL)
  if (validateOnly) return { ...created(services, command), topicId: UUID_ZERO }
  const assignment = new Map(assignments.map(({ partitionIndex, brokerIds }) => [partitionIndex, brokerIds]))
  const declared = yield* declareReplicas(services, topicId, 0, assignment)
  return declared.errorCode === errorCodes.NONE ? yield* submit(services, command, chosen) : refused(name, declared)
})

/** A topic of the source counts as existing, so that applications which create their topics at every start continue. */
const outcomeOf = (found: NameRefusal | undefined): Outcome | undefined =>
  found &&
  refusal(found.owner === "source" ? errorCodes.TOPIC_ALREADY_EXISTS : errorCodes.REQUEST_TIMED_OUT, found.message)

const REGION_EVACUATED = refusal(
  errorCodes.INVALID_CONFIG,
  "meridian.placement names a region that has just been evacuated: choose another placement, or restore the region"
)

const submit = (services: AgentServices, command: CreateTopic, chosen: NewTopicConfigs): Effect.Effect<TopicResult> => {
  const { name } = command
  return Effect.match(submitCreation(services.log, command, chosen), {
    onFailure: (error) => refused(name, outcomeOfCommand(error, "the topic may or may not have been created")),
    onSuccess: (result) => {
      if (result === "created") return created(services, command)
      if (result === "full") return refused(name, FULL)
      if (result === "evacuated") return refused(name, REGION_EVACUATED)
      const existed = refusal(errorCodes.TOPIC_ALREADY_EXISTS, `Topic '${name}' existed.`)
      return refused(name, takenProblem(services, name) ?? existed)
    }
  })
}

export const createTopics = defineHandler(CreateTopics, PER_RESOURCE, (services) =>
  Effect.fnUntraced(function* ({ topics, validateOnly }, context, access) {
    // A stale log state could lack an ACL, or a mirror whose source owns one of the names.
    const unsettled = (yield* confirmState(services.log)) === "unconfirmed" ? UNSETTLED : undefined
    const partitions = topics.reduce((sum, requested) => sum + Math.max(0, partitionsOf(services, requested)), 0)
    const tooMany = partitions > agentLimits.partitionsPerRequestMax ? TOO_MANY_PARTITIONS : undefined
    const creations = [...Map.groupBy(topics, ({ name }) => name)].map(([name, same]) => {
      const problem = tooMany ?? (same.length > 1 ? REPEATED : (nameProblem(name, access) ?? unsettled))
      return problem === undefined
        ? Effect.map(create(services, same[0]!, { validateOnly, context }), (response) => shown(response, access))
        : Effect.succeed(refused(name, problem))
    })
    return { topics: yield* changeItems(creations) }
  })
)
