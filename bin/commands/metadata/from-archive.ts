/**
 * The one procedure of `meridian metadata rebuild` and `recover`. It brings a database to the end of the archive, gives a
 * verdict on that log, and continues it (recover.ts).
 *
 *     the database                                   what happens first
 *     is empty, or older than the archived rows      its contents are replaced by the newest base
 *     lacks some of the archived rows                those rows are replayed
 *     has all archived rows, or there is no archive  nothing
 *     has continued differently                      the command refuses
 *
 * Invariants:
 * - Nothing is changed before every object of the archive that the command needs has been read once.
 * - The verdict that counts is given after the agents of earlier databases have stopped. An incomplete log is continued
 *   only with `--accept-gaps`.
 * - The log continues in a new timeline, and agents can start only when that timeline has a base.
 */
import { Effect, type Scope } from "effect"
import * as MemoryMetadata from "#backends/metadata/memory.ts"
import { NEEDS_PROTECTED_ARCHIVE } from "#core/log/features/archive/setting.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { isOpen, openLoss, readLosses } from "#core/log/tail/log-history.ts"
import { isoTime } from "#core/model/text/formatting.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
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
import { findAdmitted } from "#replication/recovery/quorum-admission.ts"
import { parseTopicNames } from "#replication/recovery/recovered-topics.ts"
import { findStanding, type Standing } from "#replication/recovery/standing.ts"
import { makeSuccession, openOfflineAccess, type Succession } from "#replication/recovery/succession.ts"
import { findVerdict, readVerdict, type Verdict, verdictText } from "#replication/recovery/verdict.ts"
import { type CommandFailed, failed, invalid } from "../../process/command-failed.ts"
import { openLog, readOn, SHARD } from "../shared/offline-log.ts"
import { countedStep, type Report, step } from "./progress.ts"
import {
  continueLog,
  discardAfterEnd,
  explain,
  type Incomplete,
  type OpenedCluster,
  type OpenedLog,
  type Recovering,
  type RecoveryError,
  rehearseSalvage,
  requireNoAgents,
  requireQuorum
} from "./recover.ts"
import { describeLoss, nextStepText, type RecoverFlags } from "./recover-text.ts"

type Store = MetadataStore["Service"]

export interface ArchivedCluster extends OpenedCluster {
  /** The database. For a rebuild, it is undefined if its file or its tables do not exist yet. */
  readonly existing: Store | undefined
  readonly create: Effect.Effect<Store, CommandFailed>
  readonly freeDelayMs: number
  /** The simulation and tests shorten the wait for the agents of the replaced database. */
  readonly claimWaitMs?: number
}

interface Run {
  readonly cluster: ArchivedCluster
  readonly flags: RecoverFlags
  readonly report: Report
  readonly succession: Succession
  /** Undefined if the command continues from the database alone. */
  readonly source: Source | undefined
  readonly standing: Exclude<Standing, "forked">
}

interface Source {
  readonly archive: OpenedArchive
  readonly view: ArchiveView
}

export const recoverFromArchive = (
  cluster: ArchivedCluster,
  flags: RecoverFlags,
  report: Report
): Effect.Effect<void, CommandFailed> =>
  Effect.scoped(Effect.flatMap(openRun(cluster, flags, report), recover)).pipe(
    Effect.catchTag("ArchiveGap", ({ message }) =>
      failed(`the archive has a gap: ${message}. ${GAP_FIX[flags.command ?? "recover"]}`)
    ),
    Effect.mapError(explain)
  )

const GAP_FIX = {
  rebuild:
    "Make the other buckets available, or restore a backup and run `meridian metadata recover --config FILE --without-archive`",
  recover: "Make the other buckets available, or add --without-archive to continue from the database alone"
}

