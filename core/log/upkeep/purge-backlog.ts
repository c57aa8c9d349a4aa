/**
 * Stores the ids of purged topics that the log state has forgotten before their index pages were deleted. This happens
 * only if the purge (page-purger.ts) is more than `logLimits.deletedTopicIdsKept` topics behind. The backlog requires
 * format level 5.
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
import { EntryError, EntryWriter, openSealed } from "../format/entry-bytes.ts"
import { logLimits } from "../limits.ts"
import { deletePagesBefore, readPageRanges, writePages } from "../tail/bulk-pages.ts"
import { type Uuid, UUID_ZERO } from "#core/model/uuid.ts"
import { type IndexPage, type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { logEvent } from "#core/telemetry/log-events.ts"

/** The version differs from those of index pages and abort pages, so that no kind can be decoded as another. */
const BACKLOG_VERSION = 192
const UUID_BYTES = 16

/** A purged topic, and the seq of the entry that purged it. */
export interface Deletion {
  readonly topicId: Uuid
  readonly seq: number
}

interface BacklogParts {
  readonly shard: number
  readonly store: MetadataStore["Service"]
}

/** For each seq among the deletions, the caller must pass all deletions of that seq that the log state has. */
export const addToBacklog = (
  { shard, store }: BacklogParts,
  deletions: ReadonlyArray<Deletion>
): Effect.Effect<void, MetadataError> => {
  const bySeq = Map.groupBy(deletions, ({ seq }) => seq)
  const rows = Array.from(bySeq, ([seq, ofEntry]) => encodeRow(shard, seq, ofEntry))
  return writePages(store, rows)
}

/** Reads the oldest rows up to a seq. Returns undefined if there are none. */
export const readBacklog = Effect.fnUntraced(function* ({ shard, store }: BacklogParts, throughSeq: number) {
  const range = { fromOffset: 0, toOffset: throughSeq + 1, pagesMax: logLimits.purgeBacklogRowsPerRead }
  const [rows = []] = yield* readPageRanges(store, [{ topicId: UUID_ZERO, partition: shard, ...range }])
  if (rows.length === 0) return undefined
  return { deletions: (yield* Effect.forEach(rows, decodeRow)).flat(), lastSeq: rows.at(-1)!.baseOffset }
})

export const removeFromBacklog = (
  { shard, store }: BacklogParts,
  throughSeq: number
): Effect.Effect<void, MetadataError> =>
  deletePagesBefore(store, [{ topicId: UUID_ZERO, partition: shard, offset: throughSeq + 1 }])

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
