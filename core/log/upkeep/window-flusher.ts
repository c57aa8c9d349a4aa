/**
 * Decides when the next window (window.ts) is due, and flushes it:
 *
 * 1. Write the window's segment lists (window-lists.ts), and its pages in shares (window-pages.ts). These tasks run
 *    concurrently, and other agents perform them if the window is large (delegation.ts).
 * 2. Make sure that no database failover has lost these writes, or can lose them unnoticed (`secureWrites`).
 * 3. Append an `indexed` entry. Every agent drops the window's runs from memory when it applies that entry.
 *
 * Invariants:
 * - `indexed` is appended only after all of the window's pages and lists are in the database. At every seq, each record
 *   is therefore in memory or in a page, and its segment is in memory or in a list.
 * - After two periods of `logLimits.indexFlushMaxMs`, an idle cluster has all runs in pages and all segments in lists.
 *   The flusher then appends no more entries.
 * - A failed flush resumes after the last written page of each share, so it completes however unreliable the database
 *   is.
 */
import { Effect } from "effect"
import { type CommitLogError } from "#core/log/commit-log.ts"
import { logLimits } from "#core/log/limits.ts"
import { type WindowTask } from "#core/log/log-peers.ts"
import { type MutableLogState, type TopicState } from "#core/log/state/log-state.ts"
import { requireSameServer } from "#core/log/tail/same-server.ts"
import { inSlices } from "#core/runtime/slices.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type Delegation } from "./delegation.ts"
import { type PagePurger } from "./page-purger.ts"
import { planShares } from "./window-pages.ts"
import { makeCheckingStore, makeTaskWriter } from "./window-tasks.ts"
import { isOvertaken, type LastPage, nextWindowOf, type Window, type WindowParts } from "./window.ts"
import { type NoteIndexFlushed, type NoteIndexFlushedResult } from "#core/log/features/control/feature.ts"
import { compactionLimits } from "#core/log/features/rewrites/limits.ts"
import { effectiveTopicConfig } from "#core/config/topic-config.ts"
import { TokenBucket } from "#core/model/token-bucket.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { isMirrored } from "../features/ownership/topic-ownership.ts"

interface WindowFlusherParts extends Omit<WindowParts, "window"> {
  readonly submit: (command: NoteIndexFlushed) => Effect.Effect<NoteIndexFlushedResult, CommitLogError>
  readonly noteTime?: Effect.Effect<unknown, CommitLogError>
  readonly purger: PagePurger
  readonly delegation: Delegation | undefined
  /** Returns the number of in-memory runs at which a flush is due immediately. */
  readonly runsMax: () => number
  readonly options: { readonly keepEntries: number; readonly keepMs: number; readonly maxMs: number }
}

/** The next window, with the time at which this agent first saw it and the number of in-memory runs at that time. */
interface SeenWindow {
  readonly through: number
  readonly sinceMs: number
  readonly residentRuns: number
  /** Caches the result of `hasAbortsToPage`. */
  hasAborts?: boolean
  /** True once an early flush has been admitted, so that its retries are not charged again. */
  isEarly?: boolean
}

/** A flush that has started. It stays valid if the sequencer changes, until any sequencer completes the flush. */
interface Flush {
  readonly window: Window
  readonly runCount: number
  readonly tasks: ReadonlyArray<TaskProgress>
  /** The steps of `secureWrites` that have not succeeded yet. It is undefined until the tasks are complete. */
  checks?: Array<Check>
}

type Check = Effect.Effect<unknown, MetadataError | CommitLogError>

interface TaskProgress {
  readonly task: WindowTask
  /** Performs the task on this agent. */
  readonly locally: Effect.Effect<number, MetadataError>
  /** The last page of each of the task's writes. */
  readonly lastPages: Array<LastPage>
  /** The number of lists or pages, once the task is complete. */
  written?: number
}

export class WindowFlusher {
  /** The number of runs that this agent has moved to index pages. */
  flushedRuns = 0
  private readonly parts: WindowFlusherParts
  private readonly earlyFlushes = new EarlyFlushes()
  private seen: SeenWindow | undefined
  private started: Flush | undefined
  /** The epoch and the database server of the last flush whose writes this agent has secured. */
  private secured: { readonly epoch: number; readonly serverId: string } | undefined

  constructor(parts: WindowFlusherParts) {
    this.parts = parts
  }

  /** True if so many runs are in memory that a flush may be due at any moment, and must not be late. */
  get isFilling(): boolean {
    return this.parts.state().residentRuns >= this.parts.runsMax() / 2
  }