const openRun = Effect.fnUntraced(function* (
  cluster: ArchivedCluster,
  flags: RecoverFlags,
  report: Report
): Effect.fn.Return<Run, RecoveryError, Scope.Scope> {
  const { existing, pageRuns } = cluster
  if (flags.accept && existing !== undefined) yield* requireNoAgents(existing)
  const declared = yield* openOfflineAccess(cluster)
  const access = yield* chooseAccess(cluster, declared)
  const opening = step(report, "opening the archive", openArchive(access))
  const archive = flags.withoutArchive === true ? undefined : yield* opening
  const run = { cluster, flags, report, succession: makeSuccession(cluster, access, archive) }
  if (archive === undefined) {
    if (flags.command === "rebuild") return yield* failed(NO_ARCHIVE)
    if (yield* isLoading(existing!)) return yield* invalid(UNFINISHED_LOAD)
    return { ...run, source: undefined, standing: "current" }
  }
  const scratch = yield* MemoryMetadata.make
  const view = yield* step(report, "reading the archive", openView(archive, { scratch, pageRuns }))
  if (access !== declared && !access.buckets.hasSameMembers((yield* openOfflineAccess(cluster, view.state)).buckets))
    return yield* failed(OUTDATED_QUORUM)
  yield* requireNoForgedAccess(cluster, view.state)
  const { seq, timeMs } = view.state
  yield* report(`the archive ends at row ${seq} of timeline ${archive.timeline.number}, at about ${isoTime(timeMs)}\n`)
  const source = { archive, view }
  const standing = existing === undefined ? "empty" : yield* inspectDatabase(source, flags, existing)
  yield* report(STANDING_TEXTS[standing])
  return { ...run, source, standing }
})

const NO_ARCHIVE =
  "the buckets have no archive. Check the topology file. If the cluster ran a version before 0.5.0 without an archive, " +
  "restore a backup, and run `meridian metadata recover --config FILE`"

const UNFINISHED_LOAD =
  "an interrupted command has begun to replace the contents of this database with the archive: repeat that command, or restore the backup again"

const recover = Effect.fnUntraced(function* (run: Run): Recovering {
  const { cluster, flags, report, source, standing } = run
  if (isReplaced(run)) yield* countedStep(report, "verifying the archive", verifyParts(source!))
  const log = yield* openEnd(run, standing === "current" ? cluster.existing! : source!.view.store)
  yield* requireQuorum(log)
  for (const name of findAdmitted(log, log.tail.state).keys())
    yield* report(`bucket ${name} joins the write quorum, because too few of its members are available\n`)
  if (wouldExposeAccess(cluster.custody, log.tail.state)) return yield* failed(NEEDS_PROTECTED_ARCHIVE)
  const expected = yield* judge(run, log, standing === "current" ? undefined : source!.view.gap)
  yield* reportVerdict(run, log, expected)
  if (!flags.accept || lacksConsent(flags, expected)) return yield* rehearse(run, log, expected)
  if (expected.kind === "incomplete" && log.topicNames.size > 0)
    yield* requireNamesUsed(yield* openEnd(run, log.store), expected)
  const { final, gap } = standing === "current" ? yield* takeOver(run, log) : yield* restore(run, source!)
  const verdict = yield* judge(run, final, gap)
  if (verdictText(verdict) !== verdictText(expected)) yield* reportVerdict(run, final, verdict)
  if (lacksConsent(flags, verdict))
    return yield* failed(`the verdict has changed, and agents cannot start: ${nextStepText(flags, true)}`)
  yield* continueLog(final, verdict, run.succession)
})

const isReplaced = ({ standing }: Run): boolean => standing !== "current" && standing !== "behind"

const lacksConsent = ({ acceptGaps }: RecoverFlags, { kind }: Verdict): boolean =>
  kind === "incomplete" && acceptGaps !== true

const openEnd = Effect.fnUntraced(function* (run: Run, store: Store): Recovering<OpenedLog> {
  const { cluster, flags, report, source, standing } = run
  const { tail } = yield* step(report, "reading the log", openLog(store, "up to a hole"))
  const topicNames = parseTopicNames(flags.topicName ?? [], tail.state)
  if (typeof topicNames === "string") return yield* invalid(topicNames)
  const followsArchive = source !== undefined && (source.view.gap === undefined || standing === "current")
  return { ...cluster, store, tail, topicNames, followsArchive, report }
})

