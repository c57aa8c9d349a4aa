/** The PostgreSQL adapter's operations on the index pages of many partitions. Each operation sends one statement. */
import { portLimits } from "#core/ports/limits.ts"
import {
  type IndexPage,
  type IndexPageRange,
  isFullPageRead,
  type PartitionOffset
} from "#core/ports/metadata-store.ts"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { type StatementResult } from "./connection.ts"
import { columnsOf, type Operations, rowsOf, type Run } from "./database.ts"
import { historyStatements } from "./statements.ts"
import { PostgresFailure } from "./failure.ts"

/** A row of `pagesOfRanges`. The ranges are numbered from 1. */
type RangeRow = Omit<IndexPage, "topicId" | "partition"> & { readonly range: number }

export const makeBulkPageOperations = () => {
  const reads = new RangePace()
  const searches = new RangePace()
  const deletions = new RangePace()
  return {
    readIndexPages: async (run, ranges) => {
      const pace = ranges[0]?.search === undefined ? reads : searches
      const { covered, result } = await pace.send(ranges, (some) => readPages(run, some))
      const rows = rowsOf<RangeRow>(result)
      const lists = covered.map((): Array<IndexPage> => [])
      for (const { range, baseOffset, nextOffset, maxTimestampMs, page } of rows) {
        const { topicId, partition } = covered[range - 1]!
        lists[range - 1]!.push({ topicId, partition, baseOffset, nextOffset, maxTimestampMs, page })
      }
      return isFullPageRead(lists) ? lists.slice(0, rows.at(-1)!.range) : lists
    },
    deleteIndexPagesBefore: async (run, below) => {
      const { covered, result } = await deletions.send(below, (some) => deletePages(run, inKeyOrder(some)))
      return { pages: result.count, completed: result.count < portLimits.indexPagesPerDelete ? covered.length : 0 }
    }
  } satisfies Partial<Operations>
}

const readPages = (run: Run, ranges: ReadonlyArray<IndexPageRange>): Promise<StatementResult> =>
  run(
    ranges[0]?.search === undefined ? historyStatements.pagesOfRanges : historyStatements.pagesOfSearches,
    ...columnsOf(ranges, "topicId", "partition"),
    ranges.map((range) => (range.search ?? range).fromOffset),
    ranges.map(({ toOffset, search }) =>
      search === undefined ? toOffset : search.kind === "since" ? search.timestampMs : null
    ),
    ranges.map(({ pagesMax, search }) => (search === undefined ? Math.min(pagesMax, portLimits.indexPagesPerRead) : 1)),
    portLimits.indexPagesPerRead,
    portLimits.indexPageBytesPerRead
  )

const deletePages = (run: Run, below: ReadonlyArray<PartitionOffset>): Promise<StatementResult> =>
  run(
    historyStatements.deleteIndexPagesBefore,
    ...columnsOf(below, "topicId", "partition", "offset"),
    portLimits.indexPagesPerDelete
  )

/**
 * Sorts the partitions in the order of the primary key, which is the order in which a deletion locks their pages. Of
 * several offsets for one partition, only the highest is kept, so that no page counts twice against the limit.
 */
const inKeyOrder = (below: ReadonlyArray<PartitionOffset>): ReadonlyArray<PartitionOffset> =>
  below
    .toSorted((left, right) => comparePartitions(left, right) || right.offset - left.offset)
    .filter((at, index, sorted) => index === 0 || comparePartitions(sorted[index - 1]!, at) !== 0)

const comparePartitions = (left: PartitionOffset, right: PartitionOffset): number =>
  left.topicId === right.topicId ? left.partition - right.partition : left.topicId < right.topicId ? -1 : 1

/** The count grows by at most this factor after one statement, because a small statement is a poor sample. */
const GROWTH_MAX = 8

/**
 * Chooses how many partitions one bulk statement covers, so that the statement ends well before its timeout.
 *
 * PostgreSQL looks up a partition's pages in microseconds, unless it has to read them from disk. CockroachDB looks up
 * one partition after the other, and each lookup is a round trip to the leaseholder, which may be in another region.
 * The count therefore starts low, and follows the duration of the previous statements.
 */
export class RangePace {
  private count: number = metadataStoreLimits.postgresRangesMin

  /** Sends one statement for as many of the first ranges as the pace allows, and returns these ranges and its result. */
  async send<Range, Result extends { readonly durationMs: number }>(
    ranges: ReadonlyArray<Range>,
    statement: (covered: ReadonlyArray<Range>) => Promise<Result>
  ): Promise<{ readonly covered: ReadonlyArray<Range>; readonly result: Result }> {
    const { postgresRangesMin, postgresBulkStatementMs } = metadataStoreLimits
    const covered = ranges.slice(0, this.count)
    try {
      const result = await statement(covered)
      const factor = Math.min(postgresBulkStatementMs / result.durationMs, GROWTH_MAX)
      const fitting = Math.max(postgresRangesMin, Math.floor(covered.length * factor))
      // A quick statement never lowers the count, even if it covered only a few ranges.
      this.count = factor >= 1 ? Math.max(this.count, fitting) : fitting
      return { covered, result }
    } catch (error) {
      if (error instanceof PostgresFailure && error.reason === "TimedOut") this.count = postgresRangesMin
      throw error
    }
  }
}