  get isFull(): boolean {
    return this.parts.state().residentRuns >= this.parts.runsMax()
  }

  readonly flushIfDue: Effect.Effect<void, MetadataError | CommitLogError> = Effect.flatMap(monotonicMs, (nowMs) => {
    const window = nextWindowOf(this.parts.state())
    return this.isDue(window, nowMs) ? this.flush(window) : Effect.void
  })

  private isDue({ through }: Window, nowMs: number): boolean {
    const { options, runsMax } = this.parts
    const state = this.parts.state()
    const { seq, residentRuns, rewrites } = state
    if (seq < through) return false
    if (this.seen?.through !== through) this.seen = { through, sinceMs: nowMs, residentRuns }
    // An index page cannot refer to an inline run, so the flush waits for the pack.
    if (state.unpacked.firstSeq <= through) return false
    // If memory is full, flush without waiting for later entries. No entries may come while the sequencer is holding
    // back segment commits.
    if (this.isFull) return true
    // This flush ends the following window, which should not grow beyond half of the memory. Windows would otherwise
    // alternate between tiny and huge, and the flush of a huge one would leave no recent runs in memory.
    if (residentRuns - this.seen.residentRuns >= runsMax() / 2) return true
    const ageMs = nowMs - this.seen.sinceMs
    // Flush even if all in-memory runs belong to later entries. The next flush can reach those runs only after this one.
    if (residentRuns + rewrites.unlisted.length > 0 && ageMs >= options.maxMs) return true
    if (ageMs >= options.maxMs && (hasPagesToDelete(state) || hasAbortsToPage(state, this.seen))) return true
    if (ageMs >= options.keepMs && hasMisplacedRuns(state)) return true
    if (seq > through && seq - through >= options.keepEntries && ageMs >= options.keepMs) return true
    return (this.seen.isEarly ||= this.earlyFlushes.admit(state, ageMs, nowMs))
  }

  private readonly flush = Effect.fnUntraced(function* (this: WindowFlusher, window: Window) {
    const { shard, state, purger, submit } = this.parts
    const { through } = window
    const flush = this.started?.window.through === through ? this.started : yield* this.plan(window)
    this.started = flush
    yield* this.performTasks(flush)
    yield* this.secureWrites(flush)
    yield* purger.prepareToForget(through)
    if (isOvertaken(state(), window)) return
    const { result } = yield* submit({ kind: "indexed", throughSeq: through })
    this.flushedRuns += flush.runCount
    const written = { pages: 0, lists: 0 }
    for (const each of flush.tasks) written[each.task.kind] += each.written ?? 0
    yield* logEvent("index.flushed", { shard, through, ...written, result })
  })

  /** Looks for the writes, and then appends an entry, as same-server.ts explains. After a failover, the flush starts again. */
  private readonly secureWrites = Effect.fnUntraced(function* (this: WindowFlusher, flush: Flush) {
    const { noteTime, state, store } = this.parts
    if (noteTime === undefined || isOvertaken(state(), flush.window)) return
    flush.checks ??= this.planChecks(flush, yield* store.serverId, noteTime)
    while (flush.checks.length > 0) {
      yield* flush.checks[0]!
      flush.checks.shift()
    }
  })

  /**
   * The last page of a write normally proves the whole write. Lists have no reported pages.
   * In the first flush of an epoch or on a new database server, a page may be from another agent, which divided
   * the window differently. In those cases, the check looks for everything that the task writes.
   */
  private planChecks({ tasks }: Flush, serverId: string, noteTime: Check): Array<Check> {
    const { epoch } = this.parts.state()
    const isFirst = this.secured?.epoch !== epoch || this.secured.serverId !== serverId
    const restart = (): void => {
      this.started = undefined
      this.secured = undefined
    }
    const store = makeCheckingStore(this.parts.store, restart)
    const reported = isFirst ? [] : tasks.flatMap(({ lastPages }) => lastPages)
    const unproven = tasks.filter(({ lastPages }) => isFirst || lastPages.length === 0)
    return [
      store.writeIndexPages(reported),
      ...unproven.map(({ task }) => makeTaskWriter({ ...this.parts, store }, task)),
      noteTime,
      requireSameServer(store, serverId, restart),
      Effect.sync(() => (this.secured = { epoch, serverId }))
    ]
  }

  private readonly plan = Effect.fnUntraced(function* (this: WindowFlusher, window: Window): Effect.fn.Return<Flush> {
    const { shares, runCount } = yield* inSlices(planShares(this.parts.state(), window))
    const tasks = shares.map((share) => this.prepare({ kind: "pages", window, share }))
    tasks.unshift(this.prepare({ kind: "lists", window }))
    return { window, runCount, tasks }
  })

