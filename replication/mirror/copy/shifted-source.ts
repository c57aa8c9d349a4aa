/**
 * Translates what a mirror reads from its source into this cluster's offsets [pure].
 *
 * After a rollback, the records of a partition can have higher offsets in this cluster than at the source, because the
 * source never received this cluster's transaction markers and aborted records. The difference is the partition's
 * *shift* (core/log/features/ownership/topic-ownership.ts). It is added here, so the rest of the mirror knows only one kind of offset.
 */
import { type Fetched, type PartitionProblem } from "#core/client/reading/reader.ts"
import * as batchHeader from "#core/records/batch-header.ts"

/** Changes the base offsets in place. The CRC of a batch does not cover its base offset. */
export const shiftBatches = (batches: Buffer, shift: number): Buffer => {
  if (shift === 0) return batches
  batchHeader.walkBatches(batches, (at) => {
    batchHeader.writeInt64(batches, batchHeader.baseOffset(batches, at) + shift, at + batchHeader.AT_BASE_OFFSET)
  })
  return batches
}

type Ends = Pick<Fetched, "logStartOffset" | "highWatermark">

/** An offset that the source does not report stays -1. */
export const shiftEnds = <A extends Ends>(ends: A, shift: number): A => ({
  ...ends,
  logStartOffset: ends.logStartOffset < 0 ? -1 : ends.logStartOffset + shift,
  highWatermark: ends.highWatermark < 0 ? -1 : ends.highWatermark + shift
})

export const shiftFetched = (fetched: Fetched, shift: number): Fetched => {
  if (shift === 0) return fetched
  const [fromOffset, nextOffset] = [fetched.fromOffset + shift, fetched.nextOffset + shift]
  return { ...shiftEnds(fetched, shift), fromOffset, nextOffset, batches: shiftBatches(fetched.batches, shift) }
}

export const shiftProblem = (problem: PartitionProblem, shift: number): PartitionProblem => ({
  ...problem,
  offset: problem.offset + shift,
  ...(problem.ends && { ends: shiftEnds(problem.ends, shift) })
})
