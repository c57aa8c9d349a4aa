/**
 * The ids of segments [pure]. The id of a produced segment contains the first digits of the session of its author, the
 * agent that wrote the segment. Other agents can therefore request the segment from the author's memory, although no
 * log entry records who the author is.
 *
 *     id  4 random digits · 8 digits of the session · the remaining digits of a version 4 UUID
 *
 * The start stays random, because repair divides its work by an id's first digits.
 * The author is only a hint. If an id matches a session by chance, that agent reads the segment from a bucket.
 */
import { type Uuid, VERSION_DIGIT, versionOf, withVersion } from "#core/model/uuid.ts"

const AUTHOR_DIGITS = 8
const AUTHOR_START = VERSION_DIGIT - AUTHOR_DIGITS

export const authoredIdOf = (random: Uuid, session: Uuid): Uuid =>
  random.slice(0, AUTHOR_START) + session.slice(0, AUTHOR_DIGITS) + random.slice(VERSION_DIGIT)

/** Returns the segment's author, if it is one of the agents. */
export const authorAmong = <Agent extends { readonly session: Uuid }>(
  agents: ReadonlyArray<Agent>,
  segmentId: Uuid
): Agent | undefined => {
  const digits = segmentId.slice(AUTHOR_START, VERSION_DIGIT)
  return agents.find(({ session }) => session.startsWith(digits))
}

/**
 * The segment ids of packs (core/log/features/inline/format.ts). Packs have version 7 in their UUIDs, so the object key
 * alone distinguishes a pack from a producer's segment (version 4) and from the output of a rewrite (version 8).
 */
export const packIdOf = (random: Uuid): Uuid => withVersion(random, "7")

export const isPackId = (segmentId: Uuid): boolean => versionOf(segmentId) === "7"

/** The segments of mirrors have version 6, so that a salvage need not guess who wrote a segment. Up to 0.4.0, they had version 4. */
export const mirroredIdOf = (segmentId: Uuid): Uuid => withVersion(segmentId, "6")

export const isMirroredId = (segmentId: Uuid): boolean => versionOf(segmentId) === "6"
