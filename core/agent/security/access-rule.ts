/** The access rule of an API. Every handler declares one (handler.ts), and docs/reference/permissions.md#what-each-api-needs lists them. */
import { errorCodes, type Outcome, refusal } from "#core/protocol/error-codes.ts"
import { type Api, type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { CLUSTER, type Operation, type Resource } from "#core/security/acl.ts"
import { type RequestContext } from "#core/server/reply.ts"

/** Every client may use the API. */
export const OPEN = "open"

/** The handler checks its `Access` for each resource that it reads, changes or returns. */
export const PER_RESOURCE = "per resource"

/** The handler runs only for clients that have this permission. It may check further resources itself. */
export interface RequiredPermission<A extends Api> {
  readonly of: (request: RequestOf<A>) => readonly [Operation, Resource]
  readonly denied: (request: RequestOf<A>, context: RequestContext) => ResponseInput<A>
}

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
