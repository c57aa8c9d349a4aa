/**
 * Handles `meridian region abandon`, which gives up the records that were lost with a region (docs/internals/decisions/0039).
 *
 * 1. The buckets are queried for the region's segments at risk and local segments that still exist
 *    (remaining-copies.ts).
 * 2. The runs of the other segments are looked up among the old copies that moves have left (restorable-runs.ts). If
 *    there are any, their records are restored (restore-runs.ts), and the command starts again.
 * 3. The remaining offsets are listed from the index (lost-offsets.ts).
 * 4. One log entry records the segments and the list. From that entry on, readers serve those runs as gaps.
 *
 * The command may be interrupted at any moment. A repeated command continues the restore, reports what was given up
 * before, and adds only what has been lost since.
 */
import { Effect } from "effect"
import { type CommandRefused, invalid, unavailable } from "#core/server/cluster-commands.ts"
import { generationAt } from "#core/log/state/generations.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { type OpenRewrite, segmentsOfRewrites } from "#core/log/features/rewrites/rewrites.ts"
import { type Abandonment, coversLostOffsets, NO_REGION } from "#core/log/features/risks/segment-risks.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { isProduction } from "#core/model/agent-profile.ts"
import { localSetOf } from "#core/model/topic-placement.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type PeerDirectory } from "#core/ports/peer-directory.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { pinnedTopicsOf, topicsText } from "#regions/pinned-topics.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { promotedTopicsOf } from "../mirror/carry-over/late-ranges.ts"
import { mirrorsOf, topicsOfMirror } from "../mirror/mirrors-in-log.ts"
import { topicsStoredIn } from "../rewrite/move/move-progress.ts"
import { withoutEvacuated } from "../quorum/expected-buckets.ts"
import { bucketLimits } from "./limits.ts"
import { findLiveSegments, listLostOffsets } from "./lost-offsets.ts"
import {
  checkEvacuatedBuckets,
  findWithoutCopy,
  inspectRegion,
  readReportedIds,
  type RegionContents
} from "./remaining-copies.ts"
import { type AbandonResponse, type ReportedLoss } from "./region-requests.ts"
import { findRestorable, type Loss, makeLoss, type Restorable } from "./restorable-runs.ts"
import { type RestoredOffsets, type RestoreParts, restoreRuns } from "./restore-runs.ts"
import { examineOpenPlans, findSavingPlans, savingRefusal } from "./saving-plans.ts"
import { commandBytesMax, entryBytesMaxOf } from "#core/log/format/command.ts"
import { type AbandonRegion } from "#core/log/features/risks/feature.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"

export interface AbandonParts extends RestoreParts {
  readonly topology: Pick<Topology, "regions">
  readonly directory: Pick<PeerDirectory["Service"], "self" | "allAgents">
}

/** The result of steps 1 to 3. `command` is undefined if nothing new is lost. */
interface Finding {
  readonly command: AbandonRegion | undefined
  readonly keptSegments: number
  readonly loss: Loss
  readonly restorable: Restorable
}

export const abandonRegion = Effect.fnUntraced(function* (
  parts: AbandonParts,
  { region, isDryRun }: { readonly region: string; readonly isDryRun: boolean }
): Effect.fn.Return<AbandonResponse, CommandRefused> {
  const { log } = parts
  const { self } = parts.directory
  // The search reads the whole index, and an agent group does no work for the cluster.
  if (!isProduction(self)) {
    return yield* invalid("an agent group cannot abandon a region: send the command to a production agent")
  }
  let restored: ReadonlyArray<RestoredOffsets> = []
  const untilMs = (yield* monotonicMs) + bucketLimits.oldCopiesVerifiedMs
  const verification = isDryRun ? { region: self.region, untilMs, skipped: new Set<string>() } : undefined
  const partlyUsable = new Set<Uuid>()
  for (let attempt = 1; attempt <= bucketLimits.abandonAttemptsMax; attempt++) {
    if (attempt > 1) yield* Effect.sleep(bucketLimits.abandonRetryMs)
    yield* Effect.mapError(log.barrier, unavailable)
    const finding = yield* findLoss(parts, region, { hasRestored: restored.length > 0, partlyUsable, verification })
    if (finding === "changed") continue
    if (isDryRun) return responseOf(log.state, finding, predictionOf(finding.restorable))
    const { command, loss, restorable } = finding
    if (restorable.size > 0) {
      yield* refuseWithDeletedTopics(log.state, restorable)
      restored = [...restored, ...(yield* restoreRuns(parts, loss, restorable))]
      continue
    }
    if (command === undefined) return responseOf(log.state, finding, restored)
    const { result } = yield* Effect.mapError(log.submit(command), unavailable)
    if (result === "changed") continue
    if (result === "full") return yield* invalid(TOO_MANY)
    const { segmentIds, topics } = command.abandonment
    const asyncSegments = segmentIds.length - (command.localIdCount ?? 0)
    yield* logEvent("region.abandoned", { region, asyncSegments, topics: topics.length })
    yield* Effect.mapError(log.barrier, unavailable)
    return responseOf(log.state, { ...finding, command: undefined }, restored)
  }
  const why = restored.length > 0 ? "records were restored, and more may remain" : `the data of ${region} kept changing`
  return yield* unavailable(`${why}, so the command has not finished: try again`)
})

