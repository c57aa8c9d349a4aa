/**
 * The permissions of the client that sent one request. Handlers check this object for each resource, and know nothing
 * about ACLs or `acl.mode`.
 */
import { type Operation, type Resource } from "#core/security/rules/acl.ts"
import { type OperationSet, SUPPORTED_OPERATIONS } from "#core/security/rules/operation-set.ts"

export interface Access {
  /** Whether anything can be denied. */
  readonly isEnforced: boolean
  /**
   * Checks an operation that the client has requested, and audits a denial. In shadow mode it audits the denial too,
   * but returns true.
   */
  authorize(operation: Operation, resource: Resource): boolean
  /** Works like `authorize`, but does not audit. Use it to filter lists. */
  allows(operation: Operation, resource: Resource): boolean
  /**
   * Whether the ACLs really grant the operation. Unlike `allows`, it can return false in shadow mode. Use it to check a
   * broad permission that lets the handler skip further `authorize` calls.
   */
  holds(operation: Operation, resource: Resource): boolean
  /** Returns the operations that the client may perform on the resource (Kafka's `authorizedOperations`). */
  operationsOn(resource: Resource): OperationSet
  /** Returns a cache key. Clients with the same key have the same permissions. The key changes when the ACLs change. */
  permissionsKey(): string
}

/** The access of super users, and of every client with `acl.mode: off`. */
export const FULL_ACCESS: Access = {
  isEnforced: false,
  authorize: () => true,
  allows: () => true,
  holds: () => true,
  operationsOn: ({ resourceType }) => SUPPORTED_OPERATIONS[resourceType],
  permissionsKey: () => ""
}
