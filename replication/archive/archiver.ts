/**
 * Keeps the archive of the log in the buckets (docs/internals/decisions/0062). Every agent runs these tasks:
 *
 *     rescue.ts          archives the rows of recent-rows.ts if the database does not respond, and when the agent stops
 *     history-check.ts   stops the log if a rebuild has replaced the database
 *
 * The agent that holds the current epoch has a *term*, which lasts while the epoch, the timeline and the protection of
 * its key stay the same. A term has no state that a successor would need. It runs these tasks:
 *
 *     log-writer.ts      appends the applied rows, at the pace of pace.ts
 *     base-keeper.ts     writes bases, repairs copies and deletes obsolete objects
 */
import { Clock, Context, Effect, Latch, Layer, type Scope } from "effect"
import { CommitLog } from "#core/log/commit-log.ts"
import { NEEDS_PROTECTED_ARCHIVE } from "#core/log/features/archive/setting.ts"
import { logLimits } from "#core/log/limits.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { type FollowedLog } from "#core/log/tail/followed-log.ts"
import { type Backoff, pauseAfter } from "#core/model/backoff.ts"
import { ArchiveWaits } from "#core/ports/archive-waits.ts"
import { type Entropy } from "#core/ports/entropy.ts"
import { EpochMarker } from "#core/ports/epoch-marker.ts"
import { WriteHold } from "#core/ports/write-hold.ts"
import { retryUntilDone, startBackgroundTask } from "#core/runtime/background-task.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { withinStopTime } from "#core/runtime/stop-deadline.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { Membership } from "#regions/membership.ts"
import { type AgentAccess, type ArchiveOptions, openAgentAccess, writerPartsOf } from "./agent-access.ts"
import { BaseKeeper } from "./base-keeper.ts"
import { requireNoSuccessor } from "./history-check.ts"
import { exposesKey, type Timeline, wouldExposeAccess } from "./key-shares.ts"
import { archiveLimits } from "./limits.ts"
import { resumeArchive } from "./log-writer.ts"
import { archivedNoteOf } from "./notes.ts"
import { Pace, urgencyOf } from "./pace.ts"
import { ArchiveProgress } from "./progress.ts"
import { KeptRows, type RecentRows } from "./recent-rows.ts"
import { startRescue } from "./rescue.ts"
import { newSecret } from "./sealing.ts"
import { mayHaveSuccessor, timelineIn } from "./timelines.ts"

export class ArchiveStatus extends Context.Service<
  ArchiveStatus,
  {
    readonly progress: Pick<ArchiveProgress, "archivedSeq" | "lagMs" | "hasLateChange">
    /** Returns why the last attempt to write has failed. Only the sequencer's agent knows this. */
    readonly failure: () => string | undefined
    /** Returns why this agent could not act as the sequencer, if no other agent has done so since. */
    readonly markerFailure: () => string | undefined
    /** Returns for how long the newest base has lacked rows. Only the sequencer's agent knows this. */
    readonly baseLagMs: () => number
    /** Returns for how long the sequencer has been unable to copy or delete objects in some bucket. */
    readonly repairLagMs: () => number
  }
>()("meridian/replication/archive/ArchiveStatus") {}

interface Archiver extends AgentAccess {
  readonly submit: CommitLog["Service"]["submit"]
  readonly progress: ArchiveProgress
  readonly recent: RecentRows
  readonly hold: WriteHold
  readonly pace: Pace
  appliedBytes: number
  readonly agents: Membership["Service"]["agents"]
  /** Archives what is left when the agent stops. It is set once the current term has found the end of the archive. */
  flush: Work<void> | undefined
  keeper: BaseKeeper | undefined
  readonly failures: Map<string, string>
}

type Services = FollowedLog | CommitLog | Membership | Entropy | KeptRows

export const layer = (options: ArchiveOptions): Layer.Layer<ArchiveStatus, never, Services> =>
  Layer.effectContext(start(options))

/**
 * Returns the timeline to which an agent may add. An exposed key must never protect users, and a key that has protected
 * users must never be exposed, so the archive needs a new timeline when its protection begins or ends.
 */
