/**
 * Brings a database to the end of the archive, and then runs the recovery (recover.ts) for what came later. Both
 * `meridian metadata rebuild` and `meridian metadata recover` do this.
 *
 *     the database                                   what happens first
 *     is empty, or older than the archived rows      its contents are replaced by the newest base
 *     lacks some of the archived rows                those rows are replayed
 *     has all archived rows                          nothing
 *     has continued differently                      the command refuses
 *
 * Invariants:
 * - Nothing is changed before every object that the command needs has been read once.
 * - The recovered log continues in a new timeline, and agents can start only when that timeline has a base.
 */
import { Effect, type Scope } from "effect"
import * as MemoryMetadata from "#backends/metadata/memory.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { isOpen, openLoss, readLosses } from "#core/log/tail/log-history.ts"
import { isoTime } from "#core/model/text/formatting.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { deriveAllSets } from "#regions/active-bucket-sets.ts"
import { ArchiveGap } from "#replication/archive/archive-buckets.ts"
import { wouldExposeAccess } from "#replication/archive/key-shares.ts"
import { readClosedAtMs } from "#replication/archive/close-marks.ts"
import { archiveLimits } from "#replication/archive/limits.ts"
import { isLoading, loadBase } from "#replication/archive/load.ts"
import { readLog } from "#replication/archive/log-objects.ts"
import { openArchive, type OpenedArchive, readNewestBase } from "#replication/archive/open-archive.ts"
import { readPart } from "#replication/archive/parts.ts"
import { replayRows } from "#replication/archive/replay.ts"
import { type ArchiveAccess, listClaims } from "#replication/archive/timelines.ts"
import { type ArchiveView, openView } from "#replication/archive/view.ts"
import { findStanding, type Standing } from "#replication/recovery/standing.ts"
import {
  makeSuccession,
  openOfflineAccess,
  type Succession,
  type SuccessionParts
} from "#replication/recovery/succession.ts"
import { type CommandFailed, failed, invalid } from "../../process/command-failed.ts"
import { openLog, SHARD } from "../shared/offline-log.ts"
import {
  discardAfterEnd,
  explain,
  type OpenedCluster,
  type RecoverFlags,
  type Recovering,
  recoverOpened,
  type RecoveryError,
  type Report,
  requireNoAgents
} from "./recover.ts"

type Store = MetadataStore["Service"]

export interface ArchivedCluster extends Omit<OpenedCluster, "store" | "log">, SuccessionParts {
  /** The database. For a rebuild, it is undefined if its file or its tables do not exist yet. */
  readonly existing: Store | undefined
  readonly create: Effect.Effect<Store, CommandFailed>
  /** The simulation and tests shorten the wait for the agents of the replaced database. */
  readonly claimWaitMs?: number
}

interface Run {
  readonly cluster: ArchivedCluster
  readonly flags: RecoverFlags
  readonly report: Report
  readonly succession: Succession
}

interface ArchiveRun extends Run {
  readonly archive: OpenedArchive
  readonly view: ArchiveView
}

export const recoverFromArchive = (
  cluster: ArchivedCluster,
  flags: RecoverFlags,
  report: Report
): Effect.Effect<void, CommandFailed> =>
  Effect.scoped(recover(cluster, flags, report)).pipe(
    Effect.catchTag("ArchiveGap", ({ message }) =>
      failed(`the archive has a gap: ${message}. ${GAP_FIX[flags.command ?? "recover"]}`)
    ),
    Effect.mapError(explain)
  )

const GAP_FIX = {
  rebuild:
    "Make the other buckets available, or restore a backup and run `meridian metadata recover --without-archive`",
  recover: "Make the other buckets available, or add --without-archive to continue from the database alone"
}

