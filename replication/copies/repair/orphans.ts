/**
 * Decides whether a segment that no bucket has is an orphan, which was never committed and never will be, or is
 * garbage. Repair counts both as orphans, and stops trying to copy them.
 */
import { Effect } from "effect"
import { type CommitLog, type CommitLogError } from "#core/log/commit-log.ts"
import { isPackId } from "#core/log/features/inline/format.ts"
import { isOutputId } from "#core/log/features/rewrites/format.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { readGroups, type SummaryParts } from "#replication/garbage-collection/summaries.ts"
import { periodOf } from "#core/log/format/segment-list.ts"
import { decodeList, listReader } from "#replication/garbage-collection/garbage-lists.ts"
import { markRanges } from "#replication/garbage-collection/mark.ts"
import { type WalkError } from "#replication/garbage-collection/page-walk.ts"
import { tasksFor, writeTasks } from "#replication/garbage-collection/tasks.ts"
import { rangeOfPeriod } from "#replication/garbage-collection/time-range.ts"
import { areListsComplete, lookUpSegment, type ScrubSource } from "../expected.ts"
import { repairLimits } from "../limits.ts"
import { type Absence } from "../reconcile.ts"

/**
 * Reads the log to its end first, because entries that this agent has not applied yet may refer to the segment. Returns
 * undefined if the database does not respond.
 */
export const judgeAbsence = (
  { state, barrier }: CommitLog["Service"],
  source: ScrubSource,
  address: SegmentAddress
): Effect.Effect<Absence | undefined> =>
  barrier.pipe(
    Effect.flatMap(() =>
      isOrphanInMemory(state, address)
        ? Effect.succeed(true)
        : isProvenOrphan(source, address, isSettled(state, address))
    ),
    Effect.map((isProven) => (isProven ? "orphan" : isUncommitted(state, address) ? "uncommitted" : "lost")),
    Effect.orElseSucceed(() => undefined)
  )

/**
 * Decides whether a segment that no bucket has is an orphan. No grace period is needed for such a segment. `isSettled`
 * means that the segment cannot be committed in the future. That is also true of a segment that was committed and then
 * garbage collected.
 */
const isProvenOrphan = Effect.fnUntraced(function* (source: ScrubSource, address: SegmentAddress, isSettled: boolean) {
  const segment = yield* lookUpSegment(source, address)
  if (segment !== undefined) return segment === "orphan"
  return isSettled && (yield* areListsComplete(source.store, source.shard))
})

/** Packs and the outputs of rewrites are excluded, because the log can depend on them before they are settled. */
const isUncommitted = (state: LogState, address: SegmentAddress): boolean =>
  !isPackId(address.segmentId) && !isOutputId(address.segmentId) && !isSettled(state, address)

/**
 * Whether the segment is already committed or never will be. A rewrite's output is written only after its plan is in
 * the log, so an output that is in no open plan cannot be committed any more. Likewise, a pack is written after its
 * entries, and cannot be committed once those entries are packed.
 */
export const isSettled = (state: LogState, { segmentId, createdAtMs }: SegmentAddress): boolean => {
  const { segments, rewrites, unpacked } = state
  if (isOutputId(segmentId)) {
    return !rewrites.open.some(({ plan }) => plan.outputs.some((output) => output.segmentId === segmentId))
  }
  if (createdAtMs <= segments.forgottenMs) return true
  return isPackId(segmentId) ? createdAtMs < (unpacked.entries[0]?.appendTimeMs ?? Infinity) : segments.has(segmentId)
}

/**
 * Whether the log state alone proves that the segment is an orphan. This scans all runs in memory, which is acceptable
 * because segments that no bucket has are rare.
 */