export const writableTimelineOf = (
  { custody }: Pick<ArchiveOptions, "custody">,
  state: LogState
): Timeline | undefined =>
  state.archive.isExposed === exposesKey(custody) && !wouldExposeAccess(custody, state) ? timelineIn(state) : undefined

const start = Effect.fnUntraced(function* (options: ArchiveOptions) {
  const access = yield* openAgentAccess(options)
  const { tail, store, state } = access
  const { self, agents } = yield* Membership
  const clock = yield* Clock.Clock
  const progress = new ArchiveProgress({ store, state, clock })
  const { submit } = yield* CommitLog
  const hold = yield* WriteHold
  const parts = { submit, progress, hold, agents, recent: yield* KeptRows, pace: new Pace() }
  const initial = { failures: new Map(), appliedBytes: 0, flush: undefined, keeper: undefined }
  const archiver: Archiver = { ...access, ...parts, ...initial }
  const isHolder = (): boolean => state.holder?.session === self.session
  const protection = () => [!state.archive.key, exposesKey(options.custody), wouldExposeAccess(options.custody, state)]
  const termName = () => isHolder() && String([state.epoch, state.archive.timeline, ...protection()])
  const term = { name: termName(), hasEnded: Latch.makeUnsafe() }
  const unsubscribe = tail.onApplied((applied, row) => {
    progress.noteApplied(applied)
    if (termName() !== term.name) term.hasEnded.openUnsafe()
    if (!isHolder()) return
    archiver.appliedBytes += row?.entry.length ?? 0
    archiver.pace.note(urgencyOf(applied), row?.entry.length)
  })
  yield* Effect.addFinalizer(() => Effect.sync(unsubscribe))
  const { rowsAreKept } = yield* startRescue({
    ...archiver,
    writableTimeline: () => writableTimelineOf(options, state),
    hasWriter: () => archiver.keeper !== undefined
  })
  yield* Effect.addFinalizer(() => flushAtStop(archiver))
  const runTerm = Effect.gen(function* () {
    term.hasEnded.closeUnsafe()
    term.name = termName()
    archiver.flush = archiver.keeper = undefined
    archiver.failures.clear()
    yield* Effect.raceFirst(term.hasEnded.await, term.name === false ? Effect.never : Effect.scoped(lead(archiver)))
  })
  yield* repeat(archiver, "term", runTerm, 0)
  yield* repeat(archiver, "claim", checkClaim(archiver, isHolder), archiveLimits.claimCheckMs)
  const failure = (): string | undefined => archiver.failures.values().next().value ?? archiver.keeper?.repairFailure
  const repairLagMs = (): number => archiver.keeper?.repairLagMsAt(monotonicMsOf(clock)) ?? 0
  const baseLagMs = (): number => archiver.keeper?.lagMsAt(monotonicMsOf(clock)) ?? 0
  const status = { progress, failure, markerFailure: (yield* EpochMarker).failure, baseLagMs, repairLagMs }
  // The listeners open after this wait, so clients normally get no error, and see no row that the agent does not keep.
  yield* Effect.timeoutOption(Effect.all([hold.ended, rowsAreKept], { concurrency: 2 }), archiveLimits.startCheckMs)
  return Context.make(ArchiveStatus, status).pipe(Context.add(ArchiveWaits, waitsOf(archiver)))
})

const flushAtStop = ({ flush, options, state }: Archiver): Effect.Effect<void> =>
  flush === undefined || writableTimelineOf(options, state) === undefined
    ? Effect.void
    : Effect.ignore(withinStopTime(flush, archiveLimits.stopFlushMs, logLimits.stopReserveMs))

/** Each read costs a request, so agents other than the sequencer start with their nearest bucket. */
const checkClaim = Effect.fnUntraced(function* (archiver: Archiver, isHolder: () => boolean) {
  const timeline = timelineIn(archiver.state)
  if (timeline === undefined) return
  const access = { ...archiver, timeline }
  if (isHolder() || (yield* mayHaveSuccessor(access))) yield* requireNoSuccessor(access, archiver.tail)
})

/** A repeated request may find its change made by another agent. The barrier ensures that this agent knows that entry. */
const waitsOf = ({ tail, progress }: Archiver): ArchiveWaits => {
  const barrier = Effect.ignore(Effect.timeout(tail.ownBarrier, archiveLimits.changeBarrierMs))
  const forChanges = Effect.andThen(barrier, progress.forChanges)
  return { forChanges, forEntries: progress.forEntries, settledSeq: () => progress.settledSeq }
}

