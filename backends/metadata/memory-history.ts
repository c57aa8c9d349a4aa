/**
 * The part of the in-memory metadata store (memory.ts) that holds the log's history: checkpoints, segment lists, and
 * the progress and shard records. The index pages are in memory-pages.ts.
 */
import { type SegmentList, type ShardNote } from "#core/ports/metadata-store.ts"
import { portLimits } from "#core/ports/limits.ts"
import { firstWithin } from "./first-within.ts"
import { metadataStoreLimits } from "./limits.ts"
import { type SyncOperations } from "./store-calls.ts"

interface Chunk {
  readonly count: number
  readonly bytes: Uint8Array
}

const isComplete = (chunks: ReadonlyMap<number, Chunk>): boolean => chunks.size === chunks.get(0)?.count

const copyBytes = (bytes: Uint8Array): Uint8Array => Uint8Array.prototype.slice.call(bytes)

export interface HistoryTables {
  /** The nested maps are keyed by shard, seq and chunk number. */
  readonly chunks: Map<number, Map<number, Map<number, Chunk>>>
  /** Keyed by shard and bucket set. Each array is sorted by `periodMs` and then by `throughSeq`. */
  readonly lists: Map<string, Array<SegmentList>>
  readonly progressNotes: Map<string, number>
  readonly notes: Map<number, ShardNote>
}

export const checkpointOperations = (tables: HistoryTables) =>
  ({
    writeCheckpointChunk: ({ shard, seq, chunk, chunkCount, body }) => {
      const ofSeq = tables.chunks.getOrInsert(shard, new Map()).getOrInsert(seq, new Map())
      if (!ofSeq.has(chunk)) ofSeq.set(chunk, { count: chunkCount, bytes: copyBytes(body) })
    },
    checkpoints: (shard) =>
      [...(tables.chunks.get(shard) ?? [])]
        .filter(([, chunks]) => isComplete(chunks))
        .map(([seq, chunks]) => ({
          seq,
          chunkCount: chunks.size,
          bytes: [...chunks.values()].reduce((sum, { bytes }) => sum + bytes.length, 0)
        }))
        .sort((left, right) => right.seq - left.seq),
    readCheckpointChunk: ({ shard, seq, chunk }) => {
      const found = tables.chunks.get(shard)?.get(seq)?.get(chunk)
      return found && copyBytes(found.bytes)
    },
    deleteCheckpoints: ({ shard, before, which, except }) => {
      const ofShard = tables.chunks.get(shard) ?? new Map<number, Map<number, Chunk>>()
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
  }) satisfies Partial<SyncOperations>

export const listAndNoteOperations = (tables: HistoryTables) =>
  ({
    shrinkSegmentLists: (changes) => {
      for (const { countBefore, ...list } of changes) {
        const known = tables.lists.get(`${list.shard}/${list.bucketSet}`) ?? []
        const at = known.findIndex((other) => compareLists(other, list) === 0 && other.segmentCount === countBefore)
        if (at >= 0) known.splice(at, 1, ...(list.segmentCount === 0 ? [] : [copyList(list)]))
      }
    },
    writeSegmentLists: (lists) => {
      for (const list of lists) {
        const known = tables.lists.getOrInsert(`${list.shard}/${list.bucketSet}`, [])
        if (known.some((other) => compareLists(other, list) === 0)) continue
        known.push(copyList(list))
        known.sort(compareLists)
      }
    },
    segmentLists: ({ shard, bucketSet, fromMs, beforeMs, after, limit }) => {
      const lists = Iterator.from(tables.lists.get(`${shard}/${bucketSet}`) ?? [])
        .filter(({ periodMs }) => periodMs >= fromMs && periodMs < beforeMs)
        .filter((list) => after === undefined || compareLists(list, after) > 0)
        .take(limit)
      return firstWithin(lists, metadataStoreLimits.segmentListBytesPerRead, ({ list }) => list.length).map(copyList)
    },
    noteProgress: ({ name, value }) => {
      tables.progressNotes.set(name, Math.max(value, tables.progressNotes.get(name) ?? 0))
    },
    progress: (name) => tables.progressNotes.get(name) ?? 0,
    progressNotes: (after = "") => {
      const names = [...tables.progressNotes.keys()].filter((name) => name > after).sort()
      return names.slice(0, portLimits.rowsPerLoad).map((name) => ({ name, value: tables.progressNotes.get(name)! }))
    },
    noteShard: (note) => {
      const known = tables.notes.get(note.shard) ?? note
      const isBehind = note.epoch < known.epoch || (note.epoch === known.epoch && note.trimmedSeq < known.trimmedSeq)
      if (!isBehind) tables.notes.set(note.shard, { ...note })
    },
    shardNotes: () => [...tables.notes.values()].sort((left, right) => left.shard - right.shard)
  }) satisfies Partial<SyncOperations>

const copyList = (list: SegmentList): SegmentList => ({ ...list, list: copyBytes(list.list) })

type ListPlace = Pick<SegmentList, "periodMs" | "throughSeq">

const compareLists = (left: ListPlace, right: ListPlace): number =>
  left.periodMs - right.periodMs || left.throughSeq - right.throughSeq
