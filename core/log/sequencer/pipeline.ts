/**
 * Turns the queued commands into entries, keeps several of them in flight, and returns their results in order
 * (docs/internals/decisions/0007).
 *
 * Invariants:
 * - No result is returned before its row, and therefore every earlier row, has been applied on this agent. This includes
 *   results without an effect, because they may depend on the entries in flight.
 * - The pipeline advances at its oldest row, or is abandoned as a whole. The commands of abandoned rows return to the
 *   front of the queue in their order, so no command overtakes another.
 * - Once commands have failed, the commands behind them are not decided. Once a whole segment has been refused, the later
 *   commands of its stream are not decided either.
 * - Commands leave the queue and join a row in one synchronous step.
 */
import { type Clock, Effect, Latch, Result } from "effect"
import { type CommitLogError, unavailable, withOutcome } from "#core/log/commit-log.ts"
import { hasInlineRecords } from "#core/log/features/inline/inline-runs.ts"
import { type CommitSegmentResult, isRefusedWhole } from "#core/log/features/segments/format.ts"
import { type StateLimits } from "#core/log/state/state-size.ts"
import { logLimits } from "#core/log/limits.ts"
import { backoff } from "#core/log/retry.ts"
import { type LogClock } from "#core/log/tail/log-clock.ts"
import { type LogTail } from "#core/log/tail/log-tail.ts"
import { type ReservedSlot, type SlotWriter } from "#core/log/tail/slot-writer.ts"
import { type LogRow, type MetadataError } from "#core/ports/metadata-store.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { TokenBucket } from "#core/model/token-bucket.ts"
import { type AppendHealth } from "./append-health.ts"
import { type CommandQueue, type Outcome, type Submission } from "./command-queue.ts"
import { entriesNeeded } from "./decide.ts"
import { type DecidedEntry, Lookahead } from "./lookahead.ts"

export interface PipelineOptions {
  readonly clock: Clock.Clock
  readonly logClock: LogClock
  readonly tail: LogTail
  readonly writer: SlotWriter
  readonly queue: CommandQueue
  readonly stateLimits: () => StateLimits
  /** The most entries in flight. */
  readonly depth: number
}

interface Parts extends PipelineOptions {
  readonly health: AppendHealth
  readonly onAppended: (row: LogRow) => void
  /** It is called when there may be room for another entry. */
  readonly onProgress: () => void
}

interface Flight {
  readonly submissions: ReadonlyArray<Submission>
  readonly decided: DecidedEntry
  readonly runCount: number
  readonly slot: ReservedSlot
  readonly sentAtMs: number
}

export class Pipeline {
  private readonly parts: Parts
  private readonly pace: AppendPace
  /** The entries in flight, oldest first. */
  private flights: Array<Flight> = []
  /** The lookahead of those entries. It is undefined if the next entry must wait until all of them have completed. */
  private lookahead: Lookahead | undefined
  /** True from the moment at which the pipeline is abandoned until its commands may be decided again. */
  private isPaused = false
  private failures = 0
  /** The old entries that the next commands need (`entriesNeeded`), by seq. */
  private oldEntries = new Map<number, Uint8Array>()
  private readonly sent = Latch.makeUnsafe()
  private readonly progressed = Latch.makeUnsafe()

  constructor(parts: Parts) {
    this.parts = parts
    this.pace = new AppendPace(parts.depth)
  }

  get isIdle(): boolean {
    return this.flights.length === 0 && !this.isPaused
  }

  get commandCount(): number {
    return this.flights.reduce((count, { submissions }) => count + submissions.length, 0)
  }

  private get nowMs(): number {
    return monotonicMsOf(this.parts.clock)
  }

  /** Sends the next entry, or waits until that may be possible. The queue must have a command that it can release. */
  advance(): Effect.Effect<unknown> {
    this.progressed.closeUnsafe()
    const waitMs = this.isIdle ? 0 : this.waitMs()
    if (waitMs === 0) return this.sendNext()
    return waitMs === Infinity ? this.progressed.await : Effect.timeoutOption(this.progressed.await, waitMs)
  }