/** A log that has the rows of an interrupted command keeps that command's verdict. Only an archive proves one complete. */
const judge = Effect.fnUntraced(function* (
  { source, standing, flags }: Run,
  { store, tail, buckets }: OpenedLog,
  gap: string | undefined
): Recovering<Verdict> {
  const recorded = standing === "current" ? yield* readVerdict(store, SHARD) : undefined
  if (recorded !== undefined && (source !== undefined || recorded.kind === "incomplete")) return recorded
  const evidence = { archive: source?.archive, ignoresArchive: flags.withoutArchive === true, gap, buckets }
  return yield* findVerdict(evidence, tail.state)
})

const reportVerdict = Effect.fnUntraced(function* (run: Run, log: OpenedLog, verdict: Verdict): Recovering {
  const { cluster, report, source } = run
  yield* report(`${verdictText(verdict)}\n`, verdict)
  if (verdict.kind === "complete") return
  const ignored = source?.view.ignored?.key
  if (ignored !== undefined)
    yield* report(`can be missing: the rows in ${ignored}, of which only a damaged copy exists\n`)
  yield* report(yield* describeLoss(log, cluster.freeDelayMs))
})

/** A dry run fails if the operator has something to accept. */
const rehearse = Effect.fnUntraced(function* (run: Run, log: OpenedLog, verdict: Verdict): Recovering {
  const { cluster, flags, report, standing } = run
  const { existing } = cluster
  if (verdict.kind === "incomplete") yield* report(`the result would be:\n${yield* requireNamesUsed(log, verdict)}`)
  if (existing !== undefined && (yield* existing.agents).length > 0)
    yield* report("agents are still using this database, so the verdict can change when they have stopped\n")
  yield* report(`nothing was changed: ${nextStepText(flags, verdict.kind === "incomplete")}\n`)
  if (standing === "superseded" && !flags.accept) return yield* failed(SUPERSEDED)
  if (lacksConsent(flags, verdict))
    return yield* failed(
      "acknowledged commits may be lost: remove the cause that the verdict names, or add --accept-gaps"
    )
  if (existing === undefined || !isOpen(yield* readLosses(existing, SHARD))) return
  const state = flags.command === "rebuild" ? "the rebuild has not finished" : "the database has lost acknowledged rows"
  return yield* failed(`${state}. Agents cannot start until you run this command with --accept`)
})

const SUPERSEDED =
  "agents cannot start with this database. If the cluster has a newer one, correct metadata.url. Only otherwise, add --accept"

/** Rehearses the salvage, and returns its report. Fails if it would not use every `--topic-name`. */
const requireNamesUsed = Effect.fnUntraced(function* (log: OpenedLog, verdict: Incomplete): Recovering<string> {
  const lines = yield* rehearseSalvage(log, verdict)
  const unused = [...log.topicNames].filter(([topicId]) => log.tail.state.topicById(topicId) === undefined)
  if (unused.length === 0) return lines
  const flags = unused.map(([topicId, name]) => `--topic-name ${topicId}=${name}`).join(", ")
  return yield* invalid(
    `${flags}: the salvage creates no such topic. Use an id that the dry run prints, or remove the flag`
  )
})

/** A database that has all archived rows may be a copy or a promoted standby, whose original still has agents. */
const takeOver = Effect.fnUntraced(function* (run: Run, log: OpenedLog) {
  const { source, succession } = run
  const { store, tail } = log
  yield* Effect.andThen(requireNoAgents(store), openLoss(store, SHARD))
  const claimed = yield* succession.claimAfter(tail.state)
  const claimedAtMs = yield* monotonicMs
  if (source !== undefined && tail.state.archive.timeline === source.archive.timeline.number) {
    yield* awaitOldAgents(run, source, claimedAtMs)
    if ((yield* readEnd(source)) !== source.view.state.seq) return yield* failed(HAS_GROWN)
  } else if (claimed !== undefined) yield* awaitClaim(run, claimedAtMs)
  yield* Effect.andThen(readOn(tail), discardAfterEnd(log))
  return { final: log, gap: undefined }
})

