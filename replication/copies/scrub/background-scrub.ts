/**
 * Scrubs the buckets in the background, for as long as the agent runs.
 *
 * Each bucket is scrubbed by one agent, in the bucket's region if possible. Segments are grouped into periods by their
 * creation time, and a period is closed when none of its segments can be committed any more. Each period is checked
 * once after it has closed. The check records missing copies that were not recorded because their writer died, replaces
 * damaged copies, and deletes orphans. From time to time, a slow full walk checks all periods again, and reads
 * a part of the copies to find damage (scrub-plan.ts). The progress of both kinds of check is stored in the database,
 * so another agent can continue where one stopped. If two agents scrub the same bucket, they only duplicate work.
 *
 * Progress is stored for each incarnation of a bucket (incarnation.ts), so a bucket that was replaced under the same
 * name is checked from the beginning. A bucket's name may also refer to another bucket for a while, possibly another
 * cluster's (an exchange). The writes of that time may have gone to the other bucket, so a full walk starts at once.
 */
import { Context, Effect, Layer, type Scope } from "effect"
import { CommitLog, type CommitLogError } from "#core/log/commit-log.ts"
import { periodOf } from "#core/log/format/segment-list.ts"
import { listResidentSegments } from "#core/log/tail/resident-segments.ts"
import { agentsForRole } from "#core/model/agent-profile.ts"
import { limits } from "#core/model/limits.ts"
import { isOwner } from "#core/model/rendezvous.ts"
import { TokenBucket } from "#core/model/token-bucket.ts"
import { ArchiveWaits } from "#core/ports/archive-waits.ts"
import { type MetadataError, MetadataStore } from "#core/ports/metadata-store.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { inBackground } from "#core/ports/workers.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type BucketSets, type TopologyBucketSet } from "#regions/topology/topology.ts"
import { timelineIn } from "#replication/archive/timelines.ts"
import {
  type ExchangedAtMs,
  exchangedName,
  type Incarnation,
  incarnationName,
  type IncarnationOf
} from "#replication/buckets/incarnation.ts"
import { isMemberOf, withoutEvacuated } from "#replication/quorum/expected-buckets.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"
import { type CopyBudget, type CopyPlace, makeCopyEngine } from "../copy-engine.ts"
import {
  noteClosedThrough,
  readClosedPastGrace,
  readExpectations,
  type ScrubSource,
  type TimeRange
} from "../expected.ts"
import { scrubLimits } from "../limits.ts"
import { repairersOf } from "../owners.ts"
import { walkPeriods } from "../reconcile.ts"
import { RepairStatus } from "../repair/repairer.ts"
import { type BucketScrubber, scrubBucket, ScrubCounters, type ScrubFinding } from "./bucket-scrub.ts"
import {
  type GuardWriter,
  laterLogText,
  readRestoreGuards,
  type RestoreGuards,
  writeRestoreGuard
} from "./restore-guard.ts"
import { decodeWalk, encodeWalk, nextPartOf, withinBytes } from "./scrub-plan.ts"

export interface BackgroundScrubOptions extends CopyPlace, CopyBudget, Omit<ScrubSource, "store"> {
  readonly getTimeoutMs: number
  /**
   * The time from the start of one full walk (a scrub of all segments) to the start of the next. 0 disables periodic
   * full walks.
   */
  readonly intervalMs: number
  /** The time in which the full walks verify every copy. 0 disables the verification. */
  readonly verifyIntervalMs: number
  readonly lookMs: number
  readonly isOurs: BucketScrubber["isOurs"]
  readonly incarnationOf: IncarnationOf
  readonly exchangedAtMs: ExchangedAtMs
  /** If true, all orphans are deleted. Otherwise only those of the current epoch or timeline are deleted. */
  readonly deletesOrphans: boolean
  /** Once the timeline has this age, the orphans from before it are deleted too, because they may hold deleted records. */
  readonly orphanWaitMs: number
  /** Returns the epoch of the log state, or undefined while garbage collection is not allowed. */
  readonly epoch: () => number | undefined
  /** Returns the number of the archive's timeline, or undefined before the first one. */
  readonly timeline: () => number | undefined
  /** Returns the sequence number of the log state. */
  readonly seq: () => number
}

