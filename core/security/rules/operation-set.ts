/**
 * Sets of operations as bit masks [pure], in the format of `authorizedOperations` (KIP-430). An operation's code is its
 * bit number.
 */
import { operationCode } from "./acl-codes.ts"
import { type Acl, type Operation, OPERATIONS, type ResourceType } from "./acl.ts"

export type OperationSet = number

/** The value that is returned if the client did not request the operations. */
export const AUTHORIZED_OPERATIONS_UNKNOWN = -2_147_483_648

const BITS = new Map(OPERATIONS.map((operation) => [operation, 1 << operationCode(operation)]))

export const setOf = (...operations: ReadonlyArray<Operation>): OperationSet =>
  operations.reduce((set, operation) => set | BITS.get(operation)!, 0)

export const hasOperation = (set: OperationSet, operation: Operation): boolean => (set & BITS.get(operation)!) !== 0

export const ALL_OPERATIONS = setOf(...OPERATIONS)

/** The operations that apply to each resource type. */
export const SUPPORTED_OPERATIONS: Readonly<Record<ResourceType, OperationSet>> = {
  Topic: setOf("Read", "Write", "Create", "Delete", "Alter", "Describe", "DescribeConfigs", "AlterConfigs"),
  Group: setOf("Read", "Delete", "Describe", "DescribeConfigs", "AlterConfigs"),
  Cluster: setOf("Create", "Alter", "Describe", "ClusterAction", "DescribeConfigs", "AlterConfigs", "IdempotentWrite"),
  TransactionalId: setOf("Write", "Describe", "TwoPhaseCommit"),
  DelegationToken: setOf("Describe"),
  User: setOf("CreateTokens", "DescribeTokens")
}

const IMPLIED: Partial<Record<Operation, Operation>> = {
  Read: "Describe",
  Write: "Describe",
  Delete: "Describe",
  Alter: "Describe",
  AlterConfigs: "DescribeConfigs"
}

/** Returns the operations that an ACL allows or denies. Only an allowing ACL implies further operations. */
export const operationsOf = ({
  operation,
  permissionType
}: Pick<Acl, "operation" | "permissionType">): OperationSet => {
  if (operation === "All") return ALL_OPERATIONS
  return permissionType === "Allow" ? setOf(operation, IMPLIED[operation] ?? operation) : setOf(operation)
}
