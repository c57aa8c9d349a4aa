/**
 * Passes the copies that buckets have missed to the loop (reconcile.ts), for as long as the agent runs.
 *
 * The rows of the table `missing_copies` are the work queue. Each bucket has its own worker that scans the rows
 * repeatedly, so an unavailable or slow bucket delays only its own copies. A row is deleted only when the copy was
 * found in the bucket or acknowledged by it, or when the bucket no longer needs the copy. A row that cannot be repaired
 * stays, and is retried with a growing backoff. A crash at any point only wastes work.
 *
 * Repair logs the start and the end of each bucket's backlog, and each segment that cannot be repaired.
 */
import { Array as Arr, Context, Effect, Layer, type Scope } from "effect"
import { CommitLog } from "#core/log/commit-log.ts"
import { listResidentSegments } from "#core/log/tail/resident-segments.ts"
import { limits } from "#core/model/limits.ts"
import { isForeignSet } from "#core/model/topic-placement.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type MetadataError, MetadataStore, type MissingCopy } from "#core/ports/metadata-store.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { inBackground } from "#core/ports/workers.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { paced } from "#core/runtime/limiting.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { parseSegmentKey, type SegmentAddress } from "#core/segment/segment-key.ts"
import { type EventName, logEvent } from "#core/telemetry/log-events.ts"
import { PersistentFailure } from "#core/telemetry/log-limiter.ts"
import { type Stay } from "#replication/quorum/expected-buckets.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"
import {
  type CopyBudget,
  type CopyCounters,
  type CopyEngine,
  type CopyPlace,
  type CopyResult,
  failed,
  logOnce,
  makeCopyEngine
} from "../copy-engine.ts"
import { replaceCopy } from "../copy-replacement.ts"
import { lookUpSegment, type ScrubSource } from "../expected.ts"
import { repairLimits } from "../limits.ts"
import { repairersOf, shareOf } from "../owners.ts"
import { makeRowPauses } from "../pauses.ts"
import { type Absence, type CopyTask, type DueCopy, type Outcome, reconcile } from "../reconcile.ts"
import { MoveStatus } from "../tiering/tiering.ts"
import { startAtRiskRepair } from "./at-risk-repair.ts"
import { Backlog } from "./backlog.ts"
import { checkUnswept, judgeAbsence } from "./orphans.ts"

export interface RepairOptions extends CopyPlace, CopyBudget {
  /** The timeout of small reads. */
  readonly getTimeoutMs: number
  /** Judges a segment that no bucket has. The result is undefined if the log could not be queried. */
  readonly judgeAbsence: (address: SegmentAddress) => Effect.Effect<Absence | undefined>
  /** Schedules a sweep of a listed segment, searches the index, and returns true if the segment is garbage. */
  readonly checkUnswept: (address: SegmentAddress) => Effect.Effect<boolean>
  /** Returns whether an operator has given the segment up. */
  readonly isAbandoned: (address: SegmentAddress) => boolean
  /** Provides the expected size of a damaged copy. */
  readonly source: ScrubSource
  /** Returns whether the bucket currently has this cluster's identity. Copies are replaced only in such a bucket. */
  readonly isOurs: (bucket: Bucket) => Effect.Effect<boolean>
  /** Returns the tiering state of a segment in a bucket. */
  readonly stayIn: (bucket: string, address: SegmentAddress) => Stay
}

/** The copies that an agent has to repair in one bucket, as of its last complete scan. */
const backlogOf = ({ target, backlog: { rows, oldestMs }, lost }: Worker) => ({
  bucket: target.name,
  rows,
  /** The number of rows that can be repaired. Rows of segments that no bucket has are not counted. */
  waiting: Math.max(0, rows - lost.size),
  /** The committed segments of which no bucket has an intact copy. */
  lost: [...lost.values()].filter((segment) => segment !== "uncommitted"),
  /**
   * The creation time of the oldest segment that lacks a copy. The segment's writer took this time from its log clock.
   */
  oldestMs
})

