/**
 * Handles the cluster command `region`. evacuation.ts describes an evacuation, and abandon-command.ts an abandonment.
 *
 * The change is stored in the log (regions/drained-regions.ts, regions/bucket-members.ts), where every agent sees it.
 */
import { Effect, Option, Semaphore } from "effect"
import { type CommandRefused, implement, invalid, unavailable } from "#core/server/cluster-commands.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { risksByRegion } from "#core/log/features/risks/segment-risks.ts"
import { plural } from "#core/model/text/formatting.ts"
import { changeConfigs } from "#core/log/change-configs.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { isProduction } from "#core/model/agent-profile.ts"
import { PeerLinks } from "#core/peer/peer-links.ts"
import { ClusterView } from "#core/ports/cluster-view.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { errorCodes, refusal } from "#core/protocol/error-codes.ts"
import { pinnedTopicsOf, topicsText } from "#regions/pinned-topics.ts"
import { isBucketsOnly } from "#regions/topology/agent-regions.ts"
import { type ActiveBucketSets } from "#regions/active-bucket-sets.ts"
import {
  type BucketMembers,
  activeBucketSets,
  bucketMembersIn,
  bucketMembersOf,
  evacuatedMembers,
  restoredMembers,
  withBucketMembers
} from "#regions/bucket-members.ts"
import { changedRegions, drainedRegions, REGIONS_RESOURCE } from "#regions/drained-regions.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { type WriteWait, writeWaitOf } from "#regions/write-wait.ts"
import { type IncarnationOf } from "./incarnation.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"
import { WALK_REQUESTED } from "#replication/copies/scrub/background-scrub.ts"
import { type EvacuationProgress, readEvacuationProgress } from "./evacuation.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { abandonRegion } from "./abandon-command.ts"
import { type BucketAccess } from "./remaining-copies.ts"
import { localNeedOf } from "./local-needs.ts"
import { type RegionAction, RegionCommand, type RegionResponse } from "./region-requests.ts"

export interface RegionParts {
  readonly topology: Pick<Topology, "regions" | "buckets" | "bucketSets">
  readonly bucketSets: ActiveBucketSets
  readonly incarnationOf: IncarnationOf
}

const DRY_RUN_IN_PROGRESS = "this agent is running another dry run of `region abandon`: try again when it has finished"

/** Adds the agent's services to the parts. */
export const openCluster = Effect.fnUntraced(function* <Parts extends RegionParts>(parts: Parts) {
  return {
    ...parts,
    log: yield* CommitLog,
    store: yield* MetadataStore,
    quorum: yield* QuorumStatus,
    directory: yield* PeerDirectory,
    links: yield* PeerLinks
  }
})

export type AgentCluster = Effect.Success<ReturnType<typeof openCluster<RegionParts>>>

type Cluster = AgentCluster & { readonly cluster: ClusterView["Service"] }

export const regionHandlers = Effect.fnUntraced(function* (parts: RegionParts & BucketAccess) {
  const cluster = { ...(yield* openCluster(parts)), cluster: yield* ClusterView, entropy: yield* Entropy }
  // A dry run needs only Describe and reads every index page. It must not be able to delay the real command.
  const dryRuns = yield* Semaphore.make(1)
  return implement(RegionCommand, {
    drain: ({ region }) => changeRegion(cluster, { action: "drain", region }),
    evacuate: ({ region }) => changeRegion(cluster, { action: "evacuate", region }),
    restore: ({ region }) => changeRegion(cluster, { action: "restore", region }),
    watch: ({ region }) => readProgress(cluster, region),
    abandon: ({ region }) => abandonRegion(cluster, { region, isDryRun: false }),
    "abandon-preview": ({ region }) =>
      Effect.flatMap(
        dryRuns.withPermitsIfAvailable(1)(abandonRegion(cluster, { region, isDryRun: true })),
        Option.match({ onSome: Effect.succeed, onNone: () => Effect.fail(unavailable(DRY_RUN_IN_PROGRESS)) })
      )
  })
})

const changeRegion = Effect.fnUntraced(function* (
  cluster: Cluster,
  { action, region }: Request
): Effect.fn.Return<RegionResponse, CommandRefused> {
  const { log, topology, store } = cluster
  // Only a production agent knows whether other regions can serve the production clients.
  if (!isProduction(cluster.directory.self)) {
    return yield* invalid(`an agent group cannot ${action} a region: send the command to a production agent`)
  }
  const kind = isBucketsOnly(topology.regions, region) ? ({ isBucketsOnly: true } as const) : {}
  if (action === "drain" && "isBucketsOnly" in kind) {
    return yield* invalid(`${region} has buckets only, and no clients to redirect: evacuate it instead`)
  }
  // Another agent may have made a change a moment ago.
  yield* Effect.mapError(log.barrier, unavailable)
  const whyNeeded = (): string | undefined => (action === "evacuate" ? onlyCopiesText(log.state, region) : undefined)
  const needed = whyNeeded()
  if (needed !== undefined) return yield* invalid(needed)
  const before = bucketMembersOf(log.state)
  const nowMs = Math.max(1, log.nowMs())
  // The scrub is requested before the quorum changes. If this agent fails between the two steps, the only cost is one
  // unnecessary scrub.
  if (needsFullScrub(before, cluster, { action, region })) {
    yield* Effect.mapError(store.noteProgress({ name: WALK_REQUESTED, value: nowMs }), unavailable)
  }
  const regions = topology.regions.map(({ name }) => name)
  const { errorCode, errorMessage } = yield* changeConfigs({ log }, REGIONS_RESOURCE, (current) => {
    const servedBy = cluster.cluster.regionsFor(region)
    const service = action === "restore" ? action : "drain"
    // If a topic was pinned to the region meanwhile, the sequencer refuses the change, and this check reports why.
    const drained = whyNeeded() ?? changedRegions(current, { action: service, region, regions, servedBy })
    if (typeof drained === "string") return refusal(errorCodes.INVALID_REQUEST, drained)
    const members = changedMembers(bucketMembersIn(current), cluster, { action, region, nowMs })
    if (typeof members === "string") return refusal(errorCodes.INVALID_REQUEST, members)
    return withBucketMembers(drained, members)
  })
  if (errorCode !== errorCodes.NONE) {
    const message = errorMessage ?? `error ${errorCode}`
    return yield* errorCode === errorCodes.INVALID_REQUEST ? invalid(message) : unavailable(message)
  }
  const drained = [...drainedRegions(log.state)]
  const live = pinnedTopicsOf(log.state, region)
  if (action === "drain" && live.length > 0) return { drained, pinnedTopics: topicsText(live) }
  if (action !== "evacuate") return { drained, ...kind }
  return { drained, ...kind, rest: yield* readRemainingWork(cluster, region), writes: waitsOf(cluster, region) }
})

