/**
 * Lists the records that may survive only in the outputs of a move.
 *
 * A topic may have been written while it was pinned, and then moved out of its region, all after the backup. If that
 * region is lost, so are the original segments, and the replay restores only originals. The operator relied on the
 * topic's new placement, so the report states the offsets. The archive normally has such records before their move begins.
 */
import { Effect } from "effect"
import { isMovedOutId } from "#core/log/features/rewrites/format.ts"
import { type ObjectStoreError } from "#core/ports/object-store.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { offsetsText } from "./doubts.ts"
import { storedPartitionOf } from "./ended-transactions.ts"
import { locateAll, type OutputSearch, readEndOffset } from "./later-outputs.ts"
import { exactUntilText } from "./ledger.ts"
import { isPurged } from "./recovered-topics.ts"
import { type Stores } from "./segment-loader.ts"
import { listSegments, type TimeRange } from "./unknown-segments.ts"

interface MovedParts extends Pick<Stores, "state" | "buckets">, Pick<OutputSearch, "report"> {
  readonly followsArchive: boolean
}

/**
 * Returns a line for each partition that a move has copied beyond the log's high watermark. Outputs up to the end of
 * `earlierGaps` are ignored, because they have the offsets of a log that an earlier recovery has replaced.
 */
export const findMovedRecords = Effect.fnUntraced(function* (
  parts: MovedParts,
  earlierGaps: ReadonlyArray<TimeRange>
): Effect.fn.Return<ReadonlyArray<string>, ObjectStoreError> {
  const { state, buckets, report } = parts
  const fromMs = Math.max(state.timeMs, ...earlierGaps.map(({ untilMs }) => untilMs))
  const outputs: Array<SegmentAddress> = []
  yield* listSegments(buckets, { fromMs, untilMs: Infinity }, (some) =>
    Effect.sync(() => {
      for (const { address } of some) if (isMovedOutId(address.segmentId)) outputs.push(address)
    })
  )
  const search: OutputSearch = { buckets, report, read: new Map() }
  const why = `they were written after ${exactUntilText(parts)}, and then moved out of a region that may be lost`
  const lines: Array<string> = []
  for (const runs of (yield* locateAll(search, outputs, () => true)).values()) {
    const { topicId, partition } = runs[0]!.entry
    if (isPurged(state, topicId)) continue
    const highWatermark = storedPartitionOf(state, { topicId, partition })?.highWatermark ?? 0
    const nextOffset = yield* readEndOffset(search, runs, highWatermark)
    const place = `${state.storedTopicById(topicId)?.name ?? topicId}/${partition}`
    if (nextOffset > highWatermark)
      lines.push(`${place} ${offsetsText(highWatermark, nextOffset)} may not come back: ${why}`)
  }
  return lines
})
