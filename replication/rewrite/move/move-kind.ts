/**
 * Drafts the plans that bring misplaced records (core/log/features/placement/topic-moves.ts) to the bucket set of their topic's
 * placement. The ranges that the eraser has listed are rewritten in the same way. A move copies batches unchanged, as a
 * merge does, but no setting, size or allowance postpones it.
 *
 * Merging and compaction leave a partition alone while it has misplaced records. The planner visits groups of
 * neighbouring partitions round-robin, so that a large topic does not delay a small one. Its own state is only a cache.
 */
import { Array as Arr, Effect } from "effect"
import { compactionLimits } from "#core/log/features/rewrites/limits.ts"
import { parametersOf } from "#core/log/features/rewrites/compaction-pass.ts"
import { effectiveTopicConfig } from "#core/config/topic-config.ts"
import { spansOf } from "#core/log/features/rewrites/format.ts"
import {
  frontierOf,
  generationAt,
  LAST_MERGE_GENERATION,
  type RewritePiece,
  type RewrittenRange
} from "#core/log/state/generations.ts"
import { type LogState, type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { bytesOfRanges, isOnlyShared, type MisplacedRanges } from "#core/log/features/placement/misplaced-ranges.ts"
import { bucketSetOfTopic } from "#core/model/topic-placement.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { isCompacted, passAfterMove } from "../compaction/progress.ts"
import { FIRST_GENERATION, type WaitingRange } from "../merge/merge-backlog.ts"
import { Suspects } from "../merge/suspects.ts"
import { rewriteLimits } from "../limits.ts"
import { type OutputDraft, type PlannerShare, type RewriteKind, type RewriteTools } from "../rewrite-kind.ts"
import { piecesWithin } from "../stored-runs.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { isPaused, MOVE_PHASES, type MoveProgress, movesOf } from "./move-progress.ts"

interface Mover {
  readonly tools: RewriteTools
  readonly suspects: Suspects
  /** The index of the group that the planner visits next. */
  turn: number
  /** Every rewrite step wakes the planner. After it has visited many groups in vain, it pauses until this time. */
  restUntilMs: number
}

/** Neighbouring partitions of one topic that have misplaced records. */
interface Group {
  readonly topic: TopicState
  readonly partitions: ReadonlyArray<PartitionState>
}

export const makeMoveKind = (tools: RewriteTools): RewriteKind => {
  const movers = new Map<string, Mover>()
  const moverOf = (bucketSet: string): Mover =>
    movers.getOrInsertComputed(bucketSet, () => ({ tools, suspects: new Suspects(), turn: 0, restUntilMs: 0 }))
  return {
    propose: (share) => propose(moverOf(share.bucketSet), share),
    decided: (plan, outcome) => moverOf(plan.bucketSet).suspects.note(tools.state, plan, outcome, tools.nowMs())
  }
}

const propose = Effect.fnUntraced(function* (mover: Mover, share: PlannerShare) {
  const nowMs = yield* monotonicMs
  if (nowMs < mover.restUntilMs) return []
  const groups = ownGroupsOf(mover.tools, share)
  const first = mover.turn
  for (let visited = 0; visited < groups.length; visited++) {
    if (visited > 0) yield* Effect.yieldNow
    const group = groups[(first + visited) % groups.length]!
    const draft = yield* draftGroup(mover, group.topic, stepsOf(mover, group, share))
    if (draft === undefined) continue
    mover.turn = first + visited + 1
    return [draft]
  }
  const partitions = groups.reduce((count, group) => count + group.partitions.length, 0)
  mover.restUntilMs =
    nowMs + Math.floor(partitions / rewriteLimits.moveGroupPartitions) * rewriteLimits.moveRestMsPerGroup
  return []
})

const ownGroupsOf = ({ state }: RewriteTools, { bucketSet, isOwn }: PlannerShare): ReadonlyArray<Group> =>
  Array.from(state.moves.values()).flatMap((move) => {
    const { topicId, misplaced } = move
    const topic = isPaused(state, move) ? undefined : state.storedTopicById(topicId)
    if (topic === undefined || bucketSetOfTopic(topic.configs) !== bucketSet) return []
    const groups = Map.groupBy(misplaced.keys(), (index) => Math.floor(index / rewriteLimits.moveGroupPartitions))
    return Array.from(groups)
      .filter(([number]) => isOwn(topicId, number))
      .map(([, indexes]) => ({ topic, partitions: indexes.map((index) => topic.partitions[index]!) }))
  })

/** Returns the steps for the group's next plan. They have the same parameters, because a plan has only one list. */
const stepsOf = ({ tools, suspects }: Mover, { topic, partitions }: Group, share: PlannerShare) => {
  const { state } = tools
  // A plan that continued one of these plans would be dropped together with it.
  const others = state.rewrites.open.filter(({ plan }) => plan.kind !== "move" || plan.bucketSet !== share.bucketSet)
  const steps: Array<MoveStep> = []
  let room = { bytes: rewriteLimits.movePlanBytes as number, partitions: Infinity }
  for (const partition of partitions) {
    if (room.bytes <= 0 || steps.length >= room.partitions) break
    if (suspects.isPaused(partition, tools.nowMs()) || !tools.canBeMoved([partition])) continue
    const planned = tools.plannedOf(partition)
    const key = partitionKeyOf({ topicId: topic.topicId, partition: partition.partition })
    if (planned !== undefined && others.some(({ plan }) => spansOf(plan).has(key))) continue
    const misplaced = state.moves.misplacedOf(partition)
    const step = nextStepOf(partition, misplaced, planned)
    const groupMax = suspects.groupMaxOf(partition)
    if (step === undefined || steps.length >= groupMax) continue
    if (steps.length > 0 && step.parameters.join() !== steps[0]!.parameters.join()) continue
    steps.push(step)
    const bytes = Math.min(bytesOfRanges(misplaced), compactionLimits.pieceBytes)
    room = { bytes: room.bytes - bytes, partitions: Math.min(room.partitions, groupMax) }
  }
  return steps
}

const draftGroup = Effect.fnUntraced(function* (
  { tools, suspects }: Mover,
  topic: TopicState,
  steps: ReadonlyArray<MoveStep>
) {
  if (steps.length === 0) return undefined
  const most = {
    bytesMax: Math.min(compactionLimits.planBytes, rewriteLimits.movePlanBytes / steps.length),
    runsMax: Math.min(compactionLimits.planRuns, rewriteLimits.mergePlanRuns / steps.length)
  }
  const loaded = yield* tools.loadStoredRuns(steps.map((step) => ({ ...step, ...most })))
  const config = effectiveTopicConfig(topic.configs, tools.state.configsOf(ALL_BROKERS))
  const pieces = Arr.zip(steps, loaded).flatMap(([{ partition, generation }, runs]) => {
    if (runs.length === 0) suspects.pause(partition, tools.nowMs() + rewriteLimits.rewritePatienceMs)
    return piecesWithin(config, { partition, generation }, runs)
  })
  if (pieces.length === 0) return undefined
  // An output with one run never keeps the dead bytes of another partition, so no erasure causes a further one.
  const isErasure = steps.every(({ partition }) => isOnlyShared(tools.state.moves.misplacedOf(partition)))
  const slices = isErasure ? [...Map.groupBy(pieces, partitionKeyOf).values()] : [pieces]
  return { parameters: steps[0]!.parameters, slices } satisfies OutputDraft
})

/**
 * A step has the offsets of a partition that a move rewrites next, and the generation that it writes.
 *
 * Misplaced records go to the next higher generation, so a move replaces the merge that they were waiting for.
 * Records that are already merged twice, or compacted, need a generation above those of merging:
 *
 *     before     3 (compacted)   2               1     0
 *     after      4 (compacted)   3               2     1
 *     again      5 (compacted)   4                     2     1
 *
 * Neighbouring ranges above the merge generations are combined, unless only one of them is compacted. A partition
 * therefore keeps few ranges, however often it is moved.
 */
interface MoveStep extends WaitingRange {
  readonly generation: number
  /** The plan's parameters, which pass the progress of compaction to the new generation. */
  readonly parameters: ReadonlyArray<number>
}

/**
 * `planned` is the span of the partition's last open plan. Returns undefined if the partition has to wait for that
 * plan, or for an index flush.
 *
 * The records that were never rewritten are moved first. They are the newest, and share their segments with all other topics.
 */
export const nextStepOf = (
  partition: PartitionState,
  misplaced: MisplacedRanges,
  planned: RewritePiece | undefined
): MoveStep | undefined => {
  const plannedOffset = planned?.nextOffset ?? 0
  const unmergedOffset = Math.max(frontierOf(partition, FIRST_GENERATION), plannedOffset)
  const step = stepFrom(partition, misplaced, unmergedOffset) ?? stepFrom(partition, misplaced, plannedOffset)
  if (step === undefined || planned === undefined) return step
  const continuesPlan = planned.generation === step.generation && plannedOffset >= partition.logStartOffset
  return continuesPlan ? { ...step, fromOffset: plannedOffset } : undefined
}

/** Returns the step for the generation that holds the first misplaced record at or after the offset. */
const stepFrom = (partition: PartitionState, misplaced: MisplacedRanges, offset: number): MoveStep | undefined => {
  const range = misplaced.find(({ nextOffset }) => nextOffset > offset)
  const firstOffset = Math.max(range?.baseOffset ?? Infinity, offset)
  if (firstOffset >= partition.residentOffset) return undefined
  const span = generationAt(partition, firstOffset)
  const endOffset = Math.min(span.nextOffset, partition.residentOffset)
  const generation = generationAbove(partition, span.generation)
  const isHighest = generation >= (partition.rewrittenRanges[0]?.generation ?? 0)
  // If dirty records join the compacted generation, all of it counts as dirty. They would otherwise count as clean.
  const isClean = partition.rewrittenRanges.some((each) => each.generation === span.generation && isCompacted(each))
  const pass = isHighest && isClean ? passAfterMove(partition) : undefined
  return {
    partition,
    generation,
    parameters: pass === undefined ? [] : parametersOf(pass, 0),
    // A generation grows without gaps, so the step may start with records that are in place.
    fromOffset: Math.max(span.baseOffset, partition.logStartOffset),
    toOffset: Math.min(endOffset, misplaced.findLast(({ baseOffset }) => baseOffset < endOffset)!.nextOffset)
  }
}

const generationAbove = ({ rewrittenRanges }: PartitionState, generation: number): number => {
  if (generation < LAST_MERGE_GENERATION) return generation + 1
  const index = rewrittenRanges.findIndex((range) => range.generation === generation)
  const before: RewrittenRange | undefined = rewrittenRanges[index - 1]
  const isAlike = before !== undefined && isCompacted(before) === isCompacted(rewrittenRanges[index]!)
  return isAlike ? before.generation : generation + 1
}

export const observeMoves = Effect.fnUntraced(function* (state: LogState) {
  const metrics = yield* Metrics
  yield* metrics.observe("meridian_move_remaining_bytes", () => [
    { value: movesOf(state).reduce((bytes, { remainingBytes }) => bytes + remainingBytes, 0) }
  ])
  yield* metrics.observe("meridian_moving_topics", () => {
    const byPhase = Map.groupBy(movesOf(state), ({ phase }) => phase)
    return MOVE_PHASES.map((phase) => ({ value: byPhase.get(phase)?.length ?? 0, attributes: { phase } }))
  })
})

/**
 * Returns an effect that logs which moves have started, copied all records or ended since its previous execution. Every
 * agent follows the moves, so that it can continue after a failover, but only the sequencer's agent logs them.
 */
export const makeMoveLogger = (state: LogState, session: string): Effect.Effect<void> => {
  const movesById = () => new Map(movesOf(state).map((move) => [move.topicId, move]))
  let known = movesById()
  return Effect.gen(function* () {
    const before = known
    known = movesById()
    if (state.holder?.session !== session) return
    for (const move of known.values()) yield* logChange(before.get(move.topicId), move)
    for (const { topicId, topic, placement } of before.values()) {
      const hasEnded = !known.has(topicId) && state.storedTopicById(topicId) !== undefined
      if (hasEnded) yield* logEvent("move.completed", { topic, placement })
    }
  })
}

const logChange = Effect.fnUntraced(function* (before: MoveProgress | undefined, move: MoveProgress) {
  const { topic, placement, fromSets, totalBytes: bytes } = move
  const isNew = before?.startedAtMs !== move.startedAtMs || before.placement !== placement
  if (isNew) yield* logEvent("move.started", { topic, placement, fromSets, bytes })
  if (move.phase === "cleaning" && (isNew || before.phase !== "cleaning")) {
    yield* logEvent("move.copied", { topic, placement, bytes })
  }
})
