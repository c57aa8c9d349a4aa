/**
 * The operations of the database thread (worker.ts) on the log's history: trimming, checkpoints, index pages, segment
 * lists, and the progress and shard records.
 *
 * Appends run on the same thread, so each operation does a limited amount of work and cannot delay them for long.
 * Existing rows are never updated, with two exceptions: progress and shard records only advance, and segment lists only
 * shrink.
 */
import { type DatabaseSync, type StatementSync } from "node:sqlite"
import { firstWithin } from "#backends/metadata/first-within.ts"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { BEFORE_FIRST_PAGE, collectPages, deleteInOrder, lastPageOf } from "../page-ranges.ts"
import { portLimits } from "#core/ports/limits.ts"
import type {
  IndexPage,
  IndexPageCursor,
  IndexPageQuery,
  IndexPageRange,
  SegmentList
} from "#core/ports/metadata-store.ts"
import type { SyncOperations } from "../store-calls.ts"
import { inTransaction, prepareAll, rowsOf, rowOf } from "./open.ts"

type HistoryStatements = Record<keyof typeof SQL, StatementSync>

const PAGE = `SELECT topic_id AS topicId, partition, base_offset AS baseOffset, next_offset AS nextOffset,
    max_timestamp_ms AS maxTimestampMs, page
  FROM index_pages`

const LIST_OF_COUNT = "shard = ? AND bucket_set = ? AND period_ms = ? AND through_seq = ? AND segment_count = ?"