const recover = Effect.fnUntraced(function* (
  cluster: ArchivedCluster,
  flags: RecoverFlags,
  report: Report
): Effect.fn.Return<void, RecoveryError, Scope.Scope> {
  const declared = yield* openOfflineAccess(cluster)
  const access = yield* chooseAccess(cluster, declared)
  const archive = flags.withoutArchive === true ? undefined : yield* openArchive(access)
  const run = { cluster, flags, report, succession: makeSuccession(cluster, access, archive) }
  if (archive === undefined) return yield* recoverWithoutArchive(run)
  const view = yield* openView(archive, { scratch: yield* MemoryMetadata.make, pageRuns: cluster.pageRuns })
  if (access !== declared && !access.buckets.hasSameMembers((yield* openOfflineAccess(cluster, view.state)).buckets))
    return yield* failed(OUTDATED_QUORUM)
  yield* requireNoForgedAccess(cluster, view.state)
  const { seq, timeMs } = view.state
  yield* report(`the archive ends at row ${seq} of timeline ${archive.timeline.number}, at about ${isoTime(timeMs)}\n`)
  if (view.ignored !== undefined) yield* report(ignoredText(view.ignored.key))
  return yield* continueFrom({ ...run, archive, view })
})

const ignoredText = (key: string): string =>
  `uncertain: ${key} is ignored, because it is damaged and only a minority of the buckets has it. ` +
  "If a lost bucket had it too, its changes may have been reported as archived\n"

/** The topology file may still list an evacuated region. Only a log shows that its bucket has left the quorum. */
const chooseAccess = Effect.fnUntraced(function* (cluster: ArchivedCluster, declared: ArchiveAccess) {
  const { existing } = cluster
  if (existing === undefined || (yield* Effect.isSuccess(listClaims(declared))) || !(yield* hasLog(existing)))
    return declared
  return yield* openOfflineAccess(cluster, (yield* openLog(existing, "up to a hole")).tail.state)
})

const OUTDATED_QUORUM =
  "too few buckets are available, and the quorum has changed between this database and the archive: " +
  "make the other buckets available, or remove the evacuated regions from the topology file"

/** Anyone who can write to the bucket can forge an unprotected archive, so agents put no user or ACL into one. */
const requireNoForgedAccess = ({ custody }: ArchivedCluster, state: LogState): Effect.Effect<void, CommandFailed> =>
  wouldExposeAccess(custody, state)
    ? failed(
        "the archive has users or ACLs, but no secret protects it, so they may be forged: " +
          "restore a backup, and run `meridian metadata recover --without-archive`"
      )
    : Effect.void

const recoverWithoutArchive = Effect.fnUntraced(function* (run: Run): Recovering {
  const { cluster, flags, report, succession } = run
  if (flags.command === "rebuild") {
    return yield* failed(
      "the buckets have no archive, because the cluster was below format level 6, or version 0.4.0 had turned it off: " +
        "restore a backup, and run `meridian metadata recover`"
    )
  }
  const store = cluster.existing!
  if (yield* isLoading(store))
    return yield* invalid(`${UNFINISHED_LOAD}: repeat that command, or restore the backup again`)
  const log = yield* openLog(store, "up to a hole")
  const stopOtherAgents = stopUnarchived(run, log.tail.state)
  yield* recoverOpened({ ...cluster, store, log, succession, stopOtherAgents }, flags, report)
})

const UNFINISHED_LOAD = "an interrupted command has begun to replace the contents of this database with the archive"

