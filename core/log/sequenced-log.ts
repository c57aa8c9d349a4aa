/**
 * Assembles the commit log of one shard. Every agent runs all of the parts, but only one agent at a time is the
 * sequencer. README.md follows the path of a command through them.
 */
import { Clock, Context, Effect, FiberSet, Layer, type Scope } from "effect"
import {
  abortTimedOutTransactions,
  evictTransactionalIds,
  expireTransactionalIds
} from "./upkeep/transaction-expiry.ts"
import { smallestMemoryOf } from "#core/model/agent-profile.ts"
import { Budget } from "#core/model/budget.ts"
import { limits } from "#core/model/limits.ts"
import { EpochMarker } from "#core/ports/epoch-marker.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"
import { RelayedPuts } from "#core/ports/relayed-puts.ts"
import { WriteHold, WRITES_ARE_HELD } from "#core/ports/write-hold.ts"
import { runUntilDefect, startBackgroundTask } from "#core/runtime/background-task.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import {
  assertCommand,
  type Command,
  isGroupCommand,
  isLocalCommand,
  type ResultOf,
  type SubmittableCommand
} from "./format/command.ts"
import { avoidScans, type Barriers } from "./entry-barriers.ts"
import { logLimits } from "./limits.ts"
import { makeStateLease, withPinDelay } from "./state-lease.ts"
import { CommandQueue, type Outcome, SegmentBackPressure } from "./sequencer/command-queue.ts"
import { CommitLog, type CommitLogError, type Submit, unavailable, withItemLimit } from "./commit-log.ts"
import { FollowedLog, guardedLoop } from "./tail/followed-log.ts"
import { raiseFormat } from "./upkeep/format-raiser.ts"
import { Broadcaster } from "./sequencer/broadcaster.ts"
import { makeIndexFlusher, type IndexFlusherOptions } from "./upkeep/index-flusher.ts"
import { Delegation } from "./upkeep/delegation.ts"
import { TaskServer } from "./upkeep/task-server.ts"
import { type ResidentLimits, residentLimitsOf } from "./sequencer/resident-limits.ts"
import { makeRetention } from "./upkeep/retention.ts"
import { expireSnapshots, settleSnapshots } from "./upkeep/snapshot-upkeep.ts"
import { purgeTopics } from "./upkeep/topic-purger.ts"
import {
  type IncomingStream,
  LogPeers,
  type LogUpdate,
  type Pong,
  type QuorumReport,
  type SubmitReply,
  type SubmittedCommand,
  type TaskReply,
  type TaskRequest
} from "./log-peers.ts"
import { makeSegmentCommits, SegmentCommits } from "./segment-commits.ts"
import { HeldCommands } from "./sequencer/held-commands.ts"
import { receiveCommand } from "./sequencer/incoming-commands.ts"
import { Sequencer } from "./sequencer/sequencer.ts"
import { withSpareStreams } from "./sequencer/spare-streams.ts"
import { backoff, untilSuccess } from "./retry.ts"
import { effectOf, type SubmitOutcome, Submitter, type SubmitterParts } from "./sequencer/submitter.ts"
import { makeFailoverWatch, type FailoverWatch, logEndOf } from "./sequencer/failover-watch.ts"
import { trackLimit } from "#core/telemetry/limit-usage.ts"
import { type StateLimits, stateLimitsOf } from "./state/state-size.ts"
import { trackStateLimits } from "./sequencer/state-usage.ts"
import { type EpochHolder } from "./state/base-state.ts"
import { noteClockDoubt } from "./upkeep/clock-doubts.ts"

/** Handles the log requests of other agents. */
export class LogServer extends Context.Service<
  LogServer,
  {
    /** Submits another agent's command. The call starts synchronously, so that commands are decided in call order. */
    readonly submit: (submitted: SubmittedCommand, stream: IncomingStream) => Effect.Effect<SubmitReply>
    readonly quorumReached: (report: QuorumReport, stream: IncomingStream) => void
    /** Accepts a log update, and returns the last applied seq. */
    readonly update: (update: LogUpdate) => number
    readonly ping: () => Pong
    /** Performs a task that the sequencer has delegated to this agent. */
    readonly perform: (request: TaskRequest) => Effect.Effect<TaskReply>
  }
