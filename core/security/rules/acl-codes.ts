/** Converts ACLs and filters to and from Kafka's numeric codes, which requests and the log use [pure]. */
import { type OrProblem } from "#core/model/problem.ts"
import {
  type Acl,
  type AclFilter,
  type Operation,
  OPERATIONS,
  PATTERN_TYPES,
  PERMISSION_TYPES,
  RESOURCE_TYPES
} from "./acl.ts"

/** In all four enumerations, 0 is UNKNOWN, 1 is ANY, and the named values follow. */
export const CODE_ANY = 1
const CODE_FIRST = 2

export interface CodedAcl<Text = string> {
  readonly resourceType: number
  readonly resourceName: Text
  readonly patternType: number
  readonly principal: Text
  readonly host: Text
  readonly operation: number
  readonly permissionType: number
}

export const operationCode = (operation: Operation): number => OPERATIONS.indexOf(operation) + CODE_FIRST

export const encodeAcl = (acl: Acl): CodedAcl => ({
  resourceType: RESOURCE_TYPES.indexOf(acl.resourceType) + CODE_FIRST,
  resourceName: acl.resourceName,
  patternType: PATTERN_TYPES.indexOf(acl.patternType) + CODE_FIRST,
  principal: acl.principal,
  host: acl.host,
  operation: operationCode(acl.operation),
  permissionType: PERMISSION_TYPES.indexOf(acl.permissionType) + CODE_FIRST
})

/** Returns the ACL, or an error message that names a field whose code is not valid in an ACL. */
export const decodeAcl = (coded: CodedAcl): OrProblem<Acl> => {
  const filter = decodeFilter(coded)
  if (typeof filter === "string") return filter
  const open = Object.entries(filter).find(([, value]) => value === null)
  if (open !== undefined) return `Invalid ${open[0]} ANY`
  return filter.patternType === "Match" ? "Invalid patternType MATCH" : (filter as Acl)
}

/** Returns the filter, or a message that names the field with an unknown code. */
export const decodeFilter = (coded: CodedAcl<string | null>): OrProblem<AclFilter> => {
  const filter = {
    resourceType: wordOf(RESOURCE_TYPES, coded.resourceType),
    resourceName: coded.resourceName,
    patternType: wordOf(PATTERN_TYPES, coded.patternType),
    principal: coded.principal,
    host: coded.host,
    operation: wordOf(OPERATIONS, coded.operation),
    permissionType: wordOf(PERMISSION_TYPES, coded.permissionType)
  }
  const unknown = Object.entries(filter).find(([, value]) => value === undefined)
  return unknown === undefined ? (filter as AclFilter) : `Invalid ${unknown[0]} UNKNOWN`
}

/** Returns a key that identifies the ACL uniquely. The log stores it, so its format must never change. */
export const aclKey = (acl: Acl): string => {
  const { resourceType, resourceName, patternType, principal, host, operation, permissionType } = encodeAcl(acl)
  return JSON.stringify([resourceType, resourceName, patternType, principal, host, operation, permissionType])
}

/** Parses a key. Returns an error message if a newer agent has written a code that this one does not know. */
export const aclOfKey = (key: string): OrProblem<Acl> => {
  const fields = JSON.parse(key) as [number, string, number, string, string, number, number]
  const [resourceType, resourceName, patternType, principal, host, operation, permissionType] = fields
  return decodeAcl({ resourceType, resourceName, patternType, principal, host, operation, permissionType })
}

const wordOf = <Word>(words: ReadonlyArray<Word>, code: number): Word | null | undefined =>
  code === CODE_ANY ? null : words[code - CODE_FIRST]
