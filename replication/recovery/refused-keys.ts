/**
 * The keys of the batches that a salvage has refused [pure]. They are a stored format.
 *
 *     meridian-refused/<bucketSet>/<createdAtMs, 15 digits>-<segmentId>.<reason>
 *
 * Each object is a segment with the batches of one segment or inline commit that were refused for one reason. It is in the
 * buckets of the original's set, so pinned records stay in their region. Only an operator deletes it.
 */
import { type SegmentAddress } from "#core/segment/segment-key.ts"

export const REFUSED_PREFIX = "meridian-refused/"

/** Each text completes the sentence "The records are refused, because". */
export const REFUSAL_TEXTS = {
  transaction: "their transaction had not ended in the restored log, and is aborted",
  duplicate:
    "the log has a batch of their producer with the same sequence numbers, so they are almost certainly a retry",
  sequence: "earlier records of their producer are missing, or the producer had begun a later epoch",
  topic: "their topic is deleted, or could not be created",
  mirror: "a mirror's source may own their topic",
  placement: "their topic's placement in the restored log does not allow them",
  time: "their segment's creation time is wrong"
} as const

export type Refusal = keyof typeof REFUSAL_TEXTS

export interface RefusedName extends SegmentAddress {
  readonly reason: Refusal
}

export const refusedKeyOf = ({ bucketSet, createdAtMs, segmentId, reason }: RefusedName): string =>
  `${REFUSED_PREFIX}${bucketSet}/${String(createdAtMs).padStart(15, "0")}-${segmentId}.${reason}`

const KEY_PATTERN = new RegExp(
  `^${REFUSED_PREFIX}([^/]+)/(\\d{15})-([0-9a-f]{32})\\.(${Object.keys(REFUSAL_TEXTS).join("|")})$`
)

export const parseRefusedKey = (key: string): RefusedName | undefined => {
  const match = KEY_PATTERN.exec(key)
  if (match === null) return undefined
  return { bucketSet: match[1]!, createdAtMs: Number(match[2]), segmentId: match[3]!, reason: match[4] as Refusal }
}
