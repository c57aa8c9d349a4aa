/**
 * Deletes the index pages below log start offsets, and the abort pages of deleted or compacted records, after
 * `storage.free.delay.ms`.
 *
 * The time at which a page became obsolete is not stored. An agent notes the current offsets, waits for the delay by its
 * monotonic clock, deletes the pages below those offsets, and starts again.
 */
import { Effect } from "effect"
import { abortPageKeyOf, pageKeyOf } from "#core/log/state/generations.ts"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { abortsStartOf } from "#core/log/state/transaction-log.ts"
import { deletePagesBefore } from "#core/log/tail/bulk-pages.ts"
import { type CommitLog, type CommitLogError } from "#core/log/commit-log.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { gcLimits } from "./limits.ts"

interface PageParts {
  readonly store: MetadataStore["Service"]
  readonly log: Pick<CommitLog["Service"], "state" | "ownBarrier">
  readonly delayMs: number
}

/** The offsets below which pages were obsolete at a monotonic time. */
interface Starts {
  readonly atMs: number
  readonly logStarts: ReadonlyMap<PartitionState, number>
  readonly abortStarts: ReadonlyMap<PartitionState, number>
}

export class ObsoletePages {
  private readonly parts: PageParts
  private waiting: Starts | undefined = undefined
  /**
   * The first offsets that this process noted. We do not know how long their pages have already waited, and this
   * process may exit before the delay has passed. The pages are therefore deleted after `gcInheritedPagesMs` at the
   * latest.
   */
  private inherited: Starts | undefined = undefined
  /** The offset below which each partition's index pages have been deleted. A rewrite may add new pages below it. */
  private cleared = new WeakMap<PartitionState, Pick<PartitionState, "rewrittenRanges"> & { readonly offset: number }>()
  /** The offset below which each partition's abort pages have been deleted. */
  private clearedAborts = new WeakMap<PartitionState, number>()
  private passes = 0

  constructor(parts: PageParts) {
    this.parts = parts
  }

  readonly deleteDue = Effect.fnUntraced(function* (
    this: ObsoletePages
  ): Effect.fn.Return<void, MetadataError | CommitLogError> {
    const { log, delayMs } = this.parts
    const { waiting, inherited } = this
    const nowMs = yield* monotonicMs
    if (waiting === undefined) {
      this.waiting = this.inherited = this.startsOf(log.state, nowMs)
    } else if (nowMs - waiting.atMs >= delayMs) {
      if (++this.passes % gcLimits.gcPageRecheckPasses === 0)
        [this.cleared, this.clearedAborts] = [new WeakMap(), new WeakMap()]
      const next = this.startsOf(log.state, nowMs)
      yield* this.deleteBefore(waiting)
      this.waiting = next
      this.inherited = undefined
    } else if (inherited !== undefined && nowMs - inherited.atMs >= gcLimits.gcInheritedPagesMs) {
      yield* this.deleteBefore(inherited)
      this.inherited = undefined
    }
  })

  private startsOf(state: LogState, atMs: number): Starts {
    const logStarts = new Map<PartitionState, number>()
    const abortStarts = new Map<PartitionState, number>()
    for (const partition of state.storedTopics().flatMap((topic) => topic.partitions)) {
      // Each offset is capped at the first run or aborted transaction in memory, whose pages are not written yet.
      const offset = Math.min(partition.logStartOffset, partition.residentOffset)
      const done = this.cleared.get(partition)
      if (offset > 0 && (done?.offset !== offset || done.rewrittenRanges !== partition.rewrittenRanges)) {
        logStarts.set(partition, offset)
      }
      const abortsOffset = Math.min(abortsStartOf(partition), partition.transactions?.aborts.pagedOffset ?? 0)
      if (abortsOffset > (this.clearedAborts.get(partition) ?? 0)) abortStarts.set(partition, abortsOffset)
    }
    return { atMs, logStarts, abortStarts }
  }

  private readonly deleteBefore = Effect.fnUntraced(function* (
    this: ObsoletePages,
    { logStarts, abortStarts }: Starts
  ) {
    if (logStarts.size + abortStarts.size === 0) return
    const { store, log } = this.parts
    const cleared = Array.from(logStarts, ([partition, offset]) => {
      return { partition, offset, rewrittenRanges: partition.rewrittenRanges }
    })
    const ofRuns = cleared.flatMap(({ partition: { topic, partition }, offset, rewrittenRanges }) =>
      [0, ...rewrittenRanges.map(({ generation }) => generation)].map((generation) => ({
        ...pageKeyOf(topic.topicId, partition, generation),
        offset
      }))
    )
    const ofAborts = Array.from(abortStarts, ([{ topic, partition }, offset]) => ({
      ...abortPageKeyOf(topic.topicId, partition),
      offset
    }))
    yield* log.ownBarrier
    yield* deletePagesBefore(store, [...ofAborts, ...ofRuns])
    for (const { partition, ...done } of cleared) this.cleared.set(partition, done)
    for (const [partition, offset] of abortStarts) this.clearedAborts.set(partition, offset)
  })
}
