/**
 * Notifies long polls when their partitions change [synchronous]. The cost per entry depends on the number of
 * partitions that the entry changed, not on the total number of watchers.
 *
 * After an entry is applied, the affected watchers are told that a partition received records, that its log start
 * moved, or that it is gone: its topic was deleted or has new leaders, which also ends the watch. Each waiter is then
 * checked once. Watchers are indexed by topic id and partition, because deleted topics are no longer in the log state.
 */
import { type CommitLog } from "#core/log/commit-log.ts"
import { type AppliedEntry, type PartitionState } from "#core/log/state/log-state.ts"
import { pinnedRegionOf } from "#core/model/topic-placement.ts"

export interface Waiter {
  /** Ends the wait if there is enough data for a response. */
  readonly check: () => void
}

export interface PartitionWatcher {
  /** Returns the waiter to check, if there is one. It must not add or remove watchers. */
  readonly notice: (what: "changed" | "gone") => Waiter | undefined
}

type Watchers = PartitionWatcher | Set<PartitionWatcher>

interface WatchedTopic {
  readonly partitions: Map<number, Watchers>
  /** The region that the topic was pinned to when the watch started. */
  readonly pinnedRegion: string | undefined
}

export class PartitionWatches {
  readonly #topics = new Map<string, WatchedTopic>()

  constructor(log: Pick<CommitLog["Service"], "onApplied">) {
    log.onApplied((applied) => this.#notify(applied))
  }

  /** The total number of watchers. Tests use it to detect leaks. */
  get count(): number {
    let count = 0
    for (const { partitions } of this.#topics.values()) {
      for (const watchers of partitions.values()) count += watchers instanceof Set ? watchers.size : 1
    }
    return count
  }

  add({ topic, partition }: PartitionState, watcher: PartitionWatcher): void {
    if (!this.#topics.has(topic.topicId)) {
      this.#topics.set(topic.topicId, { partitions: new Map(), pinnedRegion: pinnedRegionOf(topic.configs) })
    }
    const { partitions } = this.#topics.get(topic.topicId)!
    const known = partitions.get(partition)
    if (known === undefined) partitions.set(partition, watcher)
    else if (known instanceof Set) known.add(watcher)
    else if (known !== watcher) partitions.set(partition, new Set([known, watcher]))
  }

  remove({ topic, partition }: PartitionState, watcher: PartitionWatcher): void {
    const partitions = this.#topics.get(topic.topicId)?.partitions
    const known = partitions?.get(partition)
    if (partitions === undefined || known === undefined) return
    if (known instanceof Set) {
      known.delete(watcher)
      if (known.size > 0) return
    } else if (known !== watcher) return
    partitions.delete(partition)
    if (partitions.size === 0) this.#topics.delete(topic.topicId)
  }

  #notify({ grown, effects }: AppliedEntry): void {
    if (this.#topics.size === 0) return
    const waiters = new Set<Waiter>()
    for (const { topic, partition } of grown) {
      notice(this.#topics.get(topic.topicId)?.partitions.get(partition), "changed", waiters)
    }
    for (const effect of effects) {
      if (effect.kind === "log-start-moved") {
        notice(this.#topics.get(effect.topicId)?.partitions.get(effect.partition), "changed", waiters)
      } else if (effect.kind === "topic-deleted") {
        this.#endWatches(effect.topicId, waiters)
      } else if (effect.kind === "configured" && effect.resource.type === "topic") {
        const topicId = effect.resource.name
        const isMoved = this.#topics.get(topicId)?.pinnedRegion !== pinnedRegionOf(new Map(effect.configs))
        if (isMoved) this.#endWatches(topicId, waiters)
      }
    }
    for (const waiter of waiters) waiter.check()
  }

  #endWatches(topicId: string, waiters: Set<Waiter>): void {
    const gone = this.#topics.get(topicId)
    this.#topics.delete(topicId)
    for (const watchers of gone?.partitions.values() ?? []) notice(watchers, "gone", waiters)
  }
}

const notice = (watchers: Watchers | undefined, what: "changed" | "gone", waiters: Set<Waiter>): void => {
  if (watchers === undefined) return
  for (const watcher of watchers instanceof Set ? watchers : [watchers]) {
    const waiter = watcher.notice(what)
    if (waiter !== undefined) waiters.add(waiter)
  }
}
