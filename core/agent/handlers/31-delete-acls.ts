/**
 * DeleteAcls (key 31), v0-3.
 *
 * After a log barrier, the handler deletes the ACLs that the filters match, and returns the deleted ACLs for each
 * filter. As in Kafka, nothing is deleted if the filters match more than `authorizationLimits.aclsPerRequestMax` ACLs.
 * A filter with an unknown code gets INVALID_REQUEST.
 */
import { Effect } from "effect"
import { changeAcls } from "#core/security/authorization/acl-store.ts"
import { authorizationLimits } from "#core/security/authorization/limits.ts"
import { DeleteAcls } from "#core/protocol/api/31-delete-acls.ts"
import { DONE, errorCodes, type Outcome, invalidRequest } from "#core/protocol/error-codes.ts"
import { type RequestOf } from "#core/protocol/schema.ts"
import { encodeAcl } from "#core/security/rules/acl-codes.ts"
import { type Acl, type AclFilter, matchesFilter, WILDCARD } from "#core/security/rules/acl.ts"
import { confirmState } from "#core/server/topic-lookup.ts"
import { auditAcls } from "#core/security/authorization/change-audit.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { ACLS_UNCONFIRMED, filterOf, NO_AUTHORIZER } from "#core/security/requests/acl-requests.ts"
import { defineHandler, onCluster } from "../handler.ts"

type Request = RequestOf<typeof DeleteAcls>

const TOO_MANY = invalidRequest(
  `at most ${authorizationLimits.aclsPerRequestMax} ACLs can be deleted in one request: use fewer or narrower filters`
)

const refused = (outcome: Outcome, { filters }: Request) => ({
  filterResults: filters.map(() => ({ ...outcome, matchingAcls: [] }))
})

const INDEXED = ["resourceName", "principal", "host"] as const
const sizeOf = (lists: ReadonlyArray<ReadonlyArray<number>>): number => sumOf(lists, ({ length }) => length)

/** Returns a lookup of the ACLs with a filter's resource name, principal or host, whichever are fewest. It keeps their order. */
const indexCandidates = (all: ReadonlyArray<Acl>): ((filter: AclFilter) => ReadonlyArray<Acl>) => {
  const indexes = INDEXED.map((field) => [field, Map.groupBy(all.keys(), (at) => all[at]![field])] as const)
  const prefixLengths = [
    ...new Set(all.flatMap((acl) => (acl.patternType === "Prefixed" ? acl.resourceName.length : [])))
  ]
  const patternsOf = (name: string) => new Set([name, WILDCARD, ...prefixLengths.map((end) => name.slice(0, end))])
  return (filter) => {
    const choices = indexes.flatMap(([field, index]) => {
      const wanted = filter[field]
      if (wanted === null) return []
      const keys = field === "resourceName" && filter.patternType === "Match" ? patternsOf(wanted) : [wanted]
      return [Array.from(keys, (key) => index.get(key) ?? [])]
    })
    const [fewest] = choices.toSorted((left, right) => sizeOf(left) - sizeOf(right))
    const positions = fewest?.flat().toSorted((left, right) => left - right)
    return positions?.map((at) => all[at]!) ?? all
  }
}

/**
 * Returns the matching ACLs or an error message for each filter. Returns undefined if there are too many filters or
 * matches.
 */
export const findMatches = Effect.fnUntraced(function* (all: ReadonlyArray<Acl>, { filters }: Request) {
  if (filters.length > authorizationLimits.aclsPerRequestMax) return undefined
  const matches: Array<OrProblem<ReadonlyArray<Acl>>> = []
  let [matched, compared] = [0, 0]
  const candidatesOf = indexCandidates(all)
  for (const filter of filters.map(filterOf)) {
    const candidates = typeof filter === "string" ? [] : candidatesOf(filter)
    const found = typeof filter === "string" ? filter : candidates.filter((acl) => matchesFilter(filter, acl))
    matches.push(found)
    if (typeof found !== "string") matched += found.length
    if (matched > authorizationLimits.aclsPerRequestMax) return undefined
    compared += candidates.length
    if (compared < authorizationLimits.comparisonsPerTurn) continue
    compared = 0
    yield* Effect.yieldNow
  }
  return matches
})

export const deleteAcls = defineHandler(DeleteAcls, onCluster("Alter", refused), ({ log, authorizer }) =>
  Effect.fnUntraced(function* (request, context) {
    if (authorizer === undefined) return refused(NO_AUTHORIZER, request)
    if ((yield* confirmState(log)) === "unconfirmed") return refused(ACLS_UNCONFIRMED, request)
    const matches = yield* findMatches(authorizer.policy.index.all(), request)
    if (matches === undefined) return refused(TOO_MANY, request)
    const remove = [...new Set(matches.filter((each) => typeof each !== "string").flat())]
    yield* auditAcls("audit.delete_acls", context, remove)
    const outcome = yield* changeAcls(log, { remove })
    if (outcome.errorCode !== errorCodes.NONE) return refused(outcome, request)
    const filterResults = matches.map((each) =>
      typeof each === "string"
        ? { ...invalidRequest(each), matchingAcls: [] }
        : { ...DONE, matchingAcls: each.map((acl) => ({ ...DONE, ...encodeAcl(acl) })) }
    )
    return { filterResults }
  })
)
