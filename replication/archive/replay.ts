/**
 * Applies archived rows to a log state, and makes the changes to the database that went with them.
 *
 * Agents write index pages and segment lists before they append the entry that refers to them, and those rows depend
 * only on the log. The archive therefore does not store them between two bases. A replay writes them again, with the
 * agents' own code, from the log state before that entry.
 */
import { Effect } from "effect"
import { type LogEffect } from "#core/log/format/effect.ts"
import { decodeEntry } from "#core/log/format/entry.ts"
import { logLimits } from "#core/log/limits.ts"
import { applyRow, type MutableLogState } from "#core/log/state/log-state.ts"
import { writePages } from "#core/log/tail/bulk-pages.ts"
import { makeListsWriter } from "#core/log/upkeep/window-lists.ts"
import { makeShareWriter, planShares } from "#core/log/upkeep/window-pages.ts"
import { type RewriteStep } from "#core/log/features/rewrites/format.ts"
import { encodeJumpPages } from "#core/log/checkpoint/jump-page.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type LogRow, type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { inSlices, makeYielder } from "#core/runtime/slices.ts"
import { recordOldCopies } from "../rewrite/move/old-copy-pages.ts"
import { deleteHiddenPages, pagesOfRewrite } from "../rewrite/swap-pages.ts"
import { archiveLimits } from "./limits.ts"

export interface ReplayTarget {
  readonly store: MetadataStore["Service"]
  readonly state: MutableLogState
  /** The maximum number of runs in an index page. It must be the value that the agents used. */
  readonly pageRuns?: number | undefined
}

/**
 * With `storesRows`, the rows are added to the database's log too. A row is stored after its pages, and before the pages
 * that it supersedes are deleted, so the database is consistent wherever the replay is interrupted.
 */
export const replayRows = Effect.fnUntraced(function* (
  target: ReplayTarget,
  rows: ReadonlyArray<LogRow>,
  storesRows: boolean
): Effect.fn.Return<void, MetadataError> {
  const { store, state } = target
  const yieldAfter = makeYielder(archiveLimits.replayedBytesPerSlice)
  const unstored: Array<LogRow> = []
  const storeRows = Effect.suspend(() =>
    storesRows && unstored.length > 0 ? store.load({ rows: unstored.splice(0) }) : Effect.void
  )
  for (const row of rows) {
    const changes =
      row.epoch < state.epoch ? [] : decodeEntry(row.entry).flatMap((effect) => changeOf(target, effect) ?? [])
    if (changes.length > 0 || unstored.length >= portLimits.rowsPerLoad) yield* storeRows
    for (const change of changes) yield* change
    applyRow(state, row)
    unstored.push(row)
    yield* yieldAfter(row.entry.length)
  }
  yield* storeRows
})

type Change = Effect.Effect<unknown, MetadataError>

const changeOf = (target: ReplayTarget, effect: LogEffect): Change | undefined => {
  const { store, state } = target
  switch (effect.kind) {
    case "indexed":
      return flushWindow(target, effect.throughSeq)
    case "rewrite-stepped":
      return changeOfStep(target, effect.step)
    case "jumps-paged":
      return writePages(
        store,
        effect.ranges.flatMap(({ topicId, partition }) => encodeJumpPages(state.offsetMaps.get(topicId, partition)))
      )
    default:
      return undefined
  }
}

const flushWindow = Effect.fnUntraced(function* (target: ReplayTarget, through: number) {
  const { store, state, pageRuns = logLimits.indexPageRuns } = target
  const window = { after: state.indexedSeq, through }
  const parts = { shard: state.shard, store, state: () => state, window, pageRuns }
  const { shares } = yield* inSlices(planShares(state, window))
  yield* Effect.all([makeListsWriter(parts), ...shares.map((share) => makeShareWriter(parts, share))], {
    concurrency: logLimits.bulkPageCallsInFlight
  })
})

const changeOfStep = ({ store, state }: ReplayTarget, { name, planId }: RewriteStep): Change | undefined => {
  const { open, swapped } = state.rewrites
  if (name === "ended") return deleteHiddenPages(store, swapped.find((each) => each.planId === planId)?.hidden ?? [])
  const rewrite = open.find((each) => each.planId === planId)
  if (name !== "swapped" || rewrite === undefined) return undefined
  const written = writePages(store, pagesOfRewrite(state, rewrite))
  return rewrite.plan.kind === "move" ? Effect.andThen(written, recordOldCopies(store, state, rewrite)) : written
}
