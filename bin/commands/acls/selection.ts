/** Turns the flags of `meridian acls` into filters [pure]. A filter whose fields are all set is an ACL. */
import { type OrProblem } from "#core/model/problem.ts"
import {
  type AclFilter,
  CLUSTER,
  type Operation,
  OPERATIONS,
  RESOURCE_TYPES,
  type Resource,
  type ResourceType
} from "#core/security/rules/acl.ts"
import type { Selection } from "./flags.ts"

type Role = Readonly<Partial<Record<ResourceType, ReadonlyArray<Operation>>>>

const PRODUCER: Role = { Topic: ["Write", "Describe", "Create"], TransactionalId: ["Write", "Describe"] }
const CONSUMER: Role = { Topic: ["Read", "Describe"], Group: ["Read"] }
const PATTERN_TYPES = { literal: "Literal", prefixed: "Prefixed" } as const

/** Returns a filter for each combination of the flags' values. An omitted flag leaves its field null. */
export const filtersOf = (flags: Selection, nameMatch: "Literal" | "Match"): OrProblem<ReadonlyArray<AclFilter>> => {
  const principals = [
    ...flags.allowed.map((principal) => ({ principal, permissionType: "Allow" as const })),
    ...flags.denied.map((principal) => ({ principal, permissionType: "Deny" as const })),
    ...(flags.principals ?? []).map((principal) => ({ principal, permissionType: null }))
  ]
  const untyped = principals.find(({ principal }) => !principal.includes(":"))
  if (untyped !== undefined) return `${untyped.principal} is not a principal: write User:${untyped.principal}`
  const operations: Array<Operation> = []
  for (const written of flags.operations) {
    const operation = OPERATIONS.find((each) => each.toLowerCase() === written.toLowerCase().replaceAll(/[-_]/g, ""))
    if (operation === undefined) return `--operation ${written}: must be one of ${OPERATIONS.join(", ")}`
    operations.push(operation)
  }
  const roles = [...(flags.producer ? [PRODUCER] : []), ...(flags.consumer ? [CONSUMER] : [])]
  const patternType = flags.patternType === undefined ? null : PATTERN_TYPES[flags.patternType]
  const filters: Array<AclFilter> = []
  for (const resource of orAny(resourcesOf(flags, patternType ?? nameMatch))) {
    const own = [...operations, ...roles.flatMap((role) => (resource && role[resource.resourceType]) ?? [])]
    if (roles.length > 0 && own.length === 0) {
      return "--producer applies to --topic and --transactional-id, and --consumer to --topic and --group"
    }
    const where = resource ?? { resourceType: null, resourceName: null, patternType }
    for (const principal of orAny(principals)) {
      const who = principal ?? { principal: null, permissionType: null }
      for (const operation of orAny(own))
        filters.push(...orAny(flags.hosts).map((host) => ({ ...who, operation, ...where, host })))
    }
  }
  return filters
}

const orAny = <A>(values: ReadonlyArray<A>): ReadonlyArray<A | null> => (values.length === 0 ? [null] : values)

const resourcesOf = ({ resources, cluster }: Selection, patternType: AclFilter["patternType"]) =>
  RESOURCE_TYPES.flatMap((resourceType): ReadonlyArray<Resource & Pick<AclFilter, "patternType">> => {
    if (resourceType !== "Cluster")
      return resources[resourceType].map((resourceName) => ({ resourceType, resourceName, patternType }))
    return cluster ? [{ ...CLUSTER, patternType: patternType === "Prefixed" ? "Literal" : patternType }] : []
  })

/** Returns the flags that a filter lacks to name single ACLs, or undefined if it has them all. */
export const missingFlagsOf = ({ principal, resourceType, operation }: AclFilter): string | undefined => {
  if (principal === null) return "--allow-principal or --deny-principal"
  if (resourceType === null) return "--topic, --group, --transactional-id or --cluster"
  return operation === null ? "--operation, --producer or --consumer" : undefined
}
