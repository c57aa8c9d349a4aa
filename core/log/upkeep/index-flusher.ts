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
import { Effect } from "effect"
import { type CommitLogError } from "#core/log/commit-log.ts"
import { logLimits } from "#core/log/limits.ts"
import { pauseAfter } from "#core/model/backoff.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { type EventName, logEvent } from "#core/telemetry/log-events.ts"
import { Checkpointer } from "./checkpointer.ts"
import { type Delegation } from "./delegation.ts"
import { LogTrimmer, makeInlineRowExpiry } from "./log-trimmer.ts"
import { PagePurger } from "./page-purger.ts"
import { WindowFlusher } from "./window-flusher.ts"
import { type UpkeepParts } from "./window.ts"
import { type NoteIndexFlushed, type NoteIndexFlushedResult } from "#core/log/features/control/feature.ts"

export interface IndexFlusherOptions {
  /** The sequencer's home region, which is recorded in the `shards` table. */
  readonly homeRegion: string
  /** The remaining options default to the values in core/log/limits.ts (see `DEFAULTS`). */
  readonly keepEntries?: number
  readonly keepMs?: number
  readonly maxMs?: number
  readonly residentRunsMax?: number
  readonly intervalMs?: number
  readonly checkpointEntries?: number
  readonly keepRows?: number
  /** The maximum number of runs in an index page. It must be the same on all agents of a cluster. */
  readonly pageRuns?: number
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

export interface IndexFlusher {
  /** Runs until it is interrupted, which must happen when this agent stops being the sequencer. */
  readonly run: Effect.Effect<never>
  /** Runs the jobs that are due once, one after the other. */
  readonly runOnce: Effect.Effect<void, MetadataError | CommitLogError>
  /** Writes a checkpoint now, even if none is due. Returns whether it could be read back. */
  readonly checkpoint: Effect.Effect<boolean, MetadataError | CommitLogError>
}

const DEFAULTS: Required<Omit<IndexFlusherOptions, "homeRegion">> = {
  keepEntries: logLimits.indexFlushKeepEntries,
  keepMs: logLimits.indexFlushKeepMs,
  maxMs: logLimits.indexFlushMaxMs,
  residentRunsMax: logLimits.residentRunsMax,
  intervalMs: logLimits.indexFlushIntervalMs,
  checkpointEntries: logLimits.checkpointEntries,
  keepRows: logLimits.logRowsKept,
  pageRuns: logLimits.indexPageRuns
}

export const makeIndexFlusher = (given: IndexFlusherParts): IndexFlusher => {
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
  const loops = jobs.map((job) => repeatForever(job, { shard, intervalMs: options.intervalMs, settlingMs }))
  return {
    run: Effect.ensuring(
      Effect.raceAllFirst(loops),
      Effect.sync(() => checkpointer.reset())
    ),
    runOnce: Effect.forEach(jobs, ({ step }) => step, { discard: true }),
    checkpoint: Effect.tap(checkpointer.checkpointNow, trimmer.trimIfDue)
  }
}

interface Job {
  readonly step: Effect.Effect<void, MetadataError | CommitLogError>
  readonly failureEvent: EventName
  /** While this returns true, producers may soon have to wait for the job, so its pauses are short. */
  readonly isUrgent?: () => boolean
}

/** A warning is logged once per this many consecutive failures, which is about every four minutes. */
const FAILURES_PER_WARNING = 10

const repeatForever = Effect.fnUntraced(function* (
  { step, failureEvent, isUrgent }: Job,
  { shard, intervalMs, settlingMs }: Record<"shard" | "intervalMs", number> & { settlingMs: (() => number) | undefined }
) {
  const delayMs = settlingMs?.() ?? 0
  if (delayMs > 0 && isUrgent?.() !== true) yield* sleepUnlessUrgent(delayMs, isUrgent)
  for (let failures = 0; ;) {
    const cause = yield* Effect.matchCause(step, { onSuccess: () => undefined, onFailure: (failed) => failed })
    failures = cause === undefined ? 0 : failures + 1
    if (cause !== undefined) {
      const level = failures % FAILURES_PER_WARNING === 1 ? "Warn" : "Debug"
      yield* logEvent(failureEvent, { shard, failures, cause }, level)
    }
    const backoff = isUrgent?.()
      ? { firstMs: Math.min(intervalMs, logLimits.indexFlushIntervalFullMs), maxMs: logLimits.indexFlushBackoffFullMs }
      : { firstMs: intervalMs, maxMs: logLimits.indexFlushBackoffMaxMs }
    yield* sleepUnlessUrgent(pauseAfter(failures + 1, backoff), isUrgent)
  }
})

/** Sleeps, but wakes up early if the job becomes urgent. A backoff can be longer than memory takes to fill. */
const sleepUnlessUrgent = Effect.fnUntraced(function* (pauseMs: number, isUrgent: Job["isUrgent"]) {
  if (isUrgent === undefined || isUrgent()) return yield* Effect.sleep(pauseMs)
  for (let leftMs = pauseMs; leftMs > 0 && !isUrgent(); leftMs -= logLimits.indexFlushIntervalMs) {
    yield* Effect.sleep(Math.min(leftMs, logLimits.indexFlushIntervalMs))
  }
})
