/**
 * Encodes the description of a pack (inline.ts) in entries [pure]. See entry.ts for the notation.
 *
 *     pack  first seq, through seq, segment id (16 bytes), created at ms, bucket set, [acked bucket: string],
 *           segment bytes, [block offset - previous block offset],
 *           [partition: topic, partition, byte offset, byte length]
 *     deferred pack  segment id (16 bytes), created at ms, bucket set, length and bytes
 *     written pack   segment id (16 bytes), [acked bucket: string]
 */
import { type Uuid } from "#core/model/uuid.ts"
import { readBlockOffsets, writeBlockOffsets } from "./batch-bytes.ts"
import { type Field, list, number, record, text, uuid } from "./field.ts"
import { type Pack, type DeferredPack } from "../features/inline/format.ts"

export const packField = (topicId: Field<Uuid>): Field<Pack> =>
  record({
    firstSeq: number("pack's first seq"),
    throughSeq: number("pack's last seq"),
    segmentId: uuid("segment id"),
    createdAtMs: number("segment's creation time"),
    bucketSet: text("bucket set"),
    ackedBuckets: list("acked buckets", 1, text("acked bucket")),
    segmentBytes: number("segment bytes"),
    blockOffsets: { write: writeBlockOffsets, read: readBlockOffsets },
    partitions: list(
      "packed partitions",
      4,
      record({
        topicId,
        partition: number("packed partition"),
        byteOffset: number("packed partition's byte offset"),
        byteLength: number("packed partition's byte length")
      })
    )
  })

export const deferredPackField: Field<DeferredPack> = record<DeferredPack>({
  segmentId: uuid("segment id"),
  createdAtMs: number("segment's creation time"),
  bucketSet: text("bucket set"),
  bytes: { write: (writer, bytes) => writer.bytesOf(bytes), read: (reader) => reader.bytesOf("deferred pack") }
})

export const writtenPackField = record({
  segmentId: uuid("segment id"),
  ackedBuckets: list("acked buckets", 1, text("acked bucket"))
})
