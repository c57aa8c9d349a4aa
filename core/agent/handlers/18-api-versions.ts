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
import { Effect } from "effect"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { uuidToBase64 } from "#core/model/uuid.ts"
import { type AdvertisedVersions } from "#core/protocol/registry.ts"
import { type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { FEATURES, FEATURES_EPOCH } from "../features.ts"
import { defineHandler, type Handler, OPEN } from "../handler.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"

const SOFTWARE = /^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$/

/**
 * Builds the response. `apiKeys` are the APIs that the listener serves, and `clusterId` is in the form that clients
 * see.
 */
export const buildApiVersionsResponse = (
  apiKeys: ReadonlyArray<AdvertisedVersions>,
  request: RequestOf<typeof ApiVersions>,
  apiVersion: number,
  clusterId?: string
): Effect.Effect<ResponseInput<typeof ApiVersions>> => {
  const isMisled = request.clusterId !== null && clusterId !== undefined && request.clusterId !== clusterId
  if (isMisled) return Effect.succeed({ errorCode: errorCodes.REBOOTSTRAP_REQUIRED, apiKeys: [] })
  const isSane = (value: string) => apiVersion < 3 || SOFTWARE.test(value)
  if (!isSane(request.clientSoftwareName) || !isSane(request.clientSoftwareVersion)) {
    return Effect.succeed({ errorCode: errorCodes.INVALID_REQUEST, apiKeys: [] })
  }
  return Effect.succeed({
    errorCode: errorCodes.NONE,
    apiKeys,
    // Clients that use a version before v4 fail on a feature whose minimum level is 0 (KAFKA-17011).
    supportedFeatures: FEATURES.filter(({ levelMin }) => apiVersion >= 4 || levelMin > 0).map(
      ({ name, levelMin, levelMax }) => ({ name, minVersion: levelMin, maxVersion: levelMax })
    ),
    finalizedFeaturesEpoch: FEATURES_EPOCH,
    finalizedFeatures: FEATURES.filter(({ level }) => level > 0).map(({ name, level }) => ({
      name,
      maxVersionLevel: level,
      minVersionLevel: level
    }))
  })
}

/** `served` returns the list of served APIs. It is a function, because this handler is itself in that list. */
export const apiVersions = (served: () => ReadonlyArray<AdvertisedVersions>): Handler<typeof ApiVersions> =>
  defineHandler(ApiVersions, OPEN, ({ log }) => {
    const apiKeys = served()
    return (request, { apiVersion }) => {
      const { clusterId } = log.state
      return buildApiVersionsResponse(apiKeys, request, apiVersion, clusterId && uuidToBase64(clusterId))
    }
  })
