/**
 * FindCoordinator (key 10), v0-6.
 *
 * The sequencer coordinates all groups. If this listener's clients cannot reach the sequencer, the response returns
 * another agent instead, the same one for all groups. Every agent proxies group requests to the coordinator.
 *
 * The first request for a group creates `__consumer_offsets`, because tools look for that topic. It holds no records,
 * since committed offsets are in the log.
 *
 * v4+ requests many keys at once. v5 adds nothing on the wire. v6 adds the key type 2, with which Kafka's brokers find
 * the state of share partitions. It gets INVALID_REQUEST. Share consumers use the key type of groups.
 *
 * Any agent can serve a transactional id, so the ids are spread over the agents that serve this listener's clients.
 */
import { Effect } from "effect"
import { DONE, type Outcome, invalidRequest } from "#core/protocol/error-codes.ts"
import { type Access } from "#core/security/authorization/access.ts"
import { type Broker } from "#core/ports/cluster-view.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { FindCoordinator } from "#core/protocol/api/10-find-coordinator.ts"
import { transactionalIdProblem, transactionBrokerOf } from "../transactions/transaction-handler.ts"
import { expectMissingOffsets } from "../transactions/stalled-offsets.ts"
import { groupBrokerOf } from "../groups/group-handler.ts"
import { type AgentServices, defineHandler, PER_RESOURCE } from "../handler.ts"
import { CONSUMER_OFFSETS } from "#core/model/internal-topics.ts"
import { agentLimits } from "../limits.ts"
import { topicIdOf } from "#core/model/topic-id.ts"
import { defaultReplicationFactor } from "../topics/replicas.ts"
import { groupResource, transactionalIdResource } from "#core/security/rules/acl.ts"
import { authorizeEach, GROUP_DENIED, TRANSACTIONAL_ID_DENIED } from "#core/security/requests/access-checks.ts"

const KEY_TYPE_GROUP = 0
const KEY_TYPE_TRANSACTION = 1

const NO_BROKER = { nodeId: -1, host: "", port: -1 }

type Coordinator = typeof NO_BROKER & Outcome & { readonly key: string }

export const findCoordinator = defineHandler(FindCoordinator, PER_RESOURCE, (services) =>
  Effect.fnUntraced(function* (request, context, access) {
    const { keyType } = request
    const keys = context.apiVersion >= 4 ? request.coordinatorKeys : [request.key]
    const unknownType = `key type ${keyType} is not known: use 0 (group) or 1 (transaction)`
    const find = keyType === KEY_TYPE_GROUP ? findForGroups : findForTransactions
    const coordinators =
      keyType === KEY_TYPE_GROUP || keyType === KEY_TYPE_TRANSACTION
        ? yield* find(services, keys, context, access)
        : keys.map((key) => refused(key, invalidRequest(unknownType)))
    return context.apiVersion >= 4 ? { coordinators } : coordinators[0]!
  })
)

const findForGroups = Effect.fnUntraced(function* (
  services: AgentServices,
  keys: ReadonlyArray<string>,
  { apiVersion, listener }: RequestContext,
  access: Access
): Effect.fn.Return<ReadonlyArray<Coordinator>> {
  const allowed = new Set((yield* authorizeEach(services, access, "Describe", keys, groupResource)).allowed)
  if (allowed.size > 0) yield* ensureOffsetsTopic(services, listener)
  return keys.map((key) =>
    allowed.has(key) ? found(key, groupBrokerOf(services, listener)) : denied(key, GROUP_DENIED, apiVersion)
  )
})

const findForTransactions = Effect.fnUntraced(function* (
  services: AgentServices,
  keys: ReadonlyArray<string>,
  context: RequestContext,
  access: Access
): Effect.fn.Return<ReadonlyArray<Coordinator>> {
  const { allowed } = yield* authorizeEach(services, access, "Describe", keys, transactionalIdResource)
  if (allowed.length > 0) expectMissingOffsets(services.log.state, context, allowed[0]!)
  const isAllowed = new Set(allowed)
  const invalid = allowed.find((key) => keyProblem(key) !== undefined)
  if (invalid !== undefined) yield* services.refusals.invalidTransactionalId(context, invalid, keyProblem(invalid)!)
  return keys.map((key) => {
    if (!isAllowed.has(key)) return denied(key, TRANSACTIONAL_ID_DENIED, context.apiVersion)
    const problem = keyProblem(key)
    if (problem !== undefined) return refused(key, invalidRequest(problem))
    return found(key, transactionBrokerOf(services, context.listener, key))
  })
})

/** As in Kafka, the empty id has a coordinator, which then rejects it. */
const keyProblem = (key: string): string | undefined => (key === "" ? undefined : transactionalIdProblem(key))

const found = (key: string, { nodeId, host, port }: Broker): Coordinator => ({ key, nodeId, host, port, ...DONE })

const refused = (key: string, outcome: Outcome): Coordinator => ({ key, ...NO_BROKER, ...outcome })

const denied = (key: string, denial: Outcome, apiVersion: number): Coordinator =>
  refused(key, apiVersion >= 4 ? { ...denial, errorMessage: "" } : denial)

/** The configs that Kafka gives this topic. */
const OFFSETS_TOPIC_CONFIGS = [
  ["cleanup.policy", "compact"],
  ["compression.type", "producer"],
  ["segment.bytes", "104857600"]
] as const

/**
 * Creates `__consumer_offsets` if it is missing. Groups do not depend on the topic, so failures are ignored.
 */
const ensureOffsetsTopic = (services: AgentServices, listener: string): Effect.Effect<void> => {
  const { log, entropy, settings } = services
  const { state } = log
  if (state.topicByName(CONSUMER_OFFSETS) !== undefined) return Effect.void
  const command = {
    kind: "create-topic" as const,
    topicId: topicIdOf(entropy.uuid(), defaultReplicationFactor(services, listener)),
    name: CONSUMER_OFFSETS,
    partitions: settings.offsetsTopicPartitions,
    configs: OFFSETS_TOPIC_CONFIGS
  }
  return log.submit(command).pipe(Effect.timeoutOption(agentLimits.offsetsTopicWaitMs), Effect.ignore)
}