export class RepairStatus extends Context.Service<
  RepairStatus,
  {
    /** Live counters by bucket, which callers must not change. */
    readonly counters: Readonly<Record<string, CopyCounters>>
    readonly backlogs: () => ReadonlyArray<ReturnType<typeof backlogOf>>
  }
>()("meridian/replication/repair/RepairStatus") {}

/** Runs repair in an agent. The agent's log state determines which segments should exist. */
export const layer = (
  options: Omit<RepairOptions, "judgeAbsence" | "checkUnswept" | "isAbandoned" | "source" | "stayIn"> & {
    readonly shard: number
  }
) =>
  Layer.effect(
    RepairStatus,
    Effect.gen(function* () {
      const log = yield* CommitLog
      const { stayIn } = yield* MoveStatus
      const store = yield* MetadataStore
      const source = { store, shard: options.shard, residents: listResidentSegments(log.state), nowMs: log.nowMs }
      yield* startAtRiskRepair(log, options)
      return yield* make({
        ...options,
        stayIn,
        source,
        isAbandoned: (address) => log.state.abandoned.has(address),
        checkUnswept: (address) => checkUnswept({ store, shard: options.shard, log }, address),
        judgeAbsence: (address) => judgeAbsence(log, source, address)
      })
    }).pipe(inBackground)
  )

/** Starts repair, which runs until the scope closes. */
export const make = Effect.fnUntraced(function* (
  options: RepairOptions
): Effect.fn.Return<RepairStatus["Service"], never, MetadataStore | QuorumStatus | PeerDirectory | Scope.Scope> {
  const engine = yield* makeCopyEngine({ ...options, store: yield* MetadataStore, quorum: yield* QuorumStatus })
  const repairer: Repairer = { ...options, engine, peers: yield* PeerDirectory }
  const workers = options.buckets.map(makeWorker)
  const failure = new PersistentFailure()
  for (const worker of workers) {
    yield* startBackgroundTask({
      work: scanRows(repairer, worker),
      pauseMs: (scanMs, hasRepaired = false) => restAfterScan(scanMs, hasRepaired),
      failureEvent: "repair.lookup_failed",
      failure
    })
  }
  return RepairStatus.of({ counters: engine.counters, backlogs: () => workers.map(backlogOf) })
})

interface Repairer extends RepairOptions {
  readonly engine: CopyEngine
  readonly peers: PeerDirectory["Service"]
}

const makeWorker = (target: Bucket) => ({
  target,
  backlog: new Backlog(),
  retries: makeRowPauses(repairLimits.repairRowsPaused),
  /** The segments without an intact copy. The map holds at most `repairLimits.repairRowsPaused` segments. */
  lost: new Map<Uuid, SegmentAddress | "uncommitted">(),
  /** The replaced copies that have not been logged yet. */
  replaced: { count: 0, firstKey: "" }
})

type Worker = ReturnType<typeof makeWorker>

type RowKey = Pick<MissingCopy, "segmentId" | "bucket">

type DueRow = MissingCopy & DueCopy

/**
 * Returns the address of the row's segment, or undefined if the key does not belong to that segment. Such a row cannot
 * be repaired.
 */
export const addressOf = ({ segmentId, objectKey }: MissingCopy): SegmentAddress | undefined => {
  const address = parseSegmentKey(objectKey)
  return address?.segmentId === segmentId ? address : undefined
}

/** Returns the pause after a scan of all rows that took `scanMs`. */
export const restAfterScan = (scanMs: number, hasRepaired: boolean): number => {
  const { repairCheckMs, repairCheckMaxMs, repairCheckShare } = repairLimits
  return hasRepaired ? repairCheckMs : Math.min(repairCheckMaxMs, Math.max(repairCheckMs, scanMs * repairCheckShare))
}