export class BackgroundScrubStatus extends Context.Service<
  BackgroundScrubStatus,
  {
    /** Live counters by bucket, summed over all its sets. Callers must not change them. */
    readonly counters: Readonly<Record<string, ScrubCounters>>
    /**
     * Returns the creation time, by the log's clock, up to which the bucket has been checked. Returns undefined if
     * another agent scrubs it.
     */
    readonly checkedToMs: (bucket: string) => number | undefined
    /** Returns when the last walk that has verified a part of the bucket started, if this agent verifies the bucket. */
    readonly verifiedAtMs: (bucket: string) => number | undefined
    /**
     * Returns whether the bucket may still lack copies because it was recreated empty, or because its name referred to
     * another bucket for a while. This is true as soon as this agent notices the replacement, or reads the record of it
     * in the database.
     */
    readonly isFilling: (bucket: string) => boolean
    /**
     * Returns a message with the fix if a bucket was used with a later log than this database has, and otherwise
     * undefined.
     */
    readonly laterLog: () => string | undefined
  }
>()("meridian/replication/scrub/BackgroundScrubStatus") {}

/** Runs the background scrub in an agent. The agent's log state determines which segments should exist. */
export const layer = (
  options: Omit<BackgroundScrubOptions, "residents" | "nowMs" | "seq" | "epoch" | "timeline"> & {
    readonly isGcEnabled: boolean
  }
) =>
  Layer.effect(
    BackgroundScrubStatus,
    Effect.gen(function* () {
      const { state, nowMs } = yield* CommitLog
      const epoch = () => (options.isGcEnabled ? state.epoch : undefined)
      const timeline = () => timelineIn(state)?.number
      const residents = listResidentSegments(state)
      return yield* make({ ...options, residents, nowMs, seq: () => state.seq, epoch, timeline })
    }).pipe(inBackground)
  )

/** Works until the scope closes. */
export const make = Effect.fnUntraced(function* (
  options: BackgroundScrubOptions
): Effect.fn.Return<
  BackgroundScrubStatus["Service"],
  never,
  MetadataStore | QuorumStatus | PeerDirectory | RepairStatus | Scope.Scope
> {
  const scrub = yield* openScrub(options)
  const workers = options.buckets.map((bucket) => new Worker(bucket, options.bucketSets))
  for (const worker of workers) {
    yield* startBackgroundTask({
      work: Effect.ensuring(scrubWorkersBucket(scrub, worker), logFindings(worker)),
      pauseMs: options.lookMs,
      failureEvent: "scrub.failed",
      fields: { bucket: worker.bucket.name },
      pausesFirst: true
    })
    // Other agents may already be refilling the bucket, and the status must show that from the start.
    yield* startBackgroundTask({
      work: learnFilling(scrub, worker),
      pauseMs: (_checkMs, isKnown) => (isKnown === true ? scrubLimits.scrubScanMs : scrubLimits.fillingCheckMs)
    })
  }
  yield* startBackgroundTask({ work: keepRestoreGuard(scrub), pauseMs: scrubLimits.restoreGuardMs, pausesFirst: true })
  return BackgroundScrubStatus.of({
    counters: Object.fromEntries(workers.map(({ bucket, counters }) => [bucket.name, counters])),
    checkedToMs: (name) => workers.find(({ bucket }) => bucket.name === name)?.checkedToMs,
    verifiedAtMs: (name) => workers.find(({ bucket }) => bucket.name === name)?.verifiedAtMs,
    isFilling: (name) => workers.some((worker) => worker.bucket.name === name && mayLackCopies(scrub, worker)),
    laterLog: () => (scrub.log.later === undefined ? undefined : laterLogText(scrub.log.later))
  })
})

