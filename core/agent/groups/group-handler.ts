/**
 * Builds handlers for the APIs that the group coordinator serves. A handler runs the request locally if this agent is
 * the coordinator, and proxies it otherwise. The agent that the client is connected to checks permissions first.
 */
import { Effect } from "effect"
import { type GroupApi, type GroupClient } from "#core/groups/coordinator/group-api.ts"
import { type Api, type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import {
  type AgentServices,
  defineHandler,
  type Handler,
  PER_RESOURCE,
  type RequiredPermission,
  type AccessRule,
  type Handle
} from "../handler.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { errorCodes, type Outcome } from "#core/protocol/error-codes.ts"
import { type Broker } from "#core/ports/cluster-view.ts"
import { type Operation, groupResource, topicResource } from "#core/security/rules/acl.ts"
import { type Access } from "#core/security/authorization/access.ts"
import { hostOfPeer } from "#core/model/host.ts"
import { authorizeEach } from "#core/security/requests/access-checks.ts"

export const submitToCoordinator = <A extends Api>(
  { coordinator }: AgentServices,
  groupApi: GroupApi<A>,
  request: RequestOf<A>,
  context: RequestContext
): Effect.Effect<ResponseInput<A>> => coordinator.submit(groupApi, request, clientOf(context), context.park)

/** Builds the access rule for an API whose requests refer to one group. */
export const onGroup = <A extends Api>(operation: Operation, { refusalOf }: GroupApi<A>): RequiredPermission<A> => ({
  of: (request) => [operation, groupResource((request as unknown as { readonly groupId: string }).groupId)],
  denied: (request, { apiVersion }) => refusalOf(request, apiVersion)(errorCodes.GROUP_AUTHORIZATION_FAILED)
})

/** Works like `defineHandler`. By default, the handler only submits the request to the coordinator. */
export const groupHandler = <const A extends Api>(
  groupApi: GroupApi<A>,
  rule: AccessRule<NoInfer<A>>,
  make: (services: AgentServices) => Handle<A> = (services) => (request, context) =>
    submitToCoordinator(services, groupApi, request, context)
): Handler<A> => ({ ...defineHandler(groupApi.api, rule, make), groupApi })

/** Returns whether a heartbeat subscribes to a topic that its client may not describe. */
export const subscribesToDenied = (
  services: AgentServices,
  access: Access,
  topicNames: ReadonlyArray<string> | null
): Effect.Effect<boolean> =>
  Effect.map(
    authorizeEach(services, access, "Describe", topicNames ?? [], topicResource),
    ({ denied }) => denied.length > 0
  )

/**
 * Whether this listener's clients should send their group requests to another agent, because this one is fenced or
 * leaving.
 */
export const isGroupElsewhere = (services: AgentServices, listener: string): boolean => {
  const { cluster } = services
  return !cluster.isAdvertised(listener) && groupBrokerOf(services, listener).agentId !== cluster.selfNodeId
}

interface DescribedGroup {
  readonly groupId: string
  readonly errorCode: number
}

interface Description<A extends Api, Group> {
  readonly namesOf: (request: RequestOf<A>) => ReadonlyArray<string>
  readonly withNames: (request: RequestOf<A>, names: ReadonlyArray<string>) => RequestOf<A>
  readonly refused: (groupId: string, errorCode: number) => Group
  /** Returns the part of a group's description that the client may see. */
  readonly shown: (group: Group, request: RequestOf<A>, access: Access) => Group
}

/**
 * Builds a handler that describes many groups. If the response is too large to proxy between agents, the handler
 * requests it in parts.
 */
export const describingHandler = <const A extends Api, Group extends DescribedGroup>(
  groupApi: GroupApi<A>,
  { namesOf, withNames, refused, shown }: Description<A, Group>
): Handler<A> =>
  groupHandler(groupApi, PER_RESOURCE, (services) =>
    Effect.fnUntraced(function* (request, context, access) {
      const client = clientOf(context)
      const requested = [...new Set(namesOf(request))]
      const { allowed, denied } = yield* authorizeEach(services, access, "Describe", requested, groupResource)
      const left = [allowed]
      const described = denied.map((groupId) => refused(groupId, errorCodes.GROUP_AUTHORIZATION_FAILED))
      let isParked = false
      const park = (): void => {
        if (!isParked) context.park()
        isParked = true
      }
      while (true) {
        const names = left.pop()!
        const response = yield* services.coordinator.submit(groupApi, withNames(request, names), client, park)
        const { groups } = response as unknown as { readonly groups: ReadonlyArray<Group> }
        const half = Math.ceil(names.length / 2)
        if (names.length > 1 && groups[0]?.errorCode === errorCodes.MESSAGE_TOO_LARGE) {
          left.push(names.slice(half), names.slice(0, half))
          continue
        }
        for (const group of groups)
          described.push(group.errorCode === errorCodes.NONE ? shown(group, request, access) : group)
        if (left.length === 0) return { ...response, groups: described } as typeof response
      }
    })
  )

/** Returns the result for a consumer group or a share group that cannot be described. */
export const undescribed = (groupId: string, outcome: Outcome) => ({
  ...outcome,
  groupId,
  groupState: "",
  groupEpoch: 0,
  assignmentEpoch: 0,
  assignorName: "",
  members: []
})

/**
 * Sets the client's authorized operations in a group's description. The coordinator reports every operation as
 * authorized, which is correct only if ACLs are not enforced.
 */
export const withOperations = <Group extends DescribedGroup>(
  group: Group,
  request: { readonly includeAuthorizedOperations: boolean },
  access: Access
): Group =>
  request.includeAuthorizedOperations
    ? { ...group, authorizedOperations: access.operationsOn(groupResource(group.groupId)) }
    : group

export const clientOf = ({ apiVersion, clientId, peer, principal, seenSeq }: RequestContext): GroupClient => ({
  seenSeq,
  principal,
  apiVersion,
  clientId: clientId ?? "",
  clientHost: `/${hostOfPeer(peer)}`
})

/**
 * Returns the broker that FindCoordinator reports to a listener's clients. This is the coordinator if the clients can
 * reach it. Otherwise one reachable agent is chosen for all clients of the listener, and it proxies their requests to
 * the coordinator.
 */
export const groupBrokerOf = ({ coordinator, cluster }: AgentServices, listener: string): Broker => {
  const nodeId = coordinator.nodeId()
  const broker = cluster.leaders(listener).find(({ agentId }) => agentId === nodeId)
  return broker ?? cluster.leaderOf(listener, "groups", 0)
}
