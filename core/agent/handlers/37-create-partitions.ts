/**
 * CreatePartitions (key 37), v0-3 (KIP-195).
 *
 * `count` is the new total and must be larger than the old one. Assignments are validated, and stored only so that they
 * can be reported (declare-replicas.ts). Errors are per topic. A topic that is listed twice gets a single
 * INVALID_REQUEST.
 */
import { Effect } from "effect"
import { changeItems, lacksRoomFor } from "#core/log/commit-log.ts"
import { NO_ROOM_FOR_TOPICS } from "#core/log/state/state-size.ts"
import { type TopicState } from "#core/log/state/log-state.ts"
import { submitWhile } from "#core/log/submit-while.ts"
import { CreatePartitions } from "#core/protocol/api/37-create-partitions.ts"
import { type RequestOf } from "#core/protocol/schema.ts"
import { limits } from "#core/model/limits.ts"
import { declaredReplicasOf } from "#core/model/topic-id.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { declareReplicas } from "../topics/declare-replicas.ts"
import { isOwnedHere } from "../topics/mirrored-topics.ts"
import { brokersProblem } from "../topics/replicas.ts"
import { type AgentServices, defineHandler, PER_RESOURCE } from "../handler.ts"
import { isInBothClusters, mirrorProblem } from "#core/log/features/ownership/topic-ownership.ts"
import { DONE, errorCodes, type Outcome, refusal, invalidRequest } from "#core/protocol/error-codes.ts"
import { outcomeOfCommand } from "#core/log/kafka-error.ts"
import { type Certainty, confirmState, errorOfMissing, referenceTo } from "#core/server/topic-lookup.ts"
import { type Access } from "#core/security/authorization/access.ts"
import { topicResource } from "#core/security/rules/acl.ts"
import { type Actor, auditChange } from "#core/security/authorization/change-audit.ts"
import { TOPIC_DENIED } from "#core/security/requests/access-checks.ts"

type RequestedTopic = RequestOf<typeof CreatePartitions>["topics"][number]

const notMore = (name: string, current: number, count: number): Outcome =>
  refusal(
    errorCodes.INVALID_PARTITIONS,
    current === count
      ? `Topic already has ${current} partition(s).`
      : `The topic ${name} currently has ${current} partition(s); ${count} would not be an increase.`
  )

const assignmentProblem = ({ assignments }: RequestedTopic, added: number, topicId: Uuid): string | undefined => {
  if (assignments === null) return undefined
  if (assignments.length !== added) {
    return `Attempted to add ${added} additional partition(s), but only ${assignments.length} assignment(s) were specified.`
  }
  const replicas = declaredReplicasOf(topicId)
  return assignments
    .map(({ brokerIds }) => brokersProblem(brokerIds, replicas))
    .find((problem) => problem !== undefined)
}

const grow = (
  services: AgentServices,
  access: Access,
  requested: RequestedTopic,
  options: { readonly validateOnly: boolean; readonly certainty: Certainty; readonly actor: Actor }
): Effect.Effect<Outcome> => {
  const { name, count } = requested
  const refuse = (errorCode: number, text: string) => Effect.succeed(refusal(errorCode, text))
  if (!access.authorize("Alter", topicResource(name))) return Effect.succeed({ ...TOPIC_DENIED, errorMessage: null })
  const topic = services.log.state.topicByName(name)
  if (topic === undefined) return Effect.succeed(missing(name, options.certainty))
  const mirrored = mirrorProblem(topic)
  if (mirrored !== undefined) return refuse(errorCodes.POLICY_VIOLATION, mirrored)
  const current = topic.partitions.length
  if (count <= current) return Effect.succeed(notMore(name, current, count))
  const { partitionsPerTopicMax: max } = limits
  if (count > max) return refuse(errorCodes.INVALID_PARTITIONS, `at most ${max} partitions are allowed, not ${count}`)
  const malformed = assignmentProblem(requested, count - current, topic.topicId)
  if (malformed !== undefined) return refuse(errorCodes.INVALID_REPLICA_ASSIGNMENT, malformed)
  if (lacksRoomFor(services.log, { partitions: count - current })) return Effect.succeed(FULL)
  if (options.validateOnly) return Effect.succeed(DONE)
  const audit = auditChange("audit.create_partitions", options.actor, { topic: name, partitions: count })
  const assignment = new Map(requested.assignments?.map(({ brokerIds }, index) => [current + index, brokerIds]))
  return Effect.flatMap(
    Effect.andThen(audit, declareReplicas(services, topic.topicId, current, assignment)),
    (outcome) => (outcome.errorCode === errorCodes.NONE ? submit(services, topic, count) : Effect.succeed(outcome))
  )
}

const FULL = refusal(errorCodes.POLICY_VIOLATION, NO_ROOM_FOR_TOPICS)

const submit = ({ log }: AgentServices, topic: TopicState, count: number): Effect.Effect<Outcome> => {
  const { name, topicId } = topic
  const command = { kind: "create-partitions", topicId, partitions: count, mayBeDone: false } as const
  // A rollback may overtake the command, and the source would then never get the new partitions.
  const submitted = isInBothClusters(log.state, topic)
    ? submitWhile(log, isOwnedHere(topicId), command)
    : log.submit(command)
  return Effect.match(submitted, {
    onFailure: (error) => outcomeOfCommand(error, "the partitions may or may not have been created"),
    onSuccess: (decided) => {
      if (decided === undefined) return afterRollback(log.state.topicById(topicId) ?? topic, count)
      if (decided.result === "created") return DONE
      if (decided.result === "full") return FULL
      return decided.result === "not-more" ? notMore(name, decided.partitions, count) : missing(name, "confirmed")
    }
  })
}

/** An earlier delivery of the command may have added the partitions before the rollback. */
const afterRollback = (topic: TopicState, count: number): Outcome =>
  topic.partitions.length >= count
    ? DONE
    : refusal(errorCodes.POLICY_VIOLATION, mirrorProblem(topic) ?? "the topic was rolled back meanwhile")

const missing = (name: string, certainty: Certainty): Outcome => ({
  errorCode: errorOfMissing(referenceTo(name), certainty),
  errorMessage: null
})

export const createPartitions = defineHandler(CreatePartitions, PER_RESOURCE, (services) =>
  Effect.fnUntraced(function* (request, actor, access) {
    // The barrier is needed even if all topics are known, because another agent may have changed the topics.
    const certainty = yield* confirmState(services.log)
    const options = { validateOnly: request.validateOnly, certainty, actor }
    const changes = [...Map.groupBy(request.topics, ({ name }) => name)].map(([name, same]) => {
      if (same.length > 1) return Effect.succeed({ name, ...invalidRequest("Duplicate topic name.") })
      return Effect.map(grow(services, access, same[0]!, options), (outcome) => ({ name, ...outcome }))
    })
    return { results: yield* changeItems(changes) }
  })
)
