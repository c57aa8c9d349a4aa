/**
 * Loads the newest valid checkpoint from the database, for an agent that is starting or whose next rows have been
 * trimmed.
 *
 * Invariant: a returned checkpoint is complete and can be restored (checkpoint.ts). If the newest checkpoint is
 * damaged, the agent logs this and uses the previous checkpoint. The log is never trimmed beyond that previous
 * checkpoint. A checkpoint is skipped if it includes the effects of rows that the database has lost. If a checkpoint is
 * deleted during the read, newer checkpoints must exist, so the agent lists the checkpoints again.
 *
 * Reading a large checkpoint can take many minutes over a slow link. A retry therefore reuses the chunks that have been
 * read (`PartialCheckpoint`), and finishes that checkpoint even if a newer one has appeared.
 */
import { Effect } from "effect"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { logLimits } from "#core/log/limits.ts"
import { type CheckpointInfo, type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { nonceOfCheckpoint, type StateImage } from "#core/log/checkpoint/checkpoint-body.ts"
import { CheckpointError, decodeCheckpoint, type StateCheckpoint } from "#core/log/checkpoint/checkpoint.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { inSlices } from "#core/runtime/slices.ts"
import { hasHole, isNearEnd, rowsAheadAt } from "./row-chain.ts"

type Store = MetadataStore["Service"]

/** The chunks of one checkpoint that have been read so far. */
export class PartialCheckpoint {
  /** The number of chunks read from all checkpoints. It is used to detect progress. */
  chunksRead = 0
  private of: CheckpointAddress = { seq: 0, chunkCount: 0 }
  private chunks: Array<Uint8Array> = []

  /**
   * Returns the chunks of this checkpoint that have already been read. The caller appends further chunks to the array.
   */
  chunksOf(address: CheckpointAddress): Array<Uint8Array> {
    if (!this.isOf(address)) this.forget()
    this.of = address
    return this.chunks
  }

  isOf({ seq, chunkCount }: CheckpointAddress): boolean {
    return this.of.seq === seq && this.of.chunkCount === chunkCount && this.chunks.length > 0
  }

  forget(): void {
    this.chunks = []
  }
}

type CheckpointAddress = Pick<CheckpointInfo, "seq" | "chunkCount">

interface Source {
  readonly store: Store
  readonly shard: number
  /** The chunks that have been read so far. A caller that retries after a failure passes the same object again. */
  readonly partial: PartialCheckpoint
}

type Unusable = "gone" | "damaged" | "lost"
type Partitions = "keep" | "discard"

interface LoadedCheckpoint extends StateCheckpoint {
  readonly image: StateImage
}

/** Returns undefined if there is no usable checkpoint with a seq above `after`. */
export const loadNewestCheckpoint = Effect.fnUntraced(function* (
  options: Omit<Source, "partial"> & Partial<Source> & { readonly after: number }
): Effect.fn.Return<LoadedCheckpoint | undefined, MetadataError> {
  const { store, shard, after, partial = new PartialCheckpoint() } = options
  for (let list = 1; list <= logLimits.checkpointListsMax; list += 1) {
    const loaded = yield* loadFirstValid({ store, shard, partial }, after)
    if (loaded !== "gone") return loaded
  }
  return undefined
})

const loadFirstValid = Effect.fnUntraced(function* ({ store, shard, partial }: Source, after: number) {
  const listed = yield* store.checkpoints(shard)
  const infos = listed.filter(({ seq }) => seq > after)
  const begun = infos.filter((info) => partial.isOf(info))
  for (const info of [...begun, ...infos.filter((other) => !begun.includes(other))]) {
    const read = yield* readValid({ store, shard, partial }, info, "keep")
    if (read !== "lost" && read !== "damaged") return read
  }
  return undefined
})

/**
 * Returns whether the log still has the row at which the checkpoint was taken. An agent that has not yet noticed that
 * the database lost rows may write a checkpoint that includes the effects of the lost rows.
 */
const isOfThisLog = Effect.fnUntraced(function* (store: Store, shard: number, seq: number, first: Uint8Array) {
  const [row] = yield* store.read({ shard, after: seq - 1, limit: 1 })
  if (row === undefined) return false
  if (row.seq <= seq + 1) return (row.seq === seq ? row.nonce : row.prevNonce) === nonceOfCheckpoint(first)
  // No nonce can be compared. Near the end of the log, the missing rows are a hole, and elsewhere they were trimmed.
  // An earlier format level can trim rows near the end too, but only if a newer checkpoint replaces this one.
  return !isNearEnd({ seq, formatLevel: FORMAT_LEVEL }, (yield* store.tail(shard)).seq)
})

/** Each read returns one row, because entries can be large and the link to the database can be slow. */
const ROWS_AT_ONCE = { concurrency: 4 } as const

/**
 * Returns whether the checkpoint covers a hole, which the promotion of a lagging standby has opened before a row in
 * flight. The checkpoint may then refer to index pages that were lost too.
 */
const coversHole = Effect.fnUntraced(function* (store: Store, shard: number, checkpoint: StateImage["scalars"]) {
  const newest = yield* store.tail(shard)
  if (!isNearEnd(checkpoint, newest.seq)) return false
  const firstSeq = Math.max(1, newest.seq - rowsAheadAt(checkpoint))
  const slots = Array.from({ length: checkpoint.seq - firstSeq + 1 }, (_, index) => firstSeq + index)
  const reads = yield* Effect.forEach(slots, (seq) => store.read({ shard, after: seq - 1, limit: 1 }), ROWS_AT_ONCE)
  // The read of an empty slot returns the next row.
  return hasHole(reads.flat().filter((row, index, rows) => row.seq !== rows[index - 1]?.seq))
})

/**
 * Reads and validates one checkpoint. `gone` means that the checkpoint was deleted during the read. `damaged` means
 * that it is invalid, and `lost` that it includes rows that the database has lost. The function logs `damaged` and
 * `lost` itself.
 */
export const readCheckpoint = (
  store: Store,
  shard: number,
  info: CheckpointAddress
): Effect.Effect<StateCheckpoint | Unusable, MetadataError> =>
  Effect.suspend(() => readValid({ store, shard, partial: new PartialCheckpoint() }, info, "discard"))

const readValid = Effect.fnUntraced(function* (source: Source, info: CheckpointAddress, partitions: Partitions) {
  const read = yield* readAndDecode(source, info, partitions)
  source.partial.forget()
  if (read === "lost") yield* logEvent("checkpoint.skipped", { shard: source.shard, seq: info.seq })
  return read
})

const readAndDecode = Effect.fnUntraced(function* (
  { store, shard, partial }: Source,
  { seq, chunkCount }: CheckpointAddress,
  partitions: Partitions
): Effect.fn.Return<LoadedCheckpoint | Unusable, MetadataError> {
  const chunks = partial.chunksOf({ seq, chunkCount })
  while (chunks.length < chunkCount) {
    const chunk = chunks.length
    const bytes = yield* store.readCheckpointChunk({ shard, seq, chunk })
    if (bytes === undefined) return "gone"
    if (chunk === 0 && !(yield* isOfThisLog(store, shard, seq, bytes))) return "lost"
    chunks.push(bytes)
    partial.chunksRead += 1
  }
  const image = yield* decodeOrLog(chunks, { shard, seq }, partitions)
  if (image === undefined) return "damaged"
  return (yield* coversHole(store, shard, image.scalars)) ? "lost" : { seq, chunks, image }
})

/** Returns whether an agent could restore the checkpoint, and logs an error if not. */
export const isRestorable = (
  chunks: ReadonlyArray<Uint8Array>,
  expected: { readonly shard: number; readonly seq: number }
): Effect.Effect<boolean> => Effect.map(decodeOrLog(chunks, expected, "discard"), (image) => image !== undefined)

/** Logs an error and returns undefined if the checkpoint is damaged. */
const decodeOrLog = Effect.fnUntraced(function* (
  chunks: ReadonlyArray<Uint8Array>,
  expected: { readonly shard: number; readonly seq: number },
  partitions: Partitions
) {
  const decoded = yield* Effect.catchDefect(inSlices(decodeCheckpoint(chunks, expected, partitions)), (defect) =>
    defect instanceof CheckpointError ? Effect.succeed(defect) : Effect.die(defect)
  )
  if (!(decoded instanceof CheckpointError)) return decoded
  yield* logEvent("checkpoint.damaged", { ...expected, chunkCount: chunks.length, error: decoded.message })
  return undefined
})
