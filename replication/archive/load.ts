/**
 * Replaces the contents of a database with a base. The result is the same as that of restoring a backup, and replay.ts
 * then adds the later rows.
 *
 * Invariants:
 * - Agents cannot start from the first step on, because a loss of rows is recorded.
 * - Every step can be repeated. The database records the completed steps, so an interrupted load continues.
 */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { encodeEntry } from "#core/log/format/entry.ts"
import { noteRebuild, readLosses, skipLosses } from "#core/log/tail/log-history.ts"
import { writePages } from "#core/log/tail/bulk-pages.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type IndexPage, type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { writeLists } from "../garbage-collection/garbage-lists.ts"
import { WALK_REQUESTED } from "../copies/scrub/background-scrub.ts"
import { type ArchiveError } from "./archive-buckets.ts"
import { AGENTS, NOTES } from "./base.ts"
import { type BaseReader } from "./base-reader.ts"
import { PAGES } from "./layers.ts"
import { archiveLimits } from "./limits.ts"
import { LISTS } from "./list-slices.ts"
import { type LogPlace } from "./log-objects.ts"
import { loadNoteOf, LOADS_BEGUN, LOADS_FINISHED } from "./notes.ts"
import { neededPagesOf, oldCopyPagesOf, overlapsOf, toRangeSet } from "./page-ranges.ts"
import { readRows } from "./parts.ts"

type Store = MetadataStore["Service"]
type LoadError = ArchiveError | MetadataError

/** Returns whether an interrupted load has left the database without a usable log. */
export const isLoading = (store: Store): Effect.Effect<boolean, MetadataError> =>
  Effect.zipWith(store.progress(LOADS_BEGUN), store.progress(LOADS_FINISHED), (begun, finished) => begun > finished)

interface LoadOptions {
  /** Whether the command is `metadata rebuild`, which starting agents then advise to finish. */
  readonly isRebuild: boolean
  readonly onProgress: (done: number, total: number) => void
}

/** Returns the write that finishes the load. If the command is killed before it, the next one repeats the steps in between. */
export const loadBase = Effect.fnUntraced(function* (
  reader: BaseReader,
  store: Store,
  { isRebuild, onProgress }: LoadOptions
): Effect.fn.Return<Effect.Effect<void, MetadataError>, LoadError> {
  const { base } = reader
  const steps = [
    [clear(reader, store, isRebuild)],
    ...chunksOf(yield* planCopies(reader, store), archiveLimits.objectsInFlight)
  ]
  const { load, stepsDone } = yield* beginLoad(store, base.name.key)
  for (const [index, copies] of steps.entries()) {
    if (index < stepsDone) continue
    yield* Effect.all(copies, { concurrency: "unbounded", discard: true })
    yield* store.noteProgress({ name: loadNoteOf(load, base.name.key), value: index + 1 })
    onProgress(index + 1, steps.length)
  }
  yield* loadRecords(reader, store)
  // The table of missing copies is not archived, so a scrub must find those copies again.
  yield* store.noteProgress({ name: WALK_REQUESTED, value: Math.ceil(yield* store.now) })
  yield* startLogAt(store, base, yield* reader.readChunks())
  return store.noteProgress({ name: LOADS_FINISHED, value: load })
})

/** Continues the last load if it is unfinished and has the same base. */
const beginLoad = Effect.fnUntraced(function* (store: Store, baseKey: string) {
  const last = yield* store.progress(LOADS_BEGUN)
  const stepsDone = (yield* isLoading(store)) ? yield* store.progress(loadNoteOf(last, baseKey)) : 0
  const load = stepsDone > 0 ? last : last + 1
  yield* store.noteProgress({ name: LOADS_BEGUN, value: load })
  return { load, stepsDone }
})

/** The new loss gets a number that neither database has used, because a recovery stores its notes under that number. */
const clear = Effect.fnUntraced(function* ({ base }: BaseReader, store: Store, isRebuild: boolean) {
  const { found } = yield* readLosses(store, base.shard)
  const through = Math.max(found, base.losses)
  if (isRebuild) yield* noteRebuild(store, base.shard, through + 1)
  yield* skipLosses(store, base.shard, { through, opensNext: true })
  yield* Effect.repeat(store.clear, { until: (deleted) => deleted === 0 })
})

/** Returns one effect for each part with pages or lists. Layers can have obsolete pages, which are left out. */
const planCopies = Effect.fnUntraced(function* (reader: BaseReader, store: Store) {
  const { base, buckets } = reader
  const state = yield* reader.readState()
  const needed = toRangeSet([...neededPagesOf(state), ...oldCopyPagesOf(state)])
  const isNeeded = (page: IndexPage): boolean => overlapsOf(needed, page).length > 0
  const ofPages = (yield* reader.readPagePartsOf([...base.layers, ...base.oldCopies])).map((part) =>
    Effect.flatMap(readRows(buckets, PAGES, part), (pages) => writePages(store, pages.filter(isNeeded)))
  )
  const ofLists = base.slices
    .flatMap(({ parts }) => parts)
    .map((part) => Effect.flatMap(readRows(buckets, LISTS, part), (lists) => writeLists(store, lists)))
  return [...ofPages, ...ofLists]
})

/** Loads the progress of background tasks, and the node ids. */
export const loadRecords = Effect.fnUntraced(function* (
  { base, buckets }: BaseReader,
  store: Store
): Effect.fn.Return<void, LoadError> {
  for (const part of base.notes)
    for (const notes of chunksOf(yield* readRows(buckets, NOTES, part), portLimits.rowsPerLoad))
      yield* store.load({ notes })
  for (const part of base.agents)
    for (const agents of chunksOf(yield* readRows(buckets, AGENTS, part), portLimits.rowsPerLoad))
      yield* store.load({ agents })
})

/**
 * Gives an empty log its first checkpoint. The next append needs the checkpoint's own row as its anchor, so a row without
 * effects stands in for it. It names no predecessor, so no agent can ever apply it.
 */
export const startLogAt = Effect.fnUntraced(function* (
  store: Store,
  { shard, seq, nonce, epoch }: LogPlace & { readonly shard: number },
  chunks: ReadonlyArray<Uint8Array>
): Effect.fn.Return<void, MetadataError> {
  for (const [chunk, body] of chunks.entries())
    yield* store.writeCheckpointChunk({ shard, seq, chunk, chunkCount: chunks.length, body })
  yield* store.load({
    rows: [{ shard, seq, nonce, epoch, prevNonce: UUID_ZERO, isKept: true, entry: encodeEntry([]) }]
  })
})