const continueFrom = Effect.fnUntraced(function* (run: ArchiveRun): Recovering {
  const { cluster, flags, report, archive, view } = run
  const { existing } = cluster
  const standing = existing === undefined ? "empty" : yield* inspectDatabase(run, existing)
  yield* report(STANDING_TEXTS[standing])
  if (view.gap !== undefined && standing !== "current") {
    if (flags.acceptGaps !== true)
      return yield* new ArchiveGap({
        message: `${view.gap}. --accept-gaps would give up the changes after row ${view.state.seq}`
      })
    yield* report(`${view.gap}: the changes after row ${view.state.seq} are lost, except for records\n`)
  }
  const isReplaced = standing === "empty" || standing === "outdated" || standing === "superseded"
  if (isReplaced) yield* verifyParts(run)
  if (standing === "current") return yield* recoverRest(run, existing!, view.state.seq, stopOriginal(run))
  if (!flags.accept && standing === "superseded")
    return yield* Effect.andThen(rehearse(run, undefined), failed(SUPERSEDED))
  if (!flags.accept) return yield* rehearse(run, existing)
  if (isReplaced) yield* requireNoGapAhead(run)
  const store = existing ?? (yield* cluster.create)
  yield* requireNoAgents(store)
  if (!isReplaced) yield* openLoss(store, SHARD)
  yield* run.succession.claim(0)
  const awaitStop = awaitOldAgents(run, yield* monotonicMs)
  const load = {
    isRebuild: flags.command === "rebuild",
    onProgress: progressOf(report, "loaded"),
    beforeFinish: awaitStop
  }
  if (isReplaced) yield* report("loading the newest base of the archive\n")
  yield* isReplaced ? loadBase(view.reader, store, load) : awaitStop
  const { tail } = yield* openLog(store, "up to a hole")
  yield* report(`replaying the archived rows after row ${tail.state.seq}\n`)
  yield* discardAfterEnd({ store, bucketSets: deriveAllSets(cluster.declared, new Map()), report }, tail)
  const target = { store, state: tail.state, pageRuns: cluster.pageRuns }
  const { end, gap } = yield* readLog(archive, { from: tail.state }, (rows) => replayRows(target, rows, true))
  yield* requireNoForgedAccess(cluster, tail.state)
  if ((yield* readNewestBase(archive)).seq > end.seq) return yield* failed(HAS_GROWN)
  if (gap !== undefined && (flags.acceptGaps !== true || end.seq < view.state.seq))
    return yield* new ArchiveGap({
      message: `${gap}. The database has the rows up to ${end.seq}, and agents cannot start`
    })
  yield* report(`the database has the archived rows up to ${end.seq}\n`)
  yield* report("checking the database, and preparing it for the agents\n")
  yield* recoverRest(run, store, end.seq)
})

const SUPERSEDED =
  "agents cannot start with this database. If the cluster has a newer one, correct metadata.url. Only otherwise, add --accept"

const HAS_GROWN =
  "agents of another database have archived more rows meanwhile. They have stopped, so run the command again"

const STANDING_TEXTS: Readonly<Record<Exclude<Standing, "forked">, string>> = {
  empty: "",
  outdated: "the database is older than the archived rows, so the archive replaces its contents\n",
  superseded:
    "the database is from before the last recovery or rebuild, so the archive replaces its contents. " +
    "If the cluster is running on another database, this stops its agents\n",
  behind: "the database lacks some of the archived rows, and gets them from the archive\n",
  current: "the database has all archived rows\n"
}

export const hasLog = (store: Store): Effect.Effect<boolean, MetadataError> =>
  Effect.zipWith(isLoading(store), store.tail(SHARD), (loading, { seq }) => !loading && seq > 0)

const inspectDatabase = Effect.fnUntraced(function* (
  { flags, archive, view }: ArchiveRun,
  store: Store
): Recovering<Exclude<Standing, "forked">> {
  if (!(yield* hasLog(store))) return "empty"
  const { tail } = yield* openLog(store, "up to a hole")
  const { clusterId } = tail.state
  if (clusterId !== view.state.clusterId) {
    // An agent that started too early has begun a new log, but could not use the buckets.
    if (tail.state.storedTopics().length === 0) return "empty"
    return yield* invalid(
      `the database belongs to cluster ${clusterId}, and the buckets to cluster ${view.state.clusterId}: ` +
        "correct the buckets, or put an empty database into metadata.url and run `meridian metadata rebuild`"
    )
  }
  if (flags.command === "rebuild" && !isOpen(yield* readLosses(store, SHARD))) {
    return yield* invalid(
      "the database is not empty: put an empty database into metadata.url, or run `meridian metadata recover` to keep this one"
    )
  }
  const standing = yield* findStanding(archive, view, tail)
  if (standing !== "forked") return standing
  return yield* failed(
    "the database has continued with other rows than the archive has. To keep the database's rows, run " +
      "`meridian metadata recover --without-archive`. To keep the archive's, run `meridian metadata rebuild` with an empty database"
  )
})

/** Returns a function that reports about every tenth of a long task. */
const progressOf = (report: Report, what: string) => (done: number, total: number) => {
  const step = Math.max(Math.ceil(total / 10), PROGRESS_STEP_MIN)
  return done % step === 0 ? report(`${Math.floor((100 * done) / total)} % of the archive is ${what}\n`) : Effect.void
}

