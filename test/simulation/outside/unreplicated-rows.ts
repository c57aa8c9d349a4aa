/**
 * Log rows that the primary shows although no standby has them, as PostgreSQL does after a restart. They are not part of
 * the truth until they are replicated, and a failover may keep any subset of them. Meanwhile no commit completes.
 */
import { Effect } from "effect"
import { firstSeqOf } from "#backends/metadata/row-anchor.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type LogRow, type MetadataCalls, MetadataError, type NewRow } from "#core/ports/metadata-store.ts"

export class UnreplicatedRows {
  /** The rows by seq. */
  readonly visible = new Map<number, NewRow>()
  /** The nonces of all rows that have been visible, and that no standby has. No agent may apply them. */
  readonly nonces = new Set<Uuid>()
  /** From the first such row on, the database asks its readers to confirm rows, including those that are replicated. */
  #asksForConfirmation = false

  show(row: NewRow): void {
    this.visible.set(row.seq, row)
    this.nonces.add(row.nonce)
    this.#asksForConfirmation = true
  }

  /** Returns the database as its clients see it. */
  over(truth: MetadataCalls): MetadataCalls {
    return {
      ...truth,
      tail: (shard) => Effect.map(truth.tail(shard), (tail) => this.#visibleAfter(shard, tail.seq).at(-1) ?? tail),
      read: (options) =>
        Effect.map(truth.read(options), (stored) => {
          if (!this.#asksForConfirmation) return stored
          const all = [...stored, ...this.#visibleAfter(options.shard, options.after)]
          const rows = all.sort(bySeq).slice(0, options.limit)
          return rows.length === 0 ? rows : rows.with(-1, { ...rows.at(-1)!, isUnconfirmed: true })
        }),
      confirm: (span) =>
        Effect.forEach(
          span.nonces,
          (nonce, index) =>
            Effect.flatMap(truth.read({ shard: span.shard, after: firstSeqOf(span) + index - 1, limit: 1 }), ([row]) =>
              row?.nonce === nonce ? Effect.void : Effect.fail(rowIsGone())
            ),
          { discard: true }
        )
    }
  }

  #visibleAfter(shard: number, seq: number): ReadonlyArray<LogRow> {
    return [...this.visible.values()].filter((row) => row.shard === shard && row.seq > seq).sort(bySeq)
  }
}

const bySeq = (left: LogRow, right: LogRow): number => left.seq - right.seq

const rowIsGone = (): MetadataError =>
  new MetadataError({ reason: "Unavailable", outcome: "definite", operation: "confirm", cause: "a row is gone" })
