/**
 * Isolates partitions that cannot be merged, such as a partition whose segment is missing from all buckets [pure].
 *
 * A dropped plan does not show which of its partitions is at fault. All of them become suspects, and are next merged in
 * groups of half the size. A swapped plan clears its partitions. The partition at fault ends up alone, and is retried
 * with a growing pause, while its neighbours continue.
 */
import { type RewritePlan, spansOf } from "#core/log/features/rewrites/format.ts"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { pauseAfter } from "#core/model/backoff.ts"
import { rewriteLimits } from "../limits.ts"
import { type PlanOutcome } from "../rewrite-kind.ts"

interface Suspect {
  readonly groupMax: number
  /** The number of consecutive dropped plans that contained only this partition. */
  readonly failures: number
  readonly retryAtMs: number
}

export class Suspects {
  readonly #suspects = new WeakMap<PartitionState, Suspect>()

  note(state: LogState, plan: RewritePlan, outcome: PlanOutcome, nowMs: number): void {
    const spans = spansOf(plan)
    const backoff = { firstMs: rewriteLimits.rewriteCheckMs / 5, maxMs: rewriteLimits.rewritePatienceMs }
    for (const { topicId, partition: index } of spans.values()) {
      const partition = state.storedTopicById(topicId)?.partitions[index]
      if (partition === undefined) continue
      if (outcome === "swapped") {
        this.#suspects.delete(partition)
        continue
      }
      const failures = spans.size > 1 ? 0 : (this.#suspects.get(partition)?.failures ?? 0) + 1
      const retryAtMs = failures === 0 ? 0 : nowMs + pauseAfter(failures, backoff)
      this.#suspects.set(partition, { groupMax: Math.ceil(spans.size / 2), failures, retryAtMs })
    }
  }

  /** Excludes a partition for which no plan can be drafted from merging, until the given time. */
  pause(partition: PartitionState, retryAtMs: number): void {
    this.#suspects.set(partition, { groupMax: this.groupMaxOf(partition), failures: 0, retryAtMs })
  }

  groupMaxOf(partition: PartitionState): number {
    return this.#suspects.get(partition)?.groupMax ?? rewriteLimits.mergePlanPartitionsMax
  }

  isPaused(partition: PartitionState, nowMs: number): boolean {
    return (this.#suspects.get(partition)?.retryAtMs ?? 0) > nowMs
  }
}
