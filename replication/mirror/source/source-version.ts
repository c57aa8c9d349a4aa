/**
 * Checks that the source is recent enough for `forward` and `reverse`.
 *
 * Both need a broker that accepts any sequence number from a producer that it does not know (KIP-360). An older broker
 * rejects the next batch of a producer whose records it has deleted, and a forwarded producer's first batch after a
 * rollback. Kafka 2.5 completed that change, and is the first release with version 3 of InitProducerId.
 */
import { Effect } from "effect"
import { type Cluster, type ClusterError } from "#core/client/cluster.ts"
import { retrying } from "#core/client/leaders.ts"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { mirrorLimits } from "../limits.ts"

const INIT_PRODUCER_ID_OF_KIP_360 = 3

/** Queries only one broker, so that the check also passes while another broker is down. */
export const acceptsUnknownProducers = (source: Cluster): Effect.Effect<boolean, ClusterError> =>
  retrying(source, { operation: "ApiVersions", timeoutMs: mirrorLimits.mirrorQueryMs }, ({ from }) =>
    Effect.map(source.request(from, { api: ApiVersions, versionMax: 0, body: {} }), ({ apiKeys }) =>
      apiKeys.some(
        ({ apiKey, maxVersion }) => apiKey === InitProducerId.key && maxVersion >= INIT_PRODUCER_ID_OF_KIP_360
      )
    )
  )
