/**
 * Follows one shard's log on every agent. It applies each entry to the log state, notifies listeners, and completes
 * barriers.
 *
 * Rows come from the slot writer (on the sequencer), from the broadcaster's updates, and from polling the database,
 * which finds any rows that the other two sources missed.
 *
 * Invariants:
 * - Rows are applied exactly once, in order and without gaps, whatever their source.
 * - Only confirmed rows are applied. An agent never serves or acts on a row that a database failover can still lose.
 * - A barrier completes when the log state has reached the end of the log, as read from the database after the barrier
 *   was requested. The log ends at its first hole (row-chain.ts).
 * - A stopped log state stays stopped, and all current and future callers get its error.
 */
import { type Clock, Deferred, Effect, Exit, Latch, Result } from "effect"
import { logLimits } from "#core/log/limits.ts"
import { portLimits } from "#core/ports/limits.ts"
import {
  type LogRow,
  type LogTail as LogEnd,
  MetadataError,
  type MetadataStore,
  type StrayRows
} from "#core/ports/metadata-store.ts"
import { PersistentFailure } from "#core/telemetry/log-limiter.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { CommitLogError, overloaded, unavailable } from "#core/log/commit-log.ts"
import { restoreImage } from "#core/log/checkpoint/checkpoint.ts"
import {
  applyRow,
  createLogState,
  type MutableLogState,
  type AppliedEntry,
  LogStopped
} from "#core/log/state/log-state.ts"
import { type EventName, logEvent } from "#core/telemetry/log-events.ts"
import { type AppliedRow, hasLostRows, isOpen, readLossError, readLosses, readVerified } from "./log-history.ts"
import { loadNewestCheckpoint, PartialCheckpoint } from "./load-checkpoint.ts"
import { type OpenSlot, OpenSlots } from "./open-slots.ts"
import { chainAfter, isNearEnd, rowsAheadAt, straysAfter } from "./row-chain.ts"
import { backoff } from "#core/log/retry.ts"

/** The row is undefined if the entry stands for a restored checkpoint. */
type AppliedListener = (applied: AppliedEntry, row: LogRow | undefined) => void

interface BarrierWait {
  readonly done: Deferred.Deferred<void, CommitLogError>
  /** The seq at the end of the log, or undefined until it has been read. */
  seq: number | undefined
}

interface LogRead {
  /** The number of rows that were read. It is 0 at the end of the log, even if there are rows behind a hole. */
  readonly rowCount: number
  /** True if the read stopped before the end of the log, so the next read should follow at once. */
  readonly hasMore: boolean
  readonly neededConfirmation: boolean
  /** Describes the rows that are missing between the log state and these rows. It is undefined if there is no gap. */
  readonly missing: string | undefined
  /** The rows after the end of the log that can never join it. A writer must discard them to use their slots. */
  readonly strays: StrayRows | undefined
}

const AT_END: LogRead = {
  rowCount: 0,
  hasMore: false,
  neededConfirmation: false,
  missing: undefined,
  strays: undefined
}

/** One response of the database, and what was known before it was requested. */
interface RowsRead {
  readonly after: Pick<MutableLogState, "shard" | "seq" | "nonce" | "epoch" | "formatLevel">
  readonly reportedSeq: number
  /** The barriers that were waiting for rows. */
  readonly waiting: ReadonlyArray<BarrierWait>
  readonly rows: ReadonlyArray<LogRow>
  /** The first rows, as far as they continue the log. */
  readonly chain: ReadonlyArray<LogRow>
  readonly isFull: boolean
}

