/**
 * Decides which agents look after the copies of a bucket [pure].
 *
 * Any agent could do the work: copies are written with put-if-absent and progress only grows, so duplicate work is
 * harmless. To save cost, the work goes to the agents that are nearest to the bucket. Rendezvous hashing of a task's name
 * then selects one of them, except for the rows of `missing_copies`, which they divide by segment id (`shareOf`).
 */
import { agentsForRole } from "#core/model/agent-profile.ts"
import { isForeignSet } from "#core/model/topic-placement.ts"
import { type Uuid, UUID_ZERO } from "#core/model/uuid.ts"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { allBucketsOf } from "#replication/quorum/expected-buckets.ts"
import { type CopyPlace } from "./copy-engine.ts"
import { type MovingSet } from "./tiering/tiering-plan.ts"

/**
 * Returns the background agents in the first group of regions that has any agents, or among `others` if no group has.
 * The role only selects among these candidates, so it never makes bytes cross regions.
 */
export const nearestAgents = (
  agents: ReadonlyArray<AgentRecord>,
  groups: ReadonlyArray<ReadonlyArray<string>>,
  others: ReadonlyArray<AgentRecord>
): ReadonlyArray<AgentRecord> => {
  const candidates = groups.map((regions) => agents.filter(({ region }) => regions.includes(region)))
  return agentsForRole("background", candidates.find(({ length }) => length > 0) ?? others)
}

type PlacedBucket = Pick<Bucket, "name" | "region">

const regionsOf = (buckets: ReadonlyArray<PlacedBucket>, names: ReadonlyArray<string>): ReadonlyArray<string> =>
  buckets.filter(({ name }) => names.includes(name)).map(({ region }) => region)

/**
 * Returns the agents that repair and scrub a bucket: those in its region, or else those in the regions of the other
 * buckets in its bucket sets, or else all agents.
 */
export const repairersOf = (
  target: Bucket,
  { buckets, bucketSets }: Pick<CopyPlace, "buckets" | "bucketSets">,
  agents: ReadonlyArray<AgentRecord>
): ReadonlyArray<AgentRecord> => {
  const sets = [...bucketSets.values()].map(allBucketsOf).filter((names) => names.includes(target.name))
  return nearestAgents(agents, [[target.region], regionsOf(buckets, sets.flat())], agents)
}

/**
 * Returns the agents that move a set's segments: those in the regions of its buckets, or else those in the regions of
 * its targets, or else all agents. A local set waits while its region has no agents.
 */
export const tieringAgentsOf = (
  set: MovingSet,
  buckets: ReadonlyArray<PlacedBucket>,
  agents: ReadonlyArray<AgentRecord>
): ReadonlyArray<AgentRecord> => {
  const allowed = agents.filter(({ region }) => !isForeignSet(set.name, region))
  return nearestAgents(agents, [regionsOf(buckets, set.buckets), regionsOf(buckets, set.moves.to)], allowed)
}

/** The segments that one agent repairs in a bucket. Their ids are between `firstId` and `lastId`, inclusive. */
interface RepairShare {
  readonly firstId: Uuid
  readonly lastId: Uuid
  readonly includes: (segmentId: Uuid) => boolean
}

/**
 * Returns the share of `self`, or undefined if it is not one of the repairers. The repairers must be in the same order
 * on all agents.
 *
 * Segment ids are random, so the agents divide them into ranges of equal size. Each agent then reads only its own part
 * of the table `missing_copies`, which has half a million rows after an outage of an hour at 1 GB/s.
 */
export const shareOf = (self: AgentRecord, repairers: ReadonlyArray<AgentRecord>): RepairShare | undefined => {
  const index = repairers.findIndex(({ session }) => session === self.session)
  if (index < 0) return undefined
  const startOf = (share: number): bigint => (IDS * BigInt(share)) / BigInt(repairers.length)
  const [firstId, lastId] = [idOf(startOf(index)), idOf(startOf(index + 1) - 1n)]
  return { firstId, lastId, includes: (segmentId) => segmentId >= firstId && segmentId <= lastId }
}

const IDS = 2n ** 128n

const idOf = (number: bigint): Uuid => number.toString(16).padStart(UUID_ZERO.length, "0")
