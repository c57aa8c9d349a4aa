/**
 * Decides which agents lead rewrites, and which agent executes a plan in each region [pure].
 *
 * Every choice is made by rendezvous hashing, so a change of the membership moves little work. Agents that disagree
 * about the membership duplicate work or delay it, but the log keeps the result correct.
 */
import { piecesOf, type RewritePlan } from "#core/log/features/rewrites/format.ts"
import { agentsForRole, agentsNearDatabase, preferring } from "#core/model/agent-profile.ts"
import { ownerAmong, seedOf } from "#core/model/rendezvous.ts"
import { isForeignSet, regionOfLocalSet } from "#core/model/topic-placement.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { membersOf } from "../quorum/expected-buckets.ts"
import { rewriteLimits } from "./limits.ts"
import { type RewriteContext } from "./rewrite-context.ts"
import { type RewritePiece } from "#core/log/state/generations.ts"
import { Tally } from "#core/model/collections/tally.ts"

type Cluster = Pick<RewriteContext, "directory" | "namePrefixes">
type LoggedCluster = Cluster & Pick<RewriteContext, "log">

/**
 * Returns the live agents that may rewrite. The candidates are the agents of `region`, or all agents if that region has
 * none. The result is the candidates that match `rewrite.agents`, or else those that perform the background role. It is
 * never empty, because otherwise bytes would cross regions, or nothing would be compacted.
 */
export const rewritersOf = ({ directory, namePrefixes }: Cluster, region?: string): ReadonlyArray<AgentRecord> => {
  const members = directory.members()
  const candidates = preferring(members, (agent) => agent.region === region)
  const named = candidates.filter(({ name }) => namePrefixes.some((prefix) => name.startsWith(prefix)))
  return named.length > 0 ? named : agentsForRole("background", candidates)
}

/** Returns the agents that share the planning and the steps of rewrites. */
export const leadersOf = (context: LoggedCluster): ReadonlyArray<AgentRecord> => {
  const { holder } = context.log.state
  return agentsNearDatabase(rewritersOf(context, holder?.region), holder)
}

/**
 * Returns the agents that may write the outputs of a bucket set in this region. Records that are pinned to a region
 * must not leave it, so a local set has no workers while its region has no agents.
 */
export const workersOf = (cluster: Cluster, bucketSet: string, region: string): ReadonlyArray<AgentRecord> =>
  rewritersOf(cluster, region).filter((agent) => !isForeignSet(bucketSet, agent.region))

/**
 * Returns the agents that plan for the topics of a bucket set. A local set is planned in its own region, because the
 * planner of a compaction reads keys. A region that is down then makes no plans either.
 */
export const plannersOf = (context: LoggedCluster, bucketSet: string): ReadonlyArray<AgentRecord> => {
  const region = regionOfLocalSet(bucketSet)
  return region === undefined
    ? leadersOf(context)
    : agentsNearDatabase(workersOf(context, bucketSet, region), context.log.state.holder)
}

/** Returns the agent among a region's rewriters that executes the plan. */
export const workerAmong = (rewriters: ReadonlyArray<AgentRecord>, planId: Uuid, plan: RewritePlan): AgentRecord =>
  plan.kind === "compact"
    ? compactorAmong(rewriters, plan.outputs[0]!.pieces[0]!)
    : ownerAmong(rewriters, seedOf(planId))!

/** All plans for a compacted partition go to the same agent, because that agent holds the partition's key map. */
export const compactorAmong = (
  rewriters: ReadonlyArray<AgentRecord>,
  { topicId, partition }: Pick<RewritePiece, "topicId" | "partition">
): AgentRecord => ownerAmong(rewriters, seedOf(topicId, partition))!

export const workersByRegion = (cluster: Cluster, bucketSet: string): ReadonlyArray<ReadonlyArray<AgentRecord>> =>
  [...new Set(cluster.directory.members().map(({ region }) => region))]
    .map((region) => workersOf(cluster, bucketSet, region))
    .filter(({ length }) => length > 0)

/**
 * Chooses the id of a plan that merges or moves. The id determines the plan's worker in every region, and a random id
 * would leave some workers idle while others have a queue. This function draws several ids, and returns the one whose
 * workers have the least to do.
 */
export const balancedPlanId = (context: RewriteContext, plan: RewritePlan, newId: () => Uuid): Uuid => {
  const regions = workersByRegion(context, plan.bucketSet).filter((rewriters) => rewriters.length > 1)
  if (plan.kind === "compact" || plan.joined !== undefined || regions.length === 0) return newId()
  const queued = queuedBytesOf(context)
  // The sequencer gets a plan only when every other agent has one, because producers wait for its thread.
  const sequencer = context.log.state.holder?.session
  const loadOf = ({ session }: AgentRecord): number =>
    queued.of(session) + (session === sequencer ? inputBytesOf(plan) : 0)
  const candidates = Array.from({ length: rewriteLimits.rewritePlanIdsDrawn }, () => {
    const planId = newId()
    // Squares penalize one long queue more than several short ones. A plan is as slow as its slowest region.
    const cost = regions.reduce((sum, rewriters) => sum + loadOf(workerAmong(rewriters, planId, plan)) ** 2, 0)
    return { planId, cost }
  })
  return candidates.reduce((best, candidate) => (candidate.cost < best.cost ? candidate : best)).planId
}

/** Returns the input bytes that each worker has yet to process, by session. */
const queuedBytesOf = (context: RewriteContext): Tally<string> => {
  const queued = new Tally<string>()
  const rewritersAt = new Map([...context.buckets].map(([name, { region }]) => [name, rewritersOf(context, region)]))
  for (const { planId, plan, buckets, sealedSeq } of context.log.state.rewrites.open) {
    const set = context.bucketSets.get(plan.bucketSet)
    if (set === undefined || sealedSeq > 0 || plan.joined !== undefined) continue
    const pending = membersOf(set).filter((name) => !buckets.includes(name) && rewritersAt.has(name))
    const workers = new Set(pending.map((name) => workerAmong(rewritersAt.get(name)!, planId, plan).session))
    const bytes = inputBytesOf(plan)
    for (const session of workers) queued.add(session, bytes)
  }
  return queued
}

const inputBytesOf = (plan: RewritePlan): number => piecesOf(plan).reduce((sum, { inputBytes }) => sum + inputBytes, 0)