export class LogTail {
  readonly state: MutableLogState
  /** The error that callers get. It is set permanently when the log state stops or the log is closed. */
  ended: CommitLogError | undefined = undefined
  /** The checkpoint that is currently being read. */
  readonly partial = new PartialCheckpoint()
  readonly store: MetadataStore["Service"]
  readonly slots: OpenSlots
  private readonly pollIntervalMs: number
  private readonly clock: Clock.Clock
  /** The highest seq that any agent has reported. Rows up to it are in the log, unless the database has lost them. */
  reportedSeq = 0
  /** The time at which the last log update arrived. */
  private receivedAtMs = Number.NEGATIVE_INFINITY
  /** The confirmed rows that have arrived behind a gap, in order. */
  private ahead: ReadonlyArray<LogRow> = []
  private rowsPerRead: number = portLimits.logRowsPerRead
  private mayPollBeSkipped = (): boolean => false
  /** Whether this agent appends the rows itself. It then polls only to notice that it has been deposed. */
  isWriter = (): boolean => false
  private readonly listeners = new Set<AppliedListener>()
  private readonly barriers = new Set<BarrierWait>()
  private readonly pollSoon = Latch.makeUnsafe()
  /** Ends the backoff after a failed poll, because the database has responded to a barrier that waits for rows. */
  private readonly recovered = Latch.makeUnsafe()
  private readonly barrierRequested = Latch.makeUnsafe()
  private epoch = 0
  private readonly epochListeners: Array<() => void> = []
  private readonly endListeners: Array<(error: CommitLogError) => void> = []
  /** Errors from listeners and from the log state, which the poll loop will log. */
  private readonly unreported: Array<unknown> = []

  constructor(options: {
    readonly store: MetadataStore["Service"]
    readonly shard: number
    readonly pollIntervalMs: number
    readonly clock: Clock.Clock
  }) {
    this.store = options.store
    this.clock = options.clock
    this.state = createLogState(options.shard)
    this.slots = new OpenSlots(this.state)
    this.pollIntervalMs = options.pollIntervalMs
  }

  onApplied(listener: AppliedListener): () => void {
    this.listeners.add(listener)
    return () => void this.listeners.delete(listener)
  }

  /** Calls the listener when a new epoch has started, before the `onApplied` listeners. */
  onEpoch(listener: () => void): void {
    this.epochListeners.push(listener)
  }

  /** Calls the listener once, when `ended` is set. */
  onEnded(listener: (error: CommitLogError) => void): void {
    this.endListeners.push(listener)
  }

  /** While the condition holds, the agent polls the database only for rows that it knows to be missing. */
  skipPollsWhile(condition: () => boolean): void {
    this.mayPollBeSkipped = condition
  }

  /** Applies the rows that are new, and stops at a gap. */
  applyRows(rows: ReadonlyArray<LogRow>): void {
    for (const row of rows) {
      if (this.ended !== undefined || row.seq > this.state.seq + 1) return
      if (row.seq <= this.state.seq) continue
      this.applyOne({ ...row, entry: ownBytes(row.entry) })
    }
  }

  /**
   * Handles a log update from the sequencer. An update has zero or more confirmed rows and the seq at the end of the
   * log. The agent polls the database less often while updates are arriving.
   */
  received(rows: ReadonlyArray<LogRow>, tailSeq: number): void {
    this.receivedAtMs = monotonicMsOf(this.clock)
    this.applyRows(rows)
    this.keepAhead(rows)
    this.noteTailSeq(tailSeq)
  }

  /**
   * Keeps the rows of an update that are behind a gap, until a read has filled it. A distant agent could otherwise read
   * a busy log for a long time, because each read would miss the rows that arrived during it.
   */
  private keepAhead(rows: ReadonlyArray<LogRow>): void {
    const isAhead = ({ seq }: LogRow): boolean => seq > this.state.seq
    const added = rows.filter(isAhead).map((row) => ({ ...row, entry: Uint8Array.prototype.slice.call(row.entry) }))
    this.ahead = [...this.ahead.filter(isAhead), ...added].toSorted((one, other) => one.seq - other.seq)
    const bytes = this.ahead.reduce((sum, { entry }) => sum + entry.length, 0)
    if (this.ahead.length > logLimits.updateRowsQueued || bytes > logLimits.updateBytesQueued) this.ahead = []
  }

