/** Decides whether enough buckets have the outputs of a rewrite for its plan to be sealed [pure]. */
import { type OpenRewrite } from "#core/log/features/rewrites/rewrites.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { hasQuorum, type TopologyBucketSet } from "#regions/topology/topology.ts"

/** Returns whether the outputs are in a quorum of the plan's bucket set, and in all buckets of that set's `movesTo`. */
export const hasOutputQuorum = (rewrite: OpenRewrite, set: TopologyBucketSet, buckets: Iterable<Bucket>): boolean => {
  if (set.moves?.to.some((name) => !rewrite.buckets.includes(name)) === true) return false
  const having = [...buckets].filter(({ name }) => rewrite.buckets.includes(name))
  return hasQuorum(set, having)
}
