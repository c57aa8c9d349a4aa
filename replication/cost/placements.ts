/** Divides a load by placement (core/model/topic-placement.ts), and finds the buckets of each placement [pure]. */
import { type OrProblem } from "#core/model/problem.ts"
import {
  ASYNC_PLACEMENT,
  bucketSetOf,
  parsePlacement,
  QUORUM_PLACEMENT,
  QUORUM_SET,
  type TopicPlacement
} from "#core/model/topic-placement.ts"
import { ActiveBucketSets } from "#regions/active-bucket-sets.ts"
import { placementCheckOf } from "#regions/placement-check.ts"
import { agentRegions } from "#regions/topology/agent-regions.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { type Load } from "./cost-model.ts"
import { type AgentWrites, NO_REQUESTS } from "./planned-load.ts"

/** The segments that the agents of one region write for one placement, per second. */
export interface PlacedWrites extends AgentWrites {
  readonly placement: TopicPlacement
  readonly region: string
}

const problemOf = (topology: Topology, placement: TopicPlacement): string | undefined =>
  placementCheckOf(topology, new ActiveBucketSets(topology))(placement)

/** Returns the placement that `--placement` selects, or an error message. */
export const chosenPlacement = (topology: Topology, text = "quorum"): OrProblem<TopicPlacement> => {
  const placement = parsePlacement(text)
  if (placement === undefined) return `--placement ${text}: give quorum, async or local:REGION`
  const problem = problemOf(topology, placement)
  return problem === undefined ? placement : `--placement ${text}: ${problem}`
}

export const possiblePlacements = (topology: Topology): ReadonlyArray<TopicPlacement> =>
  [
    QUORUM_PLACEMENT,
    ASYNC_PLACEMENT,
    ...agentRegions(topology.regions).map((region) => ({ kind: "local", region }) as const)
  ].filter((placement) => problemOf(topology, placement) === undefined)

/**
 * Returns the part of the topology that stores topics with this placement, as a cluster of its own whose set `quorum` is
 * the placement's set. Returns undefined if the topology has no such set.
 */
export const topologyOfPlacement = (topology: Topology, placement: TopicPlacement): Topology | undefined => {
  if (placement.kind !== "local") return topology
  const set = new ActiveBucketSets(topology).get(bucketSetOf(placement))
  if (set === undefined) return undefined
  return {
    ...topology,
    regions: topology.regions.filter(({ name }) => name === placement.region),
    buckets: topology.buckets.filter(({ region }) => region === placement.region),
    bucketSets: new Map([[QUORUM_SET, set]])
  }
}

/** Returns the load of writing these segments to each bucket of the topology's set `quorum`. */
export const loadOfWrites = ({ bucketSets }: Topology, writes: ReadonlyArray<PlacedWrites>): Load => {
  const bytes = writes.reduce((sum, each) => sum + each.bytes, 0)
  const buckets = writes.flatMap(({ region: agentRegion, segments: puts, bytes: putBytes }) =>
    bucketSets.get(QUORUM_SET)!.buckets.map((bucket) => ({ ...NO_REQUESTS, bucket, agentRegion, puts, putBytes }))
  )
  return { buckets, producedBytes: bytes, segmentBytes: bytes, betweenZones: [] }
}
