/**
 * Sends this agent's commands to the shard's sequencer, which may be local or remote, and returns each result once this
 * agent has applied its entry. This is the first step on a command's path (sequenced-log.ts).
 *
 * Invariants:
 * - Commands are decided in call order, even across refusals, lost connections and failovers. There is one stream at a
 *   time. Commands that were outstanding on a closed stream are resent on the next stream, in order and before any
 *   newer command (go-back-N). The sequencer recognizes commands that already took effect: segments and topics by their
 *   ids, and other commands by `mayBeDone`.
 * - If a segment commit fails, times out or is refused as a whole, all later segment commits fail too, so that no
 *   segment is committed after a segment that failed. Such a refusal is returned before its entry is applied.
 * - The commit of a segment that has no quorum yet is sent only as an early command, only once, and only to the agent
 *   that is writing the missing copy. Otherwise it waits here for its quorum, and later commands wait behind it.
 * - Any other result becomes an indefinite error if this agent does not apply its entry in time. An agent therefore has
 *   the rows of everything that it acknowledges, and can archive them if the database is lost.
 * - Every command completes exactly once. At most limits.commandsUnresolved commands are outstanding.
 *
 * A coordinator's commands are never resent, because a second delivery could move a committed offset backwards. They go
 * only to this agent's sequencer, within one epoch. A caller that gets an indefinite error must check the log state.
 */
import { type Clock, Effect, FiberSet, Latch, Result, type Scope } from "effect"
import { pauseAfter } from "#core/model/backoff.ts"
import { limits } from "#core/model/limits.ts"
import { logLimits } from "#core/log/limits.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { type Uuid } from "#core/model/uuid.ts"
import {
  asResent,
  type CommandResult,
  deposedResultFor,
  type GroupCommand,
  type ResultOf,
  type SentCommand
} from "#core/log/format/command.ts"
import { decodeResult, encodeCommand } from "#core/log/format/command-bytes.ts"
import { type OrderedStream, type Outcome, type Submission } from "./command-queue.ts"
import { CommitLogError, overloaded, unavailable, withOutcome } from "#core/log/commit-log.ts"
import {
  type LogMember,
  type LogPeerError,
  type LogPeers,
  type QuorumReport,
  type SubmitReply
} from "#core/log/log-peers.ts"
import { type LogTail } from "#core/log/tail/log-tail.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type Sequencer } from "./sequencer.ts"
import {
  type CommitSegment,
  type CommitSegmentResult,
  isCommitBatches,
  isRefusedWhole
} from "#core/log/features/segments/format.ts"

export type SubmitOutcome =
  | { readonly result: CommandResult }
  | { readonly error: CommitLogError }
  | { readonly defect: unknown }

/** The caller knows the command, and therefore the type of its result. */
export const effectOf = <Expected>(outcome: SubmitOutcome): Effect.Effect<Expected, CommitLogError> => {
  if ("result" in outcome) return Effect.succeed(outcome.result as Expected)
  return "error" in outcome ? Effect.fail(outcome.error) : Effect.die(outcome.defect)
}

interface Pending {
  command: SentCommand
  /** While the command's segment has no quorum, this is the session of the agent that is writing the missing copy. */
  copyWriter: Uuid | undefined
  readonly resume: (outcome: SubmitOutcome) => void
  readonly deadlineMs: number
  /** How many times the command has been sent. Once it has been sent, it may have been decided. */
  sends: number
  isOver: boolean
}

/** A command whose result has arrived, but whose entry this agent has not applied yet. */
interface UnappliedResult {
  readonly pending: Pending
  readonly result: CommandResult
  readonly seq: number
}

interface Route {
  readonly member: LogMember
  readonly epoch: number
}

/** The current channel to the sequencer. The first refusal or failure ends it. */
interface Stream {
  readonly send: (pending: Pending) => void
  /** Only a stream to another agent carries early commands. */
  readonly remote?: { readonly session: Uuid; readonly reportQuorum: (report: QuorumReport) => void }
}

/** The reason why the sequencer could not be reached. failover-watch.ts uses it to detect a dead sequencer. */
interface RouteFailure {
  readonly session: string
  readonly reason: LogPeerError["reason"]
}

export interface SubmitterParts {
  readonly tail: LogTail
  readonly sequencer: Sequencer
  readonly peers: LogPeers["Service"]
  readonly clock: Clock.Clock
}

