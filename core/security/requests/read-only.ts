/**
 * Makes the agents of a read-only agent group refuse every change.
 *
 * The rule is expressed in the operations of Kafka's ACLs, and not as a list of APIs. Every handler already checks an
 * operation before it changes anything, so a new API is covered as soon as it has its access rule. The rule applies to
 * all clients, including super users, and whatever `acl.mode` is.
 *
 * A handler reports the refusal as an authorization error, which no client retries. Where the response has room for a
 * message, that error is replaced with POLICY_VIOLATION, because clients do not show the message of an authorization
 * error.
 */
import { type Access } from "#core/security/authorization/access.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { hasOperation, type OperationSet, setOf } from "#core/security/rules/operation-set.ts"
import { type Operation, type Resource, type ResourceType } from "#core/security/rules/acl.ts"

const READING = setOf("Read", "Describe", "DescribeConfigs")

/**
 * Groups may also be deleted. A producer may get a producer id, which changes no data, so that it fails at its
 * first Produce request, whose response can explain why.
 */
const PERMITTED: Partial<Readonly<Record<ResourceType, OperationSet>>> = {
  Group: READING | setOf("Delete"),
  Cluster: READING | setOf("IdempotentWrite")
}

const permittedOn = ({ resourceType }: Resource): OperationSet => PERMITTED[resourceType] ?? READING

/** Restricts the access of one request to the operations that a read-only agent permits. */
export class ReadOnlyAccess implements Access {
  readonly isEnforced = true
  /** Whether the request has asked for a change that the ACLs would have allowed. */
  hasRefused = false
  readonly #granted: Access

  constructor(granted: Access) {
    this.#granted = granted
  }

  authorize(operation: Operation, resource: Resource): boolean {
    // The ACLs come first, so that their denials are audited, and reveal no more than on a production agent.
    if (!this.#granted.authorize(operation, resource)) return false
    if (hasOperation(permittedOn(resource), operation)) return true
    this.hasRefused = true
    return false
  }

  allows(operation: Operation, resource: Resource): boolean {
    return hasOperation(permittedOn(resource), operation) && this.#granted.allows(operation, resource)
  }

  holds(operation: Operation, resource: Resource): boolean {
    return hasOperation(permittedOn(resource), operation) && this.#granted.holds(operation, resource)
  }

  operationsOn(resource: Resource): OperationSet {
    return permittedOn(resource) & this.#granted.operationsOn(resource)
  }

  permissionsKey(): string {
    return this.#granted.permissionsKey()
  }
}

const AUTHORIZATION_ERRORS: ReadonlySet<unknown> = new Set([
  errorCodes.TOPIC_AUTHORIZATION_FAILED,
  errorCodes.GROUP_AUTHORIZATION_FAILED,
  errorCodes.CLUSTER_AUTHORIZATION_FAILED,
  errorCodes.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
])

/** Returns a copy of a response in which each authorization error that has a message names the real cause. */
export const withReadOnlyCause = <Reply>(reply: Reply, agentGroup: string): Reply => {
  const errorMessage = `agent group ${agentGroup} is read-only: send this request to the production agents`
  const rewrite = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(rewrite)
    if (!isPlainObject(value)) return value
    const fields = Object.fromEntries(Object.entries(value).map(([name, field]) => [name, rewrite(field)]))
    return "errorMessage" in fields && AUTHORIZATION_ERRORS.has(fields["errorCode"])
      ? { ...fields, errorCode: errorCodes.POLICY_VIOLATION, errorMessage }
      : fields
  }
  return rewrite(reply) as Reply
}

const isPlainObject = (value: unknown): value is object =>
  typeof value === "object" && value !== null && Object.getPrototypeOf(value) === Object.prototype
