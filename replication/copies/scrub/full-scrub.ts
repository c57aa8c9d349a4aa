/**
 * Scrubs every bucket set in all of its buckets once, for `meridian scrub`. It also decides when the command may delete
 * orphans, which findings need attention, and whether the scrub has passed.
 *
 * All buckets of a set process each time range together, so that the report can state how many copies each segment has.
 * If a bucket fails, it is skipped from then on and the other buckets continue. The failed bucket's remaining copies
 * are reported as missing.
 */
import { Effect, Result } from "effect"
import { type CommitLogError } from "#core/log/commit-log.ts"
import { isOpen, readLosses } from "#core/log/tail/log-history.ts"
import { plural } from "#core/model/text/formatting.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { portLimits } from "#core/ports/limits.ts"
import { MetadataError } from "#core/ports/metadata-store.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { paced } from "#core/runtime/limiting.ts"
import { type TopologyBucketSet } from "#regions/topology/topology.ts"
import { ARCHIVE_PREFIX } from "#replication/archive/layout.ts"
import { CLUSTER_KEY } from "#replication/buckets/bucket-identity.ts"
import { allBucketsOf } from "#replication/quorum/expected-buckets.ts"
import { WRITE_CHECK_PREFIX } from "#replication/quorum/write-check.ts"
import { REFUSED_PREFIX } from "#replication/recovery/refused-keys.ts"
import { type Expectations, readExpectations, type ScrubSource, shouldHave } from "../expected.ts"
import { afterSetOf, listPage, withRetries } from "../present.ts"
import { type BucketScrubber, scrubBucket, ScrubCounters, type ScrubFinding } from "./bucket-scrub.ts"
import { laterLogText, readRestoreGuards, RESTORE_GUARD_PREFIX } from "./restore-guard.ts"
import { hasCopy } from "../copy-engine.ts"

export interface FullScrub extends Omit<BucketScrubber, "shard" | "set" | "counters" | "listRate"> {
  readonly source: ScrubSource
  /**
   * The bucket sets to scrub. The scrub searches for foreign objects only if this list has all sets of the topology.
   */
  readonly sets: ReadonlyArray<TopologyBucketSet>
  readonly listRateOf: (bucket: string) => BucketScrubber["listRate"]
  /** Returns whether an object that is not a segment belongs to Meridian. */
  readonly isOwnKey: (key: string) => boolean
}

export interface ScrubReport {
  readonly sets: ReadonlyArray<SetReport>
  readonly foreign: ReadonlyArray<ForeignReport>
  /** True if segment lists exist from the beginning of the log. Only then can orphans be identified. */
  readonly isListed: boolean
}

export interface SetReport {
  readonly set: TopologyBucketSet
  /** The number of segments that should exist, and how many of them are now in every bucket that should have them. */
  segments: number
  whole: number
  readonly buckets: ReadonlyArray<BucketReport>
}

export interface BucketReport {
  readonly bucket: string
  readonly counters: Record<keyof ScrubCounters, number>
  /** The reason why the bucket was skipped. */
  failure: string | undefined
}

/** Objects of a bucket that belong to no set of the topology. */
type ForeignReport = Effect.Success<ReturnType<typeof findForeign>>

export const scrubAll = Effect.fnUntraced(function* (
  scrub: FullScrub
): Effect.fn.Return<ScrubReport, MetadataError | CommitLogError> {
  let isListed = true
  const sets: Array<SetReport> = []
  for (const set of scrub.sets) {
    const buckets = allBucketsOf(set).map((bucket) => ({ bucket, counters: new ScrubCounters(), failure: undefined }))
    const report: SetReport = { set, segments: 0, whole: 0, buckets }
    sets.push(report)
    for (let fromMs: number | undefined = 0; fromMs !== undefined;) {
      const range: Expectations["timeRange"] = { bucketSet: set.name, fromMs, beforeMs: undefined }
      const expectations: Expectations = yield* readExpectations(scrub.source, range)
      isListed &&= expectations.isListed
      yield* scrubTimeRange(scrub, report, expectations)
      fromMs = expectations.timeRange.beforeMs
    }
  }
  const { buckets, bucketSets } = scrub.engine
  const foreign =
    scrub.sets.length === [...bucketSets.values()].length
      ? yield* Effect.forEach(buckets, (bucket) => findForeign(scrub, bucket), { concurrency: "unbounded" })
      : []
  return { sets, foreign, isListed }
})

const scrubTimeRange = Effect.fnUntraced(function* (
  scrub: FullScrub,
  report: SetReport,
  expectations: Expectations
): Effect.fn.Return<void, MetadataError> {
  const { set } = report
  const scrubbed = yield* Effect.forEach(report.buckets, (each) => scrubOne(scrub, set, each, expectations), {
    concurrency: "unbounded"
  })
  const nowMs = scrub.nowMs()
  report.segments += expectations.expected.length
  for (const segment of expectations.expected) {
    const { segmentId, createdAtMs } = segment.address
    const isWhole = report.buckets.every(({ bucket, failure }, index) => {
      if (!shouldHave(set, bucket, createdAtMs, nowMs)) return true
      return failure === undefined && !scrubbed[index]!.has(segmentId)
    })
    if (isWhole) report.whole++
  }
})

