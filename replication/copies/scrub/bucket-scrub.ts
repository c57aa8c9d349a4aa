/**
 * Scrubs one bucket for one range of creation times. It lists the bucket's objects, compares them with the expected
 * segments, and repairs the differences.
 *
 * The caller chooses how to repair. `meridian scrub` copies at once, an agent records missing copies for repair, and a
 * dry run changes nothing. Memory holds only one page of the listing and the copy engine's buffers.
 *
 * A scrub never reads the segments of another region's local set. It only lists them, and records their defects for the
 * agents of that region.
 *
 * Orphans are deleted one page at a time. Their rows in `missing_copies` are deleted first, because a row that outlived
 * all copies would report a lost segment forever. Every step may be interrupted and repeated.
 */
import { Array as Arr, Effect, Schedule } from "effect"
import { limits } from "#core/model/limits.ts"
import { isForeignSet } from "#core/model/topic-placement.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type MetadataError, type MissingCopy } from "#core/ports/metadata-store.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { type TopologyBucketSet } from "#regions/topology/topology.ts"
import { type TokenBucket } from "#core/model/token-bucket.ts"
import { paced, withReserved } from "#core/runtime/limiting.ts"
import { type CopyEngine, type CopyResult, copySegment, recordMissing } from "../copy-engine.ts"
import { within } from "#replication/quorum/timeouts.ts"
import { replaceCopy, verifyCopy } from "../copy-replacement.ts"
import { allBucketsOf, bucketsOf } from "#replication/quorum/expected-buckets.ts"
import { type Expectations } from "./expectations.ts"
import { scrubLimits } from "./limits.ts"
import { type ExpectedSegment, type Finding, ObjectMerge } from "./scrub-plan.ts"

export interface BucketScrubber {
  readonly engine: CopyEngine
  readonly set: TopologyBucketSet
  /**
   * With `now`, the scrub copies segments itself. With `recorded`, it records the missing copies in the database, and
   * repair copies them.
   */
  readonly repairs: "nothing" | "now" | "recorded"
  /**
   * Returns the creation time after which orphans are deleted: -1 for all, and Infinity for none. Deleting all orphans
   * requires an operator's consent, because with a database that was restored from a backup, every segment written
   * since the backup looks like an orphan.
   */
  readonly deletesOrphansAfterMs: () => number
  /**
   * Runs before each batch of deletions, and returns true if no bucket was used with a later log than this database has
   * (restore-guard.ts).
   */
  readonly isNewest: Effect.Effect<boolean>
  /** If this is set, objects are read in full at this rate. Otherwise only sizes are compared. */
  readonly deepRate: TokenBucket | undefined
  /** Selects the objects to read. The default is all of them. */
  readonly isRead?: (segment: ExpectedSegment) => boolean
  /** Limits the rate of list requests. */
  readonly listRate: TokenBucket
  /** Returns the log's time. */
  readonly nowMs: () => number
  /**
   * Returns whether the bucket currently has this cluster's identity. The scrub writes and deletes only in such a
   * bucket.
   */
  readonly isOurs: (bucket: Bucket) => Effect.Effect<boolean>
  readonly counters: ScrubCounters
  /** Called for each object that was not as expected, after the attempt to repair it. */
  readonly report: (finding: ScrubFinding) => Effect.Effect<void>
}

export interface ScrubFinding {
  readonly kind: "missing" | "damaged" | "orphan" | "foreign"
  readonly bucket: string
  readonly key: string
  /** Undefined if no repair was attempted. */
  readonly outcome: CopyResult | undefined
  readonly why?: string | undefined
}

/** The counters for one bucket and set. */
export class ScrubCounters {
  objects = 0
  objectBytes = 0
  expected = 0
  present = 0
  missing = 0
  damaged = 0
  repaired = 0
  repairedBytes = 0
  verifiedBytes = 0
  /** The orphans that are not deleted yet. In a dry run, that is all of them. */
  orphans = 0
  orphansDeleted = 0
  undecided = 0
  foreign = 0
}

/**
 * Returns the segments in the range for which the bucket still has no valid copy after the scrub. After an error, the
 * state of the range is unknown.
 */
