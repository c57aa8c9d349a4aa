/**
 * DescribeAcls (key 29), v0-3.
 *
 * Returns the ACLs that match the filter after a log barrier, grouped by resource pattern. With `acl.mode: off` it
 * returns SECURITY_DISABLED, like a Kafka without an authorizer. An unknown code in the filter gets INVALID_REQUEST.
 */
import { Effect } from "effect"
import { DescribeAcls } from "#core/protocol/api/29-describe-acls.ts"
import { errorCodes, type Outcome, refusal, invalidRequest } from "#core/protocol/error-codes.ts"
import { encodeAcl } from "#core/security/rules/acl-codes.ts"
import { matchesFilter } from "#core/security/rules/acl.ts"
import { confirmState } from "#core/server/topic-lookup.ts"
import { ACLS_UNCONFIRMED, filterOf } from "#core/security/requests/acl-requests.ts"
import { defineHandler, onCluster } from "../handler.ts"

const refused = (outcome: Outcome) => ({ ...outcome, resources: [] })

export const describeAcls = defineHandler(DescribeAcls, onCluster("Describe", refused), ({ log, authorizer }) =>
  Effect.fnUntraced(function* (request) {
    if (authorizer === undefined)
      return refused(refusal(errorCodes.SECURITY_DISABLED, "No Authorizer is configured on the broker"))
    const filter = filterOf(request)
    if (typeof filter === "string") return refused(invalidRequest(filter))
    if ((yield* confirmState(log)) === "unconfirmed") return refused(ACLS_UNCONFIRMED)
    const found = authorizer.policy.index.all().filter((acl) => matchesFilter(filter, acl))
    const byPattern = Map.groupBy(
      found.map(encodeAcl),
      (acl) => `${acl.resourceType} ${acl.patternType} ${acl.resourceName}`
    )
    const resources = Array.from(byPattern.values(), (acls) => {
      const { resourceType, resourceName, patternType } = acls[0]!
      return { resourceType, resourceName, patternType, acls }
    })
    return { errorCode: errorCodes.NONE, errorMessage: "", resources }
  })
)
