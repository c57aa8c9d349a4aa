/**
 * Drafts the plans that bring misplaced records (core/log/features/placement/topic-moves.ts) to the bucket set of their topic's
 * placement. A move copies batches unchanged, as a merge does, but no setting, size or allowance postpones it.
 *
 * Merging and compaction leave a partition alone while it has misplaced records. The planner visits groups of
 * neighbouring partitions round-robin, so that a large topic does not delay a small one. Its own state is only a cache.
 */
import { Array as Arr, Effect } from "effect"
import { compactionLimits } from "#core/compaction/limits.ts"
import { PlanPieces } from "#core/compaction/pieces.ts"
import { effectiveTopicConfig } from "#core/config/topic-config.ts"
import { spansOf } from "#core/log/features/rewrites/format.ts"
import { type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { bytesOfRanges } from "#core/log/features/placement/misplaced-ranges.ts"
import { bucketSetOfTopic } from "#core/model/topic-placement.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { Suspects } from "../merge/suspects.ts"
import { rewriteLimits } from "../rewrite/limits.ts"
import { PerBucketSet } from "../rewrite/per-bucket-set.ts"
import { type OutputDraft, type PlannerShare, type RewriteKind, type RewriteTools } from "../rewrite/rewrite-kind.ts"
import { piecesWithin } from "../rewrite/stored-runs.ts"
import { type MoveStep, nextStepOf } from "./move-step.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"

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
  const movers = new PerBucketSet((): Mover => ({ tools, suspects: new Suspects(), turn: 0, restUntilMs: 0 }))
  return {
    propose: (share) => propose(movers.get(share.bucketSet), share),
    decided: (plan, outcome) => movers.get(plan.bucketSet).suspects.note(tools.state, plan, outcome, tools.nowMs())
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
  Array.from(state.moves.values()).flatMap(({ topicId, misplaced }) => {
    const topic = state.topicById(topicId)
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
  const { isDeletedFrom, retentionMs } = effectiveTopicConfig(topic.configs, tools.state.configsOf(ALL_BROKERS))
  const pieces = Arr.zip(steps, loaded).flatMap(([{ partition, generation }, runs]) => {
    if (runs.length === 0) suspects.pause(partition, tools.nowMs() + rewriteLimits.rewritePatienceMs)
    const chosen = new PlanPieces(isDeletedFrom && retentionMs >= 0 ? retentionMs : undefined)
    return piecesWithin(chosen, { partition, generation }, runs)
  })
  if (pieces.length === 0) return undefined
  return { parameters: steps[0]!.parameters, slices: [pieces] } satisfies OutputDraft
})