  /**
   * Records that another agent has reported a row at this seq. If the rows up to it do not arrive soon, this agent
   * reads them from the database.
   */
  noteTailSeq(seq: number): void {
    if (seq <= this.reportedSeq) return
    this.reportedSeq = seq
    if (seq > this.state.seq) this.pollSoon.openUnsafe()
  }

  /** Reads and applies the next rows. If they have been trimmed, it restores a checkpoint instead. */
  readonly readOnce: Effect.Effect<LogRead, MetadataError> = Effect.gen({ self: this }, function* () {
    for (let newestSeq = 0; ;) {
      const read = yield* this.readRows
      if (read.chain.length > 0) return yield* this.applyChain(read)
      if (read.rows.length === 0) return mayWaitInVain(read).length === 0 ? AT_END : yield* this.reachEnd(read)
      // The first row does not follow the log state. A newest row that was far ahead before the read proves that the log
      // continues. A newest row that is still near after the read proves that the log ends here.
      if (!isNearEnd(read.after, newestSeq)) return yield* this.crossGap(read)
      newestSeq = (yield* this.store.tail(this.state.shard)).seq
      if (isNearEnd(read.after, newestSeq)) return yield* this.reachEnd(read)
    }
  })

  private readonly readRows: Effect.Effect<RowsRead, MetadataError> = Effect.gen({ self: this }, function* () {
    const { shard, seq, nonce, epoch, formatLevel } = this.state
    const after = { shard, seq, nonce, epoch, formatLevel }
    const { reportedSeq } = this
    const waiting = [...this.barriers].filter((wait) => wait.seq !== undefined && wait.seq > seq)
    const limit = Math.min(this.rowsPerRead, portLimits.logRowsPerRead)
    const rows = yield* this.store
      .read({ shard, after: seq, limit })
      .pipe(Effect.tapError(({ reason }) => Effect.sync(() => this.readFailed(limit, reason))))
    this.rowsPerRead = limit * 2
    return { after, reportedSeq, waiting, rows, chain: chainAfter(after, rows), isFull: rows.length >= limit }
  })

  /** Applies the rows that continue the log. Rows that a failover can still lose are confirmed first. */
  private readonly applyChain = Effect.fnUntraced(function* (this: LogTail, read: RowsRead) {
    const { rows, chain, waiting } = read
    const last = rows.at(-1)!
    const isConfirmed = ({ seq }: LogRow): boolean =>
      last.isUnconfirmed !== true || seq <= last.seq - rowsAheadAt(this.state)
    for (const row of chain) if (isConfirmed(row)) this.applyRows([row])
    const unconfirmed = this.ended === undefined ? chain.filter((row) => !isConfirmed(row)) : []
    if (unconfirmed.length > 0) yield* this.confirmAndApply(unconfirmed)
    this.applyRows(this.ahead)
    const isAwaited = waiting.some((wait) => wait.seq! > this.state.seq)
    const hasMore = read.isFull || chain.length < rows.length || isAwaited
    return { ...AT_END, rowCount: chain.length, hasMore, neededConfirmation: unconfirmed.length > 0 }
  })

  /**
   * Handles a read that has found no next row, although the table has or had later rows. No write after the hole has
   * been acknowledged, so the barriers that wait for those rows have reached the end of the log.
   */
  private readonly reachEnd = Effect.fnUntraced(function* (this: LogTail, read: RowsRead) {
    const { after, rows, reportedSeq } = read
    // Rows behind a hole can hide that the table has lost the last applied row, or the rows that others have applied.
    yield* this.checkRows([after])
    if (this.ended !== undefined) return AT_END
    if (this.state.seq > after.seq) return { ...AT_END, hasMore: true }
    if (reportedSeq > after.seq) return { ...AT_END, rowCount: rows.length, missing: this.missingBefore(rows[0]) }
    for (const wait of mayWaitInVain(read)) Deferred.doneUnsafe(wait.done, Exit.void)
    const strays = straysAfter(after, rows)
    if (strays.length === 0) return AT_END
    // The last applied row alone is no proof. On a promoted standby that lacks its predecessor, it is a stray itself.
    return { ...AT_END, strays: { shard: after.shard, anchor: this.slots.anchor, rows: strays } }
  })

