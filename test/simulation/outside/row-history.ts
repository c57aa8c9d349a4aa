/** Remembers the rows that a database has had, and which of them agents have applied. It outlasts the loss of the data. */
import { type LogRow } from "#core/ports/metadata-store.ts"

export class RowHistory {
  /** When each row has joined the log, by its nonce, on the database's clock. */
  readonly joinedAtMs = new Map<string, number>()
  /** The nonce of the last row that each ended process of an agent had applied. */
  readonly lastApplied = new Set<string>()

  /** Returns the last of these rows that an ended agent had applied. Nobody can have acknowledged or served a later one. */
  appliedSeqIn(rows: ReadonlyArray<LogRow>): number {
    return rows.findLast(({ nonce }) => this.lastApplied.has(nonce))?.seq ?? 0
  }
}
