/**
 * Records the creation times among which a salvage has skipped segments: those of mirrors, damaged ones, the outputs of
 * lost rewrites, and any in a bucket that was unavailable. The log does not refer to such a segment, but it may have the
 * only copy of acknowledged records, so it must not be deleted as an orphan.
 *
 * Each loss of rows has a number (core/log/tail/log-history.ts). The ends of its range are progress values, which can only grow.
 * A third value therefore records the end that the range had when an operator deleted its segments.
 */
import { Effect } from "effect"
import { readLosses } from "#core/log/tail/log-history.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { type TimeRange } from "./unknown-segments.ts"

type Store = MetadataStore["Service"]

/** Version 0.4.0 has stored ranges under both names. */
const KINDS = ["gap", "unsearched"] as const

const rangeName = (kind: (typeof KINDS)[number], shard: number, loss: number): string =>
  `recovery/${kind}/${shard}/${loss}`

export interface SkippedRange extends TimeRange {
  /** The common prefix of the range's progress notes. */
  readonly name: string
}

/** A resumed salvage extends the range, and keeps its start. */
export const noteSkipped = Effect.fnUntraced(function* (
  store: Store,
  shard: number,
  { fromMs, untilMs }: TimeRange
): Effect.fn.Return<void, MetadataError> {
  const { found } = yield* readLosses(store, shard)
  const name = rangeName("gap", shard, found)
  yield* store.noteProgress({ name: `${name}/untilMs`, value: untilMs })
  const fromName = `${name}/fromMs`
  if ((yield* store.progress(fromName)) === 0) yield* store.noteProgress({ name: fromName, value: Math.max(1, fromMs) })
})

/** Ends the protection of the range. */
export const noteReleased = (store: Store, { name, untilMs }: SkippedRange): Effect.Effect<void, MetadataError> =>
  store.noteProgress({ name: `${name}/releasedMs`, value: untilMs })

/** Returns the ranges that are still protected. */
export const readSkippedRanges = Effect.fnUntraced(function* (
  store: Store,
  shard: number
): Effect.fn.Return<ReadonlyArray<SkippedRange>, MetadataError> {
  const ranges: Array<SkippedRange> = []
  const { found } = yield* readLosses(store, shard)
  for (let loss = 1; loss <= found; loss += 1) {
    for (const name of KINDS.map((kind) => rangeName(kind, shard, loss))) {
      const fromMs = yield* store.progress(`${name}/fromMs`)
      if (fromMs === 0) continue
      const untilMs = yield* store.progress(`${name}/untilMs`)
      if (untilMs > (yield* store.progress(`${name}/releasedMs`))) ranges.push({ name, fromMs, untilMs })
    }
  }
  return ranges
})

export const isInRange = (ranges: ReadonlyArray<TimeRange>, { createdAtMs }: SegmentAddress): boolean =>
  ranges.some(({ fromMs, untilMs }) => fromMs <= createdAtMs && createdAtMs <= untilMs)

const packName = (segmentId: Uuid): string => `recovery/skipped-pack/${segmentId}`

/** The records of any other pack in a range are restored or refused. */
export const noteSkippedPack = (store: Store, segmentId: Uuid): Effect.Effect<void, MetadataError> =>
  store.noteProgress({ name: packName(segmentId), value: 1 })

export const isSkippedPack = (store: Pick<Store, "progress">, segmentId: Uuid): Effect.Effect<boolean, MetadataError> =>
  Effect.map(store.progress(packName(segmentId)), (value) => value > 0)
