/**
 * Determines which buckets have all the segments that tiering has deleted from a set's own buckets, and checks
 * how a change of `movesTo` affects them.
 *
 * `movesTo` is only in the topology, but the progress of tiering is in the database (tiering-plan.ts). An agent can
 * therefore determine whether a bucket may be removed from `movesTo`, and whether its own topology lacks a bucket that
 * is needed.
 */
import { Effect } from "effect"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { type Topology, type TopologyBucketSet } from "#regions/topology/topology.ts"
import { regionCountOf } from "#regions/topology/warnings.ts"
import { membersOf } from "#replication/quorum/expected-buckets.ts"
import { readFirstPeriodMs } from "#replication/garbage-collection/garbage-lists.ts"
import { readMovedMs, type Tiering } from "./tiering-parts.ts"
import { emptiedName, movingSets } from "./tiering-plan.ts"

export interface MovedSegments {
  /**
   * The buckets that have all moved segments. A bucket stays complete while it is in `movesTo`, because later segments
   * are not deleted from the source buckets until this bucket has them.
   */
  readonly completeBuckets: ReadonlyArray<string>
  /**
   * A message with the fix, if some moved segments are still referenced and no bucket of the topology has all of them.
   */
  readonly problem: string | undefined
}

export const checkMovedSegments = Effect.fnUntraced(function* (
  tiering: Tiering,
  set: TopologyBucketSet
): Effect.fn.Return<MovedSegments, MetadataError> {
  // The progress of the deletions is read before the progress of the targets. Both only grow, so in this order a target
  // that has all moved segments cannot appear to be behind.
  const emptied = yield* Effect.forEach(set.buckets, (bucket) => tiering.store.progress(emptiedName(set.name, bucket)))
  const emptiedMs = Math.max(0, ...emptied)
  const members = membersOf(set)
  if (emptiedMs === 0) return { completeBuckets: members, problem: undefined }
  const completeBuckets: Array<string> = []
  for (const bucket of members) {
    if (((yield* readMovedMs(tiering, set.name, bucket)) ?? 0) >= emptiedMs) completeBuckets.push(bucket)
  }
  // A bucket whose identity is unknown may have all moved segments, so no problem is reported here. Other checks report
  // that bucket as unavailable.
  if (completeBuckets.length > 0 || members.some((bucket) => tiering.incarnationOf(bucket) === undefined)) {
    return { completeBuckets, problem: undefined }
  }
  const firstMs = yield* readFirstPeriodMs(tiering, [set.name], { beforeMs: emptiedMs })
  return { completeBuckets, problem: firstMs === Infinity ? undefined : problemText(set) }
})

const problemText = ({ name }: TopologyBucketSet): string =>
  `bucketSets.${name}.movesTo: old segments have left the set's buckets, and no bucket in movesTo has all of them, so ` +
  "their records may be unreadable: if a bucket was removed from movesTo, put it back"

type Declared = Pick<Topology, "buckets" | "bucketSets">

const targetsIn = ({ bucketSets }: Declared, set: string): ReadonlyArray<string> => bucketSets.get(set)?.moves?.to ?? []

/**
 * Returns the reason why the change is refused, if any. Readers look only in the buckets that a set lists, so a bucket
 * may be removed from `movesTo` only if a remaining target has all moved segments (moved-segments.ts).
 */
export const movesRefusal = (
  before: Declared,
  after: Declared,
  completeBuckets: (set: string) => ReadonlyArray<string>
): string | undefined => {
  for (const { name, moves } of movingSets(before.bucketSets.values())) {
    const kept = moves.to.filter((bucket) => targetsIn(after, name).includes(bucket))
    const removed = moves.to.find((bucket) => !kept.includes(bucket))
    if (removed === undefined || kept.some((bucket) => completeBuckets(name).includes(bucket))) continue
    const field = after.buckets.some((bucket) => bucket.name === removed) ? `bucketSets.${name}.movesTo` : "buckets"
    const fix =
      kept.length === 0
        ? "put it back. To replace it, first add the new bucket to movesTo and keep the old one"
        : `the agent accepts this file when ${kept.join(" or ")} has a copy of all of them`
    return `${field}: ${removed} is missing, and segments have moved there: ${fix}`
  }
  return undefined
}

/** Returns one warning for each set whose moved segments are in fewer regions after the change. */
export const movesWarnings = (before: Declared, after: Declared): ReadonlyArray<string> =>
  movingSets(before.bucketSets.values()).flatMap(({ name, moves }) => {
    const [was, is] = [regionCountOf(before, moves.to), regionCountOf(after, targetsIn(after, name))]
    return is < was
      ? [`bucket set ${name}: the number of regions that keep its old segments falls from ${was} to ${is} (movesTo)`]
      : []
  })
