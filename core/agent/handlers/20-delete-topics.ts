/**
 * DeleteTopics (key 20), v0-6.
 *
 * Deletes topics by name, or from v6 on also by id. A topic that is listed more than once, in either form, is not
 * deleted and gets a single INVALID_REQUEST. The id of a deleted topic is never reused. Garbage collection deletes its
 * segments later. The handler confirms with a log barrier before it reports that a topic does not exist.
 */
import { Effect } from "effect"
import { allowsTopicDeletion } from "#core/config/client-limits.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { changeItems } from "#core/log/commit-log.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { type ResponseInput } from "#core/protocol/schema.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { type TopicState } from "#core/log/state/log-state.ts"
import { type AgentServices, defineHandler, PER_RESOURCE } from "../handler.ts"
import { inSnapshotText } from "../topics/snapshot-holds.ts"
import { fedBackProblem } from "../topics/mirrored-topics.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { outcomeOfCommand } from "#core/log/kafka-error.ts"
import {
  type Certainty,
  confirmState,
  errorOfMissing,
  findTopic,
  referenceTo,
  type TopicReference
} from "#core/server/topic-lookup.ts"
import { type Access } from "#core/security/authorization/access.ts"
import { CLUSTER, topicResource } from "#core/security/rules/acl.ts"
import { type Actor, auditChange } from "#core/security/authorization/change-audit.ts"
import { mirrorProblem, unconfirmedProblem } from "#core/log/features/ownership/topic-ownership.ts"
import { TOPIC_DENIED } from "#core/security/requests/access-checks.ts"

type TopicResult = ResponseInput<typeof DeleteTopics>["responses"][number]

const NAMES_FULL =
  "the cluster cannot keep the pin or the inline opt-out of another deleted topic: release names that no producer uses with `meridian topic release`"

const topicResult = (
  { name, topicId }: TopicReference,
  errorCode: number,
  errorMessage: string | null = null
): TopicResult => ({ name, topicId, errorCode, errorMessage })

/** One requested deletion. `topic` is undefined if the topic is unknown. */
interface RequestedDeletion {
  readonly reference: TopicReference
  readonly topic: TopicState | undefined
  readonly denial: TopicResult | undefined
  /** The error message if the topic is listed more than once. */
  readonly repeated: string | undefined
}

/** Merges references to the same topic, whether they use its name or its id. */
const distinct = (
  services: AgentServices,
  access: Access,
  references: ReadonlyArray<TopicReference>
): ReadonlyArray<RequestedDeletion> => {
  const seen = new Map<string, RequestedDeletion>()
  for (const reference of references) {
    const topic = isMalformed(reference) ? undefined : findTopic(services.log.state, reference)
    const denial = isMalformed(reference) ? undefined : denialOf(access, reference, topic)
    // A denied client must not learn that a name and an id refer to the same topic.
    const key = (denial === undefined ? topic?.topicId : undefined) ?? `${reference.topicId} ${reference.name}`
    const known = seen.get(key)
    const repeated = known && repeatedText(known.reference, reference)
    seen.set(key, { reference: known ? merged(known.reference, reference) : reference, topic, denial, repeated })
  }
  return [...seen.values()]
}

/**
 * Returns the denial, if any. Only a client that may describe a topic learns that the topic does not exist, or which
 * name belongs to its id.
 */
const denialOf = (
  access: Access,
  reference: TopicReference,
  topic: TopicState | undefined
): TopicResult | undefined => {
  const name = topic?.name ?? reference.name
  if (name === null || access.holds("Delete", CLUSTER)) return undefined
  const resource = topicResource(name)
  const mayDelete = topic === undefined || access.authorize("Delete", resource)
  if (mayDelete && (reference.name === null || access.authorize("Describe", resource))) return undefined
  return { ...reference, name: access.allows("Describe", resource) ? name : reference.name, ...TOPIC_DENIED }
}

const merged = (a: TopicReference, b: TopicReference): TopicReference => ({
  name: a.name ?? b.name,
  topicId: a.topicId === UUID_ZERO ? b.topicId : a.topicId
})

const repeatedText = (a: TopicReference, b: TopicReference): string => {
  if (a.name !== null && b.name !== null) return "Duplicate topic name."
  return a.name === null && b.name === null
    ? "Duplicate topic id."
    : "The provided topic name maps to an ID that was already supplied."
}

const isMalformed = ({ name, topicId }: TopicReference): boolean => (name !== null) === (topicId !== UUID_ZERO)

const malformedText = ({ name }: TopicReference): string =>
  name === null ? "Neither topic name nor id were specified." : "You may not specify both topic name and topic id."

const remove = (
  services: AgentServices,
  { reference, topic, denial, repeated }: RequestedDeletion,
  certainty: Certainty,
  actor: Actor
): Effect.Effect<TopicResult> => {
  const problem = repeated ?? (isMalformed(reference) ? malformedText(reference) : undefined)
  if (problem !== undefined) return Effect.succeed(topicResult(reference, errorCodes.INVALID_REQUEST, problem))
  if (denial !== undefined) return Effect.succeed(denial)
  if (topic === undefined) return Effect.succeed(missing(reference, certainty))
  const { topicId, name } = topic
  const mirrored = mirrorProblem(topic) ?? unconfirmedProblem(topic) ?? fedBackProblem(services.log.state, topic)
  if (mirrored !== undefined) return Effect.succeed(topicResult(reference, errorCodes.POLICY_VIOLATION, mirrored))
  const audit = auditChange("audit.delete_topic", actor, { topic: name, topicId })
  return Effect.match(Effect.andThen(audit, services.log.submit({ kind: "delete-topic", topicId, mayBeDone: false })), {
    onFailure: (error) => ({ ...reference, ...outcomeOfCommand(error, "the topic may or may not have been deleted") }),
    onSuccess: ({ result }) => {
      if (result === "unknown") return missing(reference, "confirmed")
      if (result === "deleted") return topicResult({ name, topicId }, errorCodes.NONE)
      const why = result === "full" ? NAMES_FULL : inSnapshotText(services.log.state, topic)
      return topicResult(reference, errorCodes.POLICY_VIOLATION, why)
    }
  })
}

const missing = (reference: TopicReference, certainty: Certainty): TopicResult => {
  const what = reference.topicId === UUID_ZERO ? "topic-partition" : "topic ID"
  return topicResult(reference, errorOfMissing(reference, certainty), `This server does not host this ${what}.`)
}

export const deleteTopics = defineHandler(DeleteTopics, PER_RESOURCE, (services) =>
  Effect.fnUntraced(function* (request, context, access) {
    const references: ReadonlyArray<TopicReference> =
      context.apiVersion >= 6 ? request.topics : request.topicNames.map(referenceTo)
    // The barrier is needed even if all topics are known, because a name may now belong to a different topic.
    const certainty = yield* confirmState(services.log)
    if (!allowsTopicDeletion(services.log.state.configsOf(ALL_BROKERS))) {
      const errorCode = context.apiVersion < 3 ? errorCodes.INVALID_REQUEST : errorCodes.TOPIC_DELETION_DISABLED
      return { responses: references.map((each) => topicResult(each, errorCode, "delete.topic.enable is false")) }
    }
    const deletions = distinct(services, access, references).map((each) => remove(services, each, certainty, context))
    return { responses: yield* changeItems(deletions) }
  })
)