>()("meridian/core/log/LogServer") {}

/**
 * Reports which agent is the sequencer. Metrics use it, and so does the group coordinator, which runs on the
 * sequencer's agent.
 */
export class SequencerView extends Context.Service<
  SequencerView,
  {
    readonly holder: () => EpochHolder | undefined
    readonly epoch: () => number
    readonly isActing: () => boolean
    /** Returns whether this agent is the sequencer, but its latest appends have failed or are overdue. */
    readonly isFailing: () => boolean
    /**
     * Calls the listener synchronously whenever `epoch`, `holder` or `isActing` may have changed. Returns a function
     * that removes the listener.
     */
    readonly onChange: (listener: () => void) => () => void
    /**
     * Postpones non-urgent handovers, for a limited time, while `isBusy` returns true. Returns a function that cancels
     * the postponement.
     */
    readonly postponeMovesWhile: (isBusy: () => boolean) => () => void
    /**
     * Hands the sequencer role over to another agent, if this agent is the sequencer and there is a successor. A
     * stopping agent runs this while it is still serving clients.
     */
    readonly handOver: Effect.Effect<void>
    /** Returns the number of commands, from all agents, that wait on this agent to be appended to the log. */
    readonly waiting: () => number
    /** Returns the number of this agent's commands that have no result yet. */
    readonly unresolved: () => number
    /** Returns the number of runs in memory, and the number above which the sequencer holds back segment commits. */
    readonly residentRuns: () => { readonly used: number; readonly max: number }
  }
>()("meridian/core/log/SequencerView") {}

export interface SequencedLogOptions {
  /** Each option overrides a limit in core/log/limits.ts. */
  readonly indexFlusher?: Partial<IndexFlusherOptions>
  readonly retentionCheckMs?: number
  /** The most entries in flight. */
  readonly pipelineDepth?: number
  /** True if a scan of the log delays the appends, as on CockroachDB (entry-barriers.ts). */
  readonly avoidsScans?: boolean
  /** See format-raiser.ts. */
  readonly formatUpgradeDelayMs?: number
}

type Services = CommitLog | SegmentCommits | LogServer | SequencerView

export const layer = (options: SequencedLogOptions = {}): Layer.Layer<Services, never, FollowedLog | LogPeers> =>
  Layer.effectContext(make(options))

const SUBMITTER_COUNT = 3

interface Parts extends SubmitterParts, Pick<FollowedLog["Service"], "store" | "logClock"> {
  readonly submitter: Submitter
  /** Inline commits have their own stream, so that no held, refused or large command delays them. */
  readonly inlineSubmitter: Submitter
  /** The submitter of `SegmentCommits`. */
  readonly segmentSubmitter: Submitter
  readonly held: HeldCommands
  readonly broadcaster: Broadcaster
  readonly failover: FailoverWatch
  readonly backPressure: SegmentBackPressure
  readonly residentLimits: () => ResidentLimits
}

