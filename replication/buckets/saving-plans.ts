/**
 * Finds the rewrite plans that have copied lost records in time, and only wait to be sealed and swapped [pure].
 * `meridian region abandon` drops open plans, so it must let these finish first.
 */
import { type CommandRefused, unavailable } from "#core/agent/cluster-commands.ts"
import { sharePartition } from "#core/log/features/rewrites/format.ts"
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
  const stuck = new Set<OpenRewrite>()
  for (const rewrite of open) {
    const { plan } = rewrite
    const set = bucketSets.get(plan.bucketSet)
    const isWritten = plan.joined !== undefined || (set !== undefined && hasOutputQuorum(rewrite, set, buckets))
    // The plans of a partition are sealed in order, so a plan that needs the lost segments blocks the later ones.
    if (!isWritten || stuck.values().some((earlier) => sharePartition(earlier.plan, plan))) stuck.add(rewrite)
  }
  return open.filter((rewrite) => {
    const { plan } = rewrite
    const hasCopies = plan.joined === undefined && (isResponding || plan.bucketSet !== localSetOf(loss.region))
    return hasCopies && !stuck.has(rewrite) && coversLostOffsets(plan, { topics })
  })
}

export const savingRefusal = (): CommandRefused =>
  unavailable("a rewrite has copied some of the lost records, and is about to finish: try again in a few minutes")
