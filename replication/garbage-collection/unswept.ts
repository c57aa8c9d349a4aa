/**
 * Recognizes a segment that is in a segment list although no reader can reach it. A very late write of a former
 * sequencer can list such a segment again after it was deleted, and repair must not report it as lost.
 */
import { Effect } from "effect"
import { type CommitLogError } from "#core/log/commit-log.ts"
import { periodOf } from "#core/log/format/segment-list.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { decodeList, listReader } from "./garbage-lists.ts"
import { markRanges } from "./mark.ts"
import { type WalkError } from "./page-walk.ts"
import { readGroups, type SummaryParts } from "./summaries.ts"
import { tasksFor, writeTasks } from "./tasks.ts"
import { rangeOfPeriod } from "./time-range.ts"

/**
 * Schedules a sweep of a listed segment's period, and returns true if that sweep will find the segment to be garbage.
 * The call reads all summaries, and the period's index pages. It writes the task first, in case those reads fail.
 */
export const previewSweep = Effect.fnUntraced(function* (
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
