/**
 * Records the creation times among which a salvage has skipped segments: those of mirrors, damaged ones, the outputs of
 * lost rewrites, and any in a bucket that was unavailable. The log does not refer to such a segment, but it may have the
 * only copy of acknowledged records, so it must not be deleted as an orphan.
 *
 * Each loss of rows has a number (core/log/tail/log-history.ts). The ends of its range are progress values, which can only grow.
 */
import { Effect } from "effect"
import { readLosses } from "#core/log/tail/log-history.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { type TimeRange } from "./unknown-segments.ts"

type Store = MetadataStore["Service"]

/** Version 0.4.0 has stored ranges under both names. */
const KINDS = ["gap", "unsearched"] as const

const endName = (kind: (typeof KINDS)[number], shard: number, loss: number, end: keyof TimeRange): string =>
  `recovery/${kind}/${shard}/${loss}/${end}`

/** A resumed salvage extends the range, and keeps its start. */
export const noteSkipped = Effect.fnUntraced(function* (
  store: Store,
  shard: number,
  { fromMs, untilMs }: TimeRange
): Effect.fn.Return<void, MetadataError> {
  const { found } = yield* readLosses(store, shard)
  yield* store.noteProgress({ name: endName("gap", shard, found, "untilMs"), value: untilMs })
  const fromName = endName("gap", shard, found, "fromMs")
  if ((yield* store.progress(fromName)) === 0) yield* store.noteProgress({ name: fromName, value: Math.max(1, fromMs) })
})

export const readSkippedRanges = Effect.fnUntraced(function* (
  store: Store,
  shard: number
): Effect.fn.Return<ReadonlyArray<TimeRange>, MetadataError> {
  const ranges: Array<TimeRange> = []
  const { found } = yield* readLosses(store, shard)
  for (let loss = 1; loss <= found; loss += 1) {
    for (const kind of KINDS) {
      const fromMs = yield* store.progress(endName(kind, shard, loss, "fromMs"))
      if (fromMs > 0) ranges.push({ fromMs, untilMs: yield* store.progress(endName(kind, shard, loss, "untilMs")) })
    }
  }
  return ranges
})

export const isInRange = (ranges: ReadonlyArray<TimeRange>, { createdAtMs }: SegmentAddress): boolean =>
  ranges.some(({ fromMs, untilMs }) => fromMs <= createdAtMs && createdAtMs <= untilMs)
