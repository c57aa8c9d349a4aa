/**
 * Handles `meridian region abandon`, which gives up the records that were lost with a region (docs/decisions/0040).
 *
 * 1. The buckets are queried for the region's segments at risk and local segments that still exist
 *    (remaining-copies.ts).
 * 2. The offsets of the other segments are listed from the index (lost-offsets.ts).
 * 3. One log entry records the segments and the list. From that entry on, readers serve those runs as gaps.
 *
 * Only the last step changes anything, so the command may be interrupted at any moment. A repeated command reports what
 * was given up before, and adds only what has been lost since.
 */
import { Effect } from "effect"
import { type CommandRefused, invalid, unavailable } from "#core/agent/cluster-commands.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { commandBytesMax, entryBytesMaxOf } from "#core/log/format/command-check.ts"
import { type Abandonment, type AbandonRegion } from "#core/log/format/risk.ts"
import { type LogState, type SegmentRef } from "#core/log/state/log-state.ts"
import { segmentsOfRewrites } from "#core/log/state/rewrites.ts"
import { coversLostOffsets } from "#core/log/state/segment-risks.ts"
import { isProduction } from "#core/model/agent-profile.ts"
import { localSetOf } from "#core/model/topic-placement.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { type PeerDirectory } from "#core/ports/peer-directory.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { pinnedTopicsOf } from "#regions/pinned-topics.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { bucketLimits } from "./limits.ts"
import { listLostOffsets } from "./lost-offsets.ts"
import { type BucketAccess, findWithoutCopy, inspectRegion, type RegionContents } from "./remaining-copies.ts"

export interface AbandonParts extends BucketAccess {
  readonly topology: Pick<Topology, "regions">
  readonly log: Pick<CommitLog["Service"], "state" | "submit" | "barrier" | "nowMs" | "databaseMs">
  readonly store: Pick<MetadataStore["Service"], "readIndexPages">
  readonly directory: Pick<PeerDirectory["Service"], "self" | "allMembers" | "allPinnedOnly">
}

export interface ReportedLoss {
  /** The time at which the offsets were given up, or null in a dry run that would give them up. */
  readonly abandonedAtMs: number | null
  /** False if there were too many ranges to record. Each partition then has one range, which may span intact records. */
  readonly isExact: boolean
  readonly topics: ReadonlyArray<{
    readonly name: string
    readonly topicId: string
    readonly ranges: ReadonlyArray<{
      readonly partition: number
      readonly firstOffset: number
      readonly lastOffset: number
      /** The number of lost offsets. The other offsets of an exact range are transaction markers. */
      readonly offsetCount: number
    }>
  }>
}

export interface AbandonResponse {
  readonly region: string
  /** Everything that was ever given up with the region, oldest first. */
  readonly losses: ReadonlyArray<ReportedLoss>
  /** The number of the region's segments at risk that a bucket still has. Repair brings them to their quorum. */
  readonly keptSegments: number
  readonly pinnedTopics: ReadonlyArray<string>
}

/** The result of steps 1 and 2. `command` is undefined if nothing new is lost. */
interface Finding {
  readonly command: AbandonRegion | undefined
  readonly keptSegments: number
}

export const abandonRegion = Effect.fnUntraced(function* (
  parts: AbandonParts,
  { region, isDryRun }: { readonly region: string; readonly isDryRun: boolean }
): Effect.fn.Return<AbandonResponse, CommandRefused> {
  const { log } = parts
  // The search reads the whole index, and an agent group does no work for the cluster.
  if (!isProduction(parts.directory.self)) {
    return yield* invalid("an agent group cannot abandon a region: send the command to a production agent")
  }
  for (let attempt = 1; attempt <= bucketLimits.abandonAttemptsMax; attempt++) {
    if (attempt > 1) yield* Effect.sleep(bucketLimits.abandonRetryMs)
    yield* Effect.mapError(log.barrier, unavailable)
    const finding = yield* findLoss(parts, region)
    if (finding === "changed") continue
    const { command } = finding
    if (command === undefined || isDryRun) return responseOf(log.state, region, finding)
    const { result } = yield* Effect.mapError(log.submit(command), unavailable)
    if (result === "changed") continue
    if (result === "full") return yield* invalid(TOO_MANY)
    const { segmentIds, topics } = command.abandonment
    yield* logEvent("region.abandoned", { region, asyncSegments: segmentIds.length, topics: topics.length })
    yield* Effect.mapError(log.barrier, unavailable)
    return responseOf(log.state, region, { ...finding, command: undefined })
  }
  return yield* unavailable(`the data of ${region} kept changing, so nothing was given up: try again`)
})

const TOO_MANY = "the log has no room for the list of lost offsets: delete and purge some of the affected topics first"

const findLoss = Effect.fnUntraced(function* (
  parts: AbandonParts,
  region: string
): Effect.fn.Return<Finding | "changed", CommandRefused> {
  const { state } = parts.log
  const wasAbandoned = state.abandoned.all.some((each) => each.region === region)
  const regions = parts.topology.regions.map(({ name }) => name)
  if (!regions.includes(region)) {
    if (wasAbandoned) return { command: undefined, keptSegments: 0 }
    return yield* invalid(`there is no region ${region}: the topology has ${regions.join(", ")}`)
  }
  const contents = yield* Effect.mapError(inspectRegion(parts, region), invalid)
  const atRisk = [...state.atRisk.values()].filter((segment) => segment.region === region)
  const lost = yield* Effect.mapError(findWithoutCopy(parts, atRisk, { region, ...contents }), invalid)
  const segmentIds = lost.map(({ segmentId }) => segmentId)
  const command = yield* draftCommand(parts, { region, segmentIds }, contents)
  if (command === "changed") return command
  if (command !== undefined) yield* refuseWithLiveAgents(parts, region, contents)
  else if (contents.responding.length > 0 && !wasAbandoned) {
    return yield* invalid(`the buckets of ${region} respond and have its data, so there is nothing to give up`)
  }
  return { command, keptSegments: atRisk.length - lost.length }
})