  /** Handles a read whose first row does not follow the log state, although the log continues. */
  private readonly crossGap = Effect.fnUntraced(function* (this: LogTail, { after, rows }: RowsRead) {
    const first = rows[0]!
    const hasOtherPredecessor = first.seq === after.seq + 1
    if (hasOtherPredecessor) yield* this.checkRows([after])
    if (this.state.seq === after.seq && this.ended === undefined) yield* this.restore
    const hasMore = this.state.seq > after.seq
    // The row breaks the chain of nonces, so applying it stops the log.
    if (hasOtherPredecessor && !hasMore) this.applyRows([first])
    return { ...AT_END, rowCount: rows.length, hasMore, missing: hasMore ? undefined : this.missingBefore(first) }
  })

  /** Deletes the strays that a read has found. A failure can be ignored, because the next read finds them again. */
  discard({ strays }: LogRead): Effect.Effect<void> {
    return strays === undefined ? Effect.void : Effect.ignore(this.store.discard(strays))
  }

  /**
   * Returns a read to repeat until `isAtEnd`. An empty read shows the end. But in a busy log no read is empty, because
   * rows arrive faster than a read or a confirmation completes. The goal is then the end of the log at one moment.
   */
  catchUp(): Effect.Effect<LogRead & { readonly isAtEnd: boolean }, MetadataError> {
    let goal: LogEnd | undefined
    let hasSeenEnd = false
    return Effect.gen({ self: this }, function* () {
      const read = yield* this.readOnce
      if (read.rowCount > 0 && !read.hasMore) {
        if (hasSeenEnd || read.neededConfirmation) goal ??= yield* this.store.tail(this.state.shard)
        hasSeenEnd = true
      }
      return {
        ...read,
        isAtEnd: (read.rowCount === 0 && !read.hasMore) || (goal !== undefined && this.state.seq >= goal.seq)
      }
    })
  }

  /**
   * A confirmation costs a commit, so the agent first gives the sequencer's update time to deliver the row. A reported
   * seq is not enough, because a replaced primary may have another row at that seq.
   */
  private readonly confirmAndApply = Effect.fnUntraced(function* (this: LogTail, rows: ReadonlyArray<LogRow>) {
    const { shard, seq: lastSeq } = rows.at(-1)!
    if (lastSeq > this.state.seq && this.isReceivingUpdates()) yield* Effect.sleep(logLimits.logUpdatePatienceMs)
    // An update may deliver other rows for these slots, if a failover has lost some of the rows that were read.
    const nextRows = (): ReadonlyArray<LogRow> =>
      chainAfter(
        this.state,
        rows.filter(({ seq }) => seq > this.state.seq)
      )
    const nonces = nextRows().map(({ nonce }) => nonce)
    if (nonces.length === 0) return
    yield* this.store.confirm({ shard, lastSeq, nonces })
    this.applyRows(nextRows())
  })

  /** Restores the newest checkpoint if it is ahead of the log state, and returns whether it did. */
  readonly restore: Effect.Effect<boolean, MetadataError> = Effect.gen({ self: this }, function* () {
    const { store, state, partial } = this
    const checkpoint = yield* loadNewestCheckpoint({ store, shard: state.shard, after: state.seq, partial })
    if (checkpoint === undefined || this.ended !== undefined || checkpoint.seq <= state.seq) return false
    let applied: AppliedEntry
    try {
      applied = restoreImage(state, checkpoint.image)
    } catch (cause) {
      this.stop(cause)
      return false
    }
    this.emitApplied(applied, this.slots.skipped())
    yield* logEvent("checkpoint.loaded", { shard: state.shard, seq: state.seq })
    return true
  })

