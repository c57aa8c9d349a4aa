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
  retrying(cluster, options, ({ from }) => {
    const request = { api: FindCoordinator, versionMax: FIND_ONE, body: { key, keyType: COORDINATOR_TYPES[type] } }
    return Effect.flatMap(cluster.request(from, request), ({ errorCode, host, port }) =>
      Effect.flatMap(checkErrorCode(errorCode, options.operation), () => send({ host, port }))
    )
  })

export interface GroupRequest {
  readonly groupId: string
  readonly timeoutMs: number
  /** Called for each request that fails, because the coordinator may still store its offsets later. */
  readonly onFailedRequest?: () => void
}

/** Works like `atCoordinator` for a group. `send` is the body of an effect, as for `Effect.gen`. */
export const atGroup = <A>(
  cluster: Cluster,
  { groupId, timeoutMs, onFailedRequest }: GroupRequest,
  operation: string,
  send: (coordinator: Address) => Effect.fn.Return<A, ClusterError | ClientError>
): Effect.Effect<A, ClusterError> =>
  atCoordinator(cluster, { type: "group", key: groupId, operation, timeoutMs }, (coordinator) =>
    Effect.gen(() => send(coordinator)).pipe(Effect.tapError(() => Effect.sync(() => onFailedRequest?.())))
  )