/** Scans this agent's share of the rows once, and returns whether any was repaired. */
const scanRows = Effect.fnUntraced(function* (
  repairer: Repairer,
  worker: Worker
): Effect.fn.Return<boolean, MetadataError> {
  const { engine } = repairer
  const { backlog, target } = worker
  const stillLost: Worker["lost"] = new Map()
  let hasRepaired = false
  let after: RowKey | undefined
  backlog.startScan()
  do {
    const { mine, last } = yield* readRowsAfter(repairer, worker, after)
    for (const rows of Arr.chunksOf(mine, repairLimits.repairRowsPerPage)) {
      if ((yield* repairRows(repairer, worker, rows)) > 0) hasRepaired = true
    }
    for (const { segmentId: id } of mine) if (worker.lost.has(id)) stillLost.set(id, worker.lost.get(id)!)
    after = last
  } while (after !== undefined)
  backlog.finishScan()
  // Rows that this scan did not see were deleted by another agent or by a scrub.
  worker.lost = stillLost
  const done = backlog.takeDone(monotonicMsOf(engine.clock))
  if (done !== undefined) yield* logEvent("repair.completed", { bucket: target.name, ...done })
  return hasRepaired
})

/**
 * Reads and counts the next rows that this agent must repair, until it has `repairLimits.repairRowsKnown` of them.
 * `last` is the row after which reading continues, or undefined at the end.
 */
const readRowsAfter = Effect.fnUntraced(function* (
  repairer: Repairer,
  { target, backlog }: Worker,
  begin: RowKey | undefined
): Effect.fn.Return<{ readonly mine: ReadonlyArray<MissingCopy>; readonly last: RowKey | undefined }, MetadataError> {
  const { engine, peers } = repairer
  const bucket = target.name
  const mine: Array<MissingCopy> = []
  const members = peers.members()
  const share = shareOf(peers.self, repairersOf(target, repairer, members))
  if (share === undefined) return { mine, last: undefined }
  // The copies of a local set wait until an agent of its region can repair them.
  const mayRepair = (row: MissingCopy): boolean => !isForeignSet(addressOf(row)?.bucketSet ?? "", peers.self.region)
  let after = begin ?? { segmentId: share.firstId, bucket: "" }
  while (mine.length < repairLimits.repairRowsKnown) {
    const rows = yield* engine.store.missingCopies({ after, limit: repairLimits.repairRowsPerPage })
    yield* logUnknownBuckets(engine, rows)
    const found = rows.filter((row) => row.bucket === bucket && share.includes(row.segmentId) && mayRepair(row))
    mine.push(...found)
    if (backlog.saw(found, monotonicMsOf(engine.clock))) {
      yield* logEvent("repair.started", { bucket, seenSoFar: found.length })
    }
    const last = rows[repairLimits.repairRowsPerPage - 1]
    if (last === undefined || last.segmentId > share.lastId) return { mine, last: undefined }
    after = last
  }
  return { mine, last: after }
})

/** Returns the number of rows that no longer need repair. */
const repairRows = Effect.fnUntraced(function* (
  repairer: Repairer,
  worker: Worker,
  rows: ReadonlyArray<MissingCopy>
): Effect.fn.Return<number, MetadataError> {
  const { engine } = repairer
  const { target, retries, lost } = worker
  const due: Array<DueRow> = []
  for (const row of rows) {
    const address = addressOf(row)
    if (address === undefined) yield* logLost(engine, row, "repair.invalid_key")
    else due.push({ ...row, address })
  }
  const task: CopyTask<DueRow> = {
    engine,
    target,
    retries,
    concurrency: limits.repairsPerBucket,
    isAbandoned: repairer.isAbandoned,
    stay: (address) => repairer.stayIn(target.name, address),
    replace: ({ address }) => replaceDamaged(repairer, address, target),
    judge: ({ address }, found) => (found === "no-copy" ? explainAbsence(repairer, lost, address) : Effect.undefined),
    report: (row, outcome) => noteOutcome(engine, worker, row, outcome)
  }
  const done = yield* reconcile(task, due)
  if (done.length > 0) yield* engine.store.forgetMissingCopies(done)
  worker.backlog.forgotten(done.length)
  for (const { segmentId } of done) lost.delete(segmentId)
  yield* logReplaced(worker)
  return done.length
})

/**
 * Replaces a damaged copy under the same rules as a scrub: the log must know the segment, and the bucket must belong to
 * this cluster.
 */