const scrubOne = Effect.fnUntraced(function* (
  scrub: FullScrub,
  set: TopologyBucketSet,
  report: BucketReport,
  expectations: Expectations
): Effect.fn.Return<ReadonlySet<Uuid>, MetadataError> {
  if (report.failure !== undefined) return NONE
  const bucket = scrub.engine.buckets.find(({ name }) => name === report.bucket)
  if (bucket === undefined) {
    report.failure = "it could not be opened"
    return NONE
  }
  const { shard } = scrub.source
  const scrubber = { ...scrub, shard, set, counters: report.counters, listRate: scrub.listRateOf(report.bucket) }
  const scrubbed = yield* Effect.result(scrubBucket(scrubber, bucket, expectations))
  if (Result.isSuccess(scrubbed)) return scrubbed.success
  const { failure } = scrubbed
  if (failure instanceof MetadataError) return yield* failure
  report.failure = failure.message
  return NONE
})

const NONE: ReadonlySet<Uuid> = new Set()

/** Finds the objects that belong to no set of the topology and are not Meridian's own. */
const findForeign = Effect.fnUntraced(function* (scrub: FullScrub, bucket: Bucket) {
  const { name } = bucket
  const ofBucket = [...scrub.engine.bucketSets.values()].filter((set) => allBucketsOf(set).includes(name))
  const sets = ofBucket.map((set) => set.name)
  let objects = 0
  let first: string | undefined
  let after: string | undefined
  while (true) {
    yield* paced(scrub.listRateOf(name), 1)
    const listed = yield* Effect.result(withRetries(listPage(bucket, "", after)))
    if (Result.isFailure(listed)) return { bucket: name, objects, first, failure: listed.failure.message }
    const heads = listed.success
    let jump: string | undefined
    for (const { key } of heads) {
      jump = afterSetOf(key, sets)
      if (jump !== undefined) break
      if (scrub.isOwnKey(key)) continue
      objects++
      first ??= key
      yield* scrub.report({ kind: "foreign", bucket: name, key, outcome: undefined })
    }
    after = jump ?? heads[portLimits.listKeysMax - 1]?.key
    if (after === undefined) return { bucket: name, objects, first, failure: undefined }
  }
})

/** An open bucket, or the reason why it is skipped. */
export interface FoundBucket {
  readonly name: string
  readonly bucket: Bucket | undefined
  readonly problem: string | undefined
}

/** Returns whether a key belongs to one of the objects other than segments that agents store in buckets. */
export const isOwnKey = (key: string): boolean =>
  key === CLUSTER_KEY ||
  [ARCHIVE_PREFIX, REFUSED_PREFIX, RESTORE_GUARD_PREFIX, WRITE_CHECK_PREFIX].some((prefix) => key.startsWith(prefix))

/**
 * Returns why deleting orphans is unsafe, or undefined if it is safe. Every bucket must confirm that it was not used
 * with a later log, and no salvage may be pending, because it commits unreferenced segments.
 */
export const findOrphanDeletionRisk = (
  { store, shard }: Pick<ScrubSource, "store" | "shard">,
  found: ReadonlyArray<FoundBucket>
): Effect.Effect<string | undefined> => {
  const buckets = found.flatMap(({ bucket }) => bucket ?? [])
  if (buckets.length < found.length) {
    const skipped = found.flatMap(({ name, problem }) => (problem === undefined ? [] : [`${name}: ${problem}`]))
    return Effect.succeed(
      `every bucket must first confirm that it was not used with a later log. ${skipped.join("; ")}`
    )
  }
  return Effect.match(Effect.all([readRestoreGuards(store, buckets), readLosses(store, shard)]), {
    onFailure: ({ message }) => message,
    onSuccess: ([{ later }, losses]) => (later ? laterLogText(later) : isOpen(losses) ? UNFINISHED_SALVAGE : undefined)
  })
}

export const UNFINISHED_SALVAGE =
  "the database has lost rows: first complete `meridian metadata rebuild --config FILE` or `recover`"

/** Returns whether the finding still needs attention. Orphans never do. */
export const isUnresolved = ({ kind, outcome }: ScrubFinding): boolean => kind !== "orphan" && !hasCopy(outcome)

/** Returns why a bucket was not scrubbed completely, or undefined if it was. */
export const skipReasonOf = (
  found: ReadonlyArray<FoundBucket>,
  { bucket, failure }: BucketReport
): string | undefined => found.find(({ name }) => name === bucket)?.problem ?? failure

/** Returns why the scrub did not pass, or undefined if it did. */
export const failureOf = ({ sets }: ScrubReport, found: ReadonlyArray<FoundBucket>): string | undefined => {
  const lacking = sets.reduce((sum, set) => sum + set.segments - set.whole, 0)
  if (lacking > 0) return `${plural(lacking, "segment")} ${lacking === 1 ? "does" : "do"} not have all copies`
  // A bucket can be unavailable even though no segment lacks a copy.
  const skipped = sets.flatMap(({ buckets }) => buckets.filter((each) => skipReasonOf(found, each) !== undefined))
  if (skipped.length === 0) return undefined
  return `not all buckets could be scrubbed: ${[...new Set(skipped.map(({ bucket }) => bucket))].join(", ")}`
}