  /** Fails the commands in flight, because the log has ended. */
  end(error: CommitLogError): void {
    this.fail(this.flights, { kind: "failed", error: withOutcome(error, "indefinite") }, { kind: "failed", error })
    this.sent.openUnsafe()
    this.progressed.openUnsafe()
  }

  private waitMs(): number {
    const { flights, lookahead } = this
    if (lookahead === undefined || flights.at(-1)?.slot.outcome !== "unknown") return Infinity
    if (!this.parts.tail.slots.isAnchorTrimmable) return Infinity
    const bytes = flights.reduce((sum, { slot }) => sum + slot.row.entry.length, 0)
    const runCount = flights.reduce((sum, flight) => sum + flight.runCount, 0)
    const hasRoom = bytes < logLimits.pipelineBytes && this.parts.queue.hasRoomAfter(runCount)
    return hasRoom ? this.pace.waitMs(this.nowMs, flights.length) : Infinity
  }

  private sendNext(): Effect.Effect<unknown> {
    const { tail, queue, writer, health, logClock, stateLimits } = this.parts
    const submissions = queue.take()
    const commands = submissions.map(({ command }) => command)
    const missing = entriesNeeded(tail.state, commands).filter((seq) => !this.oldEntries.has(seq))
    const lookahead = this.isIdle ? new Lookahead(tail.state) : this.lookahead?.continueWith(commands)
    if (lookahead === undefined || missing.length > 0) {
      this.lookahead = undefined
      queue.putBack(submissions)
      return this.isIdle ? this.readOldEntries(missing) : Effect.void
    }
    const options = { ...logClock.times(), entries: this.oldEntries, stateLimits: stateLimits() }
    this.oldEntries = new Map()
    let decided: DecidedEntry
    try {
      decided = lookahead.decide(commands, options)
    } catch (defect) {
      this.fail([{ submissions }], { kind: "defect", defect })
      return Effect.void
    }
    if (this.refuseFollowers(submissions, decided)) {
      this.lookahead = undefined
      queue.putBack(submissions)
      return Effect.void
    }
    const isShortLived = decided.effects.some(hasInlineRecords)
    const slot = writer.reserve(decided.entry, { epoch: tail.state.epoch, isShortLived }, this.flights.at(-1)?.slot.row)
    const runCount = decided.effects.reduce((count, effect) => count + ("runs" in effect ? effect.runs.length : 0), 0)
    const sentAtMs = this.nowMs
    if (this.isIdle) health.begin(sentAtMs)
    this.lookahead = lookahead
    this.flights.push({ submissions, decided, runCount, slot, sentAtMs })
    this.pace.sent(sentAtMs)
    return Effect.andThen(
      writer.send(slot),
      Effect.sync(() => this.sent.openUnsafe())
    )
  }

  /**
   * Refuses the commands that follow a refused segment on its stream. A partition accepts any first sequence from an
   * unknown producer, so a younger segment could otherwise append a producer's second batch without the first. Returns
   * whether the entry has such a command, and must therefore be decided again.
   */
  private refuseFollowers(submissions: ReadonlyArray<Submission>, { results }: DecidedEntry): boolean {
    let hasFollowers = false
    for (const [index, { command, stream }] of submissions.entries()) {
      if (stream === undefined || command.kind !== "commit-segment") continue
      if (!isRefusedWhole(results[index] as CommitSegmentResult)) continue
      stream.isRefused = true
      const inEntry = submissions.slice(index + 1).filter((later) => later.stream === stream)
      for (const follower of [...inEntry, ...this.parts.queue.commandsOf(stream)]) follower.end(BEHIND_FAILURE)
      hasFollowers ||= inEntry.length > 0
    }
    return hasFollowers
  }

  private readonly readOldEntries = Effect.fnUntraced(function* (this: Pipeline, seqs: ReadonlyArray<number>) {
    const { tail, health } = this.parts
    health.begin(this.nowMs)
    for (const seq of seqs) {
      const read = yield* Effect.result(tail.entryAt(seq))
      if (Result.isSuccess(read)) this.oldEntries.set(seq, read.success)
      else {
        health.failed(this.nowMs, 0, { isRetryable: true })
        yield* backoff((this.failures += 1))
        break
      }
    }
    health.end()
  })