  /** Reads the bytes of an already applied entry from the database. */
  readonly entryAt = Effect.fnUntraced(function* (this: LogTail, seq: number) {
    const { shard } = this.state
    const [row] = yield* this.store.read({ shard, after: seq - 1, limit: 1 })
    if (row?.seq === seq) return row.entry
    const cause = new Error(`row ${seq} of shard ${shard} does not exist`)
    return yield* new MetadataError({ reason: "Corrupt", outcome: "definite", operation: "read", cause })
  })

  /** Polls the database for new rows until the log stops. */
  readonly poll: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    const failure = new PersistentFailure()
    let failures = 0
    while (this.ended === undefined) {
      yield* this.report
      this.pollSoon.closeUnsafe()
      const read = yield* Effect.result(this.readOnce)
      const error = Result.isFailure(read) ? read.failure.message : read.success.missing
      if (error !== undefined) {
        failures += 1
        const forMs = failure.failed(monotonicMsOf(this.clock))
        if (forMs !== undefined) yield* logEvent("log.read_failed", { shard: this.state.shard, forMs, error })
        this.recovered.closeUnsafe()
        yield* Result.isFailure(read) ? Effect.raceFirst(backoff(failures), this.recovered.await) : backoff(failures)
        continue
      }
      failures = 0
      const afterMs = failure.ended(monotonicMsOf(this.clock))
      if (afterMs !== undefined) yield* logEvent("log.read_recovered", { shard: this.state.shard, afterMs })
      if (Result.isSuccess(read)) yield* this.discard(read.success)
      if (Result.isSuccess(read) && read.success.hasMore) continue
      yield* this.awaitNextPoll
    }
    yield* this.report
  })

  private readonly awaitNextPoll: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    for (;;) {
      yield* Effect.raceFirst(Effect.sleep(this.pauseMs()), this.pollSoon.await)
      this.pollSoon.closeUnsafe()
      const { reportedSeq } = this
      // The reported rows are probably in flight to this agent, so a short wait saves a read.
      if (reportedSeq > this.state.seq) yield* Effect.sleep(logLimits.logUpdatePatienceMs)
      const isMissingRows = reportedSeq > this.state.seq || this.barriers.values().some(({ seq }) => seq !== undefined)
      if (isMissingRows || !this.mayPollBeSkipped()) return
      yield* this.report
    }
  })

  /** Reads the end of the log for waiting barriers, until the log stops. */
  readonly serveBarriers: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    while (this.ended === undefined) {
      yield* this.barrierRequested.await
      this.barrierRequested.closeUnsafe()
      // This read serves only the barriers that are already waiting. Later barriers must wait for the next read.
      const waiting = [...this.barriers]
      const requested = waiting.filter((wait) => wait.seq === undefined)
      if (requested.length === 0) continue
      const { seq: appliedSeq, nonce: appliedNonce } = this.state
      const showsLoss = ({ seq, nonce }: LogEnd): boolean =>
        seq < appliedSeq || (seq === appliedSeq && nonce !== appliedNonce)
      const read = yield* Effect.result(readVerified(this.store, this.store.tail(this.state.shard), showsLoss))
      if (Result.isFailure(read)) {
        const exit = Exit.fail(unavailable("definite", read.failure))
        for (const wait of requested) Deferred.doneUnsafe(wait.done, exit)
        continue
      }
      const { seq } = read.success
      if (showsLoss(read.success)) {
        const what = seq < appliedSeq ? `it ends at ${seq}` : "it has a different row at that seq"
        return this.stop(new LogStopped({ shard: this.state.shard, seq: appliedSeq }, `${LOST_ROWS}: ${what}`))
      }
      for (const wait of waiting) {
        // An earlier read may have seen an unconfirmed row, which a failover has lost since.
        wait.seq = Math.min(seq, wait.seq ?? seq)
        if (seq <= this.state.seq) Deferred.doneUnsafe(wait.done, Exit.void)
      }
      if (seq > this.state.seq) for (const latch of [this.pollSoon, this.recovered]) latch.openUnsafe()
    }
  })

  /** See CommitLog.barrier. */
  readonly barrier: Effect.Effect<void, CommitLogError> = Effect.suspend(() => {
    if (this.ended !== undefined) return Effect.fail(this.ended)
    if (this.barriers.size >= logLimits.barriersWaiting) return Effect.fail(tooManyBarriers())
    return this.ownBarrier
  })

  /** See CommitLog.ownBarrier. */
  readonly ownBarrier: Effect.Effect<void, CommitLogError> = Effect.suspend(() => {
    if (this.ended !== undefined) return Effect.fail(this.ended)
    const wait: BarrierWait = { done: Deferred.makeUnsafe(), seq: undefined }
    this.barriers.add(wait)
    this.barrierRequested.openUnsafe()
    return Deferred.await(wait.done).pipe(
      Effect.timeoutOrElse({ duration: logLimits.barrierWaitMs, orElse: () => Effect.fail(barrierTimedOut()) }),
      Effect.ensuring(Effect.sync(() => this.barriers.delete(wait)))
    )
  })

  /** Ends the log. No further rows are applied, and all barriers fail. */
  end(error: CommitLogError): void {
    if (this.ended !== undefined) return
    this.ended = error
    for (const wait of this.barriers) Deferred.doneUnsafe(wait.done, Exit.fail(error))
    for (const listener of this.endListeners) listener(error)
    this.slots.wakeAll()
    this.pollSoon.openUnsafe()
    this.barrierRequested.openUnsafe()
  }

  /** Ends the log because of a fatal error. The agent must not continue. */
  stop(cause: unknown): void {
    this.end(new CommitLogError({ reason: "LogStopped", outcome: "definite", cause }))
    this.unreported.push(cause)
  }

  /** Ends the log if the database no longer has all applied rows. */
  readonly checkHistory: Effect.Effect<void, MetadataError> = Effect.suspend(() => this.checkRows(this.anchorRows()))

  /** Returns the newest applied rows. A database that has them has all applied rows. */
  anchorRows(): ReadonlyArray<AppliedRow> {
    const { shard, formatLevel } = this.state
    const { lastSeq, nonces } = this.slots.anchor
    return nonces.map((nonce, index) => ({ shard, formatLevel, seq: lastSeq - nonces.length + 1 + index, nonce }))
  }

  private checkRows(rows: ReadonlyArray<AppliedRow>): Effect.Effect<void, MetadataError> {
    const check = readVerified(this.store, hasLostRows(this.store, rows), (isLost) => isLost)
    return Effect.map(check, (isLost) => {
      if (isLost) this.stop(new LogStopped(rows.at(-1)!, LOST_ROWS))
    })
  }

  /** Ends the log if another agent has recorded that the database lost rows. */
  readonly checkLosses: Effect.Effect<void, MetadataError> = Effect.suspend(() =>
    Effect.flatMap(readLosses(this.store, this.state.shard), (losses) =>
      isOpen(losses)
        ? Effect.map(readLossError(this.store, this.state, losses), (error) => this.stop(error))
        : Effect.void
    )
  )

  /** Reads fewer rows after a timeout, because many large rows can exceed the call timeout on a slow link. */
  private readFailed(limit: number, reason: MetadataError["reason"]): void {
    if (reason === "TimedOut") this.rowsPerRead = Math.max(1, Math.floor(limit / 4))
  }

  private missingBefore(row: LogRow | undefined): string | undefined {
    const { seq } = this.state
    if (this.ended !== undefined || row === undefined) return undefined
    return `rows ${seq + 1} to ${Math.max(seq + 1, row.seq - 1)} are missing, and there is no valid checkpoint after ${seq}`
  }

  private applyOne(row: LogRow): void {
    const { formatLevel } = this.state
    let applied: AppliedEntry
    try {
      applied = applyRow(this.state, row)
    } catch (cause) {
      return this.stop(cause instanceof LogStopped ? cause : new LogStopped(row, "applying its effects failed", cause))
    }
    if (applied.standing === "void") this.unreported.push(new VoidRow(row))
    this.emitApplied(applied, this.slots.applied(row, { isValid: applied.standing === "valid", formatLevel }), row)
  }

  /** The writer wakes last, because it may apply its next row at once, and listeners must get the entries in order. */
  private emitApplied(applied: AppliedEntry, decided: ReadonlyArray<OpenSlot>, row?: LogRow): void {
    if (this.state.epoch !== this.epoch) {
      this.epoch = this.state.epoch
      for (const listener of this.epochListeners) listener()
    }
    for (const listener of this.listeners) this.notify(listener, applied, row)
    for (const wait of this.barriers) {
      if (wait.seq !== undefined && wait.seq <= applied.seq) Deferred.doneUnsafe(wait.done, Exit.void)
    }
    for (const slot of decided) slot.wake()
  }

  /** A listener that throws must not stop the other listeners or the log. */
  private notify(listener: AppliedListener, applied: AppliedEntry, row: LogRow | undefined): void {
    try {
      listener(applied, row)
    } catch (cause) {
      if (this.unreported.length < UNREPORTED_MAX) this.unreported.push(cause)
    }
  }

  isReceivingUpdates(): boolean {
    return monotonicMsOf(this.clock) - this.receivedAtMs < logLimits.logUpdateStaleMs
  }

  private pauseMs(): number {
    const isSupplied = this.isReceivingUpdates() || this.isWriter()
    return isSupplied ? Math.max(this.pollIntervalMs, logLimits.logPollUpdatedMs) : this.pollIntervalMs
  }

  private readonly report: Effect.Effect<void> = Effect.suspend(() =>
    Effect.forEach(
      this.unreported.splice(0),
      (cause) => logEvent(eventOf(cause), { shard: this.state.shard, seq: this.state.seq, error: String(cause) }),
      { discard: true }
    )
  )
}

