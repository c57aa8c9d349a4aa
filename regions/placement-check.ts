/** Determines which placements a topology can provide (core/model/topic-placement.ts) [pure]. */
import { type PlacementCheck, QUORUM_SET } from "#core/model/topic-placement.ts"
import { localPlacementProblem } from "./local-sets.ts"
import { type BucketSets, type Topology } from "./topology/topology.ts"

const NO_ASYNC =
  "async needs a bucket set `quorum` whose failure domains are at least two regions: " +
  "add the buckets of another region to that set, or use quorum"

/** `bucketSets` has the current members of each set, and the local sets. */
export const placementCheckOf =
  (topology: Pick<Topology, "regions" | "buckets">, bucketSets: Pick<BucketSets, "get">): PlacementCheck =>
  (placement) => {
    if (placement.kind === "local") return localPlacementProblem(topology, bucketSets, placement.region)
    const { failureDomain, writes } = bucketSets.get(QUORUM_SET)!
    return placement.kind === "async" && (failureDomain !== "region" || writes < 2) ? NO_ASYNC : undefined
  }
