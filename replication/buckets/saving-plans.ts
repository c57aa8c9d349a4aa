/**
 * Finds the rewrite plans that copied lost records before the loss, and only wait to be sealed and swapped.
 * `meridian region abandon` drops open plans, so it must let these finish first.
 *
 * The index decides whether a plan has lost inputs. The command's list of lost offsets cannot, because it omits the
 * offsets that have old copies, and a restore may still find those copies damaged.
 */
import { Effect } from "effect"
import { type CommandRefused, unavailable } from "#core/server/cluster-commands.ts"
import { type RewritePlan, sharePartition } from "#core/log/features/rewrites/format.ts"
import { type OpenRewrite } from "#core/log/features/rewrites/rewrites.ts"
import { localSetOf } from "#core/model/topic-placement.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { inputRangesOf } from "#replication/rewrite/stored-runs.ts"
import { type IndexSource, walkPages } from "../garbage-collection/page-walk.ts"
import { hasOutputQuorum } from "../rewrite/output-quorum.ts"
import { type BucketAccess } from "./remaining-copies.ts"
import { type Loss } from "./restorable-runs.ts"

/** Updates `loss.hasLostInputs`. The inputs of a plan do not change, so they are read only once. */
export const examineOpenPlans = Effect.fnUntraced(function* (
  source: IndexSource,
  { hasLostInputs, isLost }: Loss
): Effect.fn.Return<void, CommandRefused> {
  const { state } = source
  const openIds = new Set(state.rewrites.open.map(({ planId }) => planId))
  for (const planId of hasLostInputs.keys()) if (!openIds.has(planId)) hasLostInputs.delete(planId)
  const added = state.rewrites.open.filter(({ planId }) => !hasLostInputs.has(planId))
  const inputs = added.flatMap(({ planId, plan }) =>
    plan.joined === undefined ? inputRangesOf(state, plan).map((range) => ({ ...range, planId })) : []
  )
  const found = new Set<Uuid>()
  yield* walkPages(source, inputs, {
    take: (runs, { planId }) => {
      if (runs.some(({ segment }) => isLost(segment))) found.add(planId)
    }
  }).pipe(Effect.mapError(unavailable))
  for (const { planId } of added) hasLostInputs.set(planId, found.has(planId))
})

/** A plan that `examineOpenPlans` has not seen yet counts as one with lost inputs. */
export const findSavingPlans = (
  { buckets, bucketSets }: Pick<BucketAccess, "buckets" | "bucketSets">,
  open: ReadonlyArray<OpenRewrite>,
  loss: Pick<Loss, "region" | "isResponding" | "hasLostInputs">
): ReadonlyArray<OpenRewrite> => {
  const saving: Array<OpenRewrite> = []
  const blocked: Array<RewritePlan> = []
  for (const rewrite of open) {
    const { planId, plan, sealedSeq } = rewrite
    const set = bucketSets.get(plan.bucketSet)
    const isWritten = sealedSeq > 0 || (set !== undefined && hasOutputQuorum(rewrite, set, buckets))
    const readsLost = loss.hasLostInputs.get(planId) ?? plan.joined === undefined
    // The plans of a partition are sealed in order, so a plan that still needs the lost segments blocks the later ones.
    if ((readsLost && !isWritten) || blocked.some((earlier) => sharePartition(earlier, plan))) blocked.push(plan)
    else if (readsLost && (loss.isResponding || plan.bucketSet !== localSetOf(loss.region))) saving.push(rewrite)
  }
  return saving
}

export const savingRefusal = (): CommandRefused =>
  unavailable("a rewrite has copied some of the lost records, and is about to finish: try again in a few minutes")