const make = Effect.fnUntraced(function* (
  options: SequencedLogOptions
): Effect.fn.Return<Context.Context<Services>, never, FollowedLog | LogPeers | Scope.Scope> {
  const { store, tail, writer, logClock } = yield* FollowedLog
  const direct = yield* LogPeers
  // CockroachDB has no primary to follow.
  const peers = options.avoidsScans === true ? direct : yield* withSpareStreams(direct, SUBMITTER_COUNT)
  const clock = yield* Clock.Clock
  const { name, session, region } = peers.self
  const residentLimits = yield* followResidentLimits({ tail, peers }, options)
  const backPressure = new SegmentBackPressure(tail.state, () => residentLimits().refuseAbove)
  const queue = new CommandQueue(backPressure)
  const stateLimits = (): StateLimits => stateLimitsOf(smallestMemoryOf(peers.members()))
  const depth = options.pipelineDepth ?? limits.pipelineDepth
  const self = { name, session, region }
  const marker = yield* EpochMarker
  const sequencer = new Sequencer({ self, clock, logClock, tail, writer, queue, stateLimits, depth, marker })
  yield* trackStateLimits(tail.state, stateLimits)
  yield* trackLimit("resident_runs", () => tail.state.residentRuns / residentLimits().refuseAbove)
  tail.isWriter = () => sequencer.isProgressing
  const common = { store, logClock, tail, sequencer, peers, clock, backPressure, residentLimits }
  const submitter = new Submitter(common)
  const inlineSubmitter = new Submitter(common)
  yield* Effect.forkScoped(guardedLoop(tail, inlineSubmitter.runOnceUsed))
  const segmentSubmitter = new Submitter(common)
  const held = new HeldCommands(yield* RelayedPuts)
  const run = yield* FiberSet.makeRuntime<never, void>()
  const broadcaster = new Broadcaster({ peers, clock, run: (effect) => void run(effect) })
  const failover = makeFailoverWatch({ ...common, submitter, broadcaster, fork: (effect) => void run(effect) })
  const parts = { ...common, submitter, inlineSubmitter, segmentSubmitter, held, broadcaster, failover }
  const log = makeCommitLog(parts, options.avoidsScans === true ? yield* avoidScans(parts) : tail)
  const tasks = new TaskServer({ store, tail, pageRuns: options.indexFlusher?.pageRuns ?? logLimits.indexPageRuns })
  broadcastRows(parts)
  yield* Effect.forkScoped(guardedLoop(tail, sequencer.run))
  for (const each of [submitter, segmentSubmitter]) {
    yield* Effect.forkScoped(guardedLoop(tail, each.run))
    yield* Effect.forkScoped(guardedLoop(tail, each.watchDeadlines))
  }
  const expireHeld = Effect.sync(() => held.expire(monotonicMsOf(clock)))
  yield* startBackgroundTask({ work: expireHeld, pauseMs: logLimits.commandHeldCheckMs, pausesFirst: true })
  yield* Effect.forkScoped(guardedLoop(tail, failover.heartbeat))
  yield* Effect.forkScoped(guardedLoop(tail, failover.run))
  const work = upkeep(parts, log, options)
  yield* Effect.forkScoped(guardedLoop(tail, whileActing(parts, work)))
  const timeouts = abortTimedOutTransactions({ ...log, isSequencer: () => sequencer.isActing, clock })
  yield* Effect.forkScoped(guardedLoop(tail, timeouts))
  // This finalizer is added last so that it runs first, because the handover needs the loops above to be still running.
  yield* Effect.addFinalizer(() => failover.leave)
  const items = new Budget(logLimits.itemCommandsMax)
  yield* trackLimit("commands", () => Math.max(items.usage, submitter.usage, queue.size / logLimits.commandsQueued))
  return Context.make(CommitLog, {
    ...log,
    stateLimits,
    submit: withWriteHold(yield* WriteHold, withPinDelay(tail, clock, withItemLimit(items, log.submit)))
  }).pipe(
    Context.add(SegmentCommits, makeSegmentCommits(segmentSubmitter)),
    Context.add(LogServer, makeLogServer(parts, tasks)),
    Context.add(SequencerView, makeSequencerView(parts))
  )
})

/**
 * Broadcasts the sequencer's rows. A failed sequencer may not have sent its last rows, which this agent has then read
 * from the database. They precede its first broadcast, so that distant agents need not read and confirm them too.
 */
const broadcastRows = ({ tail, sequencer, broadcaster }: Parts): void => {
  let unsent: ReadonlyArray<LogRow> = []
  tail.onApplied((_, row) => {
    unsent = row === undefined || tail.isReceivingUpdates() ? [] : [...unsent, row].slice(-logLimits.takeoverRowsSent)
  })
  sequencer.onAppended((row) => {
    const earlier = row.isKept ? unsent.filter(({ seq }) => seq < row.seq) : []
    unsent = []
    broadcaster.broadcast({ ...logEndOf(tail), rows: [...earlier, row] })
  })
}

/** Keeps the limits on in-memory runs up to date. Every agent does so, because it may become the sequencer. */
const followResidentLimits = Effect.fnUntraced(function* (
  { tail, peers }: Pick<Parts, "tail" | "peers">,
  options: SequencedLogOptions
): Effect.fn.Return<() => ResidentLimits, never, Scope.Scope> {
  const flushAt = options.indexFlusher?.residentRunsMax
  if (flushAt !== undefined) return () => ({ flushAt, refuseAbove: 2 * flushAt })
  let current = residentLimitsOf(tail.state, peers.members())
  const update = Effect.sync(() => (current = residentLimitsOf(tail.state, peers.members(), current)))
  yield* startBackgroundTask({ work: update, pauseMs: logLimits.residentLimitsCheckMs, pausesFirst: true })
  return () => current
})

