/**
 * Updates the quorum members in the log (regions/bucket-members.ts) as topology files change and evacuations finish.
 * One agent runs this task. If two agents both run it, they only repeat each other's work.
 *
 * - A new bucket joins the quorum when every live agent has the topology that declares the bucket, and the bucket
 *   accepts writes.
 * - A `leaving` bucket is marked as `left` when the other buckets have all its segments (evacuation.ts).
 *
 * Each change is a compare-and-set in the log, and is computed again if a concurrent change came first.
 */
import { Effect, Layer } from "effect"
import { changeConfigs } from "#core/log/change-configs.ts"
import { logLimits } from "#core/log/limits.ts"
import { agentsForRole } from "#core/model/agent-profile.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import {
  type BucketMembers,
  activeBucketSets,
  agreedMembers,
  bucketMembersIn,
  bucketMembersOf,
  hasLeaving,
  withBucketMembers,
  withTimeNoted
} from "#regions/bucket-members.ts"
import { REGIONS_RESOURCE } from "#regions/drained-regions.ts"
import { splitRows } from "#regions/pinned-lease.ts"
import { topologyDigest } from "#regions/topology/digest.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { readEvacuationProgress, isEvacuated } from "./evacuation.ts"
import { fetchOtherTopologies } from "#regions/topology/other-topologies.ts"
import { bucketLimits } from "./limits.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type AgentCluster, openCluster, type RegionParts } from "./region-command.ts"

export interface BucketUpkeepParts extends RegionParts {
  readonly topology: Pick<Topology, "cluster" | "regions" | "buckets" | "bucketSets">
}

export const layer = (parts: BucketUpkeepParts) => Layer.effectDiscard(start(parts))

const start = Effect.fnUntraced(function* (parts: BucketUpkeepParts) {
  const upkeep = {
    ...(yield* openCluster(parts)),
    digest: topologyDigest(parts.topology),
    startedAtMs: yield* monotonicMs
  }
  const { self, members } = upkeep.directory
  yield* startBackgroundTask({
    work: Effect.suspend(() => Effect.all([advanceLogTime(upkeep), releaseEvacuated(upkeep), admitAgreed(upkeep)])),
    owner: { taskName: "buckets", agents: { self, members: () => agentsForRole("background", members()) } },
    pauseMs: bucketLimits.bucketUpkeepMs,
    failureEvent: "bucket.quorum_check_failed",
    pausesFirst: true
  })
})

type Upkeep = AgentCluster & { readonly digest: string; readonly startedAtMs: number }

/**
 * A segment that was written before a bucket started to leave can still be committed for a while, measured in the log's
 * time. The log's time does not advance while the log is idle, so without the log entry that this function writes, the
 * evacuation would never finish.
 */
const advanceLogTime = ({ log }: Upkeep): Effect.Effect<void> =>
  hasLeaving(bucketMembersOf(log.state)) && log.nowMs() - log.state.timeMs >= logLimits.timeNotedMs
    ? Effect.asVoid(
        changeConfigs({ log }, REGIONS_RESOURCE, (current) =>
          hasLeaving(bucketMembersIn(current)) ? withTimeNoted(current, log.nowMs()) : current
        )
      )
    : Effect.void

const releaseEvacuated = Effect.fnUntraced(function* (upkeep: Upkeep) {
  const place = { ...upkeep, nowMs: upkeep.log.nowMs() }
  for (const [bucket, member] of bucketMembersOf(upkeep.log.state)) {
    if (member.state !== "leaving" || !isEvacuated(yield* readEvacuationProgress(member, place))) continue
    const isDone = yield* change(upkeep, (members) => {
      const present = members.get(bucket)
      // In the meantime the bucket may have rejoined, or started to leave again.
      if (present?.state !== "leaving" || present.sinceMs !== member.sinceMs) return members
      return new Map(members).set(bucket, { ...present, state: "left" })
    })
    if (isDone) yield* logEvent("bucket.evacuated", { bucket })
  }
})

const admitAgreed = Effect.fnUntraced(function* (upkeep: Upkeep) {
  const { log, topology, startedAtMs } = upkeep
  const configs = log.state.configsOf(REGIONS_RESOURCE)
  const before = bucketMembersIn(configs)
  const agreed = agreedMembers(before, topology, log.nowMs())
  if (agreed === before) return
  // A new cluster does not need the list of members yet, and its agents are still starting one by one.
  if (before.size === 0 && (yield* monotonicMs) - startedAtMs < bucketLimits.bucketsNotedAfterMs) return
  const added = [...agreed.keys()].filter((name) => !before.has(name))
  if (before.size > 0 && !added.every((name) => acceptsWrites(upkeep, name))) return
  if (!(yield* allAgentsHaveTopology(upkeep))) return
  // A concurrent change may come from an agent with a newer topology, so the next pass must repeat the checks.
  const isDone = yield* change(upkeep, (members) =>
    log.state.configsOf(REGIONS_RESOURCE) === configs ? agreedMembers(members, topology, log.nowMs()) : members
  )
  if (!isDone || before.size === 0) return
  for (const bucket of added) {
    const sets = [...activeBucketSets(topology, agreed).values()].filter(({ buckets }) => buckets.includes(bucket))
    const waits = sets.map(({ name, writes, buckets }) => `${name} writes ${writes} of ${buckets.length}`)
    yield* logEvent("bucket.added_to_quorum", { bucket, sets: waits })
  }
})

const acceptsWrites = ({ quorum, incarnationOf }: Upkeep, bucket: string): boolean =>
  incarnationOf(bucket) !== undefined &&
  quorum.buckets().some(({ name, writes }) => name === bucket && writes === "healthy")

/**
 * Whether every live agent has this agent's topology. The result is false if an agent does not respond.
 * Agents that serve only pinned topics count too, because a new bucket can change their local set.
 *
 * The cached list of agents can lack those that have just restarted with a new topology, so the database must confirm
 * it. This agent must be a member too. Otherwise the others may have agreed on a new topology without it.
 */
const allAgentsHaveTopology = Effect.fnUntraced(function* ({ directory, links, digest, store }: Upkeep) {
  const queried = new Set(directory.allAgents().map(({ session }) => session))
  const others = yield* fetchOtherTopologies(directory, links)
  if (others.some((other) => other.digest !== digest)) return false
  const live = yield* store.agents
  const isMember = splitRows(live).members.some(({ session }) => session === directory.self.session)
  return isMember && live.every(({ session }) => queried.has(session))
})

/** Changes the members in the log, and returns whether anything changed. */
const change = Effect.fnUntraced(function* (
  { log }: Upkeep,
  changed: (members: BucketMembers) => BucketMembers
): Effect.fn.Return<boolean> {
  let isChanged = false
  const { errorCode } = yield* changeConfigs({ log }, REGIONS_RESOURCE, (current) => {
    const before = bucketMembersIn(current)
    const after = changed(before)
    isChanged = after !== before
    return isChanged ? withBucketMembers(current, after) : current
  })
  return isChanged && errorCode === errorCodes.NONE
})
