/**
 * Turns the drafts of one kind of rewrite, for the topics of one bucket set, into plans, and submits them to the log.
 *
 * All planners of a set work at the same time, each for its own share of the partitions. They plan only while the
 * workers have short queues, so the slowest region sets the pace, and the backlog stays in index pages instead of in
 * the log state. Each set has its own planners, pauses and open plans, so an unavailable set never delays another.
 */
import { Effect } from "effect"
import { effectiveTopicConfig } from "#core/config/topic-config.ts"
import {
  comparePartitions,
  outputIdOf,
  piecesOf,
  REWRITE_KINDS,
  type RewritePlan,
  type RewriteStep,
  spansOf
} from "#core/log/features/rewrites/format.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { groupsWithin } from "#core/model/collections/sized-groups.ts"
import { Tally } from "#core/model/collections/tally.ts"
import { isOwner } from "#core/model/rendezvous.ts"
import { bucketSetOfTopic, QUORUM_SET } from "#core/model/topic-placement.ts"
import { type Entropy } from "#core/ports/entropy.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { Pauses } from "#replication/copies/pauses.ts"
import { logLimits } from "#core/log/limits.ts"
import { hasFeature } from "#core/log/format/format-level.ts"
import { ERASURE_FORMAT } from "./erasure/schedule.ts"
import { rewriteLimits } from "./limits.ts"
import { type RewriteContext, runAll, type Step } from "./rewrite-context.ts"
import { isStalled, type PlanOutcome, type PlannerShare, type RewriteDraft } from "./rewrite-kind.ts"
import { balancedPlanId, compactorAmong, plannersOf, workersByRegion } from "./work-division.ts"
import { type RewritePiece } from "#core/log/state/generations.ts"

interface Planning extends RewriteContext {
  readonly kind: RewritePlan["kind"]
  readonly bucketSet: string
  readonly entropy: Entropy["Service"]
  /** The plans that this agent has submitted, until it has seen their outcome. */
  readonly own: Map<string, RewritePlan>
  readonly outcomes: Array<{ readonly plan: RewritePlan; readonly outcome: PlanOutcome }>
  /** Planning pauses after a plan is dropped, because the next plan may fail in the same way. */
  readonly pauses: Pauses
}

export interface Planner {
  /** Submits plans until none is due, or until the workers have enough to do. */
  readonly plan: Step
  /** Must be called with every rewrite step that the log applies. */
  readonly applied: (step: RewriteStep) => void
}

export const makePlanner = (
  context: RewriteContext,
  kind: RewritePlan["kind"],
  entropy: Entropy["Service"],
  bucketSet = QUORUM_SET
): Planner => {
  const pauses = new Pauses({ firstMs: rewriteLimits.rewriteCheckMs / 5, maxMs: rewriteLimits.rewritePatienceMs }, 1)
  const planning: Planning = { ...context, kind, bucketSet, entropy, own: new Map(), outcomes: [], pauses }
  const applied = ({ name, planId }: RewriteStep): void => {
    const plan = planning.own.get(planId)
    if (plan === undefined || (name !== "swapped" && name !== "dropped")) return
    planning.own.delete(planId)
    planning.counters.plans[kind][name]++
    planning.outcomes.push({ plan, outcome: name })
  }
  return { plan: planWhileDue(planning), applied }
}

const planWhileDue = Effect.fnUntraced(function* (planning: Planning) {
  const { kind } = planning
  const rewriteKind = planning.kinds[kind]
  if (rewriteKind === undefined) return
  for (;;) {
    const nowMs = yield* monotonicMs
    noteOutcomes(planning, nowMs)
    const share = shareOf(planning)
    if (share === undefined || planning.pauses.isPaused(kind, nowMs)) return
    const drafts = yield* rewriteKind.propose(share)
    let accepted = 0
    const submitting = drafts.map((draft) =>
      Effect.map(submitPlan(planning, draft), (isAccepted) => void (accepted += Number(isAccepted)))
    )
    yield* runAll(submitting)
    if (accepted === 0) return
  }
})

