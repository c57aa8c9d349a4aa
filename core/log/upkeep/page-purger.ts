/**
 * Deletes the index pages of purged topics, several topics at a time. A large topic has millions of pages, and if a
 * flush waited for their deletion, the in-memory runs would grow until producers were held back.
 *
 * Progress is not stored. A new sequencer visits every purged topic whose id is in the log state, newest first, and
 * then the topics in the backlog. Visiting a topic whose pages are already deleted costs one SQL
 * statement.
 *
 * Invariants:
 * - A topic's pages are deleted only when no index flush can write any more pages for that topic.
 * - The log state forgets a topic's id only after its pages are deleted or its id is in the backlog.
 *
 * The *backlog* stores the ids of purged topics that the log state has forgotten before their index pages were deleted.
 * This happens only if the purge is more than `logLimits.deletedTopicIdsKept` topics behind.
 *
 * The backlog is in the `index_pages` table, under the zero topic id, which no topic can have. A row lists the topics
 * that one entry purged. Its partition is the shard, and its base offset is the entry's seq.
 *
 *     row  version u8 = 192 · [topic id (16 bytes)] · crc u32 (big-endian, CRC-32C of all preceding bytes)
 *
 * Invariant: the first row that is written for an entry lists every topic that a later attempt would list, so
 * put-if-absent loses none.
 */
import { Effect } from "effect"
import { logLimits } from "#core/log/limits.ts"
import { type Uuid, UUID_ZERO } from "#core/model/uuid.ts"
import { type IndexPage, type IndexPageCursor, type MetadataError } from "#core/ports/metadata-store.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { EntryError, EntryWriter, openSealed } from "../format/entry-bytes.ts"
import { deletePagesBefore, readPageRanges, writePages } from "../tail/bulk-pages.ts"
import { type UpkeepParts } from "./window.ts"

export class PagePurger {
  private readonly parts: UpkeepParts
  /** For each topic, the last deleted page or "done". */
  private readonly progress = new Map<Uuid, IndexPageCursor | "done">()
  /** The topics that were purged up to this seq have no pages left. */
  private purgedSeq = 0

  constructor(parts: UpkeepParts) {
    this.parts = parts
  }

  /**
   * Deletes the pages of all topics that were purged at or before the last flushed seq. After a failure, the next call
   * resumes at the pages where this call stopped.
   */
  readonly purgeIfDue: Effect.Effect<void, MetadataError> = Effect.gen({ self: this }, function* () {
    const { indexedSeq } = this.parts.state()
    if (indexedSeq === this.purgedSeq) return
    yield* this.purgeAll(this.deletionsThrough(indexedSeq).toReversed())
    yield* this.purgeBacklog
    this.pruneProgress()
    this.purgedSeq = indexedSeq
  })

  /**
   * Must be called before the flush up to `throughSeq` completes, because the log state then drops the oldest ids of
   * purged topics. Their pages are normally deleted much earlier, and the call then does nothing.
   */
  prepareToForget(throughSeq: number): Effect.Effect<void, MetadataError> {
    const deletions = this.deletionsThrough(throughSeq)
    const forgotten = deletions.slice(0, Math.max(0, deletions.length - logLimits.deletedTopicIdsKept))
    const unfinished = forgotten.filter(({ topicId }) => this.progress.get(topicId) !== "done")
    const seqs = new Set(unfinished.map(({ seq }) => seq))
    const ofSameEntries = deletions.filter(({ seq }) => seqs.has(seq))
    return addToBacklog(this.parts, ofSameEntries)
  }

  private readonly purgeBacklog = Effect.gen({ self: this }, function* () {
    const { shard, store, state } = this.parts
    const { deletedTopicIds, indexedSeq } = state()
    if (deletedTopicIds.size < logLimits.deletedTopicIdsKept) return
    // A flush may be adding later rows, in any order, and removing one of them would also remove the rows before it.
    const throughSeq = Math.min(deletedTopicIds.values().next().value!, indexedSeq)
    for (;;) {
      const backlog = yield* readBacklog(this.parts, throughSeq)
      if (backlog === undefined) return
      // A topic exists again if a recovery has removed the entry that purged it.
      const gone = backlog.deletions.filter(({ topicId }) => state().storedTopicById(topicId) === undefined)
      yield* this.purgeAll(gone)
      yield* deletePagesBefore(store, [{ topicId: UUID_ZERO, partition: shard, offset: backlog.lastSeq + 1 }])
      this.pruneProgress()
    }
  })

