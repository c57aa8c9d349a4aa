/**
 * Deletes the index pages of purged topics, several topics at a time. A large topic has millions of pages, and if a
 * flush waited for their deletion, the in-memory runs would grow until producers were held back.
 *
 * Progress is not stored. A new sequencer visits every purged topic whose id is in the log state, newest first, and
 * then the topics in the backlog (purge-backlog.ts). Visiting a topic whose pages are already deleted costs one SQL
 * statement.
 *
 * Invariants:
 * - A topic's pages are deleted only when no index flush can write any more pages for that topic.
 * - The log state forgets a topic's id only after its pages are deleted or its id is in the backlog.
 */
import { Effect } from "effect"
import { logLimits } from "#core/log/limits.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type IndexPageCursor, type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { addToBacklog, type Deletion, readBacklog, removeFromBacklog } from "./purge-backlog.ts"
import { FEATURE_LEVELS } from "#core/log/format/format-level.ts"

interface PagePurgerParts {
  readonly shard: number
  readonly store: MetadataStore["Service"]
  readonly state: () => MutableLogState
}

export class PagePurger {
  private readonly parts: PagePurgerParts
  /** For each topic, the last deleted page or "done". */
  private readonly progress = new Map<Uuid, IndexPageCursor | "done">()
  /** The topics that were purged up to this seq have no pages left. */
  private purgedSeq = 0

  constructor(parts: PagePurgerParts) {
    this.parts = parts
  }

  /**
   * Deletes the pages of all topics that were purged at or before the last flushed seq. After a failure, the next call
   * resumes at the pages where this call stopped.
   */
  readonly purgeIfDue: Effect.Effect<void, MetadataError> = Effect.gen({ self: this }, function* () {
    const { indexedSeq } = this.parts.state()
    if (indexedSeq === this.purgedSeq) return
    yield* this.purgeAll(this.deletionsThrough(indexedSeq).toReversed())
    yield* this.purgeBacklog
    this.pruneProgress()
    this.purgedSeq = indexedSeq
  })

  /**
   * Must be called before the flush up to `throughSeq` completes, because the log state then drops the oldest ids of
   * purged topics. Their pages are normally deleted much earlier, and the call then does nothing.
   */
  prepareToForget(throughSeq: number): Effect.Effect<void, MetadataError> {
    const deletions = this.deletionsThrough(throughSeq)
    const forgotten = deletions.slice(0, Math.max(0, deletions.length - logLimits.deletedTopicIdsKept))
    const unfinished = forgotten.filter(({ topicId }) => this.progress.get(topicId) !== "done")
    // A sequencer of an older version would not read the backlog.
    if (this.parts.state().formatLevel < FEATURE_LEVELS.transactions) return this.purgeAll(unfinished)
    const seqs = new Set(unfinished.map(({ seq }) => seq))
    const ofSameEntries = deletions.filter(({ seq }) => seqs.has(seq))
    return addToBacklog(this.parts, ofSameEntries)
  }

  private readonly purgeBacklog = Effect.gen({ self: this }, function* () {
    const { deletedTopicIds, indexedSeq } = this.parts.state()
    if (deletedTopicIds.size < logLimits.deletedTopicIdsKept) return
    // A flush may be adding later rows, in any order, and removing one of them would also remove the rows before it.
    const throughSeq = Math.min(deletedTopicIds.values().next().value!, indexedSeq)
    for (;;) {
      const backlog = yield* readBacklog(this.parts, throughSeq)
      if (backlog === undefined) return
      // A topic exists again if a recovery has removed the entry that purged it.
      const gone = backlog.deletions.filter(({ topicId }) => this.parts.state().storedTopicById(topicId) === undefined)
      yield* this.purgeAll(gone)
      yield* removeFromBacklog(this.parts, backlog.lastSeq)
      this.pruneProgress()
    }
  })

  /** Returns the topics that were purged up to this seq, oldest first. */
  private deletionsThrough(throughSeq: number): ReadonlyArray<Deletion> {
    const all = Array.from(this.parts.state().deletedTopicIds, ([topicId, seq]) => ({ topicId, seq }))
    return all.filter(({ seq }) => seq <= throughSeq)
  }

  private pruneProgress(): void {
    const { deletedTopicIds } = this.parts.state()
    for (const topicId of this.progress.keys()) if (!deletedTopicIds.has(topicId)) this.progress.delete(topicId)
  }

  private purgeAll(deletions: ReadonlyArray<Deletion>): Effect.Effect<void, MetadataError> {
    const unfinished = deletions.filter(({ topicId }) => this.progress.get(topicId) !== "done")
    const options = { concurrency: logLimits.topicsPurgedAtOnce, discard: true } as const
    return Effect.forEach(unfinished, ({ topicId }) => this.purge(topicId), options)
  }

  private readonly purge = Effect.fnUntraced(function* (this: PagePurger, topicId: Uuid) {
    for (let after = this.progress.get(topicId); after !== "done"; after = this.progress.get(topicId)) {
      const last = yield* this.parts.store.deleteIndexPages(topicId, after)
      this.progress.set(topicId, last ?? "done")
    }
  })
}