/** The log without `withPinDelay` and `withWriteHold`, which upkeep does not need. */
const makeCommitLog = (parts: Parts, barriers: Barriers): CommitLog["Service"] => ({
  submit: (command) => submit(parts, command),
  state: parts.tail.state,
  barrier: barriers.barrier,
  ...makeStateLease({ ...parts, barriers }),
  nowMs: () => parts.logClock.nowMs(),
  databaseMs: () => parts.logClock.databaseMs(),
  steadyMs: () => parts.logClock.steadyMs(),
  onApplied: (listener) => parts.tail.onApplied(listener)
})

const makeSequencerView = ({ tail, sequencer, failover, ...parts }: Parts): SequencerView["Service"] => ({
  holder: () => tail.state.holder,
  epoch: () => tail.state.epoch,
  isActing: () => sequencer.isActing,
  isFailing: () => sequencer.isFailing,
  onChange: (listener) => sequencer.onChange(listener),
  postponeMovesWhile: failover.postponeMovesWhile,
  handOver: failover.leaveWhenQuiet,
  waiting: () => sequencer.waiting + parts.held.count,
  unresolved: () =>
    parts.submitter.unresolvedCount + parts.inlineSubmitter.unresolvedCount + parts.segmentSubmitter.unresolvedCount,
  residentRuns: () => ({ used: tail.state.residentRuns, max: parts.residentLimits().refuseAbove })
})

/** Runs the sequencer's background work. */
const upkeep = (parts: Parts, log: CommitLog["Service"], options: SequencedLogOptions): Effect.Effect<never> => {
  const { store, logClock, tail, sequencer, peers, clock, backPressure } = parts
  const indexFlusher = makeIndexFlusher({
    store,
    state: () => tail.state,
    submit: (command) => submitHere(sequencer, command),
    noteTime: submitHere(sequencer, { kind: "note-time" }),
    shard: tail.state.shard,
    options: { homeRegion: peers.homeRegion, ...options.indexFlusher },
    settlingMs: parts.failover.settlingMs,
    runsMax: () => parts.residentLimits().flushAt,
    delegation: new Delegation({ peers, clock, state: () => tail.state })
  })
  const checkMs = options.retentionCheckMs ?? limits.retentionCheckMs
  const retention = makeRetention({
    store,
    state: () => tail.state,
    submit: log.submit,
    barrier: tail.ownBarrier,
    steadyMs: log.steadyMs,
    intervalMs: checkMs
  })
  const format = raiseFormat({
    store,
    state: () => tail.state,
    peers,
    submit: (command) => submitHere(sequencer, command),
    clock,
    delayMs: options.formatUpgradeDelayMs ?? limits.formatUpgradeDelayMs
  })
  // Failures can be ignored, because the next check repeats the work.
  const periodically = (check: Effect.Effect<void, CommitLogError>): Effect.Effect<never> =>
    runUntilDefect({ work: Effect.ignore(check), pauseMs: checkMs, pausesFirst: true })
  const loops = [
    indexFlusher.run,
    runUntilDefect({ work: Effect.ignore(noteClockDoubt(log, logClock)), pauseMs: logLimits.logClockReadMs / 2 }),
    retention.run,
    periodically(purgeTopics(log)),
    periodically(expireTransactionalIds(log)),
    Effect.suspend(() => Effect.delay(evictTransactionalIds(log), parts.failover.settlingMs())),
    periodically(expireSnapshots(log)),
    settleSnapshots(log),
    backPressure.watch,
    // This check stops the log when another agent has recorded a loss.
    runUntilDefect({ work: Effect.ignore(tail.checkLosses), pauseMs: logLimits.lossCheckMs }),
    Effect.andThen(format, Effect.never)
  ]
  return Effect.andThen(noteEpoch(parts), Effect.raceAllFirst(loops))
}

