/**
 * Tracks which generation of index pages holds each offset of a partition [pure].
 *
 * The index flusher writes generation 0. Each later generation sweeps the partition upwards from its log start, one
 * rewrite at a time, and supersedes the lower generations up to the offset that it has reached. A partition therefore
 * has only a few rewritten ranges. As offsets ascend, their generations descend, and generation 0 follows the last
 * range:
 *
 *     offsets     0 ........ 500 ........ 900 ........
 *     generation       3            1            0
 *
 * Invariant: for any generation, the highest offset that it or a higher generation has reached never decreases. A page
 * key is therefore never reused, and pages are immutable.
 */
import { limits } from "#core/model/limits.ts"
import { assert } from "#core/model/assert.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { list, number, record, signed, type ValueOf } from "../format/field.ts"
import { type TopicPartition, PARTITION_FIELDS } from "../format/partition.ts"

/** Consecutive whole runs of one partition that are rewritten into one run. */
export const pieceField = record({
  ...PARTITION_FIELDS,
  /** The generation of the index pages that will hold the piece. */
  generation: number("generation"),
  baseOffset: number("piece's base offset"),
  nextOffset: number("piece's next offset"),
  /** The total size of the runs that the piece replaces. */
  inputBytes: number("input bytes"),
  /** The byte position of `nextOffset` (see PartitionState.bytePositionOf). */
  position: number("piece's byte position")
})
export type RewritePiece = ValueOf<typeof pieceField>

export const parametersField = list("parameters", 1, signed("parameter"))

const rewrittenRangeField = record({
  generation: number("generation"),
  nextOffset: number("rewritten range's next offset"),
  /**
   * The total size of all runs ever written in this generation. The byte positions in the generation's index pages
   * count only the runs of this generation.
   */
  bytes: number("generation's bytes"),
  /** The byte position of `nextOffset` in the partition. */
  position: number("rewritten range's byte position"),
  /** The parameters of the last plan that extended this range. */
  parameters: parametersField
})
export type RewrittenRange = ValueOf<typeof rewrittenRangeField>

/** The codec of a partition's rewritten ranges in a checkpoint. */
export const rewrittenRangesField = list("rewritten ranges", 5, rewrittenRangeField)

interface HasRewrittenRanges {
  readonly rewrittenRanges: ReadonlyArray<RewrittenRange>
}

export const NO_REWRITTEN_RANGES: ReadonlyArray<RewrittenRange> = Object.freeze([])

/** Merging uses the generations up to and including this value. Each compaction pass uses a new, higher generation. */
export const LAST_MERGE_GENERATION = 2

/** The offset range that one generation holds. */
export interface GenerationSpan {
  readonly generation: number
  readonly baseOffset: number
  /** Infinity for generation 0. */
  readonly nextOffset: number
  /** Add this to a byte position in one of the generation's pages to get a byte position in the partition. */
  readonly positionShift: number
}

const UNCHANGED: GenerationSpan = { generation: 0, baseOffset: 0, nextOffset: Infinity, positionShift: 0 }

export const generationAt = ({ rewrittenRanges }: HasRewrittenRanges, offset: number): GenerationSpan => {
  let baseOffset = 0
  for (const { generation, nextOffset, position, bytes } of rewrittenRanges) {
    if (offset < nextOffset) return { generation, baseOffset, nextOffset, positionShift: position - bytes }
    baseOffset = nextOffset
  }
  return baseOffset === 0 ? UNCHANGED : { ...UNCHANGED, baseOffset }
}

/** Returns the highest offset that this generation, or a higher one, has reached. */
export const frontierOf = ({ rewrittenRanges }: HasRewrittenRanges, generation: number): number =>
  rewrittenRanges.findLast((range) => range.generation >= generation)?.nextOffset ?? 0

/** Returns the generation for a new compaction pass. */
export const nextGeneration = ({ rewrittenRanges }: HasRewrittenRanges): number =>
  Math.max(rewrittenRanges[0]?.generation ?? 0, LAST_MERGE_GENERATION) + 1

/**
 * Returns whether the span can extend its generation. The span must start at the highest offset that the generation has
 * reached (`frontierOf`). It may start at a higher offset only if the records in between are deleted.
 */
