/**
 * Finds the segments that may hold the old copies of a moved topic. Only their footers are read, because the records
 * before them may be pinned to another region.
 */
import { Effect, Option } from "effect"
import { type ListedSegment, periodOf } from "#core/log/format/segment-list.ts"
import { type TopicMove } from "#core/log/features/placement/topic-moves.ts"
import { limits } from "#core/model/limits.ts"
import { isOwner } from "#core/model/rendezvous.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { type ObjectStoreError } from "#core/ports/object-store.ts"
import { SEGMENT_TRAILER_BYTES } from "#core/segment/segment-format.ts"
import { type SegmentRun } from "#core/segment/segment-format.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { type TimeRange } from "../garbage-collection/time-range.ts"
import { allBucketsOf } from "../quorum/expected-buckets.ts"
import { readFooter } from "../recovery/later-outputs.ts"
import { rewriteLimits } from "../rewrite/limits.ts"
import { type RewriteContext } from "../rewrite/rewrite-context.ts"
import { leadersOf } from "../rewrite/work-division.ts"

/** The search for one topic's old copies in one bucket set. The time range has the segments that may still hold some. */
export interface Search extends Pick<RewriteContext, "store">, TimeRange {
  readonly topicId: Uuid
  readonly bucketSet: string
  /** The set's buckets, starting with those in this region. */
  readonly buckets: ReadonlyArray<Bucket>
  /** The row of the `progress` table with the time up to which the old copies are known to be deleted. */
  readonly progressName: string
}

/** Returns copies of this leader's moves whose records are all in place. */
export const ownCopiedMoves = (context: RewriteContext): ReadonlyArray<TopicMove> => {
  const { log, directory } = context
  const leaders = leadersOf(context)
  return Array.from(log.state.moves.values(), (move) => ({ ...move })).filter(
    ({ topicId, misplaced }) => misplaced.size === 0 && isOwner(directory.self, leaders, topicId)
  )
}

/** Returns undefined if the set's region has been evacuated or removed, so that its buckets have left the cluster. */
export const openSearch = Effect.fnUntraced(function* (
  context: RewriteContext,
  { topicId, changedSeq, changedAtMs }: TopicMove,
  bucketSet: string
): Effect.fn.Return<Search | undefined, MetadataError> {
  const { store, log, directory } = context
  const set = context.bucketSets.get(bucketSet)
  if (set === undefined) return undefined
  const isNear = ({ region }: Bucket): number => Number(region === directory.self.region)
  const buckets = allBucketsOf(set)
    .flatMap((name) => context.buckets.get(name) ?? [])
    .sort((left, right) => isNear(right) - isNear(left))
  // A segment's creation time can differ from the log's time at its commit by up to the orphan horizon.
  const firstMs = (log.state.storedTopicById(topicId)?.createdAtMs ?? 0) - limits.orphanHorizonMs
  const beforeMs = periodOf(changedAtMs + limits.orphanHorizonMs) + limits.segmentListPeriodMs
  const progressName = `move/${topicId}/${changedSeq}/${bucketSet}`
  const fromMs = periodOf(Math.max(firstMs, yield* store.progress(progressName)))
  return { store, topicId, bucketSet, buckets, progressName, fromMs, beforeMs }
})

/** Reads the footers concurrently. The result is undefined for a segment that has no valid footer, or is too slow. */
export const readFooters = (
  { bucketSet, buckets }: Search,
  segments: ReadonlyArray<ListedSegment>
): Effect.Effect<ReadonlyArray<ReadonlyArray<SegmentRun> | undefined>, ObjectStoreError> =>
  Effect.forEach(
    segments,
    (segment) =>
      readFooter(buckets, segmentKey({ ...segment, bucketSet }), SEGMENT_TRAILER_BYTES).pipe(
        Effect.timeoutOption(rewriteLimits.moveCheckTurnMs),
        Effect.map(Option.getOrUndefined)
      ),
    { concurrency: "unbounded" }
  )
