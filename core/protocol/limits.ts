/** Limits on one message of Kafka's protocol [pure]. */
import { assert } from "#core/model/assert.ts"

export const protocolLimits = {
  /** The number of elements in one array of a request. */
  arrayElementsMax: 100_000,
  /**
   * The number of elements in all arrays of one message. After decoding, a small element can take hundreds of times as
   * much memory as it took on the wire.
   */
  messageElementsMax: 500_000,
  /** The number of structs that a sliced decoder reads between two pauses. This takes a few milliseconds. */
  elementsPerSlice: 5_000
} as const

assert(
  protocolLimits.arrayElementsMax <= protocolLimits.messageElementsMax,
  "one array of the largest size must fit into a message"
)