  private prepare(task: WindowTask): TaskProgress {
    const lastPages: Array<LastPage> = []
    return { task, lastPages, locally: makeTaskWriter(this.parts, task, (page) => lastPages.push(page)) }
  }

  /** Performs the pending tasks. After a failure, no further task starts, and the running tasks are left to finish. */
  private readonly performTasks = Effect.fnUntraced(function* (this: WindowFlusher, flush: Flush) {
    const delegation = flush.runCount >= logLimits.delegatedRunsMin ? this.parts.delegation : undefined
    const failures: Array<MetadataError> = []
    const perform = Effect.fnUntraced(function* (progress: TaskProgress) {
      if (failures.length > 0) return
      const { task, locally, lastPages } = progress
      const onWritten = (page: LastPage): void => void lastPages.push(page)
      progress.written = yield* delegation?.perform(task, locally, onWritten) ?? locally
    })
    yield* Effect.forEach(
      flush.tasks.filter(({ written }) => written === undefined),
      (task) => Effect.catch(perform(task), (error) => Effect.sync(() => failures.push(error))),
      { concurrency: delegation?.capacity() ?? logLimits.bulkPageCallsInFlight, discard: true }
    )
    if (failures.length > 0) return yield* failures[0]!
  })
}

/**
 * Returns whether aborted transactions need a flush although no runs are in memory. Such lists remain from below format
 * level 5. A list cannot grow without new runs, so one scan for each window is enough.
 */
const hasAbortsToPage = (state: MutableLogState, window: SeenWindow): boolean =>
  (window.hasAborts ??= state
    .storedTopics()
    .some(({ partitions }) => partitions.some(({ transactions }) => transactions?.needsPages === true)))

/** A move can rewrite runs only after they have left memory. */
const hasMisplacedRuns = (state: MutableLogState): boolean =>
  Array.from(state.moves.values()).some(({ topicId, misplaced }) => {
    const partitions = state.topicById(topicId)?.partitions ?? []
    return misplaced
      .entries()
      .some(([at, ranges]) => ranges.at(-1)!.nextOffset > (partitions[at]?.residentOffset ?? Infinity))
  })

const hasPagesToDelete = (state: MutableLogState): boolean =>
  state.deletedTopicIds.values().some((seq) => seq > state.indexedSeq)

/**
 * Decides whether a window is flushed early because a topic waits for compaction.
 *
 * Compaction sees only runs that are in index pages, and a quiet cluster needs up to 10 minutes to move them there.
 * Kafka compacts a topic with tiny segments within seconds, and applications' tests rely on that.
 *
 * A flush writes pages for all topics, so early flushes have a budget. One topic's configs therefore cannot multiply
 * the index of a large cluster.
 */
class EarlyFlushes {
  private readonly budget = new TokenBucket(logLimits.earlyFlushRunsPerSecond, logLimits.earlyFlushRunsBurst)
  private checkedAtMs = -Infinity

  /** Returns whether the window should be flushed now. If so, the flush is charged to the budget. */
  admit(state: MutableLogState, windowAgeMs: number, nowMs: number): boolean {
    if (state.residentRuns === 0) return false
    if (Math.min(windowAgeMs, nowMs - this.checkedAtMs) < logLimits.earlyFlushIntervalMs) return false
    this.checkedAtMs = nowMs
    const runs = Math.max(state.residentRuns, logLimits.earlyFlushRunsMin)
    if (this.budget.available(nowMs) < runs) return false
    const defaults = state.configsOf(ALL_BROKERS)
    if (!state.topics().some((topic) => awaitsCompaction(topic, defaults, windowAgeMs))) return false
    this.budget.take(runs, nowMs)
    return true
  }
}

const awaitsCompaction = (
  { configs, partitions }: TopicState,
  defaults: TopicState["configs"],
  windowAgeMs: number
): boolean => {
  const { isCompacted, compaction } = effectiveTopicConfig(configs, defaults)
  if (!isCompacted || isMirrored({ configs })) return false
  const { segmentMs, maxLagMs, segmentBytes } = compaction
  // A run leaves memory with the second flush after its commit, so each window may take half of the time.
  const isOld = windowAgeMs >= Math.min(segmentMs, maxLagMs) / 2
  if (!isOld && segmentBytes > compactionLimits.dirtyBytesAwaitedMax) return false
  return partitions.some(({ runCount, sizeBytes }) => runCount > 0 && (isOld || sizeBytes >= segmentBytes))
}