const SQL = {
  // Deletes the newest rows first, so that the remaining log has no gaps.
  cut: `DELETE FROM commit_log WHERE shard = ?1 AND seq IN
     (SELECT seq FROM commit_log WHERE shard = ?1 AND seq > ?2 ORDER BY seq DESC LIMIT ${portLimits.logRowsPerTrim})`,
  trim: `DELETE FROM commit_log WHERE shard = ?1 AND seq IN (
     SELECT seq FROM (SELECT seq, sum(size) OVER (ORDER BY seq) - size AS bytes_before FROM (
       SELECT seq, length(entry) AS size FROM commit_log
       WHERE shard = ?1 AND is_kept = 0 AND seq <= min(?2, (SELECT max(seq) - 1 FROM commit_log WHERE shard = ?1))
       ORDER BY seq LIMIT ${portLimits.logRowsPerTrim}))
     WHERE bytes_before < ${portLimits.logBytesPerTrim})`,
  writeCheckpointChunk:
    "INSERT INTO checkpoints (shard, seq, chunk, chunk_count, body) VALUES (?, ?, ?, ?, ?) ON CONFLICT DO NOTHING",
  checkpoints: `SELECT seq, count(*) AS chunkCount, sum(length(body)) AS bytes FROM checkpoints WHERE shard = ?
   GROUP BY seq HAVING count(*) = max(CASE WHEN chunk = 0 THEN chunk_count END) ORDER BY seq DESC`,
  readCheckpointChunk: "SELECT body FROM checkpoints WHERE shard = ? AND seq = ? AND chunk = ?",
  deleteCheckpointChunks: `DELETE FROM checkpoints WHERE rowid IN
     (SELECT rowid FROM checkpoints WHERE shard = ? AND seq < ? AND seq <> ?
      ORDER BY seq, chunk LIMIT ${portLimits.checkpointChunksPerDelete})`,
  deleteIncompleteChunks: `DELETE FROM checkpoints WHERE rowid IN
     (SELECT rowid FROM checkpoints WHERE shard = ?1 AND seq < ?2 AND seq <> ?3 AND seq IN
        (SELECT seq FROM checkpoints WHERE shard = ?1 GROUP BY seq
         HAVING count(*) IS NOT max(CASE WHEN chunk = 0 THEN chunk_count END))
      ORDER BY seq, chunk LIMIT ${portLimits.checkpointChunksPerDelete})`,
  writeIndexPage: `INSERT INTO index_pages (topic_id, partition, base_offset, next_offset, max_timestamp_ms, page)
   VALUES (?, ?, ?, ?, ?, ?) ON CONFLICT DO NOTHING`,
  pageOfOffset: `${PAGE} WHERE topic_id = ? AND partition = ? AND base_offset <= ? ORDER BY base_offset DESC LIMIT 1`,
  pagesOfRange: `${PAGE} WHERE topic_id = ?1 AND partition = ?2 AND base_offset <= max(?3, ?4 - 1) AND base_offset >= coalesce(
     (SELECT max(base_offset) FROM index_pages WHERE topic_id = ?1 AND partition = ?2 AND base_offset <= ?3), 0)
   ORDER BY base_offset LIMIT ?5`,
  pageSince: `${PAGE} WHERE topic_id = ?1 AND partition = ?2 AND base_offset =
     (SELECT min(base_offset) FROM index_pages INDEXED BY index_pages_timestamp
      WHERE topic_id = ?1 AND partition = ?2 AND max_timestamp_ms >= ?3 AND base_offset >= ?4)`,
  pageOfLargestTimestamp: `${PAGE} INDEXED BY index_pages_timestamp WHERE topic_id = ? AND partition = ? AND base_offset >= ?
   ORDER BY max_timestamp_ms DESC, base_offset LIMIT 1`,
  noteShard: `INSERT INTO shards (shard, epoch, holder, holder_region, home_region, trimmed_seq) VALUES (?, ?, ?, ?, ?, ?)
   ON CONFLICT (shard) DO UPDATE SET epoch = excluded.epoch, holder = excluded.holder,
     holder_region = excluded.holder_region, home_region = excluded.home_region, trimmed_seq = excluded.trimmed_seq
   WHERE excluded.epoch > epoch OR (excluded.epoch = epoch AND excluded.trimmed_seq >= trimmed_seq)`,
  shardNotes: `SELECT shard, epoch, holder, holder_region AS holderRegion, home_region AS homeRegion, trimmed_seq AS trimmedSeq
   FROM shards ORDER BY shard`,
  cutIndexPages: "DELETE FROM index_pages WHERE topic_id = ? AND partition = ? AND next_offset > ? AND base_offset < ?",
  deleteIndexPages: `DELETE FROM index_pages WHERE rowid IN
     (SELECT rowid FROM index_pages WHERE topic_id = ? AND (partition, base_offset) > (?, ?)
      ORDER BY partition, base_offset LIMIT ${portLimits.indexPagesPerDelete})
   RETURNING partition, base_offset AS baseOffset`,
  deleteIndexPagesBefore: `DELETE FROM index_pages WHERE rowid IN
     (SELECT rowid FROM index_pages WHERE topic_id = ?1 AND partition = ?2 AND base_offset < ?3 AND next_offset <= ?3
      ORDER BY base_offset LIMIT ?4)`,
  writeSegmentList: `INSERT INTO segment_lists (shard, bucket_set, period_ms, through_seq, segment_count, list)
   VALUES (?, ?, ?, ?, ?, ?) ON CONFLICT DO NOTHING`,
  shrinkSegmentList: `UPDATE segment_lists SET segment_count = ?, list = ? WHERE ${LIST_OF_COUNT}`,
  deleteSegmentList: `DELETE FROM segment_lists WHERE ${LIST_OF_COUNT}`,
  segmentLists: `SELECT shard, bucket_set AS bucketSet, period_ms AS periodMs, through_seq AS throughSeq,
     segment_count AS segmentCount, list FROM segment_lists
   WHERE shard = ? AND bucket_set = ? AND period_ms >= ? AND period_ms < ? AND (period_ms, through_seq) > (?, ?)
   ORDER BY period_ms, through_seq LIMIT ?`,
  noteProgress: `INSERT INTO progress (name, value) VALUES (?, ?)
   ON CONFLICT (name) DO UPDATE SET value = excluded.value WHERE excluded.value > value`,
  progress: "SELECT value FROM progress WHERE name = ?"
}

