/** Sends requests to the coordinator of a group or of a transactional id. */
import { Effect } from "effect"
import { FindCoordinator } from "#core/protocol/api/10-find-coordinator.ts"
import { type Address } from "./address-book.ts"
import { type ClientError } from "./client-error.ts"
import { type Cluster, type ClusterError } from "./cluster.ts"
import { checkErrorCode, retrying } from "./leaders.ts"

const COORDINATOR_TYPES = { group: 0, transaction: 1 } as const
/** The last version of FindCoordinator that has a single key. */
const FIND_ONE = 3

interface CoordinatorRequest {
  readonly type: keyof typeof COORDINATOR_TYPES
  readonly key: string
  readonly operation: string
  readonly timeoutMs: number
}

/** Retries a request to a coordinator. Each attempt looks the coordinator up, so it follows the client's failover. */
export const atCoordinator = <A>(
  cluster: Cluster,
  { type, key, ...options }: CoordinatorRequest,
  send: (coordinator: Address) => Effect.Effect<A, ClusterError | ClientError>
): Effect.Effect<A, ClusterError> =>
  retrying(
    cluster,
    options,
    Effect.fnUntraced(function* ({ from }) {
      const body = { key, keyType: COORDINATOR_TYPES[type] }
      const { errorCode, host, port } = yield* cluster.request(from, {
        api: FindCoordinator,
        versionMax: FIND_ONE,
        body
      })
      yield* checkErrorCode(errorCode, options.operation)
      return yield* send({ host, port })
    })
  )