export const scrubBucket = Effect.fnUntraced(function* (
  scrubber: BucketScrubber,
  bucket: Bucket,
  { timeRange, expected, garbage, orphansToMs }: Expectations
): Effect.fn.Return<ReadonlySet<Uuid>, ObjectStoreError | MetadataError> {
  const { set, counters } = scrubber
  const nowMs = scrubber.nowMs()
  const merge = new ObjectMerge({
    timeRange,
    expected,
    garbage,
    orphansToMs,
    isDue: ({ address }) => bucketsOf(set, address.createdAtMs, nowMs).should.includes(bucket.name)
  })
  const lacking = new Set<Uuid>()
  for (let request = merge.request; request !== undefined; request = merge.request) {
    yield* paced(scrubber.listRate, 1)
    const list = bucket.store.list(request)
    const heads = yield* withRetries(within(bucket, request.prefix, "list", scrubLimits.scrubCallMs, list))
    counters.objects += heads.length
    for (const { objectBytes } of heads) counters.objectBytes += objectBytes
    yield* settlePage(scrubber, bucket, merge.page(heads), lacking)
  }
  return lacking
})

type Orphan = Extract<Finding, { kind: "orphan" }>

/** A copy that is missing or damaged. Only a damaged copy has `why`. */
interface Defect {
  readonly segment: ExpectedSegment
  readonly why?: string
}

const settlePage = Effect.fnUntraced(function* (
  scrubber: BucketScrubber,
  bucket: Bucket,
  findings: ReadonlyArray<Finding>,
  lacking: Set<Uuid>
): Effect.fn.Return<void, ObjectStoreError | MetadataError> {
  const { counters } = scrubber
  const missing: Array<Defect> = []
  const damaged: Array<Defect> = []
  const present: Array<ExpectedSegment> = []
  const orphans: Array<Orphan> = []
  for (const finding of findings) {
    switch (finding.kind) {
      case "present":
        present.push(finding.segment)
        break
      case "missing":
        missing.push(finding)
        break
      case "wrong-size": {
        const { segment, objectBytes } = finding
        damaged.push({ segment, why: `it has ${objectBytes} bytes instead of ${segment.segmentBytes}` })
        break
      }
      case "orphan":
        orphans.push(finding)
        break
      case "undecided":
        counters.undecided++
        break
      case "extra":
      case "garbage":
        break
      case "foreign":
        counters.foreign++
        yield* scrubber.report({ kind: "foreign", bucket: bucket.name, key: finding.head.key, outcome: undefined })
        break
    }
  }
  counters.expected += missing.length + damaged.length + present.length
  const found = yield* readDeep(scrubber, bucket, present.filter(scrubber.isRead ?? (() => true)))
  damaged.push(...found)
  counters.missing += missing.length
  counters.present += present.length - found.length
  counters.damaged += damaged.length
  for (const { segment } of [...missing, ...damaged]) lacking.add(segment.address.segmentId)
  yield* deleteOrphans(scrubber, bucket, orphans)
  yield* repairDefects(scrubber, bucket, { kind: "missing", defects: missing }, lacking)
  yield* repairDefects(scrubber, bucket, { kind: "damaged", defects: damaged }, lacking)
})

/**
 * Reads the copies in full and returns the damaged ones. For each damaged copy it keeps the reason but not the bytes,
 * because all copies of one listing page would not fit in memory.
 */
const readDeep = Effect.fnUntraced(function* (
  scrubber: BucketScrubber,
  bucket: Bucket,
  segments: ReadonlyArray<ExpectedSegment>
): Effect.fn.Return<ReadonlyArray<Defect>, ObjectStoreError> {
  const { deepRate, engine, set } = scrubber
  if (deepRate === undefined || isForeignSet(set.name, engine.region)) return []
  // An agent's walk must get past a copy that can never be read, such as one on a bad sector. A command reports the error.
  const inspect = (segment: ExpectedSegment): Effect.Effect<string | undefined, ObjectStoreError> =>
    Effect.catch(withRetries(findDamage(scrubber, bucket, segment)), (error) =>
      Effect.flatMap(scrubber.repairs === "recorded" ? scrubber.isOurs(bucket) : Effect.succeed(false), (isUp) =>
        isUp ? Effect.succeed(`it cannot be read: ${error.message}`) : Effect.fail(error)
      )
    )
  const faults = yield* Effect.forEach(
    segments,
    (segment) =>
      withReserved(
        engine.memory,
        segment.segmentBytes,
        Effect.andThen(paced(deepRate, segment.segmentBytes), inspect(segment))
      ),
    { concurrency: limits.repairsPerBucket }
  )
  return segments.flatMap((segment, index) => {
    const why = faults[index]
    return why === undefined ? [] : [{ segment, why }]
  })
})