export class Submitter {
  /** Set after a failed attempt to reach the sequencer, and undefined while it is reachable. */
  routeFailure: RouteFailure | undefined
  private readonly tail: LogTail
  private readonly sequencer: Sequencer
  private readonly peers: LogPeers["Service"]
  private readonly clock: Clock.Clock
  private unresolved: Array<Pending> = []
  /** The commands that the current stream has not sent yet, oldest first. */
  private readonly unsent = new Set<Pending>()
  private unapplied: Array<UnappliedResult> = []
  /** The outstanding group commands, oldest first. */
  private readonly groupCommands = new Map<Submission, Pick<Pending, "resume" | "deadlineMs">>()
  private stream: Stream | undefined
  private streamEpoch = -1
  /** The number of commands for which a sequencer has returned a result. */
  private decidedCount = 0
  private readonly changed = Latch.makeUnsafe()
  private readonly waiting = Latch.makeUnsafe()
  /** Ends the current stream. */
  private endStream: (() => void) | undefined

  constructor(parts: SubmitterParts) {
    this.tail = parts.tail
    this.sequencer = parts.sequencer
    this.peers = parts.peers
    this.clock = parts.clock
    this.tail.onApplied(({ seq }) => {
      if (this.unapplied.length > 0) this.resumeApplied(seq)
    })
    this.sequencer.onChange(() => this.reroute())
    this.tail.onEnded((error) => this.endAll(error))
  }

  get unresolvedCount(): number {
    return this.unresolved.length + this.groupCommands.size
  }

  get usage(): number {
    return (this.unresolved.length + this.unapplied.length) / limits.commandsUnresolved
  }

  /**
   * Submits a command, and returns a function that withdraws it. A caller that passes `copyWriter` commits a segment
   * without a quorum, and must call `settleQuorum` later.
   */
  submit(command: SentCommand, resume: (outcome: SubmitOutcome) => void, copyWriter?: Uuid): () => void {
    if (this.tail.ended !== undefined || this.usage >= 1) {
      resume({ error: this.tail.ended ?? tooManyCommands() })
      return () => {}
    }
    const deadlineMs = monotonicMsOf(this.clock) + limits.commandResolveMs
    const pending: Pending = { command, copyWriter, resume, deadlineMs, sends: 0, isOver: false }
    this.unresolved.push(pending)
    this.waiting.openUnsafe()
    if (this.stream !== undefined) this.unsent.add(pending)
    this.sendUnsent()
    return () => {
      pending.isOver = true
    }
  }

  /** Continues a commit that was submitted without a quorum. `ackedBuckets` is undefined if the write has failed. */
  settleQuorum(command: CommitSegment, ackedBuckets: ReadonlyArray<string> | undefined): void {
    const pending = this.unresolved.find((each) => each.command === command)
    if (pending === undefined) return
    if (ackedBuckets === undefined) return this.failSegments(withoutQuorum, this.unresolved.indexOf(pending))
    pending.command = { ...command, ackedBuckets }
    pending.copyWriter = undefined
    if (this.unsent.has(pending)) this.sendUnsent()
    else this.stream?.remote?.reportQuorum({ segmentId: command.segmentId, ackedBuckets })
  }

  private sendUnsent(): void {
    for (const pending of this.unsent) {
      const { stream } = this
      const maySendEarly = pending.sends === 0 && pending.copyWriter === stream?.remote?.session
      if (stream === undefined || (pending.copyWriter !== undefined && !maySendEarly && !pending.isOver)) return
      this.unsent.delete(pending)
      stream.send(pending)
    }
  }

  /** Submits a command once, to the local sequencer. Returns a function that withdraws the command. */
  submitGroupCommand(command: GroupCommand, resume: (outcome: SubmitOutcome) => void): () => void {
    if (this.tail.ended !== undefined) {
      resume({ error: this.tail.ended })
      return () => {}
    }
    if (this.tail.state.epoch !== command.epoch) {
      resume({ result: deposedResultFor(command) })
      return () => {}
    }
    // `submission` is undefined during the call to `offer`, which may refuse the command synchronously.
    let submission: Submission | undefined
    submission = this.sequencer.offer(command, (outcome) => {
      if (submission !== undefined) this.groupCommands.delete(submission)
      resume(this.groupOutcomeOf(command, outcome))
    })
    if (submission.isOver) return () => {}
    const deadlineMs = monotonicMsOf(this.clock) + limits.commandResolveMs
    this.groupCommands.set(submission, { resume, deadlineMs })
    this.waiting.openUnsafe()
    const taken = submission
    return () => this.withdraw(taken)
  }

  private withdraw(submission: Submission): void {
    submission.withdraw()
    this.groupCommands.delete(submission)
  }

