/** Checks that a row of the log may follow the last row that was applied [pure]. A failed check throws. */
import { type LogEffect } from "#core/log/format/effect.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"

/** The last row that was applied. */
type Position = Pick<LogRow, "shard" | "seq" | "nonce" | "epoch">

export const checkChain = (state: Position, row: LogRow): void => {
  if (row.shard !== state.shard) throw new Error(`the row belongs to shard ${row.shard}`)
  if (row.seq !== state.seq + 1) throw new Error(`expected seq ${state.seq + 1}`)
  if (row.prevNonce !== state.nonce) throw new Error(`its predecessor is ${row.prevNonce}, expected ${state.nonce}`)
}

export const checkEpoch = (state: Position, row: Pick<LogRow, "epoch">, effects: ReadonlyArray<LogEffect>): void => {
  const begins = effects[0]?.kind === "epoch-begun"
  if (effects.some((effect, index) => index > 0 && effect.kind === "epoch-begun")) {
    throw new Error("an epoch begins in the middle of an entry")
  }
  const expected = begins ? state.epoch + 1 : state.epoch
  if (row.epoch !== expected) throw new Error(`epoch ${row.epoch}, expected ${expected}`)
}
