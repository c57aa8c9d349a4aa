/**
 * CreateAcls (key 30), v0-3.
 *
 * The response is sent once the ACLs are in the log. Creating an existing ACL is not an error. An invalid ACL gets
 * INVALID_REQUEST, and the valid ACLs are still created. An ACL with the code ANY, MATCH or UNKNOWN is treated like any
 * other invalid ACL, whereas Kafka fails the whole request without an explanation.
 */
import { Effect } from "effect"
import { aclProblem, changeAcls } from "#core/security/authorization/acl-store.ts"
import { authorizationLimits } from "#core/security/authorization/limits.ts"
import { CreateAcls } from "#core/protocol/api/30-create-acls.ts"
import { errorCodes, type Outcome, refusal, invalidRequest } from "#core/protocol/error-codes.ts"
import { type RequestOf } from "#core/protocol/schema.ts"
import { decodeAcl } from "#core/security/rules/acl-codes.ts"
import { auditAcls } from "#core/security/authorization/change-audit.ts"
import { NO_AUTHORIZER } from "#core/security/requests/acl-requests.ts"
import { defineHandler, onCluster } from "../handler.ts"

const TOO_MANY = refusal(
  errorCodes.POLICY_VIOLATION,
  `at most ${authorizationLimits.aclsPerRequestMax} ACLs can be created in one request`
)

const refused = (outcome: Outcome, { creations }: RequestOf<typeof CreateAcls>) => ({
  results: creations.map(() => outcome)
})

export const createAcls = defineHandler(CreateAcls, onCluster("Alter", refused), ({ log, authorizer }) =>
  Effect.fnUntraced(function* (request, context) {
    if (authorizer === undefined) return refused(NO_AUTHORIZER, request)
    if (request.creations.length > authorizationLimits.aclsPerRequestMax) return refused(TOO_MANY, request)
    const checked = request.creations.map((creation) => {
      const acl = decodeAcl({ ...creation, patternType: creation.resourcePatternType })
      return typeof acl === "string" ? acl : (aclProblem(log.state, acl) ?? acl)
    })
    const create = checked.filter((each) => typeof each !== "string")
    yield* auditAcls("audit.create_acls", context, create)
    const { errorCode, errorMessage } = yield* changeAcls(log, { create })
    const results = checked.map((each) =>
      typeof each === "string" ? invalidRequest(each) : { errorCode, errorMessage: errorMessage ?? "" }
    )
    return { results }
  })
)
