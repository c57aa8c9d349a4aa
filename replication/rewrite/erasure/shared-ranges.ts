/**
 * Collects live runs that must leave their segments, and lists their offsets in the log. The planner of moves
 * (../move/move-kind.ts) then rewrites them, and their segments become garbage.
 */
import { Array as Arr, Effect } from "effect"
import { type SharedRange } from "#core/log/features/placement/topic-moves.ts"
import { type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { rewriteLimits } from "../limits.ts"
import { type RewriteContext } from "../rewrite-context.ts"

export class SharedRanges {
  /** One range covers all of a partition's runs, because a rewrite cannot skip the runs between them. */
  readonly #ends = new Map<PartitionState, Record<"first" | "last", RunRef>>()

  add(partition: PartitionState, run: RunRef): void {
    const ends = this.#ends.getOrInsert(partition, { first: run, last: run })
    if (run.baseOffset < ends.first.baseOffset) ends.first = run
    if (run.baseOffset > ends.last.baseOffset) ends.last = run
  }

  readonly submit = Effect.fnUntraced(function* (
    this: SharedRanges,
    { log, tools }: Pick<RewriteContext, "log" | "tools">
  ) {
    for (const some of Arr.chunksOf(this.#ends, rewriteLimits.sharedRangesPerCommand)) {
      // The runs are loaded again for their byte positions.
      const wanted = some.flatMap(([partition, { first, last }]) =>
        [first, last].map(({ baseOffset, nextOffset }) => ({
          partition,
          fromOffset: Math.max(baseOffset, partition.logStartOffset),
          toOffset: nextOffset,
          runsMax: 1
        }))
      )
      const loaded = yield* tools.loadStoredRuns(wanted)
      const ranges = some.flatMap(([{ topic, partition }, ends], index): ReadonlyArray<SharedRange> => {
        const [first, last] = [loaded[2 * index]![0], loaded[2 * index + 1]![0]]
        // The runs have been deleted or rewritten meanwhile, which causes another check.
        if (first === undefined || last?.run.segment.segmentId !== ends.last.segment.segmentId) return []
        const start = { baseOffset: first.run.baseOffset, basePosition: first.endPosition - first.run.byteLength }
        const end = { nextOffset: last.run.nextOffset, nextPosition: last.endPosition }
        return [{ topicId: topic.topicId, partition, ...start, ...end }]
      })
      if (ranges.length === 0) continue
      yield* log.submit({ kind: "list-shared-ranges", ranges })
      yield* logEvent("move.shared_segments_found", { partitions: ranges.length })
    }
  })
}
