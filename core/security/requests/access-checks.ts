/**
 * Authorization checks that several handlers share.
 *
 * A handler never denies a request based only on this agent's log state, which may be stale. Another agent may have
 * just granted the permission, and clients treat a denial as final, so the handler waits for a log barrier first. A
 * request for a missing topic waits for the same barrier, so the response time does not reveal whether a topic is
 * denied or missing.
 */
import { Effect } from "effect"
import { type Access, FULL_ACCESS } from "#core/security/authorization/access.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { errorCodes, type Outcome, refusal } from "#core/protocol/error-codes.ts"
import { CLUSTER, groupResource, type Operation, type Resource, topicResource } from "#core/security/rules/acl.ts"
import { type OperationSet } from "#core/security/rules/operation-set.ts"
import { type Certainty, confirmIfMissing, confirmState, type TopicReference } from "#core/server/topic-lookup.ts"
import { RESOURCE_TYPES } from "#core/protocol/api/32-describe-configs.ts"

type Log = CommitLog["Service"]

export const TOPIC_DENIED = refusal(errorCodes.TOPIC_AUTHORIZATION_FAILED, "Topic authorization failed.")
export const GROUP_DENIED = refusal(errorCodes.GROUP_AUTHORIZATION_FAILED, "Group authorization failed.")
export const TRANSACTIONAL_ID_DENIED = refusal(
  errorCodes.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
  "Transactional Id authorization failed."
)
export const CLUSTER_DENIED = refusal(errorCodes.CLUSTER_AUTHORIZATION_FAILED, "Cluster authorization failed.")

/** Waits for a log barrier, unless the operation is already allowed on all resources. */
export const confirmIfDenied = (
  log: Log,
  access: Access,
  operation: Operation,
  resources: ReadonlyArray<Resource>
): Effect.Effect<unknown> =>
  resources.every((resource) => access.allows(operation, resource)) ? Effect.void : confirmState(log)

/** Waits for a log barrier, unless all the topics already exist and the operation is allowed on them. */
export const confirmIfMissingOrDenied = (
  log: Log,
  access: Access,
  operation: Operation,
  references: ReadonlyArray<TopicReference & { readonly partitions?: ReadonlyArray<number> }>
): Effect.Effect<Certainty> =>
  access.isEnforced && !references.every((reference) => allowsTopic(log.state, access, operation, reference))
    ? confirmState(log)
    : confirmIfMissing(log, references)

/**
 * Authorizes an operation on a topic. A topic name is checked whether or not the topic exists. An unknown topic id has
 * no name to check, so it is allowed. The caller must then return UNKNOWN_TOPIC_ID based on the same log state.
 */
export const authorizeTopic = (
  state: LogState,
  access: Access,
  operation: Operation,
  reference: TopicReference
): boolean => {
  const name = access === FULL_ACCESS ? null : nameOf(state, reference)
  return name === null || access.authorize(operation, topicResource(name))
}

/** Works like `authorizeTopic`, but does not audit a denial. */
export const allowsTopic = (
  state: LogState,
  access: Access,
  operation: Operation,
  reference: TopicReference
): boolean => {
  const name = access.isEnforced ? nameOf(state, reference) : null
  return name === null || access.allows(operation, topicResource(name))
}

/** Splits the items of a request into allowed and denied ones. */
export const authorizeEach = <Item>(
  { log }: { readonly log: Log },
  access: Access,
  operation: Operation,
  items: ReadonlyArray<Item>,
  resourceOf: (item: Item) => Resource
): Effect.Effect<{ readonly allowed: ReadonlyArray<Item>; readonly denied: ReadonlyArray<Item> }> =>
  Effect.map(confirmIfDenied(log, access, operation, items.map(resourceOf)), () => {
    const { allowed = [], denied = [] } = Object.groupBy(items, (item) =>
      access.authorize(operation, resourceOf(item)) ? "allowed" : "denied"
    )
    return { allowed, denied }
  })

/**
 * Returns the denial, or undefined if the operation is allowed or the resource type is unknown. Configs of anything
 * other than topics and groups need permission on the cluster.
 */
export const configDenial = (
  access: Access,
  operation: "DescribeConfigs" | "AlterConfigs",
  { resourceType, resourceName }: { readonly resourceType: number; readonly resourceName: string }
): Outcome | undefined => {
  if (resourceType === RESOURCE_TYPES.topic)
    return access.authorize(operation, topicResource(resourceName)) ? undefined : TOPIC_DENIED
  if (resourceType === RESOURCE_TYPES.group)
    return access.authorize(operation, groupResource(resourceName)) ? undefined : GROUP_DENIED
  const isKnown = Object.values<number>(RESOURCE_TYPES).includes(resourceType)
  return !isKnown || access.authorize(operation, CLUSTER) ? undefined : CLUSTER_DENIED
}

/** Returns the client's authorized operations on the cluster, or none if it may not describe the cluster. */
export const clusterOperationsOf = (access: Access): OperationSet =>
  access.allows("Describe", CLUSTER) ? access.operationsOn(CLUSTER) : 0

/** Resolves the topic name. As in `findTopic`, an id takes precedence over a name. */
const nameOf = (state: LogState, { name, topicId }: TopicReference): string | null =>
  topicId === UUID_ZERO ? name : (state.topicById(topicId)?.name ?? null)
