/**
 * Keeps compaction passes with large key maps from sharing a worker [pure].
 *
 * An agent holds only one large key map (key-maps.ts). If it executed the plans of two such passes in turn, it would
 * rebuild a map for every plan. Different leaders plan these passes, so each leader watches the plans of the others.
 */
import { compactionLimits } from "#core/log/features/rewrites/limits.ts"
import { passOf } from "#core/log/features/rewrites/compaction-pass.ts"
import { piecesOf } from "#core/log/features/rewrites/format.ts"
import { type OpenRewrite } from "#core/log/features/rewrites/rewrites.ts"
import { type PlannerShare } from "../rewrite-kind.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"
import { type RewritePiece } from "#core/log/state/generations.ts"

type PartitionId = Pick<RewritePiece, "topicId" | "partition">

export class LargePasses {
  /** The partitions that have recently had a plan with a large key map, by partition key. */
  readonly #running = new Map<string, { readonly id: PartitionId; readonly seenMs: number }>()

  /** The period in which this leader has run large passes without a rest. */
  #turn = { sinceMs: -Infinity, lastMs: -Infinity }

  observe(open: ReadonlyArray<OpenRewrite>, nowMs: number, { isOwn }: Pick<PlannerShare, "isOwn">): void {
    for (const [key, { seenMs }] of this.#running) {
      if (nowMs - seenMs > compactionLimits.largePassGapMs) this.#running.delete(key)
    }
    for (const { plan } of open) {
      if (plan.kind !== "compact" || passOf(plan.parameters).keyCount <= compactionLimits.keysSmallMax) continue
      const id = piecesOf(plan)[0]!
      this.#running.set(partitionKeyOf(id), { id, seenMs: nowMs })
      if (!isOwn(id.topicId, id.partition)) continue
      this.#turn = { sinceMs: this.#hasRested(nowMs) ? nowMs : this.#turn.sinceMs, lastMs: nowMs }
    }
  }

  /**
   * Returns whether this leader must postpone new large passes. Other leaders wait for a gap between its passes, and a
   * leader that always has another pass due would never leave one.
   */
  mustRest(nowMs: number): boolean {
    return !this.#hasRested(nowMs) && this.#turn.lastMs - this.#turn.sinceMs >= compactionLimits.largePassTurnMs
  }

  /** If two passes with a common worker have started at the same time, the one with the lower key continues. */
  mustWait(id: PartitionId, { isOwn, compactorsOf }: PlannerShare): boolean {
    const key = partitionKeyOf(id)
    const isRunning = this.#running.has(key)
    return this.#running.entries().some(([otherKey, other]) => {
      // A leader runs only one large pass of its own at a time (planner.ts).
      if (isOwn(other.id.topicId, other.id.partition) || (isRunning && key < otherKey)) return false
      return compactorsOf(other.id).some((session) => compactorsOf(id).includes(session))
    })
  }

  #hasRested(nowMs: number): boolean {
    return Math.abs(nowMs - this.#turn.lastMs) >= compactionLimits.largePassRestMs
  }
}