const TOO_MANY = "the log has no room for the list of lost offsets: delete and purge some of the affected topics first"

const findLoss = Effect.fnUntraced(function* (
  parts: AbandonParts,
  region: string,
  { hasRestored, ...search }: Pick<Loss, "partlyUsable" | "verification"> & { readonly hasRestored: boolean }
): Effect.fn.Return<Finding | "changed", CommandRefused> {
  const { state } = parts.log
  const wasAbandoned = region !== NO_REGION && state.abandoned.all.some((each) => each.region === region)
  const regions = parts.topology.regions.map(({ name }) => name)
  const localSet = localSetOf(region)
  const atRisk = () => [...state.atRisk.values()].filter((segment) => segment.region === region)
  // After a recovery, the log can refer to a region that has been removed from the topology.
  if (!regions.includes(region) && !wasAbandoned && !state.usedLocalSets.has(localSet) && atRisk().length === 0) {
    return yield* invalid(`there is no region ${region}: the topology has ${regions.join(", ")}`)
  }
  const contents = yield* Effect.mapError(inspectRegion(parts, region), invalid)
  const candidates = atRisk()
  const lost = yield* Effect.mapError(findWithoutCopy(parts, candidates, { region, ...contents }), invalid)
  const localIds = yield* findLostLocalIds(parts, region, contents)
  const segmentIds = [...lost.map(({ segmentId }) => segmentId), ...localIds]
  const ids = new Set(segmentIds)
  const loss = makeLoss({
    region,
    ...search,
    buckets: withoutEvacuated(parts).filter((bucket) => bucket.region !== region || contents.responding.length > 0),
    isLost: (segment) =>
      ids.has(segment.segmentId) ||
      (segment.bucketSet === localSet && segment.createdAtMs < contents.oldestLocalMs && !state.abandoned.has(segment))
  })
  const before = { seq: state.seq, open: state.rewrites.open }
  const restorable = yield* findRestorable({ ...parts, state }, loss, parts.log.databaseMs())
  const draft = yield* draftCommand(parts, { loss, segmentIds, contents, restorable, before })
  if (draft === "changed") return draft
  if (draft !== undefined) yield* refuseWithLiveAgents(parts, region, contents)
  else if (contents.responding.length > 0 && !wasAbandoned && !hasRestored) {
    return yield* invalid(`the buckets of ${region} respond and have its data, so there is nothing to give up`)
  }
  const command = draft && localIds.length > 0 ? { ...draft, localIdCount: localIds.length } : draft
  return { command, keptSegments: candidates.length - lost.length, loss, restorable }
})

/** Returns the live local segments that have disappeared from working buckets, or are damaged in all of them. */
const findLostLocalIds = Effect.fnUntraced(function* (
  parts: AbandonParts,
  region: string,
  contents: RegionContents
): Effect.fn.Return<ReadonlyArray<Uuid>, CommandRefused> {
  if (contents.oldestLocalMs === Infinity) return []
  const { store, log } = parts
  const { state } = log
  const isSuspect = (segment: SegmentAddress): boolean =>
    segment.bucketSet === localSetOf(region) &&
    segment.createdAtMs >= contents.oldestLocalMs &&
    !state.abandoned.has(segment)
  const reported = yield* Effect.mapError(readReportedIds(store, isSuspect), unavailable)
  if (reported.size === 0) return []
  const live = yield* Effect.mapError(findLiveSegments({ store, state }, reported), unavailable)
  // The verification reads whole segments, and pinned records must not leave their region.
  if (live.length > 0 && parts.directory.self.region !== region) {
    return yield* invalid(
      `segments that are pinned to ${region} were reported as missing or damaged, and only its agents may verify them: send the command to an agent in ${region}`
    )
  }
  const lost = yield* Effect.mapError(findWithoutCopy(parts, live, { region, ...contents }), invalid)
  return lost.map(({ segmentId }) => segmentId)
})

