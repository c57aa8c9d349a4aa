/**
 * The FIFO queue in which the commands of all agents wait at the sequencer for the next entry.
 *
 * Invariants: every submission completes exactly once, unless it is withdrawn. At most logLimits.commandsQueued
 * commands wait, and further commands are refused. While back-pressure is active, segments
 * wait in a separate queue of the same size.
 *
 * A sender that has no queued command may use a reserve beyond the limit. Otherwise the agents near the sequencer would
 * take every place that becomes free, and an agent in another region could commit nothing until the overload ended.
 */
import { Effect } from "effect"
import { logLimits } from "#core/log/limits.ts"
import { portLimits } from "#core/ports/limits.ts"
import {
  type Command,
  commandBytesMax,
  type CommandResult,
  entryBytesMaxOf,
  isGroupCommand,
  MARKERS_BYTES_MAX,
  mayWriteMarkers
} from "#core/log/format/command.ts"
import { type CommitLogError } from "#core/log/commit-log.ts"
import { PersistentFailure } from "#core/telemetry/log-limiter.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { isCommitBatches } from "#core/log/features/segments/format.ts"
import { runUntilDefect } from "#core/runtime/background-task.ts"

export type Outcome =
  /** The command was decided, and the entry at `seq` is in the log. */
  | { readonly kind: "result"; readonly result: CommandResult; readonly seq: number }
  /**
   * This delivery was not decided or had no effect, and the sender should resend the command to the sequencer. An
   * earlier delivery may have taken effect.
   */
  | { readonly kind: "refused"; readonly why: "not-sequencer" | "overloaded" }
  | { readonly kind: "failed"; readonly error: CommitLogError }
  | { readonly kind: "defect"; readonly defect: unknown }

/** The sequencer's view of a stream, whose commands must be decided in order. */
export interface OrderedStream {
  /** True once a command has been refused. All later commands on the stream must then be refused too. */
  isRefused: boolean
}

export interface OfferOptions {
  readonly stream?: OrderedStream
  /** True if the sender has no other command in the queue. The command may then use the queue's reserved places. */
  readonly isSendersOnly?: boolean
}

export class Submission {
  readonly command: Command
  /** An upper bound for the encoded size of the command's effects. */
  readonly bytesMax: number
  readonly stream: OrderedStream | undefined
  private readonly resume: (outcome: Outcome) => void
  /** True once the submission has completed or been withdrawn. */
  isOver = false

  constructor(command: Command, resume: (outcome: Outcome) => void, stream?: OrderedStream) {
    this.command = command
    this.stream = stream
    this.bytesMax = commandBytesMax(command)
    this.resume = resume
  }

  /** Completes the submission. Later calls are ignored. */
  end(outcome: Outcome): void {
    if (this.isOver) return
    this.isOver = true
    this.resume(outcome)
  }

  /**
   * Records that the caller no longer waits for the result. If the command has not been decided yet, it will never be
   * decided.
   */
  withdraw(): void {
    this.isOver = true
  }
}

type BackPressure = Pick<SegmentBackPressure, "isClosed" | "admits" | "hasRoomAfter">

export class CommandQueue {
  private readonly backPressure: BackPressure
  private queued: Array<Submission> = []
  /** The segment commits that are held back by back-pressure. They arrived before any segment commit in `queued`. */
  private held: Array<Submission> = []
  private postponedAtMs: number | undefined
  private inlineCommitAtMs = Number.NEGATIVE_INFINITY

  constructor(backPressure: BackPressure) {
    this.backPressure = backPressure
  }

  get size(): number {
    return this.queued.length + this.held.length
  }

  /** Returns whether `take` would return a command. */
  hasNext(): boolean {
    this.applyBackPressure()
    if (this.queued.some(({ isOver }) => !isOver)) return true
    this.queued = []
    return false
  }

  /** Returns whether back-pressure would still be inactive after the entries in flight have added this many runs. */
  hasRoomAfter(runCount: number): boolean {
    return this.backPressure.hasRoomAfter(runCount)
  }

  /** Returns commands that were taken, and that have had no effect, to the front of the queue. */
  putBack(submissions: ReadonlyArray<Submission>): void {
    this.queued = [...submissions, ...this.held, ...this.queued]
    this.held = []
  }

  /** Adds the submission, or returns false if the queue is full or its stream is refused. */
  offer(submission: Submission, { isSendersOnly = false }: OfferOptions = {}): boolean {
    if (submission.stream?.isRefused === true) return false
    if (this.backPressure.isClosed) this.hold()
    const line = this.backPressure.admits(submission.command) ? this.queued : this.held
    const reserve = isSendersOnly ? logLimits.commandsQueuedReserve : 0
    if (line.length >= logLimits.commandsQueued + reserve) return false
    line.push(submission)
    return true
  }

  /**
   * Returns how long the next entry may be postponed. Commands that are not urgent wait for a command that is, because
   * an entry of their own would delay the commits that arrive during its INSERT. Call this before each `take`.
   */
  postponeMs(nowMs: number): number {
    this.applyBackPressure()
    if (this.queued.some(({ command }) => command.kind === "commit-inline")) this.inlineCommitAtMs = nowMs
    if (this.queued.length === 0 || !this.queued.every(({ command }) => this.mayWait(command, nowMs))) return 0
    this.postponedAtMs ??= nowMs
    return this.postponedAtMs + logLimits.upkeepWaitMs - nowMs
  }

