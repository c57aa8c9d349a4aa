/**
 * The PostgreSQL adapter's operations on the log's history: checkpoints, index pages, segment lists, and the progress
 * and shard records.
 *
 * A large call is split into statements of limited size. Existing rows are never updated, with two exceptions: progress
 * and shard records only advance, and segment lists only shrink.
 */
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { BEFORE_FIRST_PAGE, lastPageOf } from "../page-ranges.ts"
import { portLimits } from "#core/ports/limits.ts"
import {
  type CheckpointInfo,
  type IndexPage,
  type IndexPageCursor,
  type IndexPageQuery,
  type SegmentList,
  type ShardNote,
  type CheckpointChunk
} from "#core/ports/metadata-store.ts"
import { type StatementResult } from "./connection.ts"
import { columnsOf, type Operations, rowsOf, type Run } from "./database.ts"
import { historyStatements } from "./statements.ts"
import { groupsWithin } from "#core/model/collections/sized-groups.ts"

export const historyOperations = {
  writeCheckpointChunk: async (run, { shard, seq, chunk, chunkCount, body }) => {
    await run(historyStatements.writeCheckpointChunk, shard, seq, chunk, chunkCount, body.length, body)
  },
  checkpoints: async (run, shard) => rowsOf<CheckpointInfo>(await run(historyStatements.checkpoints, shard)),
  readCheckpointChunk: async (run, { shard, seq, chunk }) =>
    rowsOf<CheckpointChunk>(await run(historyStatements.readCheckpointChunk, shard, seq, chunk))[0]?.body,
  deleteCheckpoints: async (run, { shard, before, which, except }) => {
    const most = portLimits.checkpointChunksPerDelete
    const statement =
      which === "all" ? historyStatements.deleteCheckpointChunks : historyStatements.deleteIncompleteChunks
    return (await run(statement, shard, before, except ?? 0, most)).count
  },
  writeIndexPages: async (run, pages) => {
    for (const some of splitBySize(pages, ({ page }) => page)) {
      const columns = columnsOf(some, "topicId", "partition", "baseOffset", "nextOffset", "maxTimestampMs")
      const bodies = some.map(({ page }) => asBuffer(page))
      await run(historyStatements.writeIndexPages, ...columns, bodies)
    }
  },
  findIndexPage: async (run, { topicId, partition, query }) =>
    rowsOf<IndexPage>(await findPage(run, topicId, partition, query)).at(0),
  cutIndexPages: async (run, { topicId, partition, offset, toOffset = Number.MAX_SAFE_INTEGER }) =>
    (await run(historyStatements.cutIndexPages, topicId, partition, offset, toOffset)).count,
  deleteIndexPages: async (run, topicId, { partition, baseOffset } = BEFORE_FIRST_PAGE) => {
    const values = [topicId, partition, baseOffset, portLimits.indexPagesPerDelete]
    return lastPageOf(rowsOf<IndexPageCursor>(await run(historyStatements.deleteIndexPages, ...values)))
  },
  shrinkSegmentLists: async (run, changes) => {
    const emptied = changes.filter(({ segmentCount }) => segmentCount === 0)
    if (emptied.length > 0)
      await run(historyStatements.deleteSegmentLists, ...columnsOf(emptied, ...LIST_KEY, "countBefore"))
    const shorter = changes.filter(({ segmentCount }) => segmentCount > 0)
    for (const some of splitBySize(shorter, ({ list }) => list)) {
      const keys = columnsOf(some, ...LIST_KEY, "countBefore")
      await run(historyStatements.shrinkSegmentLists, ...keys, ...contentsOf(some))
    }
  },
  writeSegmentLists: async (run, lists) => {
    for (const some of splitBySize(lists, ({ list }) => list)) {
      await run(historyStatements.writeSegmentLists, ...columnsOf(some, ...LIST_KEY), ...contentsOf(some))
    }
  },
  segmentLists: async (run, { shard, bucketSet, fromMs, beforeMs, after, limit }) => {
    const place = [after?.periodMs ?? -1, after?.throughSeq ?? 0]
    const bounds = [limit, metadataStoreLimits.segmentListBytesPerRead]
    const { segmentLists } = historyStatements
    return rowsOf<SegmentList>(await run(segmentLists, shard, bucketSet, fromMs, beforeMs, ...place, ...bounds))
  },
  noteProgress: async (run, { name, value }) => void (await run(historyStatements.noteProgress, name, value)),
  progress: async (run, name) => Number((await run(historyStatements.progress, name)).rows[0]?.["value"] ?? 0),
  noteShard: async (run, { shard, epoch, holder, holderRegion, homeRegion, trimmedSeq }) => {
    await run(historyStatements.noteShard, shard, epoch, holder, holderRegion, homeRegion, trimmedSeq)
  },
  shardNotes: async (run) => rowsOf<ShardNote>(await run(historyStatements.shardNotes))
} satisfies Partial<Operations>

export const asBuffer = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)

const findPage = (run: Run, topicId: string, partition: number, query: IndexPageQuery): Promise<StatementResult> => {
  switch (query.kind) {
    case "offset":
      return run(historyStatements.pageOfOffset, topicId, partition, query.offset)
    case "since":
      return run(historyStatements.pageSince, topicId, partition, query.timestampMs, query.fromOffset)
    case "largest-timestamp":
      return run(historyStatements.pageOfLargestTimestamp, topicId, partition, query.fromOffset)
  }
}

/** Splits rows into groups that each fit into one statement. In an array parameter, each byte takes two hex digits. */
export const splitBySize = <Row>(rows: ReadonlyArray<Row>, bytesOf: (row: Row) => Uint8Array) =>
  groupsWithin(rows, (row) => bytesOf(row).length * 2, metadataStoreLimits.postgresStatementBytesMax)

const LIST_KEY = ["shard", "bucketSet", "periodMs", "throughSeq"] as const

const contentsOf = (lists: ReadonlyArray<SegmentList>): Array<Array<unknown>> => [
  lists.map(({ segmentCount }) => segmentCount),
  lists.map(({ list }) => asBuffer(list))
]
