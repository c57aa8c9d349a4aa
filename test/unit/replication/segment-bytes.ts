/** Bytes of a whole segment with three runs, for tests that copy segments. */
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { SegmentBuilder } from "#core/segment/segment-builder.ts"

export const segmentBytes = ({ segmentId, createdAtMs }: SegmentAddress, batchBytes = 1_000): Buffer => {
  const builder = new SegmentBuilder()
  for (let partition = 0; partition < 3; partition++) {
    builder.add({
      topicId: "77".repeat(16),
      partition,
      timestampType: "create",
      batch: Buffer.alloc(batchBytes, partition + 1),
      summary: { offsetCount: 1, maxTimestampMs: 5, producerId: -1, producerEpoch: -1, baseSequence: -1 }
    })
  }
  return Buffer.concat(builder.seal({ segmentId, createdAtMs }).chunks)
}
