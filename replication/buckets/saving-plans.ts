/**
 * Finds the rewrite plans that copied lost records before the loss, and only wait to be sealed and swapped [pure].
 * `meridian region abandon` drops open plans, so it must let these finish first.
 */
import { type CommandRefused, unavailable } from "#core/agent/cluster-commands.ts"
import { type RewritePlan, sharePartition } from "#core/log/features/rewrites/format.ts"
import { type OpenRewrite } from "#core/log/features/rewrites/rewrites.ts"
import { coversLostOffsets, type LostOffsets } from "#core/log/features/risks/segment-risks.ts"
import { localSetOf } from "#core/model/topic-placement.ts"
import { hasOutputQuorum } from "../rewrite/output-quorum.ts"
import { type BucketAccess } from "./remaining-copies.ts"
import { type Loss } from "./restorable-runs.ts"

export const findSavingPlans = (
  { buckets, bucketSets }: Pick<BucketAccess, "buckets" | "bucketSets">,
  open: ReadonlyArray<OpenRewrite>,
  loss: Pick<Loss, "region" | "buckets">,
  topics: ReadonlyArray<LostOffsets>
): ReadonlyArray<OpenRewrite> => {
  const isResponding = loss.buckets.some(({ region }) => region === loss.region)
  const saving: Array<OpenRewrite> = []
  const blocked: Array<RewritePlan> = []
  for (const rewrite of open) {
    const { plan, sealedSeq } = rewrite
    const set = bucketSets.get(plan.bucketSet)
    const isWritten = sealedSeq > 0 || (set !== undefined && hasOutputQuorum(rewrite, set, buckets))
    const readsLost = plan.joined === undefined && coversLostOffsets(plan, { topics })
    // The plans of a partition are sealed in order, so a plan that still needs the lost segments blocks the later ones.
    if ((readsLost && !isWritten) || blocked.some((earlier) => sharePartition(earlier, plan))) blocked.push(plan)
    else if (readsLost && (isResponding || plan.bucketSet !== localSetOf(loss.region))) saving.push(rewrite)
  }
  return saving
}

export const savingRefusal = (): CommandRefused =>
  unavailable("a rewrite has copied some of the lost records, and is about to finish: try again in a few minutes")
