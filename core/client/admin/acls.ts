/** Lists all ACLs of a cluster. It works with brokers since Kafka 0.11. */
import { Effect } from "effect"
import { DescribeAcls } from "#core/protocol/api/29-describe-acls.ts"
import { api, array, int16, int32, int8, string } from "#core/protocol/schema.ts"
import { CODE_ANY, type CodedAcl } from "#core/security/rules/acl-codes.ts"
import { type Cluster, type ClusterError } from "../cluster.ts"
import { checkErrorCode, retrying } from "../leaders.ts"
import { isUnsupportedVersion } from "../client-error.ts"

export const describeAcls = (
  cluster: Cluster,
  timeoutMs: number
): Effect.Effect<ReadonlyArray<CodedAcl>, ClusterError> => {
  const operation = "DescribeAcls"
  return retrying(cluster, { operation, timeoutMs }, ({ from }) =>
    cluster.request(from, { api: DescribeAcls, body: { ...ALL, patternTypeFilter: CODE_ANY }, items: "all" }).pipe(
      Effect.catchIf(isUnsupportedVersion, () =>
        cluster.request(from, { api: OldDescribeAcls, body: ALL, items: "all" })
      ),
      Effect.tap(({ errorCode }) => checkErrorCode(errorCode, operation)),
      Effect.map(({ resources }) =>
        resources.flatMap(({ acls, ...resource }) => acls.map((acl) => ({ patternType: LITERAL, ...resource, ...acl })))
      )
    )
  )
}

const LITERAL = 3

const ALL = {
  resourceTypeFilter: CODE_ANY,
  resourceNameFilter: null,
  principalFilter: null,
  hostFilter: null,
  operation: CODE_ANY,
  permissionType: CODE_ANY
}

/** DescribeAcls v0, the only version before Kafka 2.0. It is v1 without pattern types. */
const OldDescribeAcls = api({
  key: 29,
  name: "DescribeAcls",
  versions: "0-0",
  flexible: "none",
  request: {
    resourceTypeFilter: int8(),
    resourceNameFilter: string({ nullable: true }),
    principalFilter: string({ nullable: true }),
    hostFilter: string({ nullable: true }),
    operation: int8(),
    permissionType: int8()
  },
  response: {
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string({ nullable: true }),
    resources: array({
      resourceType: int8(),
      resourceName: string(),
      acls: array({ principal: string(), host: string(), operation: int8(), permissionType: int8() })
    })
  }
})
