/**
 * Carries the unmarked records (core/compaction/unmarked-records.ts) from one plan of a pass to the next, because a
 * transaction's records and its marker can be in different plans.
 *
 * Like a key map, this state is only a cache. An agent that did not execute the previous plan reads the part of the
 * partition that the pass has already cleaned, and gets the same result. That read can be interrupted, and resumes where
 * it stopped.
 */
import { Effect } from "effect"
import { inReads } from "#core/compaction/pieces.ts"
import { UnmarkedRecords } from "#core/compaction/unmarked-records.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { walkBatches } from "#core/records/batch-header.ts"
import { RewriteFailed, type RewriteTools } from "../rewrite/rewrite-kind.ts"

/** The unmarked records of a pass, after the batches below `nextOffset`. */
interface Boundary {
  readonly generation: number
  readonly nextOffset: number
  readonly lastOffsets: ReadonlyMap<number, number>
}

/** The place at which a plan starts. */
export interface PlanStart {
  readonly partition: PartitionState
  readonly generation: number
  readonly baseOffset: number
  /** The log start offset at the time the plan was made. */
  readonly startOffset: number
}

export class PassTransactions {
  /** The furthest boundary within the outputs that have been swapped in. */
  readonly #swapped = new WeakMap<PartitionState, Boundary>()
  /** The boundary at the end of the last plan that this agent executed. The plan may still be dropped. */
  readonly #executed = new WeakMap<PartitionState, Boundary & { readonly parameters: string }>()

  /** Returns a tracker for the plan. The tracker is incomplete if `readEarlier` would have to read anything. */
  start(plan: PlanStart): UnmarkedRecords {
    const unmarked = new UnmarkedRecords()
    const { nextOffset, lastOffsets } = this.#nearest(plan)
    if (nextOffset >= plan.baseOffset) unmarked.continueFrom(lastOffsets)
    return unmarked
  }

  noteExecuted(partition: PartitionState, boundary: Boundary, parameters: ReadonlyArray<number>): void {
    this.#executed.set(partition, { ...boundary, parameters: parameters.join() })
  }

  /** Returns the unmarked records at the start of the plan. */
  readonly readEarlier = Effect.fnUntraced(function* (this: PassTransactions, tools: RewriteTools, plan: PlanStart) {
    const { partition, generation, baseOffset, startOffset } = plan
    let { nextOffset, lastOffsets } = this.#nearest(plan)
    while (nextOffset < baseOffset) {
      for (const runs of inReads(yield* tools.loadRuns(partition, nextOffset, baseOffset))) {
        if (partition.logStartOffset > Math.max(startOffset, nextOffset)) {
          return yield* new RewriteFailed({ reason: "unfit", message: "the log start has moved" })
        }
        const unmarked = new UnmarkedRecords()
        unmarked.continueFrom(lastOffsets)
        yield* Effect.scoped(Effect.map(tools.read(runs), (chunks) => addAll(unmarked, chunks)))
        nextOffset = runs.at(-1)!.nextOffset
        lastOffsets = unmarked.toMap()
        this.#swapped.set(partition, { generation, nextOffset, lastOffsets })
      }
    }
    return lastOffsets
  })

  /** Returns the last known boundary that is not beyond the start of the plan. */
  #nearest({ partition, generation, baseOffset, startOffset }: PlanStart): Boundary {
    const executed = this.#executed.get(partition)
    const [range] = partition.rewrittenRanges
    const isSwapped =
      executed !== undefined &&
      executed.generation === range?.generation &&
      executed.nextOffset === range.nextOffset &&
      executed.parameters === range.parameters.join()
    if (isSwapped) this.#swapped.set(partition, executed)
    const known = this.#swapped.get(partition)
    const isUsable =
      known?.generation === generation && known.nextOffset > startOffset && known.nextOffset <= baseOffset
    return isUsable ? known : { generation, nextOffset: startOffset, lastOffsets: new Map() }
  }
}

/** Only the headers of the batches are read, which is too little work for a worker thread. */
const addAll = (unmarked: UnmarkedRecords, chunks: ReadonlyArray<Buffer>): void => {
  for (const chunk of chunks) walkBatches(chunk, (at, length) => unmarked.add(chunk.subarray(at, at + length)))
}
