/**
 * The copy engine reads a segment from a bucket that has a valid copy, and writes it to a bucket that should have one.
 *
 * The loop in reconcile.ts calls it. Repair, at-risk repair, scrub and tiering each have their own engine, so that one
 * cannot use up the limits of another. The engine limits the bytes in memory and the bytes read per second, pauses
 * buckets that fail, counts results by bucket, and logs each damaged copy once.
 *
 * Invariants:
 * - A segment is written only after the whole of it has passed all checks of the segment format.
 * - A copy counts as present only if its size and footer were read from the bucket, or if the bucket acknowledged the
 *   PUT.
 * - The result `no-copy` means that every other bucket of the set reported that it has no copy.
 * - The engine does not retry. Callers keep track of their work and call again.
 * - The engine overwrites nothing, except on behalf of copy-replacement.ts.
 */
import { Array as Arr, Clock, Effect, Result } from "effect"
import { type Settings } from "#core/config/settings.ts"
import { Budget } from "#core/model/budget.ts"
import { limits } from "#core/model/limits.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { TokenBucket } from "#core/model/token-bucket.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type MetadataError, type MetadataStore, type MissingCopy } from "#core/ports/metadata-store.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { paced, withReserved } from "#core/runtime/limiting.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { findSegmentProblem, findTailProblem } from "#core/segment/segment-check.ts"
import { SEGMENT_TAIL_BYTES } from "#core/segment/segment-format.ts"
import { type SegmentAddress, segmentKey } from "#core/segment/segment-key.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { LogLimiter } from "#core/telemetry/log-limiter.ts"
import { type BucketSets } from "#regions/topology/topology.ts"
import { distanceOf, type ReadPlace } from "#replication/quorum/bucket-distance.ts"
import { allBucketsOf } from "#replication/quorum/expected-buckets.ts"
import { outcomeOfPut } from "#replication/quorum/put-health.ts"
import { type QuorumStatus } from "#replication/quorum/quorum.ts"
import { extraPutMs, within } from "#replication/quorum/timeouts.ts"
import { copyLimits } from "./limits.ts"
import { Pauses } from "./pauses.ts"

export interface CopyBudget {
  readonly bytesPerSecond: number
  readonly bytesInFlight: number
}

export const repairBudgetOf = (settings: Settings): CopyBudget => ({
  bytesPerSecond: settings.repairBytesPerSecond,
  bytesInFlight: settings.repairBytesInFlight
})

export interface CopyEngineOptions extends CopyPlace, CopyBudget {
  readonly store: MetadataStore["Service"]
  readonly quorum: Pick<QuorumStatus["Service"], "mayPut" | "tryPut">
  /** The timeout of small reads. */
  readonly getTimeoutMs: number
  /** The longest pause for a bucket that fails repeatedly. */
  readonly pauseMaxMs?: number
}

export interface CopyEngine extends CopyEngineOptions {
  readonly clock: Clock.Clock
  readonly memory: Budget
  readonly rate: TokenBucket
  readonly sourcePauses: Pauses
  readonly targetPauses: Pauses
  /** The counters of each target bucket. Read failures are counted for the source bucket. */
  readonly counters: Readonly<Record<string, CopyCounters>>
  readonly logged: LogLimiter
}

export class CopyCounters {
  copied = 0
  /** The number of copies that already existed. */
  found = 0
  /** The number of damaged copies that were replaced by valid ones. */
  replaced = 0
  /**
   * The numbers of missing copies that were dropped from the repair queue, because the segment was never committed
   * (`orphans`) or has moved to other buckets (`left`).
   */
  orphans = 0
  left = 0
  noCopy = 0
  damaged = 0
  failed = 0
  copiedBytes = 0
  writeFailures = 0
  readFailures = 0
}

export type CopyResult =
  | { readonly kind: "copied"; readonly bytes: number }
  | { readonly kind: "found" }
  | { readonly kind: "no-copy" }
  /** The target has different bytes under the key, or no other bucket has a valid copy. */
  | { readonly kind: "damaged"; readonly bucket: string; readonly why: string }
  /** The target accepts no PUTs at the moment. */
  | { readonly kind: "closed" }
  | { readonly kind: "failed"; readonly role: "target" | "source"; readonly bucket: string; readonly why: string }

