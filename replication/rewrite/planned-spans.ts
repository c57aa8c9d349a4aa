/**
 * An index of the open rewrite plans by partition [pure]. Planners look up every partition, and plans change several
 * times a second, so the index is updated with the plans that have been opened or closed instead of being rebuilt.
 */
import { type RewritePlan, spansOf } from "#core/log/features/rewrites/format.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { type OpenRewrite } from "#core/log/features/rewrites/rewrites.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"
import { type RewritePiece } from "#core/log/state/generations.ts"

export class PlannedSpans {
  #open: ReadonlyArray<OpenRewrite> = []
  #plans: ReadonlySet<RewritePlan> = new Set()
  /** The spans of each partition, in the order in which they were planned. */
  readonly #spans = new Map<string, ReadonlyArray<RewritePiece>>()

  /** Returns the range that the partition's last open plan covers. */
  lastOf(
    open: ReadonlyArray<OpenRewrite>,
    { topic: { topicId }, partition }: PartitionState
  ): RewritePiece | undefined {
    if (open !== this.#open) this.#update(open)
    return this.#spans.size === 0 ? undefined : this.#spans.get(partitionKeyOf({ topicId, partition }))?.at(-1)
  }

  #update(open: ReadonlyArray<OpenRewrite>): void {
    const plans = new Set(open.map(({ plan }) => plan))
    for (const plan of this.#plans) if (!plans.has(plan)) this.#remove(plan)
    for (const plan of plans) if (!this.#plans.has(plan)) this.#add(plan)
    this.#open = open
    this.#plans = plans
  }

  #add(plan: RewritePlan): void {
    for (const [key, span] of spansOf(plan)) this.#spans.set(key, [...(this.#spans.get(key) ?? []), span])
  }

  #remove(plan: RewritePlan): void {
    for (const [key, span] of spansOf(plan)) {
      const remaining = this.#spans.get(key)!.filter((other) => other !== span)
      if (remaining.length > 0) this.#spans.set(key, remaining)
      else this.#spans.delete(key)
    }
  }
}
