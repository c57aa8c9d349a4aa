/**
 * ACLs and their filters [pure], in the terms of `kafka-acls`. Each list is in the order of Kafka's codes
 * (acl-codes.ts).
 */

export const RESOURCE_TYPES = ["Topic", "Group", "Cluster", "TransactionalId", "DelegationToken", "User"] as const
export const OPERATIONS = [
  "All",
  "Read",
  "Write",
  "Create",
  "Delete",
  "Alter",
  "Describe",
  "ClusterAction",
  "DescribeConfigs",
  "AlterConfigs",
  "IdempotentWrite",
  "CreateTokens",
  "DescribeTokens",
  "TwoPhaseCommit"
] as const
export const PATTERN_TYPES = ["Match", "Literal", "Prefixed"] as const
export const PERMISSION_TYPES = ["Deny", "Allow"] as const

export type ResourceType = (typeof RESOURCE_TYPES)[number]
export type Operation = (typeof OPERATIONS)[number]

/** As a literal name, this matches all resources of the type. As a host, it matches all addresses. */
export const WILDCARD = "*"
export const EVERYBODY = "User:*"

export interface Resource {
  readonly resourceType: ResourceType
  readonly resourceName: string
}

export const CLUSTER: Resource = { resourceType: "Cluster", resourceName: "kafka-cluster" }
export const topicResource = (resourceName: string): Resource => ({ resourceType: "Topic", resourceName })
export const groupResource = (resourceName: string): Resource => ({ resourceType: "Group", resourceName })
export const transactionalIdResource = (resourceName: string): Resource => ({
  resourceType: "TransactionalId",
  resourceName
})

/** Kafka's ACL binding. An ACL has no id: two ACLs with the same fields are the same ACL. */
export interface Acl extends Resource {
  readonly patternType: "Literal" | "Prefixed"
  readonly principal: string
  readonly host: string
  readonly operation: Operation
  readonly permissionType: (typeof PERMISSION_TYPES)[number]
}

/**
 * A filter for ACLs. A null field matches every value. The pattern type `Match` finds all patterns that apply to the
 * resource named `resourceName` (KIP-290).
 */
export type AclFilter = { readonly [Field in Exclude<keyof Acl, "patternType">]: Acl[Field] | null } & {
  readonly patternType: (typeof PATTERN_TYPES)[number] | null
}

export const matchesFilter = (filter: AclFilter, acl: Acl): boolean =>
  matches(filter.principal, acl.principal) &&
  matches(filter.resourceType, acl.resourceType) &&
  matches(filter.host, acl.host) &&
  matches(filter.operation, acl.operation) &&
  matches(filter.permissionType, acl.permissionType) &&
  (filter.patternType === "Match"
    ? filter.resourceName === null || coversName(acl, filter.resourceName)
    : matches(filter.patternType, acl.patternType) && matches(filter.resourceName, acl.resourceName))

/** Whether the ACL's pattern applies to a resource of its type with this name. */
export const coversName = ({ patternType, resourceName }: Acl, name: string): boolean =>
  patternType === "Prefixed" ? name.startsWith(resourceName) : resourceName === name || resourceName === WILDCARD

const matches = (wanted: string | null, value: string): boolean => wanted === null || wanted === value