export const makeCopyEngine = Effect.fnUntraced(function* (options: CopyEngineOptions): Effect.fn.Return<CopyEngine> {
  const { buckets, pauseMaxMs = copyLimits.repairBackoffMaxMs } = options
  const bucketPauses = () => new Pauses({ firstMs: limits.repairBackoffMs, maxMs: pauseMaxMs }, buckets.length)
  return {
    ...options,
    clock: yield* Clock.Clock,
    memory: new Budget(options.bytesInFlight),
    rate: new TokenBucket(options.bytesPerSecond),
    sourcePauses: bucketPauses(),
    targetPauses: bucketPauses(),
    counters: Object.fromEntries(buckets.map(({ name }) => [name, new CopyCounters()])),
    logged: new LogLimiter({ pauseMs: Infinity, keysMax: limits.segmentsLogged })
  }
})

/**
 * Returns true if the bucket is healthy or its circuit breaker allows a trial PUT, and is not paused after a failed
 * copy.
 */
export const acceptsCopies = ({ quorum, targetPauses, clock }: CopyEngine, { name }: Bucket): boolean =>
  !targetPauses.isPaused(name, monotonicMsOf(clock)) && quorum.mayPut(name)

/** Copies the segment to the target, unless the target already has it. */
export const copySegment = Effect.fnUntraced(function* (
  engine: CopyEngine,
  address: SegmentAddress,
  target: Bucket
): Effect.fn.Return<CopyResult> {
  const present = yield* checkTarget(engine, address, target)
  if (present !== undefined) return present
  return yield* withValidCopy(engine, address, target, (bytes) => putInto(engine, address, target, bytes, "if-absent"))
})

export const hasCopy = (result: CopyResult | undefined): boolean =>
  result?.kind === "copied" || result?.kind === "found"

export const isTargetFailure = (result: CopyResult): boolean => result.kind === "failed" && result.role === "target"

const COUNTER_NAMES = { found: "found", "no-copy": "noCopy", damaged: "damaged", failed: "failed" } as const

/** Counts a result, and pauses the target if it failed. */
export const noteResult = (
  { counters, targetPauses, clock }: CopyEngine,
  { name }: Bucket,
  result: CopyResult,
  copied: "copied" | "replaced" = "copied"
): void => {
  const ofTarget = counters[name]!
  if (result.kind === "closed") return
  ofTarget[result.kind === "copied" ? copied : COUNTER_NAMES[result.kind]]++
  if (result.kind === "copied") ofTarget.copiedBytes += result.bytes
  if (hasCopy(result)) targetPauses.ended(name)
  if (!isTargetFailure(result)) return
  ofTarget.writeFailures++
  targetPauses.failed(name, monotonicMsOf(clock))
}

/**
 * Logs an event once for each key. The engine remembers at most `limits.segmentsLogged` keys, so a key that it has
 * forgotten is logged again.
 */
export const logOnce = ({ logged }: CopyEngine, key: string, event: Effect.Effect<void>): Effect.Effect<void> =>
  Effect.suspend(() => (logged.admit(key, 0) === undefined ? Effect.void : event))

/** Records any number of missing copies for repair. */
export const recordMissing = (
  store: CopyEngine["store"],
  rows: ReadonlyArray<MissingCopy>
): Effect.Effect<void, MetadataError> =>
  Effect.forEach(Arr.chunksOf(rows, limits.missingCopiesPerBatch), (some) => store.recordMissingCopies(some), {
    discard: true
  })

/**
 * Deletes the rows of segments that are about to be deleted. A row that outlived all copies would report a lost segment
 * forever, and repair must not copy a segment that is being deleted.
 */
export const forgetMissing = (
  store: CopyEngine["store"],
  segments: ReadonlyArray<{ readonly segmentId: Uuid }>,
  buckets: ReadonlyArray<string>,
  concurrency: number = 1
): Effect.Effect<void, MetadataError> => {
  const rows = segments.flatMap(({ segmentId }) =>
    buckets.map((bucket) => ({ segmentId, bucket, isDamaged: true as const }))
  )
  const chunks = Arr.chunksOf(rows, limits.missingCopiesPerBatch)
  return Effect.forEach(chunks, (some) => store.forgetMissingCopies(some), { concurrency, discard: true })
}

