/**
 * The type of request handlers, and their access rules. handlers/ has one file for each API key. Handlers are stateless
 * and never fail: they report an error as an error code in the response, or close the connection if Kafka would.
 * Their responses omit `throttleTimeMs`, which the dispatcher sets.
 */
import { Effect } from "effect"
import { type Api, type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { type Reply, type RequestContext } from "#core/server/reply.ts"
import { confirmState } from "#core/server/topic-lookup.ts"
import { type Access, FULL_ACCESS } from "#core/security/authorization/access.ts"
import { type AgentGroup } from "#core/model/agent-group.ts"
import { errorCodes, type Outcome, refusal } from "#core/protocol/error-codes.ts"
import { CLUSTER, type Operation, type Resource } from "#core/security/rules/acl.ts"
import { ReadOnlyAccess, withReadOnlyCause } from "../security/requests/read-only.ts"
import { type makeServices } from "./services.ts"
import { type GroupApi } from "#core/groups/coordinator/group-api.ts"

/** Every client may use the API. */
export const OPEN = "open"

/** The handler checks its `Access` for each resource that it reads, changes or returns. */
export const PER_RESOURCE = "per resource"

/** The handler runs only for clients that have this permission. It may check further resources itself. */
export interface RequiredPermission<A extends Api> {
  readonly of: (request: RequestOf<A>) => readonly [Operation, Resource]
  readonly denied: (request: RequestOf<A>, context: RequestContext) => ResponseInput<A>
}

/** Every handler declares one. docs/reference/permissions.md#what-each-api-needs lists them. */
export type AccessRule<A extends Api> = typeof OPEN | typeof PER_RESOURCE | RequiredPermission<A>

export const onCluster = <A extends Api>(
  operation: Operation,
  buildDenial: (denial: Outcome, request: RequestOf<A>, apiVersion: number) => ResponseInput<A>
): RequiredPermission<A> => ({
  of: () => [operation, CLUSTER],
  denied: (request, { principal, apiVersion }) => buildDenial(clusterDenial(principal, operation), request, apiVersion)
})

export const clusterDenial = (principal: string, operation: Operation): Outcome =>
  refusal(errorCodes.CLUSTER_AUTHORIZATION_FAILED, `${principal} needs the operation ${operation} on the cluster`)

export type AgentServices = Readonly<Effect.Success<ReturnType<typeof makeServices>>>

export interface Handler<A extends Api> {
  readonly api: A
  readonly rule: AccessRule<A>
  /** Set if the group coordinator serves the API. */
  readonly groupApi?: GroupApi<A>
  readonly make: (
    services: AgentServices
  ) => (request: RequestOf<A>, context: RequestContext) => Effect.Effect<Reply<ResponseInput<A>>>
}

export type Handle<A extends Api> = (
  request: RequestOf<A>,
  context: RequestContext,
  access: Access
) => Effect.Effect<Reply<ResponseInput<A>>>

export const defineHandler = <const A extends Api>(
  api: A,
  rule: AccessRule<NoInfer<A>>,
  make: (services: AgentServices) => Handle<A>
): Handler<A> => ({
  api,
  rule,
  make: (services) => {
    const { authorizer, agentGroup } = services
    const handle = make(services)
    const guarded = typeof rule === "string" ? handle : requiring(services, rule, handle)
    const served = agentGroup?.isReadOnly === true ? refusingChanges(services, api, agentGroup, guarded) : guarded
    return (request, context) => served(request, context, authorizer?.accessOf(context, api.name) ?? FULL_ACCESS)
  }
})

/** Wraps a handler of a read-only agent (see read-only.ts). */
const refusingChanges =
  <A extends Api>({ refusals }: AgentServices, api: A, { name }: AgentGroup, handle: Handle<A>): Handle<A> =>
  (request, context, granted) => {
    const access = new ReadOnlyAccess(granted)
    return Effect.flatMap(handle(request, context, access), (reply) =>
      access.hasRefused
        ? Effect.as(refusals.changeOnReadOnlyAgent(context, api.name), withReadOnlyCause(reply, name))
        : Effect.succeed(reply)
    )
  }

/** Wraps a handler in a permission check. A denial is confirmed with a log barrier (see access-checks.ts). */
const requiring =
  <A extends Api>({ log }: AgentServices, permission: RequiredPermission<A>, handle: Handle<A>): Handle<A> =>
  (request, context, access) => {
    const [operation, resource] = permission.of(request)
    const decide = (): ReturnType<Handle<A>> =>
      access.authorize(operation, resource)
        ? handle(request, context, access)
        : Effect.succeed(permission.denied(request, context))
    return access.allows(operation, resource) ? decide() : Effect.flatMap(confirmState(log), decide)
  }
