/**
 * The permissions that the matrix uses, and their ACLs [pure].
 *
 * This file deliberately duplicates the codes and the implied operations. A test that imported them from the product
 * could not detect errors in them.
 */
const RESOURCES = { Topic: 2, Group: 3, Cluster: 4, TransactionalId: 5 } as const
const OPERATIONS = {
  All: 2,
  Read: 3,
  Write: 4,
  Create: 5,
  Delete: 6,
  Alter: 7,
  Describe: 8,
  ClusterAction: 9,
  DescribeConfigs: 10,
  AlterConfigs: 11,
  IdempotentWrite: 12
} as const
export const LITERAL = 3
const PREFIXED = 4
export const DENY = 2
const ALLOW = 3

type Resource = keyof typeof RESOURCES
type Operation = keyof typeof OPERATIONS

export type Right = `${Operation} ${Resource}`

const IMPLIED_BY: Partial<Record<Operation, ReadonlyArray<Operation>>> = {
  Describe: ["Read", "Write", "Delete", "Alter"],
  DescribeConfigs: ["AlterConfigs"]
}

/** Every combination of an operation (except All) and a resource type. */
export const ALL_RIGHTS = Object.keys(RESOURCES).flatMap((resource) =>
  Object.keys(OPERATIONS).flatMap((operation) => (operation === "All" ? [] : [`${operation} ${resource}` as Right]))
)

/** Returns all permissions except the given ones and those that imply them. */
export function allBut(...lacking: ReadonlyArray<Right>): ReadonlyArray<Right> {
  const without = lacking.flatMap((right) => {
    const [operation, resource] = partsOf(right)
    return [operation, ...(IMPLIED_BY[operation] ?? [])].map((each) => `${each} ${resource}`)
  })
  return ALL_RIGHTS.filter((right) => !without.includes(right))
}

/** Returns an ACL that grants a permission on the cluster, or on all resources whose names start with the prefix. */
export function aclOf(right: Right, { user, prefix }: { readonly user: string; readonly prefix: string }) {
  const [operation, resource] = partsOf(right)
  return {
    resourceType: RESOURCES[resource] as number,
    resourceName: resource === "Cluster" ? "kafka-cluster" : prefix,
    resourcePatternType: resource === "Cluster" ? LITERAL : PREFIXED,
    principal: `User:${user}`,
    host: "*",
    operation: OPERATIONS[operation] as number,
    permissionType: ALLOW
  }
}

export type Acl = ReturnType<typeof aclOf>

const partsOf = (right: Right) => right.split(" ") as [Operation, Resource]