  private groupOutcomeOf(command: GroupCommand, outcome: Outcome): SubmitOutcome {
    if (outcome.kind !== "refused") return outcome
    const isDeposed = this.tail.state.epoch !== command.epoch || !this.sequencer.isHolder
    if (isDeposed) return { result: deposedResultFor(command) }
    return { error: outcome.why === "overloaded" ? tooManyCommands() : notActing() }
  }

  /** Reconsiders the route, because the sequencer may have changed or become reachable. */
  private reroute(): void {
    const route = this.stream === undefined ? undefined : this.route()
    if (this.stream === undefined || route === undefined || route.epoch !== this.streamEpoch) this.endStream?.()
    this.changed.openUnsafe()
  }

  /** Maintains a stream to the sequencer until the log stops. */
  readonly run: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    let failures = 0
    while (this.tail.ended === undefined) {
      this.changed.closeUnsafe()
      const route = this.route()
      if (route === undefined) {
        failures = 0
        // Changes to the member list are not signaled, so poll for them.
        yield* Effect.raceFirst(this.changed.await, Effect.sleep(logLimits.submitRetryMaxMs))
        continue
      }
      const startedMs = monotonicMsOf(this.clock)
      const decidedBefore = this.decidedCount
      const used = yield* Effect.result(Effect.scoped(this.use(route)))
      if (Result.isFailure(used)) {
        this.routeFailure = { session: route.member.session, reason: used.failure.reason }
        yield* logEvent("sequencer.unreachable", { error: used.failure.message })
      }
      const lastedMs = monotonicMsOf(this.clock) - startedMs
      // When the sequencer's queue is full, every stream ends early with a refusal, although the sequencer decides the
      // first commands of each stream. If those streams counted as consecutive failures, the agent with the largest
      // backlog would back off the longest and never catch up.
      const hasWorked = this.decidedCount > decidedBefore || lastedMs > logLimits.submitRetryMaxMs
      failures = hasWorked ? 1 : failures + 1
      const pauseMs = pauseAfter(failures, { firstMs: logLimits.submitRetryMs, maxMs: logLimits.submitRetryMaxMs })
      if (this.route()?.epoch === route.epoch) yield* Effect.raceFirst(this.changed.await, Effect.sleep(pauseMs))
    }
  })

  /** Fails commands that have waited too long. It runs until the log stops. */
  readonly watchDeadlines: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    while (this.tail.ended === undefined) {
      this.waiting.closeUnsafe()
      if (this.unresolvedCount === 0 && this.unapplied.length === 0) {
        yield* this.waiting.await
        continue
      }
      yield* Effect.sleep(DEADLINE_CHECK_MS)
      this.expire(monotonicMsOf(this.clock))
    }
  })

  /** Runs both loops from the first command on, so that an agent that never uses this submitter opens no stream. */
  readonly runOnceUsed: Effect.Effect<void> = Effect.andThen(
    this.waiting.await,
    Effect.all([this.run, this.watchDeadlines], { concurrency: "unbounded", discard: true })
  )

  /** Returns the route to the sequencer, or undefined if this agent knows of no active sequencer. */
  private route(): Route | undefined {
    const { holder, epoch } = this.tail.state
    if (holder === undefined) return undefined
    if (this.sequencer.isHolder) return this.sequencer.isActing ? { member: this.peers.self, epoch } : undefined
    const member = this.peers.members().find(({ name, session }) => name === holder.name && session === holder.session)
    return member === undefined ? undefined : { member, epoch }
  }

  /** Opens a stream and sends all outstanding commands, and then new ones, until the stream ends. */
  private readonly use = Effect.fnUntraced(function* (
    this: Submitter,
    route: Route
  ): Effect.fn.Return<void, LogPeerError, Scope.Scope> {
    const ended = Latch.makeUnsafe()
    const end = () => ended.openUnsafe()
    // Set `endStream` before connecting, because a new epoch must also cancel the connection attempt.
    this.endStream = end
    const isLocal = route.member.session === this.peers.self.session
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        this.stream = undefined
        this.unsent.clear()
        this.endStream = undefined
      })
    )
    const opening = isLocal ? this.openLocal(end) : this.openRemote(route.member, end)
    const stream = yield* Effect.raceFirst(opening, Effect.as(ended.await, undefined))
    if (stream === undefined || this.route()?.epoch !== route.epoch) return
    this.routeFailure = undefined
    this.streamEpoch = route.epoch
    this.stream = stream
    for (const pending of this.unresolved) this.unsent.add(pending)
    this.sendUnsent()
    yield* ended.await
  })

  private openLocal(end: () => void): Effect.Effect<Stream, never, Scope.Scope> {
    const submissions = new Set<Submission>()
    const stream: OrderedStream = { isRefused: false }
    const drain = new Drain(end)
    const close = () => {
      drain.stop()
      for (const submission of submissions) submission.withdraw()
    }
    const send = (pending: Pending): void => {
      if (drain.isStopped || pending.isOver) return
      drain.began()
      // `submission` is undefined during the call to `offer`, which may refuse the command synchronously.
      let submission: Submission | undefined
      const resume = (outcome: Outcome): void => {
        if (submission !== undefined) submissions.delete(submission)
        this.receive(pending, outcome, drain)
      }
      submission = this.sequencer.offer(this.toSend(pending), resume, { stream, isSendersOnly: submissions.size === 0 })
      if (!submission.isOver) submissions.add(submission)
    }
    return Effect.as(
      Effect.addFinalizer(() => Effect.sync(close)),
      { send }
    )
  }

  private readonly openRemote = Effect.fnUntraced(function* (this: Submitter, member: LogMember, end: () => void) {
    const stream = yield* this.peers.openStream(member)
    // These fibers start synchronously, so commands are written in call order.
    const run = yield* FiberSet.makeRuntime<never, void>()
    const drain = new Drain(end)
    stream.onClosed(() => {
      drain.stop()
      end()
    })
    const send = (pending: Pending): void => {
      if (drain.isStopped || pending.isOver) return
      drain.began()
      const command = this.toSend(pending)
      const isEarly = pending.copyWriter !== undefined
      const replied = stream.send({ command: encodeCommand(command), epoch: this.tail.state.epoch, isEarly })
      const onSuccess = (reply: SubmitReply) =>
        Effect.sync(() => this.receive(pending, outcomeOf(command, reply), drain))
      run(Effect.matchEffect(replied, { onFailure: () => Effect.sync(end), onSuccess }))
    }
    const reportQuorum = (report: QuorumReport): void =>
      void run(Effect.catch(stream.reportQuorum(report), () => Effect.sync(end)))
    return { send, remote: { session: member.session, reportQuorum } }
  })

  private toSend(pending: Pending): SentCommand {
    if (pending.sends > 0) pending.command = asResent(pending.command)
    pending.sends += 1
    return pending.command
  }

  private receive(pending: Pending, outcome: Outcome, drain: Drain): void {
    if (outcome.kind === "refused") drain.stop()
    else this.take(pending, outcome)
    drain.ended()
  }

  private take(pending: Pending, received: Final): void {
    if (!this.forget(pending)) return
    // The sequencer's reply describes only the last delivery of the command, but an earlier one may have taken effect.
    const outcome = pending.sends > 1 ? afterResend(pending.command, received) : received
    if (outcome.kind !== "result") {
      this.end(pending, outcome)
      if (pending.command.kind === "commit-segment") this.failSegments(behindFailed)
      return
    }
    const { result, seq } = outcome
    this.decidedCount += 1
    if (pending.command.kind === "commit-segment" && isRefusedWhole(result as CommitSegmentResult)) {
      // This result does not wait for its entry, because the caller would submit further segments in the meantime.
      this.end(pending, { result })
      this.failSegments(behindFailed)
      return this.tail.noteTailSeq(seq)
    }
    if (this.tail.state.seq >= seq) return this.end(pending, { result })
    this.unapplied.push({ pending, result, seq })
    this.tail.noteTailSeq(seq)
  }

  private resumeApplied(appliedSeq: number): void {
    const { unapplied } = this
    this.unapplied = unapplied.filter(({ seq }) => seq > appliedSeq)
    for (const { pending, result, seq } of unapplied) if (seq <= appliedSeq) this.end(pending, { result })
  }

  private forget(pending: Pending): boolean {
    const index = this.unresolved.indexOf(pending)
    if (index >= 0) this.unresolved.splice(index, 1)
    return index >= 0
  }

  private end(pending: Pending, outcome: SubmitOutcome): void {
    if (pending.isOver) return
    pending.isOver = true
    pending.resume(outcome)
  }

  private expire(nowMs: number): void {
    if (this.unapplied.some(({ pending }) => pending.deadlineMs <= nowMs)) {
      const late = this.unapplied.splice(0).map(({ pending }) => pending)
      for (const pending of late) this.end(pending, { error: timedOut("indefinite") })
      if (late.some(({ command }) => command.kind === "commit-segment")) this.failSegments(behindFailed)
    }
    for (const [submission, { resume, deadlineMs }] of this.groupCommands) {
      if (deadlineMs > nowMs) break
      this.withdraw(submission)
      resume({ error: timedOut("indefinite") })
    }
    this.unresolved = this.unresolved.filter((pending) => !(pending.isOver && pending.sends === 0))
    // All commands have the same timeout, so the oldest expire first.
    for (let first = this.unresolved[0]; first !== undefined && first.deadlineMs <= nowMs; first = this.unresolved[0]) {
      if (first.command.kind === "commit-segment") this.failSegments()
      else {
        this.forget(first)
        this.end(first, { error: timedOut(first.sends > 0 ? "indefinite" : "definite") })
      }
    }
  }

  /**
   * Fails the outstanding segment commits from index `from` on, because no segment may be committed after one that
   * failed. The log accepts any first sequence number from an unknown producer, so it could otherwise accept a
   * producer's second batch without the first.
   */
  private failSegments(errorOf = timedOut, from = 0): void {
    const isFailing = ({ command }: Pending, index: number) => index >= from && command.kind === "commit-segment"
    const over = this.unresolved.filter(isFailing)
    this.unresolved = this.unresolved.filter((pending, index) => !isFailing(pending, index))
    for (const pending of over) this.end(pending, { error: errorOf(pending.sends > 0 ? "indefinite" : "definite") })
    // When the stream ends, the sequencer drops the commands that it has not decided yet.
    this.endStream?.()
  }

  private endAll(error: CommitLogError): void {
    const over = [...this.unapplied.splice(0).map(({ pending }) => pending), ...this.unresolved]
    this.unresolved = []
    for (const pending of over) {
      this.end(pending, { error: withOutcome(error, pending.sends > 0 ? "indefinite" : "definite") })
    }
    this.endStream?.()
    this.changed.openUnsafe()
    this.waiting.openUnsafe()
  }
}

