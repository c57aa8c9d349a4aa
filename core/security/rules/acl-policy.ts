/**
 * Decides what a client may do, by the rules of Kafka's StandardAuthorizer [pure]. A super user may do everything.
 * Other clients may perform an operation if at least one ACL allows it and no ACL denies it.
 * `allow.everyone.if.no.acl.found` decides whether a resource without any ACL is open or closed to everyone.
 */
import { type AclIndex, type Client, type Rule } from "./acl-index.ts"
import { type Acl, CLUSTER, type Operation, type Resource, topicResource, WILDCARD } from "./acl.ts"
import { ALL_OPERATIONS, hasOperation, type OperationSet } from "./operation-set.ts"

export interface AclPolicy {
  readonly index: AclIndex
  readonly superUsers: ReadonlySet<string>
  readonly allowsWithoutAcl: boolean
}

export const allowedOperations = (policy: AclPolicy, client: Client, resource: Resource): OperationSet => {
  if (policy.superUsers.has(client.principal)) return ALL_OPERATIONS
  const rules = policy.index.rulesOn(client, resource)
  if (rules === undefined) return policy.allowsWithoutAcl ? ALL_OPERATIONS : 0
  let [allowed, denied] = [0, 0]
  for (const { acl, operations } of rules) {
    if (acl.permissionType === "Allow") allowed |= operations
    else denied |= operations
  }
  return allowed & ~denied
}

export const permits = (policy: AclPolicy, client: Client, operation: Operation, resource: Resource): boolean =>
  hasOperation(allowedOperations(policy, client, resource), operation) || hasSubstitute(policy, client, operation)

/**
 * Whether the client has another permission that implies this operation. Create on the cluster allows creating any
 * topic (KIP-277), and Write on any topic implies IdempotentWrite (KIP-679).
 */
export const hasSubstitute = (policy: AclPolicy, client: Client, operation: Operation): boolean => {
  if (operation === "Create") return hasOperation(allowedOperations(policy, client, CLUSTER), operation)
  return operation === "IdempotentWrite" && mayWriteSomeTopic(policy, client)
}

/** Explains a denial. It returns the ACLs that deny the operation, and whether an ACL that allows it is missing. */
export const obstacles = (
  { index }: AclPolicy,
  client: Client,
  operation: Operation,
  resource: Resource
): { readonly deniedBy: ReadonlyArray<Acl>; readonly lacksAllow: boolean } => {
  const acls = aclsAbout(index.rulesOn(client, resource), operation)
  return { deniedBy: acls.filter(isDeny), lacksAllow: acls.every(isDeny) }
}

/** Only the wildcard matches this topic, because no pattern is empty. */
const UNNAMED_TOPIC = topicResource("")

/**
 * Whether some pattern allows Write and is not completely covered by a pattern that denies it. The topic need not
 * exist.
 */
const mayWriteSomeTopic = (policy: AclPolicy, client: Client): boolean => {
  if (hasOperation(allowedOperations(policy, client, UNNAMED_TOPIC), "Write")) return true
  const isCovered = (allow: Acl): boolean =>
    obstacles(policy, client, "Write", allow).deniedBy.some(
      (deny) => allow.patternType === "Literal" || deny.patternType === "Prefixed" || deny.resourceName === WILDCARD
    )
  return aclsAbout(policy.index.rulesOf(client), "Write").some(
    (acl) => acl.resourceType === "Topic" && !isDeny(acl) && !isCovered(acl)
  )
}

const aclsAbout = (rules: ReadonlyArray<Rule> | undefined, operation: Operation): ReadonlyArray<Acl> =>
  (rules ?? []).filter(({ operations }) => hasOperation(operations, operation)).map(({ acl }) => acl)

const isDeny = ({ permissionType }: Acl): boolean => permissionType === "Deny"
