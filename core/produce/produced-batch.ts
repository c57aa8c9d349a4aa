/** What the write path must know about a batch to track its producer [pure]. */
import { type SegmentBatch } from "#core/segment/segment-builder.ts"

export type ProducedBatch = Pick<SegmentBatch, "topicId" | "partition" | "summary">

/** Returns the key for a producer in a partition. */
export const keyOf = ({ topicId, partition, summary }: ProducedBatch): string =>
  `${summary.producerId}/${topicId}/${partition}`
