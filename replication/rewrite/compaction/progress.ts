/** Derives the progress of a partition's compaction from the log state [pure]. */
import { mappedEndOf, type Pass, passOf } from "#core/log/features/rewrites/compaction-pass.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { LAST_MERGE_GENERATION, type RewrittenRange } from "#core/log/state/generations.ts"

type Progress = RewrittenRange & { readonly pass: Pass }

export const lastPass = ({ rewrittenRanges: [range] }: PartitionState): Progress | undefined =>
  range === undefined || range.generation <= LAST_MERGE_GENERATION
    ? undefined
    : { ...range, pass: passOf(range.parameters) }

export const unfinishedPass = (partition: PartitionState): Progress | undefined => {
  const last = lastPass(partition)
  return last && Math.max(last.nextOffset, partition.logStartOffset) < last.pass.endOffset ? last : undefined
}

/** A move or a recovery of 0.4.0 can write a generation above those of merging without compacting its records. */
export const isCompacted = ({ parameters }: RewrittenRange): boolean => parameters.length > 0

/**
 * Returns what a move must store with the generation that replaces the highest one, so that compaction continues where
 * it was. The result is a pass with nothing left to clean. An unfinished pass is abandoned, and is due again at once.
 */
export const passAfterMove = (partition: PartitionState): Pass | undefined => {
  const last = lastPass(partition)
  if (last === undefined || !isCompacted(last)) return undefined
  return unfinishedPass(partition) === undefined
    ? { ...last.pass, dirtyOffset: mappedEndOf(last.pass), endOffset: 0 }
    : { ...last.pass, endOffset: 0, nextHorizonMs: 1 }
}

/** Returns the number of bytes that have been through at least one compaction pass. */
export const cleanBytesOf = ({ rewrittenRanges, logStartPosition }: PartitionState): number => {
  const position = rewrittenRanges.findLast(isCompacted)?.position ?? 0
  return Math.max(0, position - logStartPosition)
}
