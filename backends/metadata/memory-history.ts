/**
 * The part of the in-memory metadata store (memory.ts) that holds the log's history: checkpoints, segment lists, and
 * the progress and shard records. The index pages are in memory-pages.ts.
 */
import {
  type CheckpointChunk,
  type CheckpointInfo,
  type DeleteCheckpoints,
  type ProgressNote,
  type SegmentList,
  type ShrunkList,
  type SegmentListQuery,
  type ShardNote
} from "#core/ports/metadata-store.ts"
import { portLimits } from "#core/ports/limits.ts"
import { firstWithin } from "./first-within.ts"
import { metadataStoreLimits } from "./limits.ts"

interface Chunk {
  readonly count: number
  readonly bytes: Uint8Array
}

const isComplete = (chunks: ReadonlyMap<number, Chunk>): boolean => chunks.size === chunks.get(0)?.count

const copyBytes = (bytes: Uint8Array): Uint8Array => Uint8Array.prototype.slice.call(bytes)

export class MemoryHistory {
  /** The nested maps are keyed by shard, seq and chunk number. */
  private readonly chunks = new Map<number, Map<number, Map<number, Chunk>>>()
  /** Keyed by shard and bucket set. Each array is sorted by `periodMs` and then by `throughSeq`. */
  private readonly lists = new Map<string, Array<SegmentList>>()
  private readonly progressNotes = new Map<string, number>()
  private readonly notes = new Map<number, ShardNote>()

  writeCheckpointChunk(written: CheckpointChunk): void {
    const { shard, seq, chunk, chunkCount, body } = written
    const ofSeq = this.chunks.getOrInsert(shard, new Map()).getOrInsert(seq, new Map())
    if (!ofSeq.has(chunk)) ofSeq.set(chunk, { count: chunkCount, bytes: copyBytes(body) })
  }

  checkpoints(shard: number): ReadonlyArray<CheckpointInfo> {
    return [...(this.chunks.get(shard) ?? [])]
      .filter(([, chunks]) => isComplete(chunks))
      .map(([seq, chunks]) => ({
        seq,
        chunkCount: chunks.size,
        bytes: [...chunks.values()].reduce((sum, { bytes }) => sum + bytes.length, 0)
      }))
      .sort((left, right) => right.seq - left.seq)
  }

  readCheckpointChunk(at: Pick<CheckpointChunk, "shard" | "seq" | "chunk">): Uint8Array | undefined {
    const found = this.chunks.get(at.shard)?.get(at.seq)?.get(at.chunk)
    return found === undefined ? undefined : copyBytes(found.bytes)
  }

  deleteCheckpoints({ shard, before, which, except }: DeleteCheckpoints): number {
    const ofShard = this.chunks.get(shard) ?? new Map<number, Map<number, Chunk>>()
    const matching = [...ofShard]
      .filter(([seq, chunks]) => seq < before && seq !== except && (which === "all" || !isComplete(chunks)))
      .sort(([left], [right]) => left - right)
    let deleted = 0
    for (const [seq, chunks] of matching) {
      for (const chunk of [...chunks.keys()].sort((left, right) => left - right)) {
        if (deleted === portLimits.checkpointChunksPerDelete) return deleted
        chunks.delete(chunk)
        deleted += 1
      }
      ofShard.delete(seq)
    }
    return deleted
  }

  shrinkSegmentLists(changes: ReadonlyArray<ShrunkList>): void {
    for (const { countBefore, ...list } of changes) {
      const known = this.lists.get(`${list.shard}/${list.bucketSet}`) ?? []
      const at = known.findIndex((other) => compareLists(other, list) === 0 && other.segmentCount === countBefore)
      if (at >= 0) known.splice(at, 1, ...(list.segmentCount === 0 ? [] : [{ ...list, list: copyBytes(list.list) }]))
    }
  }

  writeSegmentLists(lists: ReadonlyArray<SegmentList>): void {
    for (const list of lists) {
      const known = this.lists.getOrInsert(`${list.shard}/${list.bucketSet}`, [])
      if (known.some((other) => compareLists(other, list) === 0)) continue
      known.push({ ...list, list: copyBytes(list.list) })
      known.sort(compareLists)
    }
  }

  segmentLists(wanted: SegmentListQuery): ReadonlyArray<SegmentList> {
    const { shard, bucketSet, fromMs, beforeMs, after, limit } = wanted
    const lists = Iterator.from(this.lists.get(`${shard}/${bucketSet}`) ?? [])
      .filter(({ periodMs }) => periodMs >= fromMs && periodMs < beforeMs)
      .filter((list) => after === undefined || compareLists(list, after) > 0)
    const found = firstWithin(lists.take(limit), metadataStoreLimits.segmentListBytesPerRead, ({ list }) => list.length)
    return found.map((list) => ({ ...list, list: copyBytes(list.list) }))
  }

  noteProgress(note: ProgressNote): void {
    this.progressNotes.set(note.name, Math.max(note.value, this.progress(note.name)))
  }

  progress(name: string): number {
    return this.progressNotes.get(name) ?? 0
  }

  notesAfter(after: string): ReadonlyArray<ProgressNote> {
    const names = [...this.progressNotes.keys()].filter((name) => name > after).sort()
    return names.slice(0, portLimits.rowsPerLoad).map((name) => ({ name, value: this.progress(name) }))
  }

  /** The progress notes are not included. */
  get clearable(): ReadonlyArray<Map<unknown, unknown>> {
    return [this.chunks, this.lists, this.notes]
  }

  noteShard(note: ShardNote): void {
    const known = this.notes.get(note.shard)
    const isBehind =
      known !== undefined &&
      (note.epoch < known.epoch || (note.epoch === known.epoch && note.trimmedSeq < known.trimmedSeq))
    if (!isBehind) this.notes.set(note.shard, { ...note })
  }

  shardNotes(): ReadonlyArray<ShardNote> {
    return [...this.notes.values()].sort((left, right) => left.shard - right.shard)
  }
}

type ListPlace = Pick<SegmentList, "periodMs" | "throughSeq">

const compareLists = (left: ListPlace, right: ListPlace): number =>
  left.periodMs - right.periodMs || left.throughSeq - right.throughSeq