/** Runs the tasks of one term until it is interrupted. */
const lead = Effect.fnUntraced(function* (archiver: Archiver): Effect.fn.Return<never, never, Scope.Scope> {
  const timeline = writableTimelineOf(archiver.options, archiver.state)
  // A further row would keep a running rebuild from treating the closed archive as complete.
  yield* archiver.hold.ended
  yield* timeline === undefined ? untilDone(archiver, "setting", startTimeline(archiver)) : archive(archiver, timeline)
  return yield* Effect.never
})

/** Fails if a running cluster with users has lost its second bucket or its peer secret. The archive then falls behind. */
const startTimeline = ({ options: { custody }, state, entropy, submit }: Archiver): Work<unknown> =>
  Effect.suspend((): Work<unknown> => {
    if (wouldExposeAccess(custody, state)) return Effect.fail({ message: NEEDS_PROTECTED_ARCHIVE })
    const timeline = state.archive.timeline + 1
    return submit({ kind: "set-archive", timeline, key: newSecret(entropy), isExposed: exposesKey(custody) })
  })

const archive = Effect.fnUntraced(function* (archiver: Archiver, timeline: Timeline) {
  const { store, state, pace, progress, options } = archiver
  const parts = { ...archiver, ...writerPartsOf(archiver, timeline) }
  const { base, log } = yield* untilDone(archiver, "start", resumeArchive(parts))
  yield* logEvent("archive.resumed", { timeline: timeline.number, archivedSeq: log.archivedSeq })
  const hasAdvanced = Latch.makeUnsafe(true)
  const announce = Effect.sync(() => {
    progress.noteArchived(timeline.number, log.archivedSeq)
    hasAdvanced.openUnsafe()
  })
  const note = Effect.suspend(() =>
    store.noteProgress({ name: archivedNoteOf(timeline.number), value: log.archivedSeq })
  )
  const flush = Effect.suspend(() => (writableTimelineOf(options, state) ? log.flush : Effect.never))
  const appliedBytes = (): number => archiver.appliedBytes
  const keeper = new BaseKeeper({ ...parts, ...archiveLimits, ...options.times, log, appliedBytes }, base)
  archiver.keeper = keeper
  archiver.flush = Effect.andThen(log.flush, keeper.archiveAgents)
  const keepBases = Effect.gen(function* () {
    const { needsBase } = log
    yield* keeper.noteAgents(archiver.agents())
    yield* keeper.step
    if (needsBase) pace.note("change")
  })
  pace.note("change")
  yield* repeat(archiver, "turn", Effect.all([pace.nextTurn, untilDone(archiver, "log", flush), announce]), 0)
  const noteEachAdvance = Effect.all([hasAdvanced.await, hasAdvanced.close, untilDone(archiver, "note", note)])
  yield* repeat(archiver, "progress", noteEachAdvance, 0)
  yield* repeat(archiver, "base", keepBases, archiveLimits.checkMs)
})

type Work<A> = Effect.Effect<A, { readonly message: string }>

const BACKOFF: Backoff = { firstMs: archiveLimits.retryMs, maxMs: archiveLimits.retryMaxMs }

const repeat = (archiver: Archiver, task: string, work: Work<unknown>, pauseMs: number) =>
  startBackgroundTask({
    ...reported(archiver, task, work),
    pauseMs: (_passMs, _result, failures) => (failures === 0 ? pauseMs : pauseAfter(failures, BACKOFF))
  })

const untilDone = <A>(archiver: Archiver, task: string, work: Work<A>): Effect.Effect<A> =>
  retryUntilDone({ ...reported(archiver, task, work), backoff: BACKOFF })

/** The status shows a failure of the work until it succeeds, and the failure is logged if it persists. */
const reported = <A>({ failures }: Archiver, task: string, work: Work<A>) => ({
  work: work.pipe(
    Effect.tapError(({ message }) => Effect.sync(() => failures.set(task, message))),
    Effect.tap(() => Effect.sync(() => failures.delete(task)))
  ),
  failureEvent: "archive.failed" as const,
  fields: { task }
})