const findDamage = Effect.fnUntraced(function* (
  { counters, repairs }: BucketScrubber,
  bucket: Bucket,
  segment: ExpectedSegment
): Effect.fn.Return<string | undefined, ObjectStoreError> {
  const copy = yield* verifyCopy(bucket, segment)
  if (copy.kind === "unknown") return yield* copy.error
  // Garbage collection and tiering delete objects while an agent reads. If the copy is needed, the next listing misses it.
  if (copy.kind === "absent")
    return repairs === "recorded" ? undefined : "the bucket lists the object, but a GET does not find it"
  counters.verifiedBytes += segment.segmentBytes
  return copy.kind === "damaged" ? copy.why : undefined
})

const deleteOrphans = Effect.fnUntraced(function* (
  scrubber: BucketScrubber,
  bucket: Bucket,
  orphans: ReadonlyArray<Orphan>
): Effect.fn.Return<void, ObjectStoreError | MetadataError> {
  const { counters, set } = scrubber
  const { store } = scrubber.engine
  if (orphans.length === 0) return
  counters.orphans += orphans.length
  const afterMs = scrubber.deletesOrphansAfterMs()
  const deletable = orphans.filter(({ address }) => address.createdAtMs > afterMs)
  if (scrubber.repairs === "nothing" || deletable.length === 0 || !(yield* scrubber.isOurs(bucket))) return
  for (const batch of Arr.chunksOf(deletable, scrubLimits.scrubDeletesPerCall)) {
    if (!(yield* scrubber.isNewest)) return
    const rows = batch.flatMap(({ address: { segmentId } }) =>
      allBucketsOf(set).map((bucket) => ({ segmentId, bucket, isDamaged: true as const }))
    )
    for (const some of Arr.chunksOf(rows, limits.missingCopiesPerBatch)) {
      yield* store.forgetMissingCopies(some)
    }
    const keys = batch.map(({ head }) => head.key)
    yield* withRetries(within(bucket, keys[0]!, "delete", scrubLimits.scrubCallMs, bucket.store.deleteMany(keys)))
    counters.orphans -= batch.length
    counters.orphansDeleted += batch.length
  }
  yield* scrubber.report({ kind: "orphan", bucket: bucket.name, key: deletable[0]!.head.key, outcome: undefined })
})

const repairDefects = Effect.fnUntraced(function* (
  scrubber: BucketScrubber,
  target: Bucket,
  { kind, defects }: { readonly kind: "missing" | "damaged"; readonly defects: ReadonlyArray<Defect> },
  lacking: Set<Uuid>
): Effect.fn.Return<void, MetadataError> {
  const { engine, repairs, counters, set } = scrubber
  if (defects.length === 0) return
  const isForeign = isForeignSet(set.name, engine.region)
  const isTried = !isForeign && (repairs === "now" || (repairs === "recorded" && kind === "damaged"))
  const mayWrite = isTried && (yield* scrubber.isOurs(target))
  // Recording a missing copy does not change the bucket, so it is done even if the bucket's identity cannot be read at
  // the moment.
  if (!mayWrite && (repairs === "recorded" || (repairs === "now" && isForeign)))
    yield* record(engine, target, kind, defects)
  const repair = Effect.fnUntraced(function* ({ segment, why }: Defect) {
    const copy =
      kind === "missing" ? copySegment(engine, segment.address, target) : replaceCopy(engine, segment, target)
    const outcome = mayWrite ? yield* copy : undefined
    if (outcome?.kind === "copied" || outcome?.kind === "found") {
      lacking.delete(segment.address.segmentId)
      counters.repaired++
      if (outcome.kind === "copied") counters.repairedBytes += outcome.bytes
    }
    yield* scrubber.report({ kind, bucket: target.name, key: segment.objectKey, outcome, why })
  })
  yield* Effect.forEach(defects, repair, {
    concurrency: kind === "missing" ? limits.repairsPerBucket : 1,
    discard: true
  })
})

const record = (
  { store }: CopyEngine,
  { name: bucket }: Bucket,
  kind: "missing" | "damaged",
  defects: ReadonlyArray<Defect>
): Effect.Effect<void, MetadataError> => {
  const rows = defects.map(({ segment: { address, objectKey } }): MissingCopy => {
    const row = { segmentId: address.segmentId, objectKey, bucket }
    return kind === "damaged" ? { ...row, isDamaged: true } : row
  })
  return recordMissing(store, rows)
}

/** Retries a request, because a long walk should not fail on one lost request. */
export const withRetries = <A>(call: Effect.Effect<A, ObjectStoreError>): Effect.Effect<A, ObjectStoreError> =>
  Effect.retry(call, {
    while: ({ isRetryable }) => isRetryable,
    times: scrubLimits.scrubAttemptsMax - 1,
    schedule: Schedule.spaced(scrubLimits.scrubRetryMs)
  })