/** Reads the log to its end first, because another agent may have made the change a moment ago. */
const readProgress = Effect.fnUntraced(function* (cluster: Cluster, region: string) {
  const { log } = cluster
  yield* Effect.mapError(log.barrier, unavailable)
  const drained = drainedRegions(log.state)
  const counts = [...bucketMembersOf(log.state).values()].some(
    (member) => member.region === region && member.state === "counts"
  )
  if (!drained.has(region) || counts) return { drained: [...drained] }
  yield* refuseWithLateRecords(log.state, region)
  return { drained: [...drained], rest: yield* readRemainingWork(cluster, region) }
})

const onlyCopiesText = (state: LogState, region: string): string | undefined => {
  const why = atRiskNeedOf(state, region) ?? localNeedOf(state, region)
  if (why === undefined) return undefined
  const ifLost = `If the region is lost for good, run \`meridian region abandon ${region}\` first`
  return `${region} cannot be evacuated, because ${why}. ${ifLost}`
}

/**
 * An agent may commit a segment of a formerly pinned topic after the evacuation has started. Its records cannot be read
 * until the region is restored, and the evacuation must not be reported as complete.
 */
const refuseWithLateRecords = (state: LogState, region: string): Effect.Effect<void, CommandRefused> => {
  const why = localNeedOf(state, region)
  if (why === undefined) return Effect.void
  const restore = `Do not shut it down, and run \`meridian region restore ${region}\` first`
  return Effect.fail(
    unavailable(`${region} received records after its evacuation started. ${restore}. It is needed because ${why}`)
  )
}

const atRiskNeedOf = (state: LogState, region: string): string | undefined => {
  const risk = risksByRegion(state, 0).find((each) => each.region === region)
  if (risk === undefined) return undefined
  return (
    `it has the only known copy of ${plural(risk.segments, "segment")} of async topics. Run \`meridian region drain ` +
    `${region}\` and try again in a few seconds`
  )
}

interface Request {
  readonly action: RegionAction
  readonly region: string
}

/**
 * Whether the region's buckets leave or rejoin the quorum. A full scrub is then needed, because the rejoining buckets
 * or the remaining buckets may lack segments.
 */
const needsFullScrub = (members: BucketMembers, { topology }: Cluster, { action, region }: Request): boolean => {
  if (action === "drain") return false
  const ofRegion = [...members.values()].filter((member) => member.region === region)
  if (members.size === 0) return action === "evacuate" && topology.buckets.some((bucket) => bucket.region === region)
  return ofRegion.some(({ state }) => (state === "counts") === (action === "evacuate"))
}

const changedMembers = (
  members: BucketMembers,
  { topology, quorum }: Cluster,
  { action, region, nowMs }: Request & { readonly nowMs: number }
): OrProblem<BucketMembers> => {
  if (action === "drain") {
    const isOut = [...members.values()].some((member) => member.region === region && member.state !== "counts")
    return isOut
      ? `${region} is evacuated, and its clients are already redirected: to only drain it, restore it first`
      : members
  }
  if (action === "restore") return restoredMembers(members, region, nowMs)
  const writing = new Set(quorum.buckets().flatMap(({ name, writes }) => (writes === "healthy" ? [name] : [])))
  return evacuatedMembers(members, { region, topology, nowMs, takesWrites: (bucket) => writing.has(bucket) })
}

const readRemainingWork = Effect.fnUntraced(function* (cluster: Cluster, region: string) {
  const rest: Array<EvacuationProgress & { readonly bucket: string }> = []
  for (const [bucket, member] of bucketMembersOf(cluster.log.state)) {
    if (member.region !== region || member.state !== "leaving") continue
    rest.push({ bucket, ...(yield* readEvacuationProgress(member, { ...cluster, nowMs: cluster.log.nowMs() })) })
  }
  return rest
}, Effect.mapError(unavailable))

/** Returns the acknowledgements that a write waits for, with and without the region's buckets. */
const waitsOf = ({ topology, quorum, log }: Cluster, region: string): NonNullable<RegionResponse["writes"]> => {
  const members = bucketMembersOf(log.state)
  const times = new Map(quorum.buckets().map(({ name, putMs }) => [name, putMs]))
  const waitWith = (some: BucketMembers): WriteWait =>
    writeWaitOf(activeBucketSets(topology, some).get(QUORUM_SET)!, topology.buckets, (bucket) => times.get(bucket))
  return { before: waitWith(restoredMembers(members, region, 0)), after: waitWith(members) }
}