  /** Completes the entries in order, until the log stops. */
  readonly run: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    const { tail, writer, health, onProgress } = this.parts
    const onDoubt = (cause: unknown): void =>
      this.fail(this.flights, { kind: "failed", error: unavailable("indefinite", cause) })
    while (tail.ended === undefined) {
      this.sent.closeUnsafe()
      const [oldest] = this.flights
      if (oldest === undefined) {
        yield* this.sent.await
        continue
      }
      health.begin(oldest.sentAtMs)
      const outcome = yield* writer.resolve(oldest.slot, onDoubt)
      if (outcome === "ended") return
      if (outcome === "mine") this.complete(oldest)
      else yield* this.abandon(oldest, outcome)
      if (this.isIdle) health.end()
      this.progressed.openUnsafe()
      onProgress()
    }
  })

  private complete(flight: Flight): void {
    const { row } = flight.slot
    const { health, onAppended } = this.parts
    this.failures = 0
    this.pace.applied(this.nowMs - flight.sentAtMs)
    health.appended(this.nowMs, row.entry.length)
    onAppended(row)
    returnResults(flight)
    this.flights.shift()
    if (this.flights.length === 0) this.lookahead = undefined
  }

  /** The oldest row has no effect, so the rows behind it have none either. */
  private readonly abandon = Effect.fnUntraced(function* (this: Pipeline, oldest: Flight, why: "lost" | MetadataError) {
    const { queue, health } = this.parts
    this.isPaused = true
    this.lookahead = undefined
    queue.putBack(this.flights.flatMap(({ submissions }) => submissions))
    this.flights = []
    if (why !== "lost") {
      health.failed(this.nowMs, oldest.slot.row.entry.length, why)
      if (why.isRetryable) yield* backoff((this.failures += 1))
      else this.fail([oldest], { kind: "failed", error: unavailable("definite", why) })
    }
    this.isPaused = false
  })

  /** Ends these commands, and then the queued commands, which must not be decided after a failure. */
  private fail(failed: ReadonlyArray<Pick<Flight, "submissions">>, outcome: Outcome, ofQueued = BEHIND_FAILURE): void {
    this.lookahead = undefined
    for (const { submissions } of failed) for (const submission of submissions) submission.end(outcome)
    this.parts.queue.endAll(ofQueued)
  }
}

const returnResults = ({ submissions, decided: { results, seq } }: Flight): void =>
  submissions.forEach((submission, index) => submission.end({ kind: "result", result: results[index]!, seq }))

const BEHIND_FAILURE: Outcome = { kind: "refused", why: "overloaded" }

/**
 * Decides when another row may be sent while earlier rows are in flight.
 *
 * On a busy log, the rows are spread evenly over the time of one append, and are at least `logLimits.pipelineIntervalMs`
 * apart. This bounds the rate of entries. Below that rate, a short burst of rows need not wait. A database that responds
 * within the interval gets one row at a time.
 */
class AppendPace {
  private readonly depth: number
  /** A moving average of the time from a row's INSERT until it is applied. */
  private latencyMs = 0
  private readonly rate = new TokenBucket(1_000 / logLimits.pipelineIntervalMs, logLimits.pipelineBurstRows)

  /** `depth` is the most rows in flight. */
  constructor(depth: number) {
    this.depth = depth
  }

  /** A row that is sent on an idle log has not waited for a token, so it takes only what is available. */
  sent(nowMs: number): void {
    this.rate.takeAvailable(1, nowMs)
  }

  /** An outage must not slow the pace for long, so the duration of one append counts only up to a limit. */
  applied(tookMs: number): void {
    this.latencyMs += (Math.min(tookMs, logLimits.pipelineLatencyMaxMs) - this.latencyMs) / 4
    this.rate.perSecond = 1_000 / Math.max(logLimits.pipelineIntervalMs, this.latencyMs / this.depth)
  }

  /** Returns the time until the next row is due, or Infinity if one of the rows in flight must complete first. */
  waitMs(nowMs: number, inFlightCount: number): number {
    if (inFlightCount >= this.depth || this.latencyMs <= logLimits.pipelineIntervalMs) return Infinity
    return this.rate.waitMs(1, nowMs)
  }
}
