/**
 * Keeps stale writes out of mirror topics [pure].
 *
 * A *stale write* is a forwarded batch that reaches the source after a promotion and the next rollback. It was never
 * acknowledged, so its producer has retried it or will do so. The source accepts both, because each term has its own
 * producer ids. The mirror copies an empty batch instead of the stale one, so that later records keep their offsets.
 * A switched producer's id shows no term, so its stale write is recognized by its sequences.
 */
import * as batchHeader from "#core/records/batch-header.ts"
import { buildEmptyBatch } from "#core/records/build-batch.ts"
import { type Issuer } from "#core/log/state/producer-id-ranges.ts"
import { type PartitionState } from "#core/log/state/topic-state.ts"
import { type OffsetRange } from "../compare-batches.ts"
import { type SourceRead } from "../ownership/translated-ranges.ts"
import { FORWARDED_TERMS, forwardedTermOf } from "../source-producer-ids.ts"
import { isRetriedHere } from "./switched-producers.ts"

const lastOffsetOf = (batches: Buffer, at: number): number => batchHeader.nextOffset(batches, at) - 1

/** Returns the batches that the mirror writes in `term`, and the offsets of the stale writes that it has replaced. */
export const replaceStaleWrites = (
  issuer: Issuer,
  { term, producers }: { readonly term: number } & Pick<PartitionState, "producers">,
  batches: Buffer
): { readonly batches: Buffer; readonly stale: ReadonlyArray<OffsetRange> } => {
  const [parts, stale] = [new Array<Buffer>(), new Array<OffsetRange>()]
  let start = 0
  batchHeader.walkBatches(batches, (at, length) => {
    const sentInTerm = forwardedTermOf(issuer, batchHeader.producerId(batches, at), producers)
    const isOfEarlierTerm = (sentInTerm ?? term) < term % FORWARDED_TERMS
    if (!isOfEarlierTerm && !(term > 0 && isRetriedHere(issuer, producers, batches, at))) return
    const lastOffset = lastOffsetOf(batches, at)
    stale.push({ offset: batchHeader.baseOffset(batches, at), endOffset: lastOffset + 1 })
    parts.push(batches.subarray(start, at), buildEmptyBatch({ baseOffset: lastOffset }))
    start = at + length
  })
  return { batches: stale.length === 0 ? batches : Buffer.concat([...parts, batches.subarray(start)]), stale }
}

/** Separates the source's batches that `replaceStaleWrites` has replaced in `here`, in any term, from all others. */
export const separateStaleWrites = (
  here: Buffer,
  { batches, localOffsetOf }: SourceRead,
  mayBeReplaced: (offset: number) => boolean = () => true
): { readonly copied: Buffer; readonly stale: Buffer } => {
  const emptyOffsets = new Set<number | undefined>()
  batchHeader.walkBatches(here, (at) => {
    const offset = lastOffsetOf(here, at)
    if (batchHeader.recordCount(here, at) === 0 && mayBeReplaced(offset)) emptyOffsets.add(offset)
  })
  if (emptyOffsets.size === 0) return { copied: batches, stale: Buffer.alloc(0) }
  const [copied, stale] = [new Array<Buffer>(), new Array<Buffer>()]
  batchHeader.walkBatches(batches, (at, length) => {
    const mayBeStale = batchHeader.recordCount(batches, at) > 0 && batchHeader.producerId(batches, at) >= 0
    const list = mayBeStale && emptyOffsets.has(localOffsetOf(lastOffsetOf(batches, at))) ? stale : copied
    list.push(batches.subarray(at, at + length))
  })
  return { copied: Buffer.concat(copied), stale: Buffer.concat(stale) }
}
