/**
 * A log row that the primary shows although no standby has it, as PostgreSQL does after a restart. The row is not part
 * of the truth until it is replicated, and a failover may lose it instead. Meanwhile no commit completes.
 */
import { Effect } from "effect"
import { type Uuid } from "#core/model/uuid.ts"
import { type LogRow, type MetadataCalls, MetadataError } from "#core/ports/metadata-store.ts"

export class UnreplicatedRow {
  visible: LogRow | undefined
  /** The nonces of all rows that have been visible, and that no standby has. No agent may apply them. */
  readonly nonces = new Set<Uuid>()
  /** From the first such row on, the database asks its readers to confirm rows, including those that are replicated. */
  #asksForConfirmation = false

  show(row: LogRow): void {
    this.visible = row
    this.nonces.add(row.nonce)
    this.#asksForConfirmation = true
  }

  /** Returns the database as its clients see it. */
  over(truth: MetadataCalls): MetadataCalls {
    return {
      ...truth,
      tail: (shard) => Effect.map(truth.tail(shard), (tail) => (this.visible?.shard === shard ? this.visible : tail)),
      read: (options) =>
        Effect.map(truth.read(options), (stored) => {
          const { visible } = this
          const isNext = visible?.shard === options.shard && visible.seq === (stored.at(-1)?.seq ?? options.after) + 1
          const rows = isNext && stored.length < options.limit ? [...stored, visible] : stored
          const last = rows.at(-1)
          return this.#asksForConfirmation && last !== undefined
            ? rows.with(-1, { ...last, isUnconfirmed: true })
            : rows
        }),
      confirm: ({ shard, seq, nonce }) =>
        Effect.flatMap(truth.read({ shard, after: seq - 1, limit: 1 }), ([row]) =>
          row?.nonce === nonce ? Effect.void : Effect.fail(rowIsGone())
        )
    }
  }
}

const rowIsGone = (): MetadataError =>
  new MetadataError({ reason: "Unavailable", outcome: "definite", operation: "confirm", cause: "the row is gone" })
