/** Performs one task of a window's flush, or checks that the database has everything that the task writes. */
import { Effect } from "effect"
import { type WindowTask } from "#core/log/log-peers.ts"
import { hasPages } from "#core/log/tail/bulk-pages.ts"
import { lostWritesError } from "#core/log/tail/same-server.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type MetadataError, type SegmentList } from "#core/ports/metadata-store.ts"
import { makeListsWriter } from "./window-lists.ts"
import { makeShareWriter } from "./window-pages.ts"
import { type LastPage, type WindowParts } from "./window.ts"

type TaskParts = Omit<WindowParts, "window">
type Store = TaskParts["store"]

/** Returns an effect that performs the task. After a failure, running it again resumes the task. */
export const makeTaskWriter = (
  parts: TaskParts,
  task: WindowTask,
  onWritten?: (page: LastPage) => void
): Effect.Effect<number, MetadataError> => {
  const ofWindow = { ...parts, window: task.window }
  return task.kind === "lists" ? makeListsWriter(ofWindow) : makeShareWriter(ofWindow, task.share, onWritten)
}

/**
 * Returns a store that looks for pages and lists instead of writing them, so a writer on it checks its task. If one is
 * missing, the store calls `onLost`, and fails. Producers may be waiting for the flush, so the reads must not queue
 * behind those of background tasks.
 */
export const makeCheckingStore = (store: Store, onLost: () => void) => {
  const requireFound = (operation: string, search: Effect.Effect<boolean, MetadataError>) =>
    Effect.flatMap(search, (isFound) =>
      isFound ? Effect.void : Effect.andThen(Effect.sync(onLost), Effect.fail(lostWritesError(operation)))
    )
  const readIndexPages: Store["readIndexPages"] = (ranges) => store.readIndexPages(ranges, "request")
  return {
    ...store,
    writeIndexPages: (pages: ReadonlyArray<LastPage>) =>
      requireFound("readIndexPages", hasPages({ readIndexPages }, pages)),
    writeSegmentLists: (lists: ReadonlyArray<SegmentList>) => requireFound("segmentLists", hasLists(store, lists))
  }
}

/** The lists must belong to one window, and be sorted by period within each bucket set. */
const hasLists = Effect.fnUntraced(function* (store: Store, lists: ReadonlyArray<SegmentList>) {
  for (let wanted of Map.groupBy(lists, ({ bucketSet }) => bucketSet).values()) {
    while (wanted.length > 0) {
      const { shard, bucketSet, periodMs, throughSeq } = wanted[0]!
      const range = { shard, bucketSet, fromMs: periodMs, beforeMs: wanted.at(-1)!.periodMs + 1 }
      const query = { ...range, after: { periodMs, throughSeq: throughSeq - 1 }, limit: portLimits.segmentListsPerRead }
      const stored = yield* store.segmentLists(query, "request")
      const periods = new Set(stored.filter((list) => list.throughSeq === throughSeq).map((list) => list.periodMs))
      if (!periods.has(periodMs)) return false
      wanted = wanted.filter((list) => !periods.has(list.periodMs))
    }
  }
  return true
})