/** Gives the database the archived rows that it lacks. */
const restore = Effect.fnUntraced(function* (run: Run, source: Source) {
  const { cluster, flags, report } = run
  const { archive, view } = source
  const store = cluster.existing ?? (yield* cluster.create)
  yield* requireNoAgents(store)
  if (!isReplaced(run)) yield* openLoss(store, SHARD)
  yield* run.succession.claim(0)
  const claimedAtMs = yield* monotonicMs
  const load = (onProgress: (done: number, total: number) => void) =>
    loadBase(view.reader, store, { isRebuild: flags.command === "rebuild", onProgress })
  const finishLoad = isReplaced(run) ? yield* countedStep(report, "loading the archive", load) : Effect.void
  yield* Effect.andThen(awaitOldAgents(run, source, claimedAtMs), finishLoad)
  const final = yield* openEnd(run, store)
  const { state } = final.tail
  yield* discardAfterEnd(final)
  const target = { store, state, pageRuns: cluster.pageRuns }
  const replay = readLog(archive, { from: state }, (rows) => replayRows(target, rows, true))
  const detail = (): string => `row ${state.seq} of ${view.state.seq}`
  const { end, gap } = yield* step(report, "replaying the archive", replay, detail)
  yield* requireNoForgedAccess(cluster, state)
  if ((yield* readNewestBase(archive)).seq > end.seq) return yield* failed(HAS_GROWN)
  if (gap !== undefined && end.seq < view.state.seq)
    return yield* new ArchiveGap({
      message: `${gap}. The database has the rows up to ${end.seq}, and agents cannot start`
    })
  const lacking = gap ?? (end.seq === view.state.seq ? view.gap : undefined)
  return { final: { ...final, followsArchive: lacking === undefined }, gap: lacking }
})

const HAS_GROWN =
  "agents of another database have archived more rows meanwhile. They have stopped, so run the command again"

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
          "restore a backup, and run `meridian metadata recover --config FILE --without-archive`"
      )
    : Effect.void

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
  { archive, view }: Source,
  flags: RecoverFlags,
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
        "correct the buckets, or put an empty database into metadata.url and run `meridian metadata rebuild --config FILE`"
    )
  }
  if (flags.command === "rebuild" && !isOpen(yield* readLosses(store, SHARD))) {
    return yield* invalid(
      "the database is not empty: put an empty database into metadata.url, or run `meridian metadata recover --config FILE` to keep this one. " +
        "If a rebuild has just filled it, that rebuild has finished, and agents can start"
    )
  }
  const standing = yield* findStanding(archive, view, tail)
  if (standing !== "forked") return standing
  return yield* failed(
    "the database has continued with other rows than the archive has. To keep the database's rows, run " +
      "`meridian metadata recover --config FILE --without-archive`. To keep the archive's, run `meridian metadata rebuild --config FILE` with an empty database"
  )
})

const verifyParts = ({ archive, view }: Source) =>
  Effect.fnUntraced(function* (onProgress: (done: number, total: number) => void) {
    const parts = yield* view.reader.readAllParts()
    let done = 0
    const count = (): void => onProgress((done += 1), parts.length)
    const options = { concurrency: archiveLimits.objectsInFlight, discard: true }
    yield* Effect.forEach(parts, (part) => Effect.map(readPart(archive.buckets, part), count), options)
  })

const readEnd = ({ archive, view }: Source) =>
  Effect.zipWith(
    readLog(archive, { from: view.state }, () => Effect.void),
    readNewestBase(archive),
    ({ end }, base) => Math.max(end.seq, base.seq)
  )

/** Only a closed archive shows that no agent is running. One may have started since the view was opened. */
const awaitOldAgents = Effect.fnUntraced(function* (run: Run, source: Source, claimedAtMs: number) {
  if ((yield* readClosedAtMs(source.archive, yield* readEnd(source))) === undefined) yield* awaitClaim(run, claimedAtMs)
})

/** Waits until a running sequencer has seen the claim of the next timeline. */
const awaitClaim = Effect.fnUntraced(function* ({ cluster, report }: Run, claimedAtMs: number) {
  const waitMs = claimedAtMs + (cluster.claimWaitMs ?? archiveLimits.claimWaitMs) - (yield* monotonicMs)
  if (waitMs <= 0) return
  yield* report(`waiting ${Math.ceil(waitMs / 1_000)} s, so that agents which still use the old database stop\n`)
  yield* Effect.sleep(waitMs)
})
