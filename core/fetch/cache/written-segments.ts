/**
 * Lets an agent serve the segments that it writes from memory, so that consumers at the tail cause no GET in the
 * writer's region.
 *
 * A segment's id identifies its author (core/segment/segment-id.ts), and an author owns the blocks of its segments
 * (block-peers.ts). The author copies these blocks into its cache, because it stamps cached blocks in place, and
 * a late PUT may still be reading the segment's chunks.
 *
 * A block is cached before its segment is committed. That is safe, because readers find a block only through committed
 * runs, and verify each run against the log. If the commit fails, the block is never used and is evicted.
 */
import { Context, Effect, Layer } from "effect"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { copyInto } from "#core/model/memory/copy-bytes.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { authoredIdOf } from "#core/segment/segment-id.ts"
import { type SealedSegment } from "#core/segment/segment-builder.ts"
import { BlockPeers } from "./block-peers.ts"
import { type BlockAddress, type ByteRange, endOf } from "./blocks.ts"
import { RunReader } from "../run-reader.ts"

export class WrittenSegments extends Context.Service<
  WrittenSegments,
  {
    /** Turns a random UUID into the id of a segment that this agent writes. */
    readonly segmentIdOf: (random: Uuid) => Uuid
    /** Copies a written segment into the cache. The chunks may be reused when the function returns. */
    readonly keep: (segment: BlockAddress["segment"], sealed: Pick<SealedSegment, "chunks" | "blockOffsets">) => void
  }
>()("meridian/core/fetch/WrittenSegments") {
  static readonly layer: Layer.Layer<WrittenSegments, never, RunReader | BlockPeers> = Layer.effect(
    WrittenSegments,
    Effect.gen(function* () {
      const runs = yield* RunReader
      const peers = yield* BlockPeers
      return WrittenSegments.of({
        segmentIdOf: (random) => authoredIdOf(random, peers.session),
        keep: (segment, { chunks, blockOffsets }) => {
          for (let index = 0; index + 1 < blockOffsets.length; index++) {
            const byteOffset = blockOffsets[index]!
            const block = { segment, byteOffset, byteLength: blockOffsets[index + 1]! - byteOffset }
            // An author that serves no clients owns no blocks, so nobody would request its copy.
            const isUseful = block.byteLength <= runs.capacityBytes / 2 && peers.ownerOf(block) === undefined
            if (isUseful) runs.putWritten(block, copyRange(chunks, block))
          }
        }
      })
    })
  )
}

/** Copies a byte range out of consecutive chunks, into a pooled buffer. */
const copyRange = (chunks: ReadonlyArray<Buffer>, range: ByteRange): Buffer => {
  const bytes = bufferPool.allocate(range.byteLength)
  let chunkOffset = 0
  for (const chunk of chunks) {
    if (chunkOffset >= endOf(range)) break
    const skipped = Math.max(0, range.byteOffset - chunkOffset)
    const part = chunk.subarray(skipped, endOf(range) - chunkOffset)
    if (part.length > 0) copyInto(bytes, chunkOffset + skipped - range.byteOffset, part)
    chunkOffset += chunk.length
  }
  return bytes
}
