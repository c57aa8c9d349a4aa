/** Reads which runs segments contain. It reads only the footers, because the records may be pinned to another region. */
import { Effect, Option } from "effect"
import { type ListedSegment } from "#core/log/format/segment-list.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { type SegmentRun } from "#core/segment/segment-format.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { readFooter } from "#replication/copies/any-copy.ts"
import { allBucketsOf } from "#replication/quorum/expected-buckets.ts"
import { rewriteLimits } from "./limits.ts"
import { type RewriteContext } from "./rewrite-context.ts"

/** Reads all footers at once. The result is undefined for a segment that has no valid footer, or is too slow. */
export const readFooters = (
  { buckets, bucketSets, directory }: Pick<RewriteContext, "buckets" | "bucketSets" | "directory">,
  bucketSet: string,
  segments: ReadonlyArray<ListedSegment>
): Effect.Effect<ReadonlyArray<ReadonlyArray<SegmentRun> | undefined>, ObjectStoreError> => {
  const set = bucketSets.get(bucketSet)
  const isNear = ({ region }: Bucket): number => Number(region === directory.self.region)
  const holders = (set === undefined ? [] : allBucketsOf(set))
    .flatMap((name) => buckets.get(name) ?? [])
    .sort((left, right) => isNear(right) - isNear(left))
  const read = (segment: ListedSegment) =>
    readFooter(holders, segmentKey({ ...segment, bucketSet })).pipe(
      Effect.timeoutOption(rewriteLimits.footerReadMs),
      Effect.map(Option.getOrUndefined)
    )
  return Effect.forEach(segments, read, { concurrency: "unbounded" })
}
