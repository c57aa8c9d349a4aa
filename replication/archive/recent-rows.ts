/**
 * The applied rows that are not known to be archived. Every agent keeps them, so that it can complete the archive
 * without the database (rescue.ts).
 *
 * Invariant: the rows are consecutive, and end with the last row that the agent has applied.
 */
import { Context, Effect } from "effect"
import { type LogTail } from "#core/log/tail/log-tail.ts"
import { chainAfter } from "#core/log/tail/row-chain.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type LogRow, type MetadataError } from "#core/ports/metadata-store.ts"
import { archiveLimits } from "./limits.ts"

const bytesOf = ({ entry }: LogRow): number => entry.length + archiveLimits.recentRowOverheadBytes

/** The rows of this agent. final-statement.ts keeps them, because the sequencer applies rows after the archiver has stopped. */
export class KeptRows extends Context.Service<KeptRows, RecentRows>()("meridian/replication/archive/KeptRows") {}

export class RecentRows {
  #rows: Array<LogRow> = []
  #bytes = 0
  /** It is true from the start, and after a checkpoint has been restored, until `readEarlier` has succeeded. */
  #mayLackEarlier = true

  add(row: LogRow): void {
    this.#rows.push(row)
    this.#bytes += bytesOf(row)
    // The margin keeps a full buffer from being copied for every row.
    if (this.#bytes > archiveLimits.recentRowBytesMax) this.#keep(this.#rows, 0.9 * archiveLimits.recentRowBytesMax)
  }

  after(seq: number): ReadonlyArray<LogRow> {
    return this.#rows.filter((row) => row.seq > seq)
  }

  dropThrough(seq: number): void {
    this.#keep(this.after(seq))
  }

  /** The log state has advanced without a call of `add`. */
  skip(): void {
    this.#keep([])
    this.#mayLackEarlier = true
  }

  /** Reads the unarchived rows that this agent has not applied one by one. It gives up if they are trimmed, or too large. */
  readonly readEarlier = Effect.fnUntraced(function* (
    this: RecentRows,
    { store, state }: Pick<LogTail, "store" | "state">,
    archivedSeq: number
  ): Effect.fn.Return<void, MetadataError> {
    if (!this.#mayLackEarlier) return
    const last = this.#predecessor(state)
    const read: Array<LogRow> = []
    for (let after = archivedSeq, bytes = 0; after < last.seq && bytes <= archiveLimits.recentRowBytesMax;) {
      const limit = Math.min(last.seq - after, portLimits.logRowsPerRead)
      const rows = yield* store.read({ shard: state.shard, after, limit })
      read.push(...rows.filter(({ seq }) => seq <= last.seq))
      bytes += sumOf(rows, bytesOf)
      after = rows.at(-1)?.seq ?? Infinity
    }
    if (this.#predecessor(state).seq !== last.seq) return
    this.#mayLackEarlier = false
    // Only the ancestors of an applied row are certainly confirmed, and belong to this agent's history.
    if (read.at(-1)?.nonce !== last.nonce) return
    const first = read.findLastIndex((row, index) => index === 0 || chainAfter(read[index - 1]!, [row]).length === 0)
    this.#keep([...read.slice(first), ...this.#rows])
  })

  #predecessor({ seq, nonce }: LogTail["state"]): Pick<LogRow, "seq" | "nonce"> {
    const [first] = this.#rows
    return first === undefined ? { seq, nonce } : { seq: first.seq - 1, nonce: first.prevNonce }
  }

  /** Keeps the newest of these rows, because they become useful as soon as the archive catches up. */
  #keep(rows: ReadonlyArray<LogRow>, bytesMax: number = archiveLimits.recentRowBytesMax): void {
    let first = 0
    for (this.#bytes = sumOf(rows, bytesOf); this.#bytes > bytesMax; first += 1) this.#bytes -= bytesOf(rows[first]!)
    this.#rows = rows.slice(first)
  }
}
