/**
 * The condition of an append, in the form in which all adapters check it [pure].
 *
 * The SQLite thread loads this file and must not load Effect, so types are imported with `import type` (see worker.ts).
 */
import type { NewRow, RowSpan } from "#core/ports/metadata-store.ts"

/** Returns the rows that must exist before the row may be inserted. The first row of a log needs none. */
export const anchorOf = ({ anchor, seq, prevNonce }: NewRow): RowSpan =>
  anchor ?? { lastSeq: seq - 1, nonces: seq === 1 ? [] : [prevNonce] }

export const firstSeqOf = ({ lastSeq, nonces }: RowSpan): number => lastSeq - nonces.length + 1