/** A region whose agents run may have lost only its connection to this agent. */
const refuseWithLiveAgents = ({ directory }: AbandonParts, region: string, { responding }: RegionContents) => {
  const agents = directory.allAgents().filter((agent) => agent.region === region)
  if (responding.length > 0 || agents.length === 0) return Effect.void
  const names = agents.map(({ name }) => name).join(", ")
  return invalid(`agents still run in ${region} (${names}): if its buckets are lost for good, stop these agents first`)
}

const deletedTopicsOf = ({ keptTopics }: LogState, restorable: Restorable) =>
  [...new Set(restorable.keys().map(({ topic }) => topic))]
    .filter(({ topicId }) => keptTopics.has(topicId))
    .map(({ name, topicId }) => ({ name, topicId }))

/** A deleted topic can be neither unpinned nor rewritten. Its name may be in use again, so the message has its id. */
const refuseWithDeletedTopics = (state: LogState, restorable: Restorable) => {
  const topics = deletedTopicsOf(state, restorable).map(({ name, topicId }) => `${name} (id ${topicId})`)
  if (topics.length === 0) return Effect.void
  const fix = "Run `meridian storage undelete TOPIC --id ID --as NAME` for each, and run the command again"
  return invalid(`old copies can restore lost records of these deleted topics: ${topicsText(topics)}. ${fix}`)
}

interface Evidence extends Pick<Finding, "loss" | "restorable">, Pick<Abandonment, "segmentIds"> {
  readonly contents: RegionContents
  /** The log state's seq and rewrite plans before the search for old copies. */
  readonly before: { readonly seq: number; readonly open: ReadonlyArray<OpenRewrite> }
}

