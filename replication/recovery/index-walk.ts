/**
 * Walks the index of a partition for a recovery. Unlike a fetch, it continues past missing index pages. For a sealed
 * rewrite plan it returns the plan's output runs, because those are certain to replace the old runs.
 */
import { Effect } from "effect"
import { decodeIndexPage } from "#core/log/checkpoint/index-page.ts"
import { type LogState, type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { runsOfRewrite } from "#core/log/features/rewrites/rewrites.ts"
import { generationAt, LAST_MERGE_GENERATION, pageKeyOf } from "#core/log/state/generations.ts"
import { currentPart } from "#core/log/tail/current-pages.ts"
import { MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { type OffsetRange, partitionKeyOf } from "#core/log/format/partition.ts"

export const overlap = (left: OffsetRange, right: OffsetRange): boolean =>
  left.baseOffset < right.nextOffset && right.baseOffset < left.nextOffset

/** A run, or an offset range that no index page covers. */
export interface IndexPart extends OffsetRange {
  readonly run: RunRef | undefined
  /**
   * The byte position of `nextOffset`. It is undefined if the page has no byte position, and for the runs of a sealed
   * plan.
   */
  readonly position: number | undefined
}

/**
 * Returns one or more consecutive parts, starting with the part that contains the offset. The offset must be below the
 * high watermark.
 */
export type PartsAt = (
  partition: PartitionState,
  offset: number
) => Effect.Effect<ReadonlyArray<IndexPart>, MetadataError>

type Store = Pick<MetadataStore["Service"], "findIndexPage">

export const makeIndexWalker = (store: Store, state: LogState): PartsAt => {
  const sealed = new Map(
    state.rewrites.open.flatMap((rewrite) => (rewrite.sealedSeq === 0 ? [] : [...runsOfRewrite(rewrite)]))
  )
  return (partition, offset) => {
    const runs = sealed.get(partitionKeyOf({ ...partition.topic, partition: partition.partition })) ?? []
    const ahead = runs.filter(({ nextOffset }) => nextOffset > offset)
    const sealedOffset = ahead[0]?.baseOffset ?? Infinity
    if (offset >= sealedOffset) return Effect.succeed(ahead.map((run) => partOf(run, undefined)))
    return Effect.map(readStoredParts(store, partition, offset), (parts) =>
      parts
        .filter(({ baseOffset }) => baseOffset < sealedOffset)
        .map((part) => ({ ...part, nextOffset: Math.min(part.nextOffset, sealedOffset) }))
    )
  }
}

/**
 * Reads the runs of these ranges from the index pages of a join, which is a rewrite that only combines index pages. A
 * join writes no segments, so if its log entry is lost, only its pages show where the records are.
 */
export const readJoinedRuns = Effect.fnUntraced(function* (
  store: Store,
  { topic, partition }: PartitionState,
  ranges: ReadonlyArray<OffsetRange>
): Effect.fn.Return<ReadonlyArray<RunRef>, MetadataError> {
  const key = pageKeyOf(topic.topicId, partition, LAST_MERGE_GENERATION)
  const found: Array<RunRef> = []
  for (const { baseOffset, nextOffset } of ranges) {
    for (let offset = nextOffset - 1; offset >= baseOffset;) {
      const row = yield* store.findIndexPage({ ...key, query: { kind: "offset", offset } })
      if (row === undefined) break
      const { runs } = yield* decoded(row)
      for (let index = 0; index < runs.runCount; index += 1) found.push(runs.run(index))
      offset = row.baseOffset - 1
    }
  }
  return found
})

const partOf = (run: RunRef, position: number | undefined): IndexPart => ({
  baseOffset: run.baseOffset,
  nextOffset: run.nextOffset,
  run,
  position
})

const partsOfRuns = (
  runs: Pick<PartitionState, "runCount" | "run">,
  { offset, position: first }: { readonly offset: number; readonly position: number | undefined }
): ReadonlyArray<IndexPart> => {
  const parts: Array<IndexPart> = []
  for (let index = 0, position = first; index < runs.runCount; index += 1) {
    const run = runs.run(index)
    if (position !== undefined) position += run.byteLength
    if (run.nextOffset > offset) parts.push(partOf(run, position))
  }
  return parts
}

const readStoredParts = Effect.fnUntraced(function* (
  store: Store,
  partition: PartitionState,
  offset: number
): Effect.fn.Return<ReadonlyArray<IndexPart>, MetadataError> {
  const { residentOffset, rewrittenRanges } = partition
  const residentPosition = partition.bytePositionOf(residentOffset)
  if (offset >= residentOffset) return partsOfRuns(partition, { offset, position: residentPosition })
  const span = generationAt(partition, offset)
  const endOffset = Math.min(span.nextOffset, residentOffset)
  const key = pageKeyOf(partition.topic.topicId, partition.partition, span.generation)
  const row = yield* store.findIndexPage({ ...key, query: { kind: "offset", offset } })
  if (row !== undefined && row.nextOffset > offset) {
    const { runs, position } = currentPart(yield* decoded(row), span)
    return partsOfRuns(runs, { offset, position }).filter(({ baseOffset }) => baseOffset < endOffset)
  }
  const query = { kind: "since", timestampMs: Number.MIN_SAFE_INTEGER, fromOffset: offset } as const
  const next = yield* store.findIndexPage({ ...key, query })
  const missing = { baseOffset: offset, run: undefined }
  if (next !== undefined && next.baseOffset < endOffset) {
    return [{ ...missing, nextOffset: next.baseOffset, position: currentPart(yield* decoded(next), span).position }]
  }
  const position =
    rewrittenRanges.find(({ generation }) => generation === span.generation)?.position ?? residentPosition
  return [{ ...missing, nextOffset: endOffset, position }]
})

const decoded = (row: Parameters<typeof decodeIndexPage>[0]) =>
  Effect.try({
    try: () => decodeIndexPage(row),
    catch: (cause) => new MetadataError({ reason: "Corrupt", outcome: "definite", operation: "findIndexPage", cause })
  })