type Final = Exclude<Outcome, { readonly kind: "refused" }>

/**
 * Adjusts the outcome of a resent command, whose earlier delivery may have taken effect. A definite failure becomes
 * indefinite, and so does a `tooLate` result for a segment.
 */
const afterResend = (command: SentCommand, received: Final): Final => {
  if (received.kind === "failed" && received.error.outcome === "definite") {
    return { kind: "failed", error: withOutcome(received.error, "indefinite") }
  }
  if (received.kind !== "result" || !isCommitBatches(command)) return received
  const { runs } = received.result as ResultOf<typeof command>
  if (runs[0]?.[0]?.result !== "tooLate") return received
  const cause = new Error("the segment is too old, and it is no longer known whether an earlier attempt committed it")
  return { kind: "failed", error: unavailable("indefinite", cause) }
}

/**
 * Ends a stream gracefully after a refusal. The stream sends nothing more, but stays open until the commands that the
 * sequencer has queued are complete. Closing it at once would withdraw those commands, and a full queue would then
 * refuse the same commands forever.
 */
class Drain {
  isStopped = false
  private underWay = 0
  private readonly end: () => void

  constructor(end: () => void) {
    this.end = end
  }

  began(): void {
    this.underWay += 1
  }

  ended(): void {
    this.underWay -= 1
    if (this.isStopped && this.underWay === 0) this.end()
  }