const openScrub = Effect.fnUntraced(function* (options: BackgroundScrubOptions) {
  const parts = { ...options, store: yield* MetadataStore, quorum: yield* QuorumStatus }
  return {
    ...parts,
    engine: yield* makeCopyEngine(parts),
    peers: yield* PeerDirectory,
    repair: yield* RepairStatus,
    /**
     * `guardedSeq` is the log's sequence number when this agent last wrote restore guards. `later` is the newest guard
     * that this database does not know (restore-guard.ts).
     */
    log: { guardedSeq: -1, later: undefined as RestoreGuards["later"] },
    archive: yield* ArchiveWaits,
    ownEpoch: new OwnEpoch(),
    /** A timeline of the archive, and the time at which an agent first saw it. */
    knownTimeline: undefined as { readonly number: number; readonly sinceMs: number } | undefined
  }
})

type BackgroundScrub = Effect.Success<ReturnType<typeof openScrub>>

class Worker {
  readonly bucket: Bucket
  readonly #bucketSets: BucketSets
  readonly counters = new ScrubCounters()
  readonly listRate = new TokenBucket(scrubLimits.scrubListsPerSecond)
  checkedToMs: number | undefined = undefined
  verifiedAtMs: number | undefined = undefined
  /**
   * The last result of `checkFilling`, and the time of the bucket's last replacement that the database had recorded
   * then.
   */
  filling = { isFilling: false, exchangedAtMs: 0 }
  /** The findings since they were last logged, by kind. */
  readonly findings = new Map<keyof typeof EVENTS, { count: number; readonly first: ScrubFinding }>()

  constructor(bucket: Bucket, bucketSets: BucketSets) {
    this.bucket = bucket
    this.#bucketSets = bucketSets
  }