/** A region whose agents run may have lost only its connection to this agent. */
const refuseWithLiveAgents = ({ directory }: AbandonParts, region: string, { responding }: RegionContents) => {
  const agents = [...directory.allMembers(), ...directory.allPinnedOnly()].filter((agent) => agent.region === region)
  if (responding.length > 0 || agents.length === 0) return Effect.void
  const names = agents.map(({ name }) => name).join(", ")
  return invalid(`agents still run in ${region} (${names}): if its buckets are lost for good, stop these agents first`)
}

/** Adds the lost local segments and the list of offsets. Returns undefined if nothing new is lost. */
const draftCommand = Effect.fnUntraced(function* (
  parts: AbandonParts,
  { region, segmentIds }: Pick<Abandonment, "region" | "segmentIds">,
  contents: RegionContents
): Effect.fn.Return<AbandonRegion | "changed" | undefined, CommandRefused> {
  const { log, store } = parts
  const { state } = log
  const { abandoned } = state
  const localSet = localSetOf(region)
  if (segmentIds.length === 0 && !state.usedLocalSets.has(localSet)) return undefined
  const ids = new Set(segmentIds)
  const isLost = (segment: SegmentRef): boolean =>
    ids.has(segment.segmentId) ||
    (segment.bucketSet === localSet && segment.createdAtMs < contents.oldestLocalMs && !abandoned.has(segment))
  const settledSeq = state.rewrites.open.reduce(
    (seq, { sealedSeq }) => Math.min(seq, (sealedSeq || Infinity) - 1),
    state.seq
  )
  const outgoing = state.rewrites.open.filter(({ plan }) => plan.bucketSet !== localSet)
  const list = Effect.mapError(listLostOffsets({ store, state }, isLost), unavailable)
  yield* list
  // The region may have come back during the search, or an empty bucket may have received its first segments.
  const after = yield* Effect.mapError(inspectRegion(parts, region), invalid)
  // Unresponsive buckets make that check slow, and the sequencer refuses a list that is older than the last index flush.
  const { seenSeq, topics, isJoined, newestLocalMs } = yield* list
  // A rewrite may have moved runs into a lost segment after the search had passed them.
  if (segmentsOfRewrites(state.rewrites).some((segment) => segment.seq > settledSeq && isLost(segment)))
    return "changed"
  // A move that read its inputs before the loss may have saved runs after the search had listed them.
  const unsealed = new Set(state.rewrites.open.flatMap(({ planId, sealedSeq }) => (sealedSeq === 0 ? [planId] : [])))
  if (outgoing.some(({ planId, plan }) => !unsealed.has(planId) && coversLostOffsets(plan, { topics })))
    return "changed"
  if (segmentIds.length === 0 && newestLocalMs < 0) return undefined
  if (after.responding.length > contents.responding.length || after.oldestLocalMs <= newestLocalMs) return "changed"
  const throughMs = Math.min(Math.max(log.nowMs(), newestLocalMs), after.oldestLocalMs - 1)
  const localThroughMs = newestLocalMs < 0 ? -1 : throughMs
  const abandonment = { region, abandonedAtMs: log.databaseMs(), segmentIds, localThroughMs, topics, isJoined }
  return yield* fitIntoEntry({ kind: "abandon-region", seenSeq, seenCount: abandoned.all.length, abandonment })
})

/** With very many topics, only their ids are recorded. */
const fitIntoEntry = (command: AbandonRegion): Effect.Effect<AbandonRegion, CommandRefused> => {
  const topics = command.abandonment.topics.map((topic) => ({ ...topic, name: "" }))
  const fitting = [command, { ...command, abandonment: { ...command.abandonment, topics } }].find(
    (each) => entryBytesMaxOf(commandBytesMax(each)) <= portLimits.entryBytesMax
  )
  return fitting === undefined ? invalid(TOO_MANY) : Effect.succeed(fitting)
}

const responseOf = (state: LogState, region: string, { command, keptSegments }: Finding): AbandonResponse => {
  const recorded = state.abandoned.all.filter((each) => each.region === region).map((each) => lossOf(state, each))
  const pending = command === undefined ? [] : [{ ...lossOf(state, command.abandonment), abandonedAtMs: null }]
  return { region, losses: [...recorded, ...pending], keptSegments, pinnedTopics: pinnedTopicsOf(state, region).live }
}

const lossOf = (state: LogState, { abandonedAtMs, isJoined, topics }: Abandonment): ReportedLoss => ({
  abandonedAtMs,
  isExact: !isJoined,
  topics: topics
    .map(({ topicId, name, ranges }) => ({
      name: state.storedTopicById(topicId)?.name ?? (name || topicId),
      topicId,
      ranges: ranges.map(({ partition, baseOffset, nextOffset, offsetCount }) => {
        return { partition, firstOffset: baseOffset, lastOffset: nextOffset - 1, offsetCount }
      })
    }))
    .sort((left, right) => (left.name < right.name ? -1 : 1))
})