const replaceDamaged = (
  { engine, source, isOurs }: Repairer,
  address: SegmentAddress,
  target: Bucket
): Effect.Effect<CopyResult> => {
  // These failures are no bucket's fault. They use the role `source`, because the role `target` would pause all copies
  // to the target.
  const later = (why: string): CopyResult => failed("source", target, why)
  const replaced = Effect.gen(function* () {
    const segment = yield* lookUpSegment(source, address)
    // `explainAbsence` checks again whether the segment is an orphan.
    if (segment === "orphan") return { kind: "no-copy" } satisfies CopyResult
    if (segment === undefined) return later("the log does not list the segment, so its expected size is unknown")
    if (!(yield* isOurs(target))) return later("the bucket does not have this cluster's identity")
    // Charge the rate limit for reading the damaged copy twice. The engine charges it for reading the valid copy.
    yield* paced(engine.rate, segment.segmentBytes * 2)
    return yield* replaceCopy(engine, segment, target)
  })
  // If the database fails, the row stays and is retried as soon as the database responds again.
  return Effect.orElseSucceed(replaced, (): CopyResult => ({ kind: "closed" }))
}

/**
 * The search of the index is expensive, and one loss can affect millions of segments. A worker therefore stops
 * searching while it knows of a lost segment. The search comes first, because a sweep may unlist the segment meanwhile.
 */
const explainAbsence = Effect.fnUntraced(function* (
  repairer: Repairer,
  lost: Worker["lost"],
  address: SegmentAddress
): Effect.fn.Return<Absence | undefined> {
  const hasLoss = lost.values().some((segment) => segment !== "uncommitted")
  if (!hasLoss && (yield* repairer.checkUnswept(address))) return "orphan"
  return yield* repairer.judgeAbsence(address)
})

/** Updates the status of the bucket's backlog, and logs a segment that cannot be repaired. */
const noteOutcome = Effect.fnUntraced(function* (
  engine: CopyEngine,
  { backlog, replaced, lost }: Worker,
  row: DueRow,
  { isSettled, result, isReplacement = false, absence }: Outcome
): Effect.fn.Return<void> {
  if (result === undefined) return
  if (isSettled) {
    if (!isReplacement) backlog.repaired(result.kind === "copied" ? result.bytes : undefined)
    else if (result.kind === "copied" && replaced.count++ === 0) replaced.firstKey = row.objectKey
    return
  }
  const isAllDamaged = result.kind === "damaged" && isReplacement
  if ((absence !== undefined || isAllDamaged) && lost.size < repairLimits.repairRowsPaused) {
    lost.set(row.segmentId, absence === "uncommitted" ? absence : row.address)
  }
  if (absence === "lost")
    yield* logLost(engine, row, isReplacement ? "repair.only_copy_damaged" : "repair.segment_lost")
  if (isAllDamaged) {
    const fields = { bucket: row.bucket, key: row.objectKey, why: result.why }
    yield* logOnce(engine, rowKeyOf(row), logEvent("repair.no_intact_copy", fields))
  }
})

const rowKeyOf = (row: RowKey): string => `${row.segmentId} ${row.bucket}`

const logLost = (engine: CopyEngine, row: MissingCopy, event: EventName): Effect.Effect<void> =>
  logOnce(engine, rowKeyOf(row), logEvent(event, { missingIn: row.bucket, key: row.objectKey }))

const logUnknownBuckets = (engine: CopyEngine, rows: ReadonlyArray<MissingCopy>): Effect.Effect<void> =>
  Effect.forEach(
    new Set(rows.map(({ bucket }) => bucket).filter((bucket) => engine.counters[bucket] === undefined)),
    (bucket) => logOnce(engine, `bucket ${bucket}`, logEvent("repair.unknown_bucket", { bucket })),
    { discard: true }
  )

const logReplaced = Effect.fnUntraced(function* ({ target, replaced }: Worker) {
  const { count, firstKey } = replaced
  if (count === 0) return
  replaced.count = 0
  yield* logEvent("repair.copies_replaced", { bucket: target.name, count, firstKey })
})
