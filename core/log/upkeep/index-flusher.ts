/**
 * Moves old runs out of memory and old rows out of the log. The sequencer runs four jobs side by side, so that a slow
 * job never delays a flush:
 *
 *     window-flusher.ts  moves runs from memory to index pages
 *     checkpointer.ts    writes the whole log state as a checkpoint, also for log-trimmer.ts
 *     log-trimmer.ts     deletes the rows before the second-newest checkpoint
 *     page-purger.ts     deletes the pages of purged topics
 *
 * Invariant: every step of these jobs is idempotent, and may be interrupted at any point. Every step is also safe on a
 * deposed sequencer, because an older log state only causes less to be deleted.
 */
import { Effect, type Scope } from "effect"
import { type CommitLogError } from "#core/log/commit-log.ts"
import { logLimits } from "#core/log/limits.ts"
import { type Backoff, pauseAfter } from "#core/model/backoff.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { type EventName } from "#core/telemetry/log-events.ts"
import { Checkpointer } from "./checkpointer.ts"
import { type Delegation } from "./delegation.ts"
import { LogTrimmer, makeInlineRowExpiry } from "./log-trimmer.ts"
import { PagePurger } from "./page-purger.ts"
import { WindowFlusher } from "./window-flusher.ts"
import { type UpkeepParts } from "./window.ts"
import { type NoteIndexFlushed, type NoteIndexFlushedResult } from "#core/log/features/control/feature.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"

const DEFAULTS = {
  keepEntries: logLimits.indexFlushKeepEntries,
  keepMs: logLimits.indexFlushKeepMs,
  maxMs: logLimits.indexFlushMaxMs,
  residentRunsMax: logLimits.residentRunsMax,
  intervalMs: logLimits.indexFlushIntervalMs,
  checkpointEntries: logLimits.checkpointEntries,
  keepRows: logLimits.logRowsKept,
  /** The maximum number of runs in an index page. It must be the same on all agents of a cluster. */
  pageRuns: logLimits.indexPageRuns
}

export interface IndexFlusherOptions extends Readonly<Partial<Record<keyof typeof DEFAULTS, number>>> {
  /** The sequencer's home region, which is recorded in the `shards` table. */
  readonly homeRegion: string
}

interface IndexFlusherParts extends UpkeepParts {
  readonly submit: (command: NoteIndexFlushed) => Effect.Effect<NoteIndexFlushedResult, CommitLogError>
  readonly options: IndexFlusherOptions
  /** Returns the current limit on in-memory runs (resident-limits.ts). It overrides `options.residentRunsMax`. */
  readonly runsMax?: () => number
  /** Returns how long `run` postpones the jobs that are not urgent. */
  readonly settlingMs?: () => number
  /** Without it, this agent does all the work itself. */
  readonly delegation?: Delegation
  /**
   * Appends an entry that advances the log's time. Without it, rows with inline records are trimmed like all others, and
   * the caller must stop at a database failover, as a recovery does.
   */
  readonly noteTime?: Effect.Effect<unknown, CommitLogError>
}

export type IndexFlusher = Readonly<ReturnType<typeof makeIndexFlusher>>

export const makeIndexFlusher = (given: IndexFlusherParts) => {
  const options = { ...DEFAULTS, ...given.options }
  const { delegation, runsMax = () => options.residentRunsMax } = given
  const parts = { ...given, options, delegation, runsMax, pageRuns: options.pageRuns }
  const purger = new PagePurger(parts)
  const flusher = new WindowFlusher({ ...parts, purger })
  const trimmer = new LogTrimmer(parts)
  const checkpointer = new Checkpointer({
    ...parts,
    flushedRuns: () => flusher.flushedRuns,
    allowTrim: (seq) => trimmer.allow(seq)
  })
  const { state, noteTime } = given
  const expiry = noteTime === undefined ? Effect.void : makeInlineRowExpiry({ state, noteTime, checkpointer, trimmer })
  const jobs: ReadonlyArray<Job> = [
    { step: flusher.flushIfDue, failureEvent: "index.flush_failed", isUrgent: () => flusher.isFilling },
    { step: Effect.andThen(checkpointer.checkpointIfDue, expiry), failureEvent: "index.flush_failed" },
    { step: trimmer.trimIfDue, failureEvent: "index.flush_failed" },
    { step: purger.purgeIfDue, failureEvent: "index.purge_failed" }
  ]
  const { shard, settlingMs } = parts
  const starts = jobs.map((job) => startJob(job, { shard, intervalMs: options.intervalMs, settlingMs }))
  return {
    /** Runs until it is interrupted, which must happen when this agent stops being the sequencer. */
    run: Effect.ensuring(
      Effect.scoped(Effect.andThen(Effect.all(starts, { concurrency: "unbounded" }), Effect.never)),
      Effect.sync(() => checkpointer.reset())
    ),
    isFull: (): boolean => flusher.isFull,
    /** Runs the jobs that are due once, one after the other. */
    runOnce: Effect.forEach(jobs, ({ step }) => step, { discard: true }),
    /** Writes a checkpoint now, even if none is due. Returns whether it could be read back. */
    checkpoint: Effect.tap(checkpointer.checkpointNow, trimmer.trimIfDue)
  }
}

interface Job {
  readonly step: Effect.Effect<void, MetadataError | CommitLogError>
  readonly failureEvent: EventName
  /** While this returns true, producers may soon have to wait for the job, so its pauses are short. */
  readonly isUrgent?: () => boolean
}

const startJob = Effect.fnUntraced(function* (
  { step, failureEvent, isUrgent }: Job,
  { shard, intervalMs, settlingMs }: Record<"shard" | "intervalMs", number> & { settlingMs: (() => number) | undefined }
): Effect.fn.Return<void, never, Scope.Scope> {
  // A backoff can be longer than memory takes to fill, so a pause ends early if the job becomes urgent.
  const wakeOn = isUrgent && Effect.suspend(() => (isUrgent() ? Effect.never : untilUrgent(isUrgent)))
  const delayMs = settlingMs?.() ?? 0
  if (delayMs > 0 && isUrgent?.() !== true) yield* Effect.timeoutOption(wakeOn ?? Effect.never, delayMs)
  const backoff = (): Backoff =>
    isUrgent?.()
      ? { firstMs: Math.min(intervalMs, logLimits.indexFlushIntervalFullMs), maxMs: logLimits.indexFlushBackoffFullMs }
      : { firstMs: intervalMs, maxMs: logLimits.indexFlushBackoffMaxMs }
  yield* startBackgroundTask({
    work: step,
    pauseMs: (_passMs, _result, failures) => pauseAfter(failures + 1, backoff()),
    wakeOn,
    failureEvent,
    fields: { shard }
  })
})

const untilUrgent = (isUrgent: () => boolean): Effect.Effect<void> =>
  Effect.repeat(Effect.sleep(logLimits.indexFlushIntervalMs), { until: isUrgent })
