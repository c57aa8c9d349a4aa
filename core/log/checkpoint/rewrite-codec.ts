/**
 * Encodes rewrites and rewritten ranges in a checkpoint, from version 7 on [pure]. See checkpoint-body.ts for the
 * notation.
 *
 *     ranges    [rewritten range: generation, next offset, bytes, byte position, parameters]
 *     rewrites  [open: plan id (16 bytes), plan, buckets, written outputs (rewrite-bytes.ts), seq of the seal],
 *               [swapped: plan id, [hidden pages: topic id (16 bytes), partition, generations, offset]],
 *               [output that is not in a segment list: id (16 bytes), seq, created at ms, bucket set, acked buckets,
 *               segment bytes, block offsets, append time ms]
 */
import { type Field, list, number, record, text, uuid } from "../format/field.ts"
import { blockOffsetsField, parametersField, planField, writtenField } from "../features/rewrites/rewrite-bytes.ts"
import { type RewritesImage } from "../features/rewrites/rewrites.ts"
import { type RewrittenRange } from "../state/generations.ts"

export const rewrittenRangesField: Field<ReadonlyArray<RewrittenRange>> = list(
  "rewritten ranges",
  5,
  record({
    generation: number("generation"),
    nextOffset: number("rewritten range's next offset"),
    bytes: number("generation's bytes"),
    position: number("rewritten range's byte position"),
    parameters: parametersField
  })
)

const buckets = list("buckets", 1, text("bucket"))

const hidden = record({
  topicId: uuid("topic of hidden pages"),
  partition: number("partition of hidden pages"),
  generations: list("hidden generations", 1, number("generation")),
  offset: number("end of hidden pages")
})

export const rewritesField: Field<RewritesImage> = record({
  open: list(
    "open rewrites",
    16,
    record({
      planId: uuid("plan id"),
      plan: planField,
      buckets,
      written: writtenField,
      sealedSeq: number("seq of a seal")
    })
  ),
  swapped: list("swapped rewrites", 17, record({ planId: uuid("plan id"), hidden: list("hidden pages", 19, hidden) })),
  unlisted: list(
    "unlisted outputs",
    16,
    record({
      segmentId: uuid("output's id"),
      seq: number("output's seq"),
      createdAtMs: number("output's creation time"),
      bucketSet: text("bucket set"),
      ackedBuckets: buckets,
      segmentBytes: number("segment bytes"),
      blockOffsets: blockOffsetsField,
      appendTimeMs: number("append time")
    })
  )
})