  /** Returns the topics that were purged up to this seq, oldest first. */
  private deletionsThrough(throughSeq: number): ReadonlyArray<Deletion> {
    const all = Array.from(this.parts.state().deletedTopicIds, ([topicId, seq]) => ({ topicId, seq }))
    return all.filter(({ seq }) => seq <= throughSeq)
  }

  private pruneProgress(): void {
    const { deletedTopicIds } = this.parts.state()
    for (const topicId of this.progress.keys()) if (!deletedTopicIds.has(topicId)) this.progress.delete(topicId)
  }

  private purgeAll(deletions: ReadonlyArray<Deletion>): Effect.Effect<void, MetadataError> {
    const unfinished = deletions.filter(({ topicId }) => this.progress.get(topicId) !== "done")
    const options = { concurrency: logLimits.topicsPurgedAtOnce, discard: true } as const
    return Effect.forEach(unfinished, ({ topicId }) => this.purge(topicId), options)
  }

  private readonly purge = Effect.fnUntraced(function* (this: PagePurger, topicId: Uuid) {
    for (let after = this.progress.get(topicId); after !== "done"; after = this.progress.get(topicId)) {
      const last = yield* this.parts.store.deleteIndexPages(topicId, after)
      this.progress.set(topicId, last ?? "done")
    }
  })
}

/** The version differs from those of index pages and abort pages, so that no kind can be decoded as another. */
const BACKLOG_VERSION = 192
const UUID_BYTES = 16

/** A purged topic, and the seq of the entry that purged it. */
interface Deletion {
  readonly topicId: Uuid
  readonly seq: number
}

/** For each seq among the deletions, the caller must pass all deletions of that seq that the log state has. */
export const addToBacklog = (
  { shard, store }: UpkeepParts,
  deletions: ReadonlyArray<Deletion>
): Effect.Effect<void, MetadataError> => {
  const bySeq = Map.groupBy(deletions, ({ seq }) => seq)
  const rows = Array.from(bySeq, ([seq, ofEntry]) => encodeRow(shard, seq, ofEntry))
  return writePages(store, rows)
}

/** Reads the oldest rows up to a seq. Returns undefined if there are none. */
export const readBacklog = Effect.fnUntraced(function* ({ shard, store }: UpkeepParts, throughSeq: number) {
  const range = { fromOffset: 0, toOffset: throughSeq + 1, pagesMax: logLimits.purgeBacklogRowsPerRead }
  const [rows = []] = yield* readPageRanges(store, [{ topicId: UUID_ZERO, partition: shard, ...range }])
  if (rows.length === 0) return undefined
  return { deletions: (yield* Effect.forEach(rows, decodeRow)).flat(), lastSeq: rows.at(-1)!.baseOffset }
})

const encodeRow = (shard: number, seq: number, deletions: ReadonlyArray<Deletion>): IndexPage => {
  const writer = new EntryWriter()
  writer.u8(BACKLOG_VERSION)
  writer.varint(deletions.length)
  for (const { topicId } of deletions) writer.uuid(topicId)
  const page = writer.sealed()
  return { topicId: UUID_ZERO, partition: shard, baseOffset: seq, nextOffset: seq + 1, maxTimestampMs: -1, page }
}

/** A damaged row is logged and skipped. The pages of its topics stay in the database, where nothing reads them. */
const decodeRow = ({ page, baseOffset: seq }: IndexPage): Effect.Effect<ReadonlyArray<Deletion>> => {
  try {
    const reader = openSealed(page, "index page", [BACKLOG_VERSION])
    const topicIds = reader.list("purged topics", UUID_BYTES, () => reader.uuid("topic id"))
    reader.finish()
    return Effect.succeed(topicIds.map((topicId) => ({ topicId, seq })))
  } catch (error) {
    if (!(error instanceof EntryError)) throw error
    return Effect.as(logEvent("index.page_damaged", { seq, error: `purge backlog: ${error.message}` }), [])
  }
}