const noteOutcomes = ({ log, kind, own, outcomes, kinds, pauses }: Planning, nowMs: number): void => {
  const { open } = log.state.rewrites
  for (const planId of own.keys()) if (!open.some((rewrite) => rewrite.planId === planId)) own.delete(planId)
  for (const { plan, outcome } of outcomes.splice(0)) {
    kinds[kind]?.decided?.(plan, outcome)
    if (outcome === "dropped") pauses.failed(kind, nowMs)
    else pauses.ended(kind)
  }
}

/** Returns undefined if this agent does not plan for the bucket set, or if there is no room for another plan. */
const shareOf = (planning: Planning): PlannerShare | undefined => {
  const { bucketSet, tools, log } = planning
  if (bucketSet !== QUORUM_SET && !log.state.usedLocalSets.has(bucketSet)) return undefined
  const { self } = planning.directory
  const leaders = plannersOf(planning, bucketSet)
  if (!leaders.some(({ session }) => session === self.session) || !tools.canBeSealed(bucketSet)) return undefined
  const regions = workersByRegion(planning, bucketSet)
  const room = roomOf(planning, Math.min(...regions.map(({ length }) => length)))
  if (room <= 0) return undefined
  return {
    bucketSet,
    plansMax: Math.min(room, rewriteLimits.rewriteDraftsAtOnce),
    isOwn: (name, number) => isOwner(self, leaders, name, number),
    compactorsOf: (partition) => {
      const ownSet = bucketSetOfTopic(log.state.configsOf({ type: "topic", name: partition.topicId }))
      const workers = ownSet === bucketSet ? regions : workersByRegion(planning, ownSet)
      return workers.map((rewriters) => compactorAmong(rewriters, partition).session)
    }
  }
}

/** Returns how many more plans of this kind may be opened for the bucket set. */
const roomOf = (planning: Planning, workers: number): number => {
  const { kind, bucketSet, tools } = planning
  const { state } = planning.log
  const { open, swapped } = state.rewrites
  const partitions =
    open.reduce((sum, { plan }) => sum + spansOf(plan).size, 0) +
    swapped.reduce((sum, { hidden }) => sum + hidden.length, 0)
  if (swapped.length >= logLimits.rewritesSwappedMax || partitions >= rewriteLimits.rewritePartitionsTrackedMax)
    return 0
  const own = open.filter(({ plan }) => plan.kind === kind && plan.bucketSet === bucketSet)
  const queued = own.filter(({ plan }) => !isStalled(tools, plan))
  return Math.min(
    workers * rewriteLimits.rewritesPerWorker + rewriteLimits.rewritesAhead - queued.length,
    Math.floor(logLimits.rewritesOpenMax * placesShareOf(planning)) - own.length
  )
}

/**
 * Returns the planner's share of the log state's places for open plans. The set `quorum` has half of them, the local
 * sets divide the other half, and the kinds divide a set's places. Without local sets, moves exist only during erasures.
 */
const placesShareOf = ({ log: { state }, bucketSet }: Planning): number => {
  if (state.usedLocalSets.size === 0)
    return Iterator.from(state.moves.values()).next().done === true ? 1 / 2 : 1 / REWRITE_KINDS.length
  return 1 / (2 * REWRITE_KINDS.length * (bucketSet === QUORUM_SET ? 1 : state.usedLocalSets.size))
}

