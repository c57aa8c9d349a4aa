/**
 * Decides which runs are merged, and when. A byte is merged at most twice, because each merge has its own generation,
 * and the generation of an offset only increases.
 *
 * 1. The first merge (first-merge.ts) takes runs that have moved from memory to index pages. A group of neighbouring
 *    partitions is due when it has enough bytes for long runs, or has waited for `merge.delay.ms`.
 * 2. The second merge (second-merge.ts) combines the small runs of the first merge, and the index pages of large ones.
 *
 * The partitions of a bucket set are divided into ranges of neighbours, and each of the set's planners has its own
 * ranges. A *scan* of those ranges uses only the log state, and queues the groups that are due. Their index pages are
 * read when the workers have room for more plans.
 */
import { Array as Arr, Effect } from "effect"
import { isPackId } from "#core/log/features/inline/format.ts"
import { frontierOf } from "#core/log/state/generations.ts"
import { type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { bucketSetOfTopic } from "#core/model/topic-placement.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { rewriteLimits } from "../limits.ts"
import {
  type PlannerShare,
  type RewriteDraft,
  type RewriteFailed,
  type RewriteKind,
  type RewriteTools
} from "../rewrite-kind.ts"
import { draftFirstMerge, type FirstMerge } from "./first-merge.ts"
import {
  FIRST_GENERATION,
  type MergedTopic,
  mergedTopicsOf,
  recentShareOf,
  unmergedBytesOf,
  unrewrittenBytesOf,
  waitingRangeOf
} from "./merge-backlog.ts"
import { type Grouping, groupsOf, type MergeSettings, type MergeSizes, mergeSizesOf } from "./merge-sizes.ts"
import { SecondMerge } from "./second-merge.ts"
import { Suspects } from "./suspects.ts"

/** Reads the index pages of one group, and drafts its plans. */
type Drafting = Effect.Effect<ReadonlyArray<RewriteDraft>, RewriteFailed>

/** Returns the topics that exceed the transfer allowance, if it applies. */
type SkippedTopics = () => ReadonlySet<TopicState> | undefined

const makeState = (tools: RewriteTools, settings: MergeSettings, skippedTopics: SkippedTopics) => ({
  tools,
  settings,
  skippedTopics,
  second: new SecondMerge(tools, settings.mergeDelayMs),
  suspects: new Suspects(),
  /** For each partition, the monotonic time since which its records below `endOffset` have been waiting. */
  waiting: new WeakMap<PartitionState, { readonly sinceMs: number; readonly endOffset: number }>(),
  /** The groups that the last scan found due, and that have not been drafted yet. */
  due: new Array<Drafting>(),
  /** The average number of bytes that the merged topics have in a recent segment. */
  segmentBytes: 0,
  /**
   * Every step of any rewrite wakes the planner, which is too often to scan the partitions. After a scan that led to no
   * plan, the next scan waits for an index flush, for the outcome of one of this agent's plans, or until `untilMs`.
   */
  rest: undefined as { readonly indexedSeq: number; readonly untilMs: number } | undefined
})

type Merging = ReturnType<typeof makeState>

export const makeMergeKind = (
  tools: RewriteTools,
  settings: MergeSettings,
  skippedTopics: SkippedTopics = () => undefined
): RewriteKind => {
  const planners = new Map<string, Merging>()
  const mergingOf = (bucketSet: string): Merging =>
    planners.getOrInsertComputed(bucketSet, () => makeState(tools, settings, skippedTopics))
  return {
    propose: (share) => (settings.mergeDelayMs === 0 ? Effect.succeed([]) : propose(mergingOf(share.bucketSet), share)),
    decided: (plan, outcome) => {
      const merging = mergingOf(plan.bucketSet)
      merging.rest = undefined
      merging.suspects.note(tools.state, plan, outcome, tools.nowMs())
      if (outcome === "swapped") merging.second.noteSwapped(plan)
    }
  }
}

const propose = Effect.fnUntraced(function* (merging: Merging, share: PlannerShare) {
  const queued = yield* draftNext(merging, share)
  const { indexedSeq } = merging.tools.state
  const nowMs = yield* monotonicMs
  if (queued.length > 0 || (merging.rest?.indexedSeq === indexedSeq && nowMs < merging.rest.untilMs)) return queued
  merging.rest = { indexedSeq, untilMs: nowMs + rewriteLimits.rewriteCheckMs / 2 }
  yield* scan(merging, share)
  const drafts = yield* draftNext(merging, share)
  if (drafts.length > 0) merging.rest = undefined
  return drafts
})

const draftNext = Effect.fnUntraced(function* ({ due }: Merging, { plansMax }: PlannerShare) {
  while (due.length > 0) {
    const drafts = (yield* Effect.all(due.splice(0, plansMax), { concurrency: "unbounded" })).flat()
    if (drafts.length > 0) return drafts
  }
  return []
})

interface Member extends Omit<MergedTopic, "topic"> {
  readonly partition: PartitionState
}

/** Queues the groups that are due. */
const scan = Effect.fnUntraced(function* (merging: Merging, share: PlannerShare) {
  const { tools, settings, second, suspects } = merging
  const sizes = mergeSizesOf(settings)
  const isInSet = ({ configs }: TopicState): boolean => bucketSetOfTopic(configs) === share.bucketSet
  const merged = mergedTopicsOf(tools.state, settings.mergeDelayMs, merging.skippedTopics())
  const topics = merged.filter(({ topic }) => isInSet(topic))
  const partitionCount = topics.reduce((sum, { topic }) => sum + topic.partitions.length, 0)
  const rangeCount = Math.ceil(partitionCount / rewriteLimits.mergePlanPartitionsMax)
  const isOwn = Array.from({ length: rangeCount }, (_, index) => share.isOwn("merge", index))
  if (!isOwn.includes(true)) return
  const all: Array<Member> = []
  for (const { topic, isCompacted, isMergedTwice } of topics) {
    for (const partition of topic.partitions) all.push({ partition, isCompacted, isMergedTwice })
  }
  yield* Effect.yieldNow
  const own = Arr.split(all, rangeCount).filter((_range, index) => isOwn[index])
  const wallMs = tools.nowMs()
  const candidates = own.flat().flatMap(({ partition, isMergedTwice }) => (isMergedTwice ? partition : []))
  const mergedTwice = candidates.filter((partition) => !suspects.isPaused(partition, wallMs))
  const secondGroups = yield* second.findDue(mergedTwice, { ...sizes, groupMaxOf: (each) => suspects.groupMaxOf(each) })
  const grouping = { ...sizes, readShare: readShareOf(merging, all, tools.state.topics().filter(isInSet)) }
  const firstGroups: Array<FirstMerge> = []
  for (const range of own) {
    firstGroups.push(...findFirstMerges(merging, range, grouping, yield* monotonicMs))
    yield* Effect.yieldNow
  }
  const postpone = (partition: PartitionState): void => suspects.pause(partition, tools.nowMs() + settings.mergeDelayMs)
  merging.due = [
    ...secondGroups.map((partitions) => second.draft(partitions, sizes)),
    ...firstGroups.map((group) => Effect.map(draftFirstMerge(tools, group, sizes, postpone), Arr.fromNullishOr))
  ]
})

/** Estimates how many bytes one GET reads for each unmerged byte of a group. `topics` share their segments. */
const readShareOf = (merging: Merging, all: ReadonlyArray<Member>, topics: ReadonlyArray<TopicState>): number => {
  let weight = 0
  const sample: Array<number> = []
  for (const { partition } of all) {
    weight += unrewrittenBytesOf(partition)
    if (partition.runCount === 0 || sample.length === SEGMENTS_SAMPLED) continue
    const { segmentId, segmentBytes, inlineBytes } = partition.run(partition.runCount - 1).segment
    // Transaction markers say nothing about the size of a producer's segment.
    if (inlineBytes === undefined && !isPackId(segmentId)) sample.push(segmentBytes)
  }
  if (sample.length > 0) {
    // Finding the share takes two more passes over all partitions, and usually every topic is merged.
    const isEveryTopic = all.length === topics.reduce((sum, topic) => sum + topic.partitions.length, 0)
    const partitions = all.values().map(({ partition }) => partition)
    const share = isEveryTopic ? 1 : (recentShareOf(topics, partitions) ?? 1)
    merging.segmentBytes = (share * sample.reduce((sum, bytes) => sum + bytes)) / sample.length
  }
  return merging.segmentBytes / Math.max(weight, 1)
}

const SEGMENTS_SAMPLED = 256

const findFirstMerges = (merging: Merging, range: ReadonlyArray<Member>, grouping: Grouping, nowMs: number) => {
  const { suspects } = merging
  const members = range.map((member) => ({
    ...member,
    weight: unrewrittenBytesOf(member.partition),
    groupMax: suspects.groupMaxOf(member.partition)
  }))
  return groupsOf(members, grouping).flatMap((group) => {
    const ready = group.flatMap((member) => readyPartOf(merging, member, nowMs) ?? [])
    const bytes = ready.reduce((sum, part) => sum + part.bytes, 0)
    const isOverdue = ready.some((part) => part.isOverdue)
    if (!isOverdue && bytes < bytesAwaited(ready.length, grouping)) return []
    return { partitions: ready.map(({ partition }) => partition), isOverdue }
  })
}

/** Returns the size at which waiting longer would not give a group longer runs. */
const bytesAwaited = (partitions: number, { sliceBytes }: MergeSizes): number =>
  Math.min(sliceBytes, Math.max(rewriteLimits.mergePlanBytes, partitions * rewriteLimits.mergeRunBytes))

/** Returns what the first merge may take from the partition now. */
const readyPartOf = (merging: Merging, { partition, isCompacted }: Member, nowMs: number) => {
  const { tools, waiting } = merging
  const range = waitingRangeOf(tools, partition, FIRST_GENERATION)
  if (range === undefined) return undefined
  let wait = waiting.get(partition)
  const mergedOffset = Math.max(frontierOf(partition, FIRST_GENERATION), partition.logStartOffset)
  if (wait === undefined || wait.endOffset <= mergedOffset) {
    waiting.set(partition, (wait = { sinceMs: nowMs, endOffset: range.toOffset }))
  }
  const isOverdue = range.fromOffset < wait.endOffset && nowMs - wait.sinceMs >= merging.settings.mergeDelayMs
  // Compaction needs a partition without open plans, and it rewrites the records anyway.
  if (isCompacted && !isOverdue) return undefined
  if (merging.second.isReserved(partition) || merging.suspects.isPaused(partition, tools.nowMs())) return undefined
  return { partition, bytes: unmergedBytesOf(partition, tools.plannedOf(partition)?.position), isOverdue }
}