  /**
   * A pack waits only while inline commits are arriving. It never waits under back-pressure, because the index flush
   * that ends the back-pressure may need the pack.
   */
  private mayWait({ kind }: Command, nowMs: number): boolean {
    if (kind !== "pack-runs") return kind === "confirm-copies"
    return nowMs - this.inlineCommitAtMs < logLimits.upkeepWaitMs && !this.backPressure.isClosed
  }

  /** Removes and returns the commands for the next entry. It returns at least one, unless the queue is empty. */
  take(): ReadonlyArray<Submission> {
    this.applyBackPressure()
    this.postponedAtMs = undefined
    const taken: Array<Submission> = []
    let bytes = 0
    let count = 0
    let ofGroups = 0
    // The number of markers depends on the log state. The first command that may write any reserves room for all.
    let markerBytes = 0
    for (const submission of this.queued) {
      if (!submission.isOver) {
        const isOfGroup = isGroupCommand(submission.command)
        const isFull = isOfGroup
          ? ofGroups >= logLimits.groupCommandsPerEntry
          : taken.length - ofGroups >= logLimits.commandsPerEntry
        if (mayWriteMarkers(submission.command)) markerBytes = MARKERS_BYTES_MAX
        const isTooLong = entryBytesMaxOf(bytes + submission.bytesMax + markerBytes) > portLimits.entryBytesMax
        if (taken.length > 0 && (isFull || isTooLong)) break
        taken.push(submission)
        if (isOfGroup) ofGroups += 1
        bytes += submission.bytesMax
      }
      count += 1
    }
    this.queued.splice(0, count)
    return taken
  }

  /**
   * Moves segment commits between `queued` and `held`. Segment commits never overtake each other, but other commands
   * may overtake them.
   */
  private applyBackPressure(): void {
    if (this.backPressure.isClosed) {
      this.hold()
      this.held = this.held.filter(({ isOver }) => !isOver)
    } else if (this.held.length > 0) {
      this.queued = [...this.held, ...this.queued]
      this.held = []
    }
  }

  /** Holds back the segments that were queued before back-pressure started. */
  private hold(): void {
    const kept = this.queued.filter(({ command }) => !this.backPressure.admits(command))
    if (kept.length === 0) return
    this.queued = this.queued.filter(({ command }) => this.backPressure.admits(command))
    for (const submission of kept) this.held.push(submission)
  }

  commandsOf(stream: OrderedStream): ReadonlyArray<Submission> {
    return [...this.held, ...this.queued].filter((submission) => submission.stream === stream)
  }

  endAll(outcome: Outcome): void {
    const ended = [...this.held, ...this.queued]
    this.held = []
    this.queued = []
    for (const submission of ended) submission.end(outcome)
  }
}

/**
 * Limits the number of runs in memory. Only the sequencer can do this, because all agents hold the same runs.
 *
 * Runs stay in memory until they are in an index page. If pages cannot be written, or only slowly, memory would grow on
 * every agent. The sequencer therefore holds back segment commits, which slows producers down. Commits that wait too
 * long fail as unconfirmed, and commits beyond the queue limit are refused. A transaction marker is a run too, so the
 * commands that write markers are held back in the same way. All other commands pass, in particular `indexed`, which
 * releases the memory. Inline commits are held back only when they have used up a reserve.
 *
 * Invariants: no part of a segment that is held back is appended, and segments keep their order. A segment that is
 * already committed adds no runs, so it passes and gets its original result. Memory therefore holds at most
 * `refuseAbove` runs (resident-limits.ts) plus that reserve and the runs of one entry, because no entry follows the entries in
 * flight if their runs would start the back-pressure.
 */
export class SegmentBackPressure {
  private readonly state: MutableLogState
  private readonly refuseAbove: () => number

  constructor(state: MutableLogState, refuseAbove: () => number) {
    this.state = state
    this.refuseAbove = refuseAbove
  }

  get isClosed(): boolean {
    return !this.hasRoomAfter(0)
  }

  hasRoomAfter(runCount: number): boolean {
    return this.state.residentRuns + runCount <= this.refuseAbove()
  }

  admits(command: Command): boolean {
    if (!this.isClosed) return true
    if (!isCommitBatches(command)) return !mayWriteMarkers(command)
    const hasReserve = this.state.residentRuns <= this.refuseAbove() + logLimits.inlineRunsReserve
    return (command.kind === "commit-inline" && hasReserve) || this.state.segments.has(command.segmentId)
  }

  /** Logs when back-pressure starts and when it ends. */
  readonly watch: Effect.Effect<never> = Effect.suspend(() => {
    const failure = new PersistentFailure()
    const work = Effect.gen({ self: this }, function* () {
      const { shard, residentRuns } = this.state
      const nowMs = yield* monotonicMs
      if (this.isClosed) {
        const forMs = failure.failed(nowMs)
        const facts = { shard, residentRuns, residentRunsRefuse: this.refuseAbove(), forMs }
        if (forMs !== undefined) yield* logEvent("produce.blocked", facts)
      } else {
        const afterMs = failure.ended(nowMs)
        if (afterMs !== undefined) yield* logEvent("produce.unblocked", { shard, residentRuns, afterMs })
      }
    })
    return runUntilDefect({ work, pauseMs: logLimits.segmentBackPressureCheckMs })
  })
}
