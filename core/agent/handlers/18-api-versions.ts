/**
 * ApiVersions (key 18), v0-5.
 *
 * Lists the APIs that have a handler. The ranges match Kafka 4.3, including the lowest versions. librdkafka up to 2.11
 * enables features only if certain old versions are in the range, and needs Produce to start at 0 (KAFKA-18659).
 *
 * The dispatcher responds to unknown versions itself (KIP-511), because it cannot decode such a request.
 *
 * - v3+ has the client's software name and version, which are validated (KIP-511).
 * - v5+ has the id of the cluster that the client expects (KIP-1242). If the address now belongs to a different
 *   cluster, the client must bootstrap again. The node id is ignored, because any agent may serve any address.
 */
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { uuidToBase64 } from "#core/model/uuid.ts"
import { type AdvertisedVersions } from "#core/protocol/registry.ts"
import { buildApiVersionsResponse } from "#core/server/api-versions.ts"
import { defineHandler, type Handler, OPEN } from "../handler.ts"

/** `served` returns the list of served APIs. It is a function, because this handler is itself in that list. */
export const apiVersions = (served: () => ReadonlyArray<AdvertisedVersions>): Handler<typeof ApiVersions> =>
  defineHandler(ApiVersions, OPEN, ({ log }) => {
    const apiKeys = served()
    return (request, { apiVersion }) => {
      const { clusterId } = log.state
      return buildApiVersionsResponse(apiKeys, request, apiVersion, clusterId && uuidToBase64(clusterId))
    }
  })
