/**
 * Topic ids are UUIDs that encode the declared replication factor [pure].
 *
 * The replication factor does not affect durability, which comes from the buckets. It is recorded because tools compare
 * a topic's replication factor with the one that they declared. Agents of every version preserve ids, so encoding the
 * replication factor in the id required no change to any stored format.
 *
 *     version 8 (RFC 9562, custom)   the 12 bits after the version are the replica count, and the rest is random
 *     version 4                      topics that older agents created
 */
import { assert } from "./assert.ts"
import { limits } from "./limits.ts"
import { type Uuid, withVersion, versionOf, VERSION_DIGIT } from "./uuid.ts"

const REPLICA_DIGITS = 3

/** `random` must be a version 4 UUID. */
export const topicIdOf = (random: Uuid, replicationFactor: number): Uuid => {
  const isPossible = replicationFactor >= 1 && replicationFactor <= limits.replicationFactorMax
  assert(isPossible, `a topic must have 1 to ${limits.replicationFactorMax} replicas, not ${replicationFactor}`)
  return withVersion(random, `8${replicationFactor.toString(16).padStart(REPLICA_DIGITS, "0")}`)
}

/** Returns the replication factor that the id encodes, or undefined for a topic that an older agent created. */
export const declaredReplicasOf = (topicId: Uuid): number | undefined => {
  if (versionOf(topicId) !== "8") return undefined
  const declared = Number.parseInt(topicId.slice(VERSION_DIGIT + 1, VERSION_DIGIT + 1 + REPLICA_DIGITS), 16)
  return declared >= 1 && declared <= limits.replicationFactorMax ? declared : undefined
}
