/**
 * Keeps stale writes out of mirror topics [pure].
 *
 * A *stale write* is a forwarded batch that reaches the source after a promotion and the next rollback. It was never
 * acknowledged, so its producer has retried it or will do so. The source accepts both, because each term has its own
 * producer ids. The mirror copies an empty batch instead of the stale one, so that later records keep their offsets.
 * A switched producer's id shows no term, so its stale write is recognized by its sequences. Within one term,
 * repeated-writes.ts finds the batches that such a producer has sent to both clusters.
 */
import * as batchHeader from "#core/records/batch-header.ts"
import { buildEmptyBatch } from "#core/records/build-batch.ts"
import { type Issuer } from "#core/log/state/producer-id-ranges.ts"
import { termStartOf } from "#core/log/features/ownership/topic-ownership.ts"
import { type PartitionState } from "#core/log/state/topic-state.ts"
import { type OffsetRange } from "../verify/compare-batches.ts"
import { type SourceRead } from "../ownership/translated-ranges.ts"
import { FORWARDED_TERMS, forwardedTermOf } from "../source/source-producer-ids.ts"
import { isRetriedHere } from "./switched-producers.ts"
import { acceptedOffsetOf } from "./write-rules.ts"

/** Returns the offsets of the stale writes among the batches that the mirror copies in `term`. */
export const findStaleWrites = (
  issuer: Issuer,
  state: PartitionState,
  term: number,
  batches: Buffer
): ReadonlyArray<OffsetRange> => {
  const [{ producers }, stale] = [state, new Array<OffsetRange>()]
  batchHeader.walkBatches(batches, (at) => {
    const producerId = batchHeader.producerId(batches, at)
    const isOfEarlierTerm = (forwardedTermOf(issuer, producerId, producers) ?? term) < term % FORWARDED_TERMS
    const isRetriedEarlier =
      isRetriedHere(issuer, producers, batches, at) &&
      acceptedOffsetOf(producers?.get(producerId), batches, at)! < termStartOf(state)
    if (isOfEarlierTerm || isRetriedEarlier)
      stale.push({ offset: batchHeader.baseOffset(batches, at), endOffset: batchHeader.nextOffset(batches, at) })
  })
  return stale
}

export const replaceStaleWrites = (batches: Buffer, stale: ReadonlyArray<OffsetRange>): Buffer => {
  if (stale.length === 0) return batches
  const offsets = new Set(stale.map(({ offset }) => offset))
  const replace = (batch: Buffer): Buffer =>
    offsets.has(batchHeader.baseOffset(batch, 0))
      ? buildEmptyBatch({ baseOffset: batchHeader.lastOffset(batch, 0) })
      : batch
  return Buffer.concat(batchHeader.splitBatches(batches).map(replace))
}

/** Separates the source's batches that `replaceStaleWrites` has replaced in `here`, in any term, from all others. */
export const separateStaleWrites = (
  here: Buffer,
  { batches, localOffsetOf }: SourceRead,
  mayBeReplaced: (offset: number) => boolean = () => true
): { readonly copied: Buffer; readonly stale: Buffer } => {
  const emptyOffsets = new Set<number | undefined>()
  batchHeader.walkBatches(here, (at) => {
    const offset = batchHeader.lastOffset(here, at)
    if (batchHeader.recordCount(here, at) === 0 && mayBeReplaced(offset)) emptyOffsets.add(offset)
  })
  if (emptyOffsets.size === 0) return { copied: batches, stale: Buffer.alloc(0) }
  const [copied, stale] = [new Array<Buffer>(), new Array<Buffer>()]
  batchHeader.walkBatches(batches, (at, length) => {
    const mayBeStale = batchHeader.recordCount(batches, at) > 0 && batchHeader.producerId(batches, at) >= 0
    const list = mayBeStale && emptyOffsets.has(localOffsetOf(batchHeader.lastOffset(batches, at))) ? stale : copied
    list.push(batches.subarray(at, at + length))
  })
  return { copied: Buffer.concat(copied), stale: Buffer.concat(stale) }
}
