/**
 * Tells the rows of the log from the other rows in its table [pure] (docs/internals/decisions/0007).
 *
 * The log is the chain in which each row names the nonce of the row before it. Rows that are in flight together reach
 * the table independently, so the table can have more:
 *
 *     seq     7      8      9      10
 *             a  <-  b      -  <-  d      A hole. The log ends at b, and d joins it if its predecessor arrives.
 *             a  <-  b  <-  E   x  d      A successor has filled the hole with E. d is a stray, and never joins.
 *
 * Two rules tell a hole from rows that were trimmed:
 * - A writer is at most `portLimits.logRowsAhead` slots ahead of the last row that it has applied.
 * - A row is trimmed only once the log has more than that many rows after it.
 */
import { hasFeature } from "#core/log/format/format-level.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type LogRow, type LogTail as RowId } from "#core/ports/metadata-store.ts"

interface AtLevel {
  readonly formatLevel: number
}

/** The number of newest rows that must not be trimmed. */
export const UNTRIMMED_ROWS = portLimits.logRowsAhead + 1

/** Returns how many rows after a row of this format level can be in flight together. */
export const rowsAheadAt = (state: AtLevel): number => (hasFeature(state, "pipeline") ? portLimits.logRowsAhead : 1)

/**
 * Returns whether neither this slot nor a later one can have been trimmed, given the seq of the table's newest row. If
 * they can have been, the log certainly continues after this slot.
 */
export const isNearEnd = (slot: AtLevel & { readonly seq: number }, newestSeq: number): boolean =>
  hasFeature(slot, "pipeline") && newestSeq <= slot.seq + portLimits.logRowsAhead

/** Returns the first rows, as far as they continue the chain that ends with `last`. */
export const chainAfter = (last: RowId, rows: ReadonlyArray<LogRow>): ReadonlyArray<LogRow> => {
  const end = rows.findIndex((row, index) => !follows(rows[index - 1] ?? last, row))
  return end < 0 ? rows : rows.slice(0, end)
}

/**
 * Returns the rows that can never join a log that ends with `last`. The first of `rows` must not follow `last`. A stray
 * descends from another row in the slot of `last`, or its writer did not know of the current epoch.
 */
export const straysAfter = (last: RowId & { readonly epoch: number }, rows: ReadonlyArray<LogRow>): Array<RowId> => {
  const [first] = rows
  const forked = first?.seq === last.seq + 1 ? chainAfter({ seq: last.seq, nonce: first.prevNonce }, rows) : []
  return rows
    .filter(({ epoch }, index) => index < forked.length || epoch < last.epoch)
    .map(({ seq, nonce }) => ({ seq, nonce }))
}

/**
 * Returns whether a row is missing or replaced among these newest rows of the table. An earlier format level may have
 * trimmed the oldest of them, so the chain counts from the first row that trimming would have deleted.
 */
export const hasHole = (rows: ReadonlyArray<LogRow>): boolean => {
  const start = rows.findIndex(({ isKept }) => !isKept)
  return start >= 0 && rows.some((row, index) => index > start && !follows(rows[index - 1]!, row))
}

const follows = (before: RowId, row: LogRow): boolean => row.seq === before.seq + 1 && row.prevNonce === before.nonce