/** Adds the lost local segments and the list of offsets. Returns undefined if nothing new is lost. */
const draftCommand = Effect.fnUntraced(function* (
  parts: AbandonParts,
  { loss, segmentIds, contents, restorable, before }: Evidence
): Effect.fn.Return<AbandonRegion | "changed" | undefined, CommandRefused> {
  const { log, store } = parts
  const { state } = log
  const { abandoned } = state
  const { region, isLost } = loss
  const localSet = localSetOf(region)
  if (segmentIds.length === 0 && !state.usedLocalSets.has(localSet)) return undefined
  const settledSeq = before.open.reduce((seq, { sealedSeq }) => Math.min(seq, (sealedSeq || Infinity) - 1), before.seq)
  const outgoing = before.open.filter(({ plan }) => plan.bucketSet !== localSet || contents.responding.length > 0)
  const list = listLostOffsets({ store, state }, isLost, (partition, run) =>
    restorable.get(partition)?.gaps.get(run.baseOffset)
  ).pipe(Effect.mapError(unavailable))
  const firstList = yield* list
  if (firstList.topics.length > 0) yield* Effect.mapError(checkEvacuatedBuckets(parts, region), invalid)
  // The region may have come back during the search, or an empty bucket may have received its first segments.
  const after = yield* Effect.mapError(inspectRegion(parts, region), invalid)
  yield* examineOpenPlans({ store, state }, loss)
  // The sequencer refuses a list that is older than the last index flush, and the preceding checks can be slow.
  const { seenSeq, topics, isJoined, oldestLocalMs, newestLocalMs } = yield* list
  // A rewrite may have moved runs into a lost segment after the search had passed them.
  if (segmentsOfRewrites(state.rewrites).some((segment) => segment.seq > settledSeq && isLost(segment)))
    return "changed"
  // A rewrite that read its inputs before the loss may have saved runs after the search had listed them.
  const unsealed = new Set(state.rewrites.open.flatMap(({ planId, sealedSeq }) => (sealedSeq === 0 ? [planId] : [])))
  if (outgoing.some(({ planId, plan }) => !unsealed.has(planId) && coversLostOffsets(plan, { topics })))
    return "changed"
  if (findSavingPlans(parts, state.rewrites.open, loss).length > 0) return yield* savingRefusal()
  // A move waits for an unreadable set until it is abandoned, even if only transaction markers are left to move.
  const blocksMoves =
    contents.responding.length === 0 &&
    abandoned.throughMsOf(localSet) < 0 &&
    topicsStoredIn(state, localSet).length > 0
  const isSetLost = blocksMoves || oldestLocalMs < contents.oldestLocalMs
  if (segmentIds.length === 0 && !isSetLost) return undefined
  const newestMs = isSetLost ? Math.min(newestLocalMs, contents.oldestLocalMs - 1) : -1
  if (after.responding.length > contents.responding.length || after.oldestLocalMs <= newestMs) return "changed"
  const beforeMs = Math.min(contents.oldestLocalMs, after.oldestLocalMs)
  const localThroughMs = isSetLost ? Math.min(Math.max(log.nowMs(), newestMs), beforeMs - 1) : -1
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

const predictionOf = (restorable: Restorable): ReadonlyArray<RestoredOffsets> =>
  Array.from(restorable, ([{ topic }, { offsetCount }]) => ({ name: topic.name, offsetCount }))

const responseOf = (
  state: LogState,
  { command, keptSegments, loss, restorable }: Finding,
  counts: ReadonlyArray<RestoredOffsets>
): AbandonResponse => {
  const { region } = loss
  const recorded = state.abandoned.all.filter((each) => each.region === region).map((each) => lossOf(state, each))
  const pending = command === undefined ? [] : [{ ...lossOf(state, command.abandonment), abandonedAtMs: null }]
  const losses = [...recorded, ...pending]
  const restored = [...Map.groupBy(counts, ({ name }) => name)]
    .map(([name, partitions]) => ({ name, offsetCount: sumOf(partitions, ({ offsetCount }) => offsetCount) }))
    .filter(({ offsetCount }) => offsetCount > 0)
  const unverifiedOldCopies = [...(loss.verification?.skipped ?? [])]
  const hasUnusable = (topic: ReportedLoss["topics"][0]): boolean =>
    loss.partlyUsable.has(topic.topicId) ||
    (mayHaveOldCopies(state, region, topic) && !restored.some(({ name }) => name === topic.name))
  const moved = losses.flatMap(({ topics }) => topics.filter(hasUnusable)).map(({ name }) => name)
  const deletedTopics = deletedTopicsOf(state, restorable)
  const pinnedTopics = pinnedTopicsOf(state, region)
  const pinnedMirrorTopics = pinnedTopics.filter((name) => isMirrored(state.topicByName(name)))
  const mirrors = mirrorsWith(state, losses)
  return {
    region,
    losses,
    keptSegments,
    isResponding: loss.isResponding,
    restored,
    unusableOldCopies: [...new Set(moved)],
    ...(unverifiedOldCopies.length > 0 && { unverifiedOldCopies }),
    ...(deletedTopics.length > 0 && { deletedTopics }),
    ...(mirrors.length > 0 && { mirrors }),
    ...(pinnedMirrorTopics.length > 0 && { pinnedMirrorTopics }),
    pinnedTopics
  }
}

/** Returns the mirrors that copy or have promoted some of the affected topics. */
const mirrorsWith = (state: LogState, losses: ReadonlyArray<ReportedLoss>): NonNullable<AbandonResponse["mirrors"]> => {
  const lost = new Set(losses.flatMap(({ topics }) => topics.map(({ topicId }) => topicId)))
  return mirrorsOf(state).flatMap(({ document: { name } }) => {
    const all = [...topicsOfMirror(state, name), ...promotedTopicsOf(state, name).map(({ topic }) => topic)]
    const topics = all.filter(({ topicId }) => lost.has(topicId)).map((topic) => topic.name)
    return topics.length === 0 ? [] : [{ name, topics: topics.toSorted() }]
  })
}

/** Returns whether a move that has not ended may have brought some of the lost records from another bucket set. */
const mayHaveOldCopies = (state: LogState, region: string, { topicId, ranges }: ReportedLoss["topics"][0]): boolean =>
  state.moves.get(topicId)?.sources.some((set) => set !== localSetOf(region)) === true &&
  ranges.some(
    ({ partition, firstOffset }) =>
      generationAt(state.storedTopicById(topicId)!.partitions[partition]!, firstOffset).generation > 0
  )

const lossOf = (state: LogState, { abandonedAtMs, isJoined, topics }: Abandonment): ReportedLoss => ({
  abandonedAtMs,
  isExact: !isJoined,
  topics: topics
    .map(({ topicId, name, ranges }) => ({
      name: state.storedTopicById(topicId)?.name ?? (name || topicId),
      topicId,
      ...(state.topicById(topicId) === undefined && { isDeleted: true }),
      ranges: ranges.map(({ partition, baseOffset, nextOffset, offsetCount }) => {
        return { partition, firstOffset: baseOffset, lastOffset: nextOffset - 1, offsetCount }
      })
    }))
    .sort((left, right) => (left.name < right.name ? -1 : 1))
})