const PROGRESS_STEP_MIN = 8

const verifyParts = Effect.fnUntraced(function* ({ archive, view, report }: ArchiveRun): Recovering {
  const parts = yield* view.reader.readAllParts()
  const onProgress = progressOf(report, "verified")
  let done = 0
  const count = Effect.suspend(() => onProgress((done += 1), parts.length))
  yield* Effect.forEach(parts, (part) => Effect.andThen(readPart(archive.buckets, part), count), {
    concurrency: archiveLimits.objectsInFlight,
    discard: true
  })
})

/** A dry run recovers the view instead of the database. */
const rehearse = Effect.fnUntraced(function* (run: ArchiveRun, store: Store | undefined): Recovering {
  const isLost = store !== undefined && run.flags.command !== "rebuild" && isOpen(yield* readLosses(store, SHARD))
  if (isLost) yield* openLoss(run.view.store, SHARD)
  yield* recoverRest(run, run.view.store, run.view.state.seq)
})

/** Replacing the database stops the agents of the old one, so a recovery that would stop at a gap must not begin. */
const requireNoGapAhead = Effect.fnUntraced(function* (run: ArchiveRun): Recovering {
  if (run.flags.acceptGaps === true) return
  let text = ""
  const report: Report = (more) => Effect.sync(() => void (text += more))
  const dryRun = rehearse({ ...run, flags: { ...run.flags, accept: false }, report }, undefined)
  yield* Effect.tapError(dryRun, () => run.report(text))
})

/** A database that has all archived rows may be a copy or a promoted standby, whose original still has agents. */
const stopOriginal = Effect.fnUntraced(function* (run: ArchiveRun): Recovering {
  const { cluster, archive, view, succession } = run
  const { state } = (yield* openLog(cluster.existing!, "up to a hole")).tail
  if (state.archive.timeline !== archive.timeline.number) return yield* stopUnarchived(run, state)
  yield* succession.claimAfter(state)
  yield* awaitOldAgents(run, yield* monotonicMs)
  if ((yield* readEnd(run)) !== view.state.seq) return yield* failed(HAS_GROWN)
})

/** Without the archive of this log, nothing shows whether the agents of another database are running. */
const stopUnarchived = Effect.fnUntraced(function* (run: Run, state: LogState): Recovering {
  if ((yield* run.succession.claimAfter(state)) !== undefined) yield* awaitClaim(run, yield* monotonicMs)
})

const readEnd = ({ archive, view }: ArchiveRun) =>
  Effect.zipWith(
    readLog(archive, { from: view.state }, () => Effect.void),
    readNewestBase(archive),
    ({ end }, base) => Math.max(end.seq, base.seq)
  )

/** Only a closed archive shows that no agent is running. One may have started since the view was opened. */
const awaitOldAgents = Effect.fnUntraced(function* (run: ArchiveRun, claimedAtMs: number) {
  if ((yield* readClosedAtMs(run.archive, yield* readEnd(run))) === undefined) yield* awaitClaim(run, claimedAtMs)
})

/** Waits until a running sequencer has seen the claim of the next timeline. */
const awaitClaim = Effect.fnUntraced(function* ({ cluster, report }: Run, claimedAtMs: number) {
  const waitMs = claimedAtMs + (cluster.claimWaitMs ?? archiveLimits.claimWaitMs) - (yield* monotonicMs)
  if (waitMs <= 0) return
  yield* report(`waiting ${Math.ceil(waitMs / 1_000)} s, so that agents which still use the old database stop\n`)
  yield* Effect.sleep(waitMs)
})

const recoverRest = Effect.fnUntraced(function* (
  run: ArchiveRun,
  store: Store,
  seq: number,
  stopOtherAgents?: OpenedCluster["stopOtherAgents"]
): Recovering {
  const { cluster, flags, report, archive, view, succession } = run
  const log = yield* openLog(store, "up to a hole")
  const closedAtMs = yield* readClosedAtMs(archive, seq)
  const archiveEnd = { seq, timeMs: view.state.timeMs, closedAtMs, hasGap: view.gap !== undefined }
  yield* recoverOpened({ ...cluster, store, log, succession, archiveEnd, stopOtherAgents }, flags, report)
})