export const historyOperations = (database: DatabaseSync, statements = prepareAll(database, SQL)) =>
  ({
    cut: ({ shard, after }) => Number(statements.cut.run(shard, after).changes),
    trim: ({ shard, through }) => Number(statements.trim.run(shard, through).changes),
    writeCheckpointChunk: ({ shard, seq, chunk, chunkCount, body }) =>
      void statements.writeCheckpointChunk.run(shard, seq, chunk, chunkCount, body),
    checkpoints: (shard) => rowsOf(statements.checkpoints.all(shard)),
    readCheckpointChunk: ({ shard, seq, chunk }) =>
      statements.readCheckpointChunk.get(shard, seq, chunk)?.["body"] as Uint8Array | undefined,
    deleteCheckpoints: ({ shard, before, which, except }) => {
      const some = which === "all" ? statements.deleteCheckpointChunks : statements.deleteIncompleteChunks
      return Number(some.run(shard, before, except ?? 0).changes)
    },
    writeIndexPages: (pages) =>
      inTransaction(database, () => {
        for (const { topicId, partition, baseOffset, nextOffset, maxTimestampMs, page } of pages) {
          statements.writeIndexPage.run(topicId, partition, baseOffset, nextOffset, maxTimestampMs, page)
        }
      }),
    findIndexPage: ({ topicId, partition, query }) => rowOf(findPage(statements, topicId, partition, query)),
    readIndexPages: (ranges) => collectPages(ranges, (range) => readRange(statements, range)),
    cutIndexPages: ({ topicId, partition, offset, toOffset = Number.MAX_SAFE_INTEGER }) =>
      Number(statements.cutIndexPages.run(topicId, partition, offset, toOffset).changes),
    deleteIndexPages: (topicId, { partition, baseOffset } = BEFORE_FIRST_PAGE) =>
      lastPageOf(statements.deleteIndexPages.all(topicId, partition, baseOffset) as Array<IndexPageCursor>),
    deleteIndexPagesBefore: (below) =>
      inTransaction(database, () =>
        deleteInOrder(below, ({ topicId, partition, offset }, pagesMax) =>
          Number(statements.deleteIndexPagesBefore.run(topicId, partition, offset, pagesMax).changes)
        )
      ),
    shrinkSegmentLists: (changes) =>
      inTransaction(database, () => {
        for (const { shard, bucketSet, periodMs, throughSeq, segmentCount, list, countBefore } of changes) {
          const which = [shard, bucketSet, periodMs, throughSeq, countBefore]
          if (segmentCount === 0) statements.deleteSegmentList.run(...which)
          else statements.shrinkSegmentList.run(segmentCount, list, ...which)
        }
      }),
    writeSegmentLists: (lists) =>
      inTransaction(database, () => {
        for (const { shard, bucketSet, periodMs, throughSeq, segmentCount, list } of lists) {
          statements.writeSegmentList.run(shard, bucketSet, periodMs, throughSeq, segmentCount, list)
        }
      }),
    segmentLists: ({ shard, bucketSet, fromMs, beforeMs, after, limit }) => {
      const place = [after?.periodMs ?? -1, after?.throughSeq ?? 0]
      const found = statements.segmentLists.iterate(shard, bucketSet, fromMs, beforeMs, ...place, limit)
      const lists = found.map((row) => rowOf<SegmentList>(row)!)
      return firstWithin(lists, metadataStoreLimits.segmentListBytesPerRead, ({ list }) => list.length)
    },
    noteProgress: ({ name, value }) => void statements.noteProgress.run(name, value),
    progress: (name) => Number(statements.progress.get(name)?.["value"] ?? 0),
    noteShard: ({ shard, epoch, holder, holderRegion, homeRegion, trimmedSeq }) =>
      void statements.noteShard.run(shard, epoch, holder, holderRegion, homeRegion, trimmedSeq),
    shardNotes: () => rowsOf(statements.shardNotes.all())
  }) satisfies Partial<SyncOperations>

function* readRange(statements: HistoryStatements, range: IndexPageRange): Generator<IndexPage> {
  const { topicId, partition, fromOffset, toOffset, pagesMax, search } = range
  const rows =
    search === undefined
      ? statements.pagesOfRange.iterate(topicId, partition, fromOffset, toOffset, pagesMax)
      : [findPage(statements, topicId, partition, search)]
  for (const row of rows) if (row !== undefined) yield rowOf<IndexPage>(row)!
}

const findPage = (statements: HistoryStatements, topicId: string, partition: number, query: IndexPageQuery) => {
  switch (query.kind) {
    case "offset":
      return statements.pageOfOffset.get(topicId, partition, query.offset)
    case "since":
      return statements.pageSince.get(topicId, partition, query.timestampMs, query.fromOffset)
    case "largest-timestamp":
      return statements.pageOfLargestTimestamp.get(topicId, partition, query.fromOffset)
  }
}
