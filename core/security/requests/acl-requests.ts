/** Code shared by the three ACL APIs. */
import { type DescribeAcls } from "#core/protocol/api/29-describe-acls.ts"
import { errorCodes, refusal } from "#core/protocol/error-codes.ts"
import { type RequestOf } from "#core/protocol/schema.ts"
import { decodeFilter } from "#core/security/rules/acl-codes.ts"
import { type AclFilter } from "#core/security/rules/acl.ts"
import { type OrProblem } from "#core/model/problem.ts"

/** The error that ACL requests get with `acl.mode: off`. MirrorMaker and other tools treat it as "no ACLs". */
export const NO_AUTHORIZER = refusal(errorCodes.SECURITY_DISABLED, "No Authorizer is configured.")

export const ACLS_UNCONFIRMED = refusal(errorCodes.REQUEST_TIMED_OUT, "the metadata database is not responding")

/** Decodes the request's filter. Returns an error message if the filter is invalid. */
export const filterOf = (requested: RequestOf<typeof DescribeAcls>): OrProblem<AclFilter> =>
  decodeFilter({
    resourceType: requested.resourceTypeFilter,
    resourceName: requested.resourceNameFilter,
    patternType: requested.patternTypeFilter,
    principal: requested.principalFilter,
    host: requested.hostFilter,
    operation: requested.operation,
    permissionType: requested.permissionType
  })