  stop(): void {
    this.isStopped = true
  }
}

const DEADLINE_CHECK_MS = 100

const outcomeOf = (command: SentCommand, reply: SubmitReply): Outcome => {
  switch (reply.kind) {
    case "refused":
      return { kind: "refused", why: "not-sequencer" }
    case "failed": {
      const { reason, outcome, why } = reply
      return { kind: "failed", error: new CommitLogError({ reason, outcome, cause: new Error(why) }) }
    }
    case "result":
      try {
        return { kind: "result", seq: reply.seq, result: decodeResult(command, reply.result) }
      } catch (defect) {
        return { kind: "defect", defect }
      }
  }
}

const tooManyCommands = (): CommitLogError =>
  overloaded(`${limits.commandsUnresolved} commands are already waiting for a result`)

const notActing = (): CommitLogError =>
  unavailable("definite", new Error("this agent has just become the sequencer, and has not verified its epoch yet"))

const withoutQuorum = (outcome: "definite" | "indefinite"): CommitLogError =>
  unavailable(outcome, new Error("too few buckets acknowledged this segment, or an earlier one"))

const behindFailed = (outcome: "definite" | "indefinite"): CommitLogError =>
  unavailable(outcome, new Error("the commit of an earlier segment has failed"))

const timedOut = (outcome: "definite" | "indefinite"): CommitLogError =>
  unavailable(outcome, new Error(`the command was not confirmed within ${limits.commandResolveMs} ms`))
