/** Lists all ACLs of a cluster. It works with brokers since Kafka 0.11. */
import { Effect } from "effect"
import { DescribeAcls } from "#core/protocol/api/29-describe-acls.ts"
import { CODE_ANY, type CodedAcl } from "#core/security/rules/acl-codes.ts"
import { type Cluster, type ClusterError } from "../cluster.ts"
import { checkErrorCode, retrying } from "../leaders.ts"

export const describeAcls = (
  cluster: Cluster,
  timeoutMs: number
): Effect.Effect<ReadonlyArray<CodedAcl>, ClusterError> => {
  const operation = "DescribeAcls"
  return retrying(cluster, { operation, timeoutMs }, ({ from }) =>
    cluster.request(from, { api: DescribeAcls, body: filterOfAll, items: "all" }).pipe(
      Effect.tap(({ errorCode }) => checkErrorCode(errorCode, operation)),
      Effect.map(({ resources }) =>
        resources.flatMap(({ acls, ...resource }) => acls.map((acl) => ({ ...resource, ...acl })))
      )
    )
  )
}

const LITERAL = 3

/** Version 0, the only one before Kafka 2.0, knows only literal patterns. */
const filterOfAll = (version: number) => ({
  resourceTypeFilter: CODE_ANY,
  resourceNameFilter: null,
  patternTypeFilter: version === 0 ? LITERAL : CODE_ANY,
  principalFilter: null,
  hostFilter: null,
  operation: CODE_ANY,
  permissionType: CODE_ANY
})