/**
 * Reads from the other buckets of the set until one returns a valid copy, and holds that copy in memory while `use`
 * runs. The bytes are released after that.
 */
export const withValidCopy = Effect.fnUntraced(function* (
  engine: CopyEngine,
  address: SegmentAddress,
  target: Bucket,
  use: (bytes: Buffer, source: string) => Effect.Effect<CopyResult>
): Effect.fn.Return<CopyResult> {
  // If no source has a valid copy, return the most significant result. A failed source, which may have the segment,
  // takes precedence over a damaged copy, and a damaged copy over an absent one.
  let worst: CopyResult = { kind: "no-copy" }
  for (const source of sourcesOf(address, target.name, engine)) {
    const result = yield* copyFrom(engine, address, source, use)
    if (result.kind === "no-copy") continue
    const isOfSource = (result.kind === "failed" && result.role === "source") || result.kind === "damaged"
    if (!isOfSource || (result.kind === "damaged" && result.bucket === target.name)) return result
    if (worst.kind !== "failed") worst = result
  }
  return worst
})

export interface CopyPlace extends ReadPlace {
  readonly buckets: ReadonlyArray<Bucket>
  readonly bucketSets: BucketSets
}

/**
 * Returns the other buckets that may have the segment, nearest first. These are the buckets of its set, or all buckets
 * if the set is unknown.
 */
export const sourcesOf = (address: SegmentAddress, target: string, place: CopyPlace): ReadonlyArray<Bucket> => {
  const set = place.bucketSets.get(address.bucketSet)
  return place.buckets
    .filter(({ name }) => name !== target && (set === undefined || allBucketsOf(set).includes(name)))
    .toSorted((left, right) => distanceOf(place, left) - distanceOf(place, right))
}

/** Returns undefined if the target does not have the segment. */
const checkTarget = Effect.fnUntraced(function* (engine: CopyEngine, address: SegmentAddress, target: Bucket) {
  const key = segmentKey(address)
  const get = target.store.get(key, { last: SEGMENT_TAIL_BYTES })
  const read = yield* Effect.result(within(target, key, "get", engine.getTimeoutMs, get))
  if (Result.isSuccess(read)) {
    const { bytes, objectBytes } = read.success
    const isShort = bytes.length < Math.min(SEGMENT_TAIL_BYTES, objectBytes)
    const why = isShort ? `the response had only ${bytes.length} bytes` : findTailProblem(bytes, objectBytes, address)
    return why === undefined ? FOUND : damaged(target, why)
  }
  if (read.failure.reason === "NotFound") return undefined
  return isDamage(read.failure) ? damaged(target, read.failure.message) : failed("target", target, read.failure.message)
})

const copyFrom = Effect.fnUntraced(function* (
  engine: CopyEngine,
  address: SegmentAddress,
  source: Bucket,
  use: (bytes: Buffer, source: string) => Effect.Effect<CopyResult>
): Effect.fn.Return<CopyResult> {
  const { clock, sourcePauses, memory, rate } = engine
  const { name, store } = source
  const key = segmentKey(address)
  if (sourcePauses.isPaused(name, monotonicMsOf(clock))) {
    return { kind: "failed", role: "source", bucket: name, why: "the bucket is paused after a recent failure" }
  }
  const head = yield* Effect.result(within(source, key, "head", engine.getTimeoutMs, store.head(key)))
  if (Result.isFailure(head)) return yield* sourceError(engine, key, source, head.failure)
  const { objectBytes } = head.success
  if (objectBytes > limits.segmentBytesMax) {
    const why = `the object has ${objectBytes} bytes, which exceeds the maximum segment size`
    return yield* sourceDamaged(engine, key, source, why)
  }
  const copyThrough = Effect.fnUntraced(function* (pooled: Buffer) {
    const get = store.get(key, undefined, pooled)
    const read = yield* Effect.result(within(source, key, "get", readTimeoutMsOf(objectBytes), get))
    if (Result.isFailure(read)) return yield* sourceError(engine, key, source, read.failure)
    const { bytes } = read.success
    const why = yield* validateSegment(bytes, address)
    if (why !== undefined) return yield* sourceDamaged(engine, key, source, why)
    sourcePauses.ended(name)
    return yield* use(bytes, name)
  })
  // With a pooled buffer, both the GET and the PUT can run on a worker thread.
  const copy = Effect.acquireUseRelease(
    Effect.sync(() => bufferPool.allocate(objectBytes)),
    copyThrough,
    (pooled) => Effect.sync(() => bufferPool.release(pooled))
  )
  return yield* withReserved(memory, objectBytes, Effect.andThen(paced(rate, objectBytes), copy))
})

