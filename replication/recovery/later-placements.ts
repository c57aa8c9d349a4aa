/**
 * Finds the proof that a topic had its current placement after a given segment was written to another region. Such a
 * segment must not pin the topic to that former region, which matters most if a second recovery restores the segment.
 *
 * For a pinned topic, the proof is any newer segment or output in its local set. For other topics it is only the output
 * of a move out of a local set, because a recovery that missed a pin leaves ordinary segments in all regions.
 */
import { Effect } from "effect"
import { isMovedOutId } from "#core/log/features/rewrites/format.ts"
import { type TopicState } from "#core/log/state/log-state.ts"
import { limits } from "#core/model/limits.ts"
import { bucketSetOfTopic, QUORUM_SET } from "#core/model/topic-placement.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { readFooter } from "./later-outputs.ts"
import { recoveryLimits } from "./limits.ts"
import { type NextSegments, openListing } from "./unknown-segments.ts"

/** The calls must be in the order in which the segments are committed, because each set is searched only once. */
export type WasPlacedAfter = (topic: TopicState, createdAtMs: number) => Effect.Effect<boolean, ObjectStoreError>

interface SetSearch {
  readonly listNext: NextSegments
  /** For each topic, the creation time of the newest proof that has been read. */
  readonly provenAtMs: Map<Uuid, number>
}

export const makePlacementSearch = (buckets: ReadonlyArray<Bucket>): WasPlacedAfter => {
  const searches = new Map<string, SetSearch>()
  return Effect.fnUntraced(function* ({ topicId, configs }, createdAtMs) {
    const set = bucketSetOfTopic(configs)
    const range = { fromMs: createdAtMs - limits.commandResolveMs, untilMs: Infinity }
    if (!searches.has(set)) searches.set(set, { listNext: yield* openListing(buckets, range), provenAtMs: new Map() })
    const { listNext, provenAtMs } = searches.get(set)!
    while ((provenAtMs.get(topicId) ?? 0) <= createdAtMs) {
      const proofs = (yield* listNext)?.filter(
        ({ address }) => address.bucketSet === set && (set !== QUORUM_SET || isMovedOutId(address.segmentId))
      )
      if (proofs === undefined) return false
      const footers = yield* Effect.forEach(
        proofs,
        ({ key, copies }) =>
          readFooter(
            copies.map(({ bucket }) => bucket),
            key
          ),
        {
          concurrency: recoveryLimits.recoverySegmentsAtOnce
        }
      )
      for (const [index, { address }] of proofs.entries())
        for (const run of footers[index] ?? []) provenAtMs.set(run.topicId, address.createdAtMs)
    }
    return true
  })
}
