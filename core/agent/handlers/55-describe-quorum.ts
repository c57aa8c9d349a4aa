/**
 * DescribeQuorum (key 55), v0-2 (KIP-595).
 *
 * There is no controller quorum, because metadata is in a database. The error message (v2+) explains that. Tools
 * interpret UNSUPPORTED_VERSION as a cluster without KRaft.
 */
import { Effect } from "effect"
import { DescribeQuorum } from "#core/protocol/api/55-describe-quorum.ts"
import { defineHandler, onCluster } from "../handler.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { CLUSTER_DENIED } from "#core/security/requests/access-checks.ts"

const REFUSED = Effect.succeed({
  errorCode: errorCodes.UNSUPPORTED_VERSION,
  errorMessage: "Meridian has no controller quorum: metadata is stored in a database (see meridian metadata status)",
  topics: []
})

const PERMISSION = onCluster<typeof DescribeQuorum>("Describe", () => ({ ...CLUSTER_DENIED, topics: [] }))

export const describeQuorum = defineHandler(DescribeQuorum, PERMISSION, () => () => REFUSED)