/** The mode `replacing` overwrites the existing object, which must be known to be damaged. */
export const putInto = Effect.fnUntraced(function* (
  engine: CopyEngine,
  address: SegmentAddress,
  target: Bucket,
  bytes: Buffer,
  mode: "if-absent" | "replacing"
): Effect.fn.Return<CopyResult> {
  const { clock } = engine
  const { store } = target
  const key = segmentKey(address)
  const ended = engine.quorum.tryPut(target.name)
  if (ended === undefined) return { kind: "closed" }
  const startedAtMs = monotonicMsOf(clock)
  // The timeout is as long as that of the segment writer's PUTs. A short timeout could exceed the engine's memory
  // limit, because an interrupted PUT keeps its bytes in memory after the engine has stopped counting them.
  const call = mode === "replacing" ? store.replace(key, [bytes]) : store.put(key, [bytes])
  const put = yield* Effect.result(
    within(target, key, "put", limits.putStuckMs, call).pipe(
      Effect.onInterrupt(() => Effect.sync(() => ended({ event: { kind: "abandoned" } })))
    )
  )
  ended(outcomeOfPut(put, monotonicMsOf(clock) - startedAtMs - extraPutMs(bytes.length)))
  if (Result.isSuccess(put)) return { kind: "copied", bytes: bytes.length }
  const failure = failed("target", target, put.failure.message)
  if (mode === "replacing" || put.failure.reason !== "AlreadyExists") return failure
  // The object exists already: a slow PUT of the segment's writer, or another agent's copy, arrived first.
  return (yield* checkTarget(engine, address, target)) ?? failure
})

/** Validates a whole segment and returns its fault, if any. It yields to the event loop between steps. */
export const validateSegment = Effect.fnUntraced(function* (bytes: Buffer, address: SegmentAddress) {
  const check = findSegmentProblem(bytes, address)
  for (let step = check.next(); ; step = check.next()) {
    if (step.done === true) return step.value
    yield* Effect.yieldNow
  }
})

const sourceError = (engine: CopyEngine, key: string, source: Bucket, error: ObjectStoreError) => {
  if (error.reason === "NotFound") return Effect.succeed<CopyResult>({ kind: "no-copy" })
  if (isDamage(error)) return sourceDamaged(engine, key, source, error.message)
  engine.sourcePauses.failed(source.name, monotonicMsOf(engine.clock))
  engine.counters[source.name]!.readFailures++
  return Effect.succeed(failed("source", source, error.message))
}

const sourceDamaged = (engine: CopyEngine, key: string, source: Bucket, why: string): Effect.Effect<CopyResult> => {
  const event = logEvent("segment.source_damaged", { bucket: source.name, key, why })
  return Effect.as(logOnce(engine, `${key} in ${source.name}`, event), damaged(source, why))
}

/** Returns the timeout for reading a whole segment. */
export const readTimeoutMsOf = (bytes: number): number =>
  copyLimits.repairReadMs + Math.ceil((bytes * copyLimits.repairReadMsPerMiB) / (1024 * 1024))

export const isDamage = ({ reason }: ObjectStoreError): boolean =>
  reason === "Corrupt" || reason === "RangeNotSatisfiable"

export const FOUND: CopyResult = { kind: "found" }
export const damaged = ({ name }: Bucket, why: string): CopyResult => ({ kind: "damaged", bucket: name, why })
export const failed = (role: "target" | "source", { name }: Bucket, why: string): CopyResult => {
  return { kind: "failed", role, bucket: name, why }
}