/** A deposed sequencer has appended a row, which has no effect. This is logged as an error, but the log continues. */
class VoidRow extends Error {
  override readonly name = "VoidRow"
  constructor(row: LogRow) {
    super(`row ${row.seq} of shard ${row.shard} has no effect, because its epoch ${row.epoch} had ended`)
  }
}

const eventOf = (cause: unknown): EventName => {
  if (cause instanceof LogStopped) return "log.stopped"
  return cause instanceof VoidRow ? "log.stale_entry_skipped" : "log.listener_internal_error"
}

/** Returns the barriers whose last row may be behind a hole, or a stray. */
const mayWaitInVain = ({ after, waiting }: RowsRead): ReadonlyArray<BarrierWait> =>
  waiting.filter(({ seq }) => isNearEnd(after, seq!))

const LOST_ROWS = "the database has lost rows"
const UNREPORTED_MAX = 16

const tooManyBarriers = (): CommitLogError =>
  overloaded(`${logLimits.barriersWaiting} callers are already waiting for the end of the log`)

const barrierTimedOut = (): CommitLogError =>
  unavailable("definite", new Error(`the end of the log was not reached within ${logLimits.barrierWaitMs} ms`))

/**
 * The log state keeps references to entries. An entry that is a small part of a large buffer is copied, so that it does
 * not keep the whole buffer alive.
 */
const ownBytes = (entry: Uint8Array): Uint8Array =>
  entry.buffer.byteLength > entry.byteLength * 2 ? Uint8Array.prototype.slice.call(entry) : entry