  /** The sets that the bucket is a member of. There are none if it has not joined the quorum yet, or is leaving. */
  get sets(): ReadonlyArray<TopologyBucketSet> {
    return [...this.#bucketSets.values()].filter((set) => isMemberOf(set, this.bucket.name))
  }
}

/**
 * One agent writes restore guards while the log grows. All agents check whether a bucket was used with a later log than
 * this database has. The others do so less often, because each check costs a LIST in every bucket, and because every
 * deletion is preceded by a check of its own.
 */
const keepRestoreGuard = (scrub: BackgroundScrub): Effect.Effect<void> => {
  const { store, peers, log } = scrub
  const writer: GuardWriter = { id: peers.self.session, notedMs: 0 }
  let rounds = 0
  return Effect.gen(function* () {
    const isCheckDue = rounds++ % scrubLimits.restoreGuardRoundsPerCheck === 0
    certainAfterMs(scrub)
    const isMine = isOwner(peers.self, agentsForRole("background", peers.members()), "witness")
    if (!isMine && log.later === undefined && !isCheckDue) return
    const seen = yield* checkForLaterLog(scrub)
    const seq = scrub.seq()
    if (!isMine || seq === log.guardedSeq) return
    const guard = { writer, atMs: Math.max(0, scrub.nowMs()), known: seen?.known }
    if (yield* Effect.isSuccess(writeRestoreGuard(store, withoutEvacuated(scrub), guard))) log.guardedSeq = seq
  })
}

/**
 * Returns the creation time after which orphans are deleted without an operator's confirmation. Every recovery starts a
 * new timeline, and agents stop if their database lacks an archived entry. A timeline therefore proves across changes of
 * the sequencer what an epoch proves without an archive.
 */
const certainAfterMs = (scrub: BackgroundScrub): number => {
  const { ownEpoch, epoch, timeline, knownTimeline } = scrub
  const isUnbroken = epoch() !== undefined && knownTimeline !== undefined && knownTimeline.number === timeline()
  // Both clocks must confirm the timeline's age.
  const earliestMs = Math.min(scrub.nowMs(), scrub.engine.clock.currentTimeMillisUnsafe())
  if (isUnbroken && earliestMs >= knownTimeline.sinceMs + scrub.orphanWaitMs) return -1
  const ofTimelineMs = isUnbroken ? knownTimeline.sinceMs + limits.orphanHorizonMs : Infinity
  return Math.min(ownEpoch.certainAfterMs(epoch(), latestMsOf(scrub)), ofTimelineMs)
}

/** One clock that is behind must not make the segments of a lost log look as if they belonged to this one. */
const latestMsOf = ({ nowMs, engine }: BackgroundScrub): number =>
  Math.ceil(Math.max(1, nowMs(), engine.clock.currentTimeMillisUnsafe()))

const learnTimeline = Effect.fnUntraced(function* (scrub: BackgroundScrub) {
  const number = scrub.timeline()
  if (number === undefined || number === scrub.knownTimeline?.number) return
  const name = `scrub/timeline/${number}`
  const sinceMs = (yield* scrub.store.progress(name)) || latestMsOf(scrub)
  yield* scrub.store.noteProgress({ name, value: sinceMs })
  scrub.knownTimeline = { number, sinceMs }
})

/** Returns undefined if a bucket or the database did not respond. */
const checkForLaterLog = Effect.fnUntraced(function* (scrub: BackgroundScrub) {
  const { store, log } = scrub
  const seen = yield* Effect.result(readRestoreGuards(store, withoutEvacuated(scrub)))
  if (seen._tag === "Failure") return undefined
  const { later } = seen.success
  if (later !== undefined && log.later === undefined)
    yield* logEvent("database.later_log_found", { bucket: later.bucket, key: later.key, why: laterLogText(later) })
  if (later === undefined && log.later !== undefined) yield* logEvent("database.later_log_cleared")
  log.later = later
  return seen.success
})

type ScrubError = MetadataError | CommitLogError | ObjectStoreError

/** Checks whether the bucket is being refilled, unless a check has succeeded before. Returns whether one has. */
const learnFilling = (scrub: BackgroundScrub, worker: Worker): Effect.Effect<boolean> => {
  let isKnown = false
  return Effect.gen(function* () {
    const incarnation = scrub.incarnationOf(worker.bucket.name)
    if (!isKnown && incarnation !== undefined)
      isKnown = yield* Effect.isSuccess(checkFilling(scrub, worker, incarnation))
    return isKnown
  })
}

const scrubWorkersBucket = Effect.fnUntraced(function* (
  scrub: BackgroundScrub,
  worker: Worker
): Effect.fn.Return<void, ScrubError> {
  const { store } = scrub
  const { bucket } = worker
  const incarnation = scrub.incarnationOf(bucket.name)
  if (incarnation !== undefined) yield* checkFilling(scrub, worker, incarnation)
  const { sets } = worker
  if (sets.length === 0 || !isMine(scrub, bucket)) {
    worker.checkedToMs = worker.verifiedAtMs = undefined
    return
  }
  yield* learnTimeline(scrub)
  // The time through which no more segments can be committed is recorded even while the bucket is unavailable, because
  // the grace period for orphans passes regardless.
  const closedThroughMs = Math.min(yield* noteClosedThrough(scrub), yield* readClosedPastGrace(scrub))
  if (incarnation === undefined || !scrub.quorum.mayPut(bucket.name) || !(yield* scrub.isOurs(bucket))) return
  const exchangedAtMs = yield* store.progress(exchangedName(bucket.name))
  const requestedAtMs = Math.max(exchangedAtMs, yield* store.progress(WALK_REQUESTED))
  // A full walk's start time is never earlier than the time of its request, even with clock skew. Otherwise the request
  // would never count as fulfilled.
  const beganAtMs = Math.max(1, scrub.nowMs(), requestedAtMs)
  const toMs = periodOf(Math.max(0, closedThroughMs + 1))
  const setsInBucket = sets.map((set) => ({ set, names: namesOf(bucket, incarnation, set) }))
  let checkedToMs = Infinity
  for (const timeRange of setsInBucket) {
    checkedToMs = Math.min(checkedToMs, yield* scrubNewPeriods(scrub, worker, timeRange, toMs))
  }
  worker.checkedToMs = checkedToMs
  for (const timeRange of setsInBucket) yield* continueWalk(scrub, worker, timeRange, { beganAtMs, requestedAtMs })
  if (partsOf(scrub, bucket) === 0) return
  const times = yield* Effect.forEach(setsInBucket, ({ names }) => store.progress(names.verified))
  // Until a part is verified, the time counts from the first scrub by an agent that verifies.
  for (const { names } of setsInBucket.filter((_, index) => times[index] === 0)) {
    yield* store.noteProgress({ name: names.verified, value: beganAtMs })
  }
  worker.verifiedAtMs = Math.min(...times.map((timeMs) => timeMs || beganAtMs))
})

/** Returns how many walks share the verification of the bucket, or 0 for none. No other region reads the copies. */
const partsOf = ({ intervalMs, verifyIntervalMs, region }: BackgroundScrub, bucket: Bucket): number =>
  intervalMs === 0 || verifyIntervalMs === 0 || bucket.region !== region
    ? 0
    : Math.max(1, Math.floor(verifyIntervalMs / intervalMs))

/** The progress key for the time at which a full walk of all buckets was last requested. */
export const WALK_REQUESTED = "scrub/asked"

/** A bucket set within one bucket, and the keys under which its progress is stored. */
interface SetInBucket {
  readonly set: TopologyBucketSet
  readonly names: ProgressNames
}

type ProgressNames = Readonly<Record<"new" | "walk" | "begun" | "whole" | "parts" | "verified", string>>

export const namesOf = (
  { name }: Pick<Bucket, "name">,
  incarnation: Incarnation,
  set: Pick<TopologyBucketSet, "name">
): ProgressNames => {
  const place = `${incarnationName(name, incarnation)}/${set.name}`
  return {
    /** The time up to which closed periods have been checked. */
    new: `scrub/new/${place}`,
    /** The cursor of the current full walk, and its start time. */
    walk: `scrub/walk/${place}`,
    begun: `scrub/begun/${place}`,
    /** The start time of the last completed walk. */
    whole: `scrub/whole/${place}`,
    /** The number of walks that have verified their part, and the start time of the last of them. */
    parts: `scrub/parts/${place}`,
    verified: `scrub/verified/${place}`
  }
}

/**
 * Returns whether the bucket may lack copies. A replacement since the last call of `checkFilling` counts at once,
 * because the next call may be a minute away.
 */
const mayLackCopies = ({ exchangedAtMs }: BackgroundScrub, { bucket, filling }: Worker): boolean =>
  filling.isFilling || exchangedAtMs(bucket.name) > filling.exchangedAtMs

const checkFilling = Effect.fnUntraced(function* (scrub: BackgroundScrub, worker: Worker, incarnation: Incarnation) {
  const { store, repair } = scrub
  const exchangedAtMs = yield* store.progress(exchangedName(worker.bucket.name))
  const { bucket, sets, filling } = worker
  const findGap = Effect.gen(function* () {
    for (const names of sets.map((set) => namesOf(bucket, incarnation, set))) {
      if ((yield* store.progress(names.new)) < incarnation.emptySinceMs) return true
      if ((yield* store.progress(names.whole)) < exchangedAtMs) return true
    }
    // Only the agent that repairs the bucket knows how many copies remain to be repaired.
    return filling.isFilling && copiesWaiting(repair, bucket) > 0
  })
  worker.filling = { isFilling: exchangedAtMs > 0 && (yield* findGap), exchangedAtMs }
})

const isMine = (scrub: BackgroundScrub, bucket: Bucket): boolean => {
  const candidates = repairersOf(bucket, scrub, scrub.peers.members())
  return isOwner(scrub.peers.self, candidates, `scrub ${bucket.name}`)
}

const isBehind = ({ repair }: BackgroundScrub, { bucket }: Worker): boolean =>
  copiesWaiting(repair, bucket) >= scrubLimits.scrubBacklogRows

const copiesWaiting = ({ backlogs }: RepairStatus["Service"], { name }: Bucket): number =>
  backlogs().find(({ bucket }) => bucket === name)?.waiting ?? 0

/**
 * Checks the periods that have closed (can get no more segments) since the last call. Returns the time up to which all
 * periods are checked.
 */
const scrubNewPeriods = Effect.fnUntraced(function* (
  scrub: BackgroundScrub,
  worker: Worker,
  { set, names }: SetInBucket,
  toMs: number
): Effect.fn.Return<number, ScrubError> {
  const step = Effect.fnUntraced(function* (rest: TimeRange) {
    if (isBehind(scrub, worker)) return undefined
    const expected = yield* readExpectations(scrub, rest)
    const beforeMs = expected.timeRange.beforeMs ?? toMs
    // The recorded closed time can move backwards if no agent has recorded it for a while (expected.ts). A period that
    // is no longer closed by that time is checked later.
    if (expected.closedThroughMs < beforeMs - 1) return undefined
    yield* scrubBucket(makeScrubber(scrub, worker, set), worker.bucket, expected)
    return beforeMs
  })
  const range = { bucketSet: set.name, fromMs: yield* scrub.store.progress(names.new), beforeMs: toMs }
  return yield* walkPeriods(range, step, (value) => scrub.store.noteProgress({ name: names.new, value }))
})

/**
 * Does a part of the full walk, if one is in progress or due. A walk is due when the interval has passed, when the
 * bucket was replaced after the last walk started, or when a region is evacuated or restored.
 */
const continueWalk = Effect.fnUntraced(function* (
  scrub: BackgroundScrub,
  worker: Worker,
  { set, names }: SetInBucket,
  { beganAtMs, requestedAtMs }: { readonly beganAtMs: number; readonly requestedAtMs: number }
): Effect.fn.Return<void, ScrubError> {
  const { store, intervalMs } = scrub
  const { clock } = scrub.engine
  let begunAtMs = yield* store.progress(names.begun)
  const at = decodeWalk(yield* store.progress(names.walk))
  if (begunAtMs === 0) {
    // No full walk is needed when a bucket is first scrubbed, because all existing segments are checked as new periods.
    yield* store.noteProgress({ name: names.whole, value: beganAtMs })
    return yield* store.noteProgress({ name: names.begun, value: beganAtMs })
  }
  const wholeMs = yield* store.progress(names.whole)
  if (at.fromMs === 0) {
    const isDue = intervalMs > 0 && beganAtMs - begunAtMs >= intervalMs
    // A walk that started but failed before it made any progress is still due.
    if (!isDue && wholeMs >= Math.max(begunAtMs, requestedAtMs)) return
    begunAtMs = beganAtMs
    yield* store.noteProgress({ name: names.begun, value: begunAtMs })
  }
  const toMs = yield* store.progress(names.new)
  // A requested walk restores missing copies, which is too urgent to wait for the verification.
  const parts = wholeMs < requestedAtMs ? 0 : partsOf(scrub, worker.bucket)
  const finished = yield* store.progress(names.parts)
  const isRead = parts === 0 ? () => false : nextPartOf(finished, parts)
  const scrubber = { ...makeScrubber(scrub, worker, set), deepRate: scrub.engine.rate, isRead }
  const startedAtMs = monotonicMsOf(clock)
  const step = Effect.fnUntraced(function* (rest: TimeRange) {
    if (isBehind(scrub, worker) || monotonicMsOf(clock) - startedAtMs >= scrub.lookMs) return undefined
    const all = yield* readExpectations(scrub, rest)
    const expected = withinBytes(all, isRead, (scrub.bytesPerSecond * scrubLimits.verifyStepMs) / 1_000)
    yield* scrubBucket(scrubber, worker.bucket, expected)
    return expected.timeRange.beforeMs ?? toMs
  })
  const record = (fromMs: number) => store.noteProgress({ name: names.walk, value: encodeWalk({ ...at, fromMs }) })
  if ((yield* walkPeriods({ bucketSet: set.name, fromMs: at.fromMs, beforeMs: toMs }, step, record)) < toMs) return
  yield* store.noteProgress({ name: names.whole, value: begunAtMs })
  yield* store.noteProgress({ name: names.walk, value: encodeWalk({ walk: at.walk + 1, fromMs: 0 }) })
  if (parts === 0) return
  yield* store.noteProgress({ name: names.parts, value: finished + 1 })
  yield* store.noteProgress({ name: names.verified, value: begunAtMs })
})

const makeScrubber = (scrub: BackgroundScrub, worker: Worker, set: TopologyBucketSet): BucketScrubber => ({
  engine: scrub.engine,
  shard: scrub.shard,
  set,
  repairs: "recorded",
  deletesOrphansAfterMs: () => (scrub.deletesOrphans ? -1 : certainAfterMs(scrub)),
  // The archive accepts the current entries only if they continue its own.
  isNewest: Effect.zipWith(
    Effect.suspend(() => (scrub.deletesOrphans ? Effect.succeed(true) : scrub.archive.forEntries)),
    Effect.map(checkForLaterLog(scrub), (seen) => seen !== undefined && seen.later === undefined),
    (isArchived, isNewest) => isArchived && isNewest
  ),
  deepRate: undefined,
  listRate: worker.listRate,
  nowMs: scrub.nowMs,
  isOurs: scrub.isOurs,
  counters: worker.counters,
  report: (finding) => Effect.sync(() => gather(worker, finding))
})

const gather = ({ findings }: Worker, finding: ScrubFinding): void => {
  const kind = finding.outcome?.kind === "no-copy" ? "lost" : finding.kind
  findings.getOrInsert(kind, { count: 0, first: finding }).count++
}

const logFindings = Effect.fnUntraced(function* ({ bucket, findings }: Worker): Effect.fn.Return<void> {
  for (const [kind, { count, first }] of findings) {
    const why = first.why === undefined ? {} : { why: first.why }
    yield* logEvent(EVENTS[kind], { bucket: bucket.name, count, firstKey: first.key, ...why })
  }
  findings.clear()
})

const EVENTS = {
  missing: "scrub.copies_missing",
  damaged: "scrub.copies_damaged",
  lost: "scrub.segments_lost",
  orphan: "scrub.orphans_deleted",
  foreign: "scrub.foreign_objects"
} as const

/**
 * Determines which orphans may be deleted without an operator's confirmation: those that were created more than
 * the orphan horizon after the log's current epoch started (docs/internals/decisions/0018).
 *
 * A database that was restored from a backup lacks everything committed since the backup, and the restore guard may not
 * cover the last minute. But any sequencer that continues on that database starts a new epoch. A single process appends
 * all log entries of an epoch, each after the previous one, so no entry of the current epoch can be missing.
 */
export class OwnEpoch {
  #epoch: number | undefined = undefined
  #sinceMs = Infinity

  /**
   * Returns the creation time after which orphans may be deleted. `epoch` is undefined if no orphans may be deleted.
   * The method must be called often, because it takes the first call with a new epoch as that epoch's start time.
   */
  certainAfterMs(epoch: number | undefined, nowMs: number): number {
    if (epoch !== this.#epoch) this.#sinceMs = epoch === undefined ? Infinity : nowMs
    this.#epoch = epoch
    // The margin is needed if the database was restored. The agents that used the lost database may have had fast
    // clocks, and may have continued writing until a restore guard revealed them.
    return this.#sinceMs + limits.orphanHorizonMs
  }
}
