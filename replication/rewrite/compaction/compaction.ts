/**
 * Implements log compaction as a kind of rewrite (docs/internals/decisions/0031). A rewrite plan lists the offset ranges to
 * rewrite next. One leader makes a partition's plans, and one agent in each region executes them.
 *
 * Invariant: the output of `makeCleaner` depends only on the plan and the records. It reads no config and no clock.
 */
import { Effect } from "effect"
import { abortedByProducer, isMarker } from "./cleaner/cleaner.ts"
import { SEED_BYTES } from "./cleaner/key-map.ts"
import { passOf, startOffsetOf } from "#core/log/features/rewrites/compaction-pass.ts"
import { inReads } from "../stored-runs.ts"
import { UnmarkedRecords } from "./cleaner/unmarked-records.ts"
import { abortSearchOf } from "#core/fetch/aborted-transactions.ts"
import { piecesOf, type RewritePlan } from "#core/log/features/rewrites/format.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { bytesOf } from "#core/model/memory/copy-bytes.ts"
import { someBatch, walkBatches } from "#core/records/batch-header.ts"
import { type Entropy } from "#core/ports/entropy.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { type RewriteKind, type RewriteTools, unfit } from "../rewrite-kind.ts"
import { fillKeyMap, KeyMaps, type Mapping } from "./key-maps.ts"
import { makePlanner, type PlannerOptions } from "./planner.ts"
import { type RewritePiece } from "#core/log/state/generations.ts"

export interface CompactionOptions extends PlannerOptions {
  readonly entropy: Entropy["Service"]
}

export interface Compaction extends Required<Pick<RewriteKind, "propose" | "cleaner">> {
  readonly counters: { bytesCleaned: number; recordsRemoved: number }
  /** Returns the number of partitions whose compaction is failing, among those that this agent plans for. */
  readonly failingCount: () => number
  /** Ends the jobs that hold the cached key maps. */
  readonly dropKeyMaps: Effect.Effect<void>
}

export const makeCompaction = (tools: RewriteTools, options: CompactionOptions): Compaction => {
  const maps = new KeyMaps(() => Buffer.from(options.entropy.uuid(), "hex").subarray(-SEED_BYTES))
  const counters = { bytesCleaned: 0, recordsRemoved: 0 }
  const transactions = new PassTransactions()
  return {
    ...makePlanner(tools, maps, options),
    cleaner: (plan) => makeCleaner(tools, maps, transactions, counters, plan),
    counters,
    dropKeyMaps: maps.dropWhere(() => true)
  }
}

export const observeCompaction = Effect.fnUntraced(function* ({ counters, failingCount }: Compaction) {
  const metrics = yield* Metrics
  yield* metrics.observe("meridian_compaction_cleaned_bytes", () => [{ value: counters.bytesCleaned }])
  yield* metrics.observe("meridian_compaction_removed_records", () => [{ value: counters.recordsRemoved }])
  yield* metrics.observe("meridian_compaction_failing", () => [{ value: failingCount() }])
})

const makeCleaner = Effect.fnUntraced(function* (
  tools: RewriteTools,
  maps: KeyMaps,
  transactions: PassTransactions,
  counters: Compaction["counters"],
  plan: RewritePlan
) {
  const { dirtyOffset, endOffset, keyCount, expiredMs, deleteHorizonMs, markerHorizonMs } = passOf(plan.parameters)
  const pieces = piecesOf(plan)
  const { topicId, partition: index, generation, baseOffset } = pieces[0]!
  const partition = tools.state.topicById(topicId)?.partitions[index]
  if (partition === undefined) return yield* unfit("the topic was deleted")
  const startOffset = startOffsetOf(plan.parameters)
  // The log state forgets aborted transactions below the log start offset. The worker of another region may have
  // executed this plan while the log state still had those transactions, so the two workers' outputs could differ.
  if (partition.logStartOffset > Math.max(startOffset, baseOffset)) return yield* unfit("the log start has moved")
  // This compaction pass has already cleaned the records below `fromOffset`, and none of them replaces a record that is
  // still to be cleaned.
  const fromOffset = Math.max(dirtyOffset, baseOffset, startOffset)
  const isUsable = (cached: Mapping): boolean =>
    cached.dirtyOffset === dirtyOffset &&
    cached.cleaner.mapped.endOffset === endOffset &&
    cached.cleaner.fromOffset <= fromOffset
  const range = { fromOffset, endOffset, keysMax: keyCount }
  const mapping = yield* maps.acquire({ partition, generation, dirtyOffset }, range, isUsable)
  const search = abortSearchOf(partition, baseOffset)
  const start = { partition, generation, baseOffset, startOffset }
  let unmarked = markerHorizonMs === 0 ? undefined : transactions.start(start)
  yield* fillKeyMap(tools, mapping, Infinity)
  if (mapping.cleaner.mapped.endOffset !== endOffset) return yield* unfit("the partition has more keys than planned")
  if (mapping.skippedOffset > fromOffset || mapping.nextOffset < endOffset) {
    return yield* unfit("records were deleted before their keys were read")
  }
  const rules = { startOffset, dirtyOffset, endOffset, expiredMs, deleteHorizonMs }
  return Effect.fnUntraced(function* (piece: RewritePiece, chunks: ReadonlyArray<Buffer>, target: Buffer) {
    if (unmarked?.isComplete === false && chunks.some((chunk) => someBatch(chunk, isMarker))) {
      unmarked.continueFrom(yield* transactions.readEarlier(tools, start))
    }
    const aborted = abortedByProducer(yield* tools.findAborted(search, chunks))
    const markers = unmarked && { horizonMs: markerHorizonMs, unmarked: unmarked.state }
    const cleaned = yield* mapping.cleaner.clean(chunks, { ...rules, aborted, markers }, target)
    unmarked = cleaned.unmarked && new UnmarkedRecords(cleaned.unmarked)
    if (piece.nextOffset >= endOffset) yield* maps.dropWhere((other) => other === mapping)
    if (unmarked?.isComplete === true && piece.nextOffset === pieces.at(-1)!.nextOffset) {
      const boundary = { generation, nextOffset: piece.nextOffset, lastOffsets: unmarked.toMap() }
      transactions.noteExecuted(partition, boundary, plan.parameters)
    }
    counters.bytesCleaned += bytesOf(chunks)
    counters.recordsRemoved += cleaned.recordsRemoved
    return cleaned.kept
  })
})

/** The unmarked records of a pass, after the batches below `nextOffset`. */
interface Boundary {
  readonly generation: number
  readonly nextOffset: number
  readonly lastOffsets: ReadonlyMap<number, number>
}

interface PlanStart {
  readonly partition: PartitionState
  readonly generation: number
  readonly baseOffset: number
  /** The log start offset at the time the plan was made. */
  readonly startOffset: number
}

/**
 * Carries the unmarked records (replication/rewrite/compaction/cleaner/unmarked-records.ts) from one plan of a pass to the next, because a
 * transaction's records and its marker can be in different plans.
 *
 * Like a key map, this state is only a cache. An agent that did not execute the previous plan reads the part of the
 * partition that the pass has already cleaned, and gets the same result. That read can be interrupted, and resumes
 * where it stopped.
 */
class PassTransactions {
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
        if (partition.logStartOffset > Math.max(startOffset, nextOffset)) return yield* unfit("the log start has moved")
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