const isOrphanInMemory = (state: LogState, { segmentId, createdAtMs }: SegmentAddress): boolean => {
  const facts = { createdAtMs, forgottenMs: state.segments.forgottenMs, isRemembered: state.segments.has(segmentId) }
  if (!isOrphan({ ...facts, isReferred: false, isAllResident: true })) return false
  const partitions = state.storedTopics().flatMap((topic) => topic.partitions)
  const isAllResident = partitions.every(({ residentOffset, logStartOffset }) => residentOffset <= logStartOffset)
  const isReferred = partitions.some((partition) => {
    for (let index = 0; index < partition.runCount; index++) {
      if (partition.run(index).segment.segmentId === segmentId) return true
    }
    return false
  })
  return isOrphan({ ...facts, isReferred, isAllResident })
}

/** The facts that the log state has about a segment that no bucket has. */
interface SegmentFacts {
  readonly createdAtMs: number
  /**
   * A segment that was created up to this time can no longer be committed. The log state keeps the ids of committed
   * segments (`isRemembered`) only for a limited time.
   */
  readonly forgottenMs: number
  readonly isRemembered: boolean
  /** True if a run in memory belongs to this segment. */
  readonly isReferred: boolean
  /** True if all runs are in memory, so that no index page can refer to the segment. */
  readonly isAllResident: boolean
}

/**
 * Returns whether the segment was never committed and never will be. A segment's absence from the log state is not
 * enough, because the log state also forgets committed segments after the orphan horizon. Index pages may still refer
 * to those segments, but cannot be searched by segment.
 */
export const isOrphan = (facts: SegmentFacts): boolean =>
  facts.createdAtMs <= facts.forgottenMs && !facts.isRemembered && !facts.isReferred && facts.isAllResident

/**
 * Recognizes a segment that is in a segment list although no reader can reach it. A very late write of a former
 * sequencer can list such a segment again after it was deleted, and repair must not report it as lost. Returns false if
 * `previewSweep` fails or is slow, so that it cannot hide the loss of a segment.
 */
export const checkUnswept = (parts: SummaryParts, address: SegmentAddress): Effect.Effect<boolean> =>
  Effect.orElseSucceed(Effect.timeout(previewSweep(parts, address), repairLimits.repairIndexSearchMs), () => false)

/**
 * Schedules a sweep of a listed segment's period, and returns true if that sweep will find the segment to be garbage.
 * The call reads all summaries, and the period's index pages. It writes the task first, in case those reads fail.
 */
const previewSweep = Effect.fnUntraced(function* (
  parts: SummaryParts,
  address: SegmentAddress
): Effect.fn.Return<boolean, WalkError | CommitLogError> {
  const { store, log } = parts
  const listed = yield* findListed(parts, address)
  if (listed === undefined) return false
  yield* writeTasks(parts, tasksFor(log.state, [listed.range], { kind: "changed", atMs: Math.ceil(log.databaseMs()) }))
  yield* log.ownBarrier
  const summaries = (yield* readGroups(parts)).map(({ summary }) => summary)
  if (!summaries.every((summary) => summary !== undefined)) return false
  yield* log.ownBarrier
  const marker = markRanges({ store, state: log.state }, summaries)
  if (listed.throughSeq > marker.indexedSeq || address.createdAtMs >= marker.pendingFromMs) return false
  const unreferenced = new Map([[address.segmentId, listed.segment]])
  yield* marker.removeLive(unreferenced)
  yield* log.ownBarrier
  return unreferenced.size > 0
})

const findListed = Effect.fnUntraced(function* ({ store, shard }: SummaryParts, address: SegmentAddress) {
  const range = rangeOfPeriod(periodOf(address.createdAtMs))
  const next = listReader(store, { shard, bucketSet: address.bucketSet, ...range })
  for (let lists = yield* next; lists.length > 0; lists = yield* next) {
    for (const list of lists) {
      const segment = (yield* decodeList(list)).find(({ segmentId }) => segmentId === address.segmentId)
      if (segment !== undefined) return { segment, range, throughSeq: list.throughSeq }
    }
  }
  return undefined
})
