/**
 * Writes a checkpoint of this agent's log state, and reads it back.
 *
 * Invariants:
 * - A checkpoint is valid once it has been read back completely and can be restored.
 * - No chunk is written twice, however slow or unreliable the database is. After a failure, the next call continues
 *   with the same encoded checkpoint.
 */
import { Effect } from "effect"
import { checkpointSlices, type StateCheckpoint } from "#core/log/checkpoint/checkpoint.ts"
import { inSlices } from "#core/runtime/slices.ts"
import { isRestorable } from "#core/log/tail/load-checkpoint.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type UpkeepParts } from "./window.ts"

interface CheckpointUnderWay extends StateCheckpoint {
  /** The number of chunks that have been written, and the number of those that have been read back. */
  written: number
  verified: number
}

export class CheckpointWriter {
  private readonly parts: UpkeepParts
  private underWay: CheckpointUnderWay | undefined

  constructor(parts: UpkeepParts) {
    this.parts = parts
  }

  /** The seq of the checkpoint that has been started and is not complete, if there is one. */
  get unfinishedSeq(): number | undefined {
    return this.underWay?.seq
  }

  /** Releases the unfinished checkpoint, which may be large. */
  abandon(): void {
    this.underWay = undefined
  }

  /** Returns the checkpoint's seq, or 0 if the stored checkpoint is not valid. */
  readonly write: Effect.Effect<number, MetadataError> = Effect.gen({ self: this }, function* () {
    this.underWay ??= { ...(yield* inSlices(checkpointSlices(this.parts.state()))), written: 0, verified: 0 }
    const { underWay } = this
    yield* writeChunks(this.parts, underWay)
    const isValid = yield* verifyStoredChunks(this.parts, underWay)
    this.underWay = undefined
    return isValid ? underWay.seq : 0
  })
}

/**
 * Writes one chunk per call. A chunk takes a long time over a slow link, and other statements need the database in
 * between.
 */
const writeChunks = Effect.fnUntraced(function* ({ shard, store }: UpkeepParts, underWay: CheckpointUnderWay) {
  const { seq, chunks } = underWay
  for (; underWay.written < chunks.length; underWay.written += 1) {
    const chunk = underWay.written
    yield* store.writeCheckpointChunk({ shard, seq, chunk, chunkCount: chunks.length, body: chunks[chunk]! })
  }
})

/**
 * Reads all chunks back, and returns whether an agent could restore the checkpoint. The database may hold chunks from
 * another version or damaged chunks, or a sequencer may have deleted some chunks. If chunks are deleted after this
 * check, the sequencer notices when it lists the complete checkpoints (checkpointer.ts).
 */
const verifyStoredChunks = Effect.fnUntraced(function* ({ shard, store }: UpkeepParts, underWay: CheckpointUnderWay) {
  const { seq, chunks } = underWay
  for (; underWay.verified < chunks.length; underWay.verified += 1) {
    const chunk = underWay.verified
    const read = yield* store.readCheckpointChunk({ shard, seq, chunk })
    if (read === undefined) return false
    if (Buffer.compare(chunks[chunk]!, read) === 0) continue
    yield* logEvent("checkpoint.verification_failed", { shard, seq, chunk })
    return false
  }
  return yield* isRestorable(chunks, { shard, seq })
})