const submit = <C extends SubmittableCommand>(
  { submitter, inlineSubmitter, sequencer }: Parts,
  command: C
): Effect.Effect<ResultOf<C>, CommitLogError> =>
  Effect.callback((resume) => {
    // An invalid command must not share an entry with other commands.
    assertCommand(command)
    const take = (outcome: SubmitOutcome): void => resume(effectOf(outcome))
    const submittable: SubmittableCommand = command
    if (isLocalCommand(submittable)) return resume(submitHere(sequencer, command))
    const withdraw = isGroupCommand(submittable)
      ? submitter.submitGroupCommand(submittable, take)
      : (submittable.kind === "commit-inline" ? inlineSubmitter : submitter).submit(submittable, take)
    return Effect.sync(withdraw)
  })

/**
 * Submits an upkeep command directly to the local sequencer, ahead of this agent's other commands. The other commands
 * may be waiting for the memory that the upkeep command releases, and they do not depend on being decided first.
 */
const submitHere = <C extends Command>(sequencer: Sequencer, command: C): Effect.Effect<ResultOf<C>, CommitLogError> =>
  Effect.timeoutOrElse(offerUntilTaken(sequencer, command), {
    duration: limits.commandResolveMs,
    orElse: () =>
      Effect.fail(unavailable("indefinite", new Error(`not confirmed within ${limits.commandResolveMs} ms`)))
  })

const offerUntilTaken = Effect.fnUntraced(function* <C extends Command>(sequencer: Sequencer, command: C) {
  for (let attempt = 1; ; attempt += 1) {
    const outcome = yield* Effect.callback<Outcome>((resume) => {
      const submission = sequencer.offer(command, (ended) => resume(Effect.succeed(ended)), { isSendersOnly: true })
      return Effect.sync(() => submission.withdraw())
    })
    if (outcome.kind !== "refused") return yield* effectOf<ResultOf<C>>(outcome)
    if (outcome.why === "not-sequencer") return yield* Effect.fail(unavailable("indefinite", new Error(outcome.why)))
    yield* backoff(attempt)
  }
})

const makeLogServer = (parts: Parts, tasks: TaskServer): LogServer["Service"] => ({
  submit: (submitted, stream) => receiveCommand(parts, submitted, stream),
  quorumReached: (report, stream) => parts.held.quorumReached(stream, report),
  update: (update) => {
    const { tail, broadcaster, failover } = parts
    failover.heard(update.epoch)
    // Relay first, because applying a large row takes tens of milliseconds.
    if (update.relayTo.length > 0) broadcaster.relay(update)
    // Ignore the log end that the sequencer of an old epoch reports. That sequencer may have been paused, and may
    // report rows that the database has since lost.
    tail.received(update.rows, update.epoch < tail.state.epoch ? 0 : update.tailSeq)
    return tail.state.seq
  },
  ping: parts.failover.pong,
  perform: (request) => tasks.perform(request)
})

/** Records the current sequencer in the `shards` table, for operators to read. */
const noteEpoch = ({ store, tail, peers }: Parts): Effect.Effect<void> => {
  const attempt = Effect.gen(function* () {
    const { shard, epoch } = tail.state
    const notes = yield* store.shardNotes
    const trimmedSeq = notes.find((note) => note.shard === shard)?.trimmedSeq ?? 0
    const { name: holder, region: holderRegion } = peers.self
    const note = { shard, epoch, holder, holderRegion, homeRegion: peers.homeRegion, trimmedSeq }
    yield* store.noteShard(note)
  })
  return untilSuccess(attempt)
}

/** Runs the work while this agent is the acting sequencer. */
const whileActing = Effect.fnUntraced(function* ({ tail, sequencer }: Parts, work: Effect.Effect<never>) {
  const hasStopped = Effect.gen(function* () {
    while (sequencer.isActing) yield* Effect.sleep(logLimits.failoverCheckMs)
  })
  while (tail.ended === undefined) {
    if (sequencer.isActing) yield* Effect.raceFirst(work, hasStopped)
    yield* Effect.sleep(logLimits.failoverCheckMs)
  }
})

/** Refuses commands during a write hold (core/ports/write-hold.ts), so that no change is acknowledged. */
const withWriteHold =
  (hold: WriteHold, submit: Submit): Submit =>
  (command) =>
    Effect.suspend(() => (hold.isActive() ? refuse : submit(command)))

/** The group coordinator expects a result only after its call has returned. */
const refuse = Effect.flatMap(Effect.yieldNow, () => unavailable("definite", WRITES_ARE_HELD))
