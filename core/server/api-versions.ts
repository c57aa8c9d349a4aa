/**
 * The response to ApiVersions on the Kafka port and on the peer port, and the features that it reports (KIP-584). The
 * agent's version and the log's format level determine their levels, which clients cannot change.
 */
import { Effect } from "effect"
import { type ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type AdvertisedVersions } from "#core/protocol/registry.ts"
import { type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"

export const FEATURES = [
  // This enables the consumer protocol (KIP-848).
  { name: "group.version", levelMin: 0, levelMax: 1, level: 1 },
  // Tools show this level as the cluster's version. Level 30 is Kafka 4.3, whose APIs the agent serves. No client
  // depends on the level.
  { name: "metadata.version", levelMin: 7, levelMax: 30, level: 30 },
  { name: "share.version", levelMin: 0, levelMax: 1, level: 1 },
  // Level 2 makes clients use transaction protocol 2 (KIP-890).
  { name: "transaction.version", levelMin: 0, levelMax: 2, level: 2 }
] as const

/** The Java producer rereads the features only when this epoch has increased. */
export const FEATURES_EPOCH = 2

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
