/**
 * The segment ids of packs (core/log/features/inline/format.ts) [pure]. Packs have version 7 in their UUIDs, so the object key
 * alone distinguishes a pack from a producer's segment (version 4) and from the output of a rewrite (version 8).
 */
import { type Uuid, versionOf, withVersion } from "#core/model/uuid.ts"

export const packIdOf = (random: Uuid): Uuid => withVersion(random, "7")

export const isPackId = (segmentId: Uuid): boolean => versionOf(segmentId) === "7"