/** Returns whether the log has accepted the plan. */
const submitPlan = Effect.fnUntraced(function* (planning: Planning, draft: RewriteDraft) {
  const { log, kind, bucketSet, entropy } = planning
  const { parameters } = draft
  const outputOf = (pieces: ReadonlyArray<RewritePiece>) => ({ segmentId: outputIdOf(entropy.uuid()), pieces })
  // A copy of a deleted record would start its erasure again. The cleaner of a compaction removes such records itself.
  const omitsDeleted = kind !== "compact" && hasFeature(log.state, ERASURE_FORMAT)
  const withoutDeleted = (piece: RewritePiece): ReadonlyArray<RewritePiece> => {
    const { logStartOffset = 0 } = log.state.storedTopicById(piece.topicId)?.partitions[piece.partition] ?? {}
    if (!omitsDeleted || logStartOffset <= piece.baseOffset) return [piece]
    return logStartOffset < piece.nextOffset ? [{ ...piece, baseOffset: logStartOffset }] : []
  }
  const work =
    "joined" in draft
      ? { outputs: [], joined: draft.joined }
      : { outputs: draft.slices.flatMap((pieces) => layOut(log.state, pieces.flatMap(withoutDeleted)).map(outputOf)) }
  const plan: RewritePlan = { kind, createdAtMs: log.nowMs(), bucketSet, parameters, ...work }
  if (piecesOf(plan).length === 0) return false
  const planId = balancedPlanId(planning, plan, () => entropy.uuid())
  planning.own.set(planId, plan)
  const { result } = yield* log.submit({ kind: "rewrite", step: { name: "planned", planId, plan } })
  return result === "done"
})

/**
 * Assigns the pieces of a rewrite plan to its output segments. A piece is an offset range of one partition that
 * becomes one run.
 *
 * A segment can only be deleted as a whole. Pieces therefore share a segment only if they are likely to expire at the
 * same time: pieces of one topic, or of small topics with the same retention. Small pieces, which will be merged again,
 * do not share a segment with large ones.
 *
 * Returns the pieces of each output, sorted by topic id and partition like the runs of a segment. The pieces of one
 * partition keep their order across outputs.
 */
const layOut = (state: LogState, pieces: ReadonlyArray<RewritePiece>): ReadonlyArray<ReadonlyArray<RewritePiece>> => {
  const sorted = pieces.toSorted((left, right) => comparePartitions(left, right) || left.baseOffset - right.baseOffset)
  const [topicBytes, partitionBytes] = [new Tally<string>(), new Tally<string>()]
  for (const piece of sorted) {
    topicBytes.add(piece.topicId, piece.inputBytes)
    partitionBytes.add(partitionKeyOf(piece), piece.inputBytes)
  }
  const topicClasses = new Map<string, string>()
  const classOf = (piece: RewritePiece): string => {
    const isSmall = partitionBytes.of(partitionKeyOf(piece)) < rewriteLimits.mergeSmallRunBytes
    const topicClass = topicClasses.getOrInsertComputed(piece.topicId, (id) =>
      topicClassOf(state, id, topicBytes.of(id))
    )
    return `${isSmall} ${topicClass}`
  }
  return [...Map.groupBy(sorted, classOf).values()].flatMap(cutIntoOutputs)
}

const topicClassOf = (state: LogState, topicId: string, bytes: number): string => {
  const [configs, defaults] = [state.configsOf({ type: "topic", name: topicId }), state.configsOf(ALL_BROKERS)]
  const { isCompacted, isDeletedFrom, retentionMs, retentionBytes } = effectiveTopicConfig(configs, defaults)
  const isAlone = retentionBytes >= 0 || bytes >= rewriteLimits.rewriteOwnOutputBytes
  return isAlone ? topicId : `${isCompacted} ${isDeletedFrom} ${retentionMs}`
}

/**
 * A segment has at most one run of each partition. The first pieces of all partitions therefore fill the first outputs,
 * their second pieces the next outputs, and so on.
 */
const cutIntoOutputs = (pieces: ReadonlyArray<RewritePiece>): ReadonlyArray<ReadonlyArray<RewritePiece>> => {
  const rounds: Array<Array<RewritePiece>> = []
  for (const ofPartition of Map.groupBy(pieces, partitionKeyOf).values()) {
    for (const [round, piece] of ofPartition.entries()) (rounds[round] ??= []).push(piece)
  }
  return rounds.flatMap((round) =>
    groupsWithin(round, ({ inputBytes }) => inputBytes, rewriteLimits.rewriteOutputBytes)
  )
}