export const isNextSpan = (
  partition: HasRewrittenRanges & { readonly logStartOffset: number },
  span: RewritePiece
): boolean => {
  const frontier = frontierOf(partition, span.generation)
  return span.baseOffset === frontier || (span.baseOffset > frontier && span.baseOffset <= partition.logStartOffset)
}

export const bytesOfGeneration = ({ rewrittenRanges }: HasRewrittenRanges, generation: number): number =>
  rewrittenRanges.find((range) => range.generation === generation)?.bytes ?? 0

/** The offset range that a rewrite replaced in one partition, with its new size and the rewrite's parameters. */
export interface SwappedSpan extends RewritePiece {
  readonly outputBytes: number
  readonly parameters: ReadonlyArray<number>
}

/**
 * Returns the partition's rewritten ranges after a rewrite has replaced the span. The byte position of the partition's
 * end does not change, so the positions before the span increase by the number of bytes that the rewrite saved.
 */
export const withSpan = (partition: HasRewrittenRanges, span: SwappedSpan): ReadonlyArray<RewrittenRange> => {
  const { generation, nextOffset, position, parameters } = span
  const savedBytes = span.inputBytes - span.outputBytes
  const bytes = bytesOfGeneration(partition, generation) + span.outputBytes
  return [
    ...partition.rewrittenRanges
      .filter((range) => range.generation > generation)
      .map((range) => ({ ...range, position: Math.max(0, range.position + savedBytes) })),
    { generation, nextOffset, bytes, position, parameters },
    ...partition.rewrittenRanges.filter((range) => range.generation < generation && range.nextOffset > nextOffset)
  ]
}

/**
 * Stored page keys depend on these values. Partition numbers are below `PARTITIONS_PER_GENERATION`, and the partition
 * column has room for `GENERATIONS_PER_ID` generations.
 */
const PARTITIONS_PER_GENERATION = 2 ** 14
const GENERATIONS_PER_ID = 2 ** 17
assert(
  limits.partitionsPerTopicMax < PARTITIONS_PER_GENERATION - 1,
  "generation keys must not collide with partition numbers"
)

/**
 * Returns the key of a partition's abort pages (abort-page.ts). The low bits hold a partition number that no topic can
 * have, so the key differs from the keys of all generations. The high bits hold the real partition number.
 */
export const abortPageKeyOf = (topicId: Uuid, partition: number): TopicPartition => ({
  topicId,
  partition: PARTITIONS_PER_GENERATION * (partition + 1) - 1
})

/** Returns the key of the pages of a partition's offset map (jump-page.ts). It is next to the key of the abort pages. */
export const jumpPageKeyOf = (topicId: Uuid, partition: number): TopicPartition => ({
  topicId,
  partition: abortPageKeyOf(topicId, partition).partition - 1
})

/** Moves of the same offsets use different keys, so at most this many moves are recorded for an offset. */
const OLD_COPY_KEYS = 4
assert(
  limits.partitionsPerTopicMax < PARTITIONS_PER_GENERATION - 2 - OLD_COPY_KEYS,
  "the keys of old copies must not collide with partition numbers"
)

/** Returns the keys of the pages that locate a partition's old copies (replication/rewrite/move/old-copy-pages.ts). */
export const oldCopyPageKeysOf = (topicId: Uuid, partition: number): ReadonlyArray<TopicPartition> =>
  Array.from({ length: OLD_COPY_KEYS }, (_, index) => ({
    topicId,
    partition: jumpPageKeyOf(topicId, partition).partition - 1 - index
  }))

/**
 * Returns the key of a generation's pages in the `index_pages` table. The generation is stored in the high bits of the
 * partition number, so that merging needs no new table. If the generation does not fit there, its remaining bits are
 * XORed into the last bits of the topic id.
 */
export const pageKeyOf = (topicId: Uuid, partition: number, generation: number): TopicPartition => {
  const rounds = Math.floor(generation / GENERATIONS_PER_ID)
  const number = partition + PARTITIONS_PER_GENERATION * (generation % GENERATIONS_PER_ID)
  if (rounds === 0) return { topicId, partition: number }
  const end = ((Number.parseInt(topicId.slice(24), 16) ^ rounds) >>> 0).toString(16).padStart(8, "0")
  return { topicId: topicId.slice(0, 24) + end, partition: number }
}
