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
 * Orphans are deleted one page at a time. Every step may be interrupted and repeated. An orphan that a salvage may have
 * skipped is never deleted (replication/recovery/skipped-ranges.ts).
 */
import { Effect } from "effect"
import { limits } from "#core/model/limits.ts"
import { type TokenBucket } from "#core/model/token-bucket.ts"
import { isForeignSet } from "#core/model/topic-placement.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { paced, withReserved } from "#core/runtime/limiting.ts"
import { type SegmentAddress, segmentKey } from "#core/segment/segment-key.ts"
import { type TopologyBucketSet } from "#regions/topology/topology.ts"
import { allBucketsOf } from "#replication/quorum/expected-buckets.ts"
import { isInRange, readSkippedRanges } from "#replication/recovery/skipped-ranges.ts"
import { type CopyEngine, type CopyResult, forgetMissing, hasCopy, recordMissing } from "../copy-engine.ts"
import { replaceCopy, verifyCopy } from "../copy-replacement.ts"
import { type Expectations, type ExpectedSegment, shouldHave } from "../expected.ts"
import { scrubLimits } from "../limits.ts"
import { compareRange, type Finding, withRetries } from "../present.ts"
import { type CopyTask, deleteCopies, type DueCopy, type Outcome, reconcile, rowOf } from "../reconcile.ts"

export interface BucketScrubber {
  readonly engine: CopyEngine
  readonly shard: number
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
  /** The unreferenced segments in a range that a salvage has skipped. They do not count as orphans. */
  kept = 0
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
  expectations: Expectations
): Effect.fn.Return<ReadonlySet<Uuid>, ObjectStoreError | MetadataError> {
  const { set, counters, listRate } = scrubber
  const nowMs = scrubber.nowMs()
  const isDue = ({ address }: ExpectedSegment): boolean => shouldHave(set, bucket.name, address.createdAtMs, nowMs)
  const lacking = new Set<Uuid>()
  yield* compareRange(bucket, { ...expectations, isDue, listRate }, (findings, heads) => {
    counters.objects += heads.length
    for (const { objectBytes } of heads) counters.objectBytes += objectBytes
    return settlePage(scrubber, bucket, findings, lacking)
  })
  return lacking
})

/** A copy that is missing or damaged. Only a damaged copy has `why`. */
interface Defect extends ExpectedSegment, DueCopy {
  readonly why?: string
}

const settlePage = Effect.fnUntraced(function* (
  scrubber: BucketScrubber,
  bucket: Bucket,
  findings: ReadonlyArray<Finding>,
  lacking: Set<Uuid>
): Effect.fn.Return<void, ObjectStoreError | MetadataError> {
  const { counters } = scrubber
  const [missing, damaged] = [new Array<Defect>(), new Array<Defect>()]
  const [present, orphans] = [new Array<ExpectedSegment>(), new Array<SegmentAddress>()]
  for (const finding of findings) {
    if (finding.kind === "present") present.push(finding.segment)
    else if (finding.kind === "missing") missing.push(finding.segment)
    else if (finding.kind === "orphan") orphans.push(finding.address)
    else if (finding.kind === "undecided") counters.undecided++
    else if (finding.kind === "wrong-size") {
      const { segment, objectBytes } = finding
      const why = `it has ${objectBytes} bytes instead of ${segment.segmentBytes}`
      damaged.push({ ...segment, isDamaged: true, why })
    } else if (finding.kind === "foreign") {
      counters.foreign++
      yield* scrubber.report({ kind: "foreign", bucket: bucket.name, key: finding.head.key, outcome: undefined })
    }
  }
  counters.expected += missing.length + damaged.length + present.length
  const found = yield* readDeep(scrubber, bucket, present.filter(scrubber.isRead ?? (() => true)))
  damaged.push(...found)
  counters.missing += missing.length
  counters.present += present.length - found.length
  counters.damaged += damaged.length
  for (const { address } of [...missing, ...damaged]) lacking.add(address.segmentId)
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
  const findDefect = Effect.fnUntraced(function* (segment: ExpectedSegment) {
    const read = Effect.andThen(paced(deepRate, segment.segmentBytes), inspect(segment))
    const why = yield* withReserved(engine.memory, segment.segmentBytes, read)
    return why === undefined ? [] : [{ ...segment, isDamaged: true, why }]
  })
  return (yield* Effect.forEach(segments, findDefect, { concurrency: limits.repairsPerBucket })).flat()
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
  unreferenced: ReadonlyArray<SegmentAddress>
): Effect.fn.Return<void, ObjectStoreError | MetadataError> {
  const { counters, set } = scrubber
  const { store } = scrubber.engine
  if (unreferenced.length === 0) return
  const skipped = yield* readSkippedRanges(store, scrubber.shard)
  const orphans = unreferenced.filter((address) => !isInRange(skipped, address))
  counters.kept += unreferenced.length - orphans.length
  counters.orphans += orphans.length
  const afterMs = scrubber.deletesOrphansAfterMs()
  const deletable = orphans.filter(({ createdAtMs }) => createdAtMs > afterMs)
  if (scrubber.repairs === "nothing" || deletable.length === 0 || !(yield* scrubber.isOurs(bucket))) return
  const confirm = Effect.fnUntraced(function* (batch: ReadonlyArray<SegmentAddress>) {
    if (!(yield* scrubber.isNewest)) return undefined
    yield* forgetMissing(store, batch, allBucketsOf(set))
    return batch
  })
  const deleted = (count: number): void => {
    counters.orphans -= count
    counters.orphansDeleted += count
  }
  const deletion = { bucket, batchSize: scrubLimits.scrubDeletesPerCall, confirm, isRetried: true, deleted }
  if ((yield* deleteCopies(deletion, deletable)) === undefined) return
  yield* scrubber.report({ kind: "orphan", bucket: bucket.name, key: segmentKey(deletable[0]!), outcome: undefined })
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
  const report = ({ objectKey: key, why }: Defect, { result }: Partial<Outcome> = {}): Effect.Effect<void> => {
    if (hasCopy(result)) counters.repaired++
    if (result?.kind === "copied") counters.repairedBytes += result.bytes
    return scrubber.report({ kind, bucket: target.name, key, outcome: result, why })
  }
  if (isTried && (yield* scrubber.isOurs(target))) {
    const task: CopyTask<Defect> =
      kind === "missing"
        ? { engine, target, report, concurrency: limits.repairsPerBucket }
        : { engine, target, report, concurrency: 1, replace: (defect) => replaceCopy(engine, defect, target) }
    for (const { address } of yield* reconcile(task, defects)) lacking.delete(address.segmentId)
    return
  }
  // Recording a missing copy does not change the bucket, so it is done even if the bucket's identity cannot be read at
  // the moment.
  if (repairs === "recorded" || (repairs === "now" && isForeign)) {
    const rows = defects.map((defect) => rowOf(target.name, defect))
    yield* recordMissing(engine.store, rows)
  }
  for (const defect of defects) yield* report(defect)
})
