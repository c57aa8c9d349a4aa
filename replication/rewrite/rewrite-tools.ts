/** Implements RewriteTools for an agent. */
import { Effect } from "effect"
import { findAborted } from "#core/fetch/aborted-transactions.ts"
import { type IndexPages, type IndexPageUnreadable } from "#core/fetch/index-pages.ts"
import { type RewritePlan, spansOf } from "#core/log/features/rewrites/format.ts"
import { type OpenRewrite } from "#core/log/features/rewrites/rewrites.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"
import { type RewritePiece } from "#core/log/state/generations.ts"
import { type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { SHARED_SEGMENTS } from "#core/log/features/placement/misplaced-ranges.ts"
import { joinAdjacent } from "#core/model/memory/copy-bytes.ts"
import { allBucketsOf } from "../quorum/expected-buckets.ts"
import { type InputSource, readInputs } from "./input-reader.ts"
import { RewriteFailed, type RewriteTools } from "./rewrite-kind.ts"
import { loadStoredRuns, type PageSource } from "./stored-runs.ts"

export const makeTools = (
  source: InputSource & Pick<PageSource, "store">,
  pages: IndexPages["Service"]
): RewriteTools => {
  const { state, nowMs, steadyMs } = source.log
  const planned = new PlannedSpans()
  const plannedOf: RewriteTools["plannedOf"] = (partition) => planned.lastOf(state.rewrites.open, partition)
  const loadPage: PageSource["loadPage"] = (partition, offset) =>
    Effect.mapError(pages.load(partition, offset), toFailure)
  return {
    state,
    nowMs,
    steadyMs,
    plannedOf,
    isBusy: (partition) => plannedOf(partition) !== undefined,
    isMoving: (partition) => state.moves.misplacedOf(partition).length > 0,
    canBeMoved: (partitions) => {
      const ranges = partitions.flatMap((partition) => state.moves.misplacedOf(partition))
      const sets = new Set(ranges.flatMap(({ bucketSets }) => bucketSets))
      return sets.values().every((set) => set === SHARED_SEGMENTS || canBeRead(source, set))
    },
    canBeSealed: (bucketSet) => canBeSealed(source, bucketSet),
    loadRuns: (partition, from, to) =>
      Effect.suspend(() =>
        from >= partition.residentOffset
          ? Effect.succeed(runsWithin(partition, from, to))
          : Effect.map(loadPage(partition, from), ({ runs }) => runsWithin(runs, from, to))
      ),
    loadStoredRuns: (wanted) => loadStoredRuns({ store: source.store, loadPage }, wanted),
    findAborted: (search, batches) => Effect.mapError(findAborted(pages, search, batches), toFailure),
    readGroups: (groups, kind) => readInputs(source, groups, kind),
    read: (runs) =>
      Effect.map(readInputs(source, [runs]), (copies) => joinAdjacent(runs.map((run) => copies.get(run)!.batches)))
  }
}

const canBeSealed = ({ quorum, bucketSets }: InputSource, bucketSet: string): boolean => {
  const targets = bucketSets.get(bucketSet)?.moves?.to ?? []
  const isTargetDown = quorum.buckets().some(({ name, writes }) => targets.includes(name) && writes !== "healthy")
  return quorum.isWritable(bucketSet) && !isTargetDown
}

const canBeRead = ({ quorum, bucketSets, log }: InputSource, bucketSet: string): boolean => {
  // The runs of an abandoned set are read as gaps, which needs no bucket.
  if (log.state.abandoned.throughMsOf(bucketSet) >= 0) return true
  const set = bucketSets.get(bucketSet)
  return set !== undefined && allBucketsOf(set).some(quorum.mayGet)
}

const toFailure = ({ reason, message }: IndexPageUnreadable): RewriteFailed =>
  new RewriteFailed({ reason: reason === "Unavailable" ? "unavailable" : "unfit", message })

const runsWithin = (runs: Pick<PartitionState, "runCount" | "run" | "runIndexOf">, from: number, to: number) => {
  const within: Array<RunRef> = []
  for (let index = runs.runIndexOf(from); index < runs.runCount; index++) {
    const run = runs.run(index)
    if (within.length > 0 && run.baseOffset >= to) break
    within.push(run)
  }
  return within
}

/**
 * An index of the open rewrite plans by partition. Planners look up every partition, and plans change several
 * times a second, so the index is updated with the plans that have been opened or closed instead of being rebuilt.
 */
class PlannedSpans {
  #open: ReadonlyArray<OpenRewrite> = []
  #plans: ReadonlySet<RewritePlan> = new Set()
  /** The spans of each partition, in the order in which they were planned. */
  readonly #spans = new Map<string, Array<RewritePiece>>()

  /** Returns the range that the partition's last open plan covers. */
  lastOf(
    open: ReadonlyArray<OpenRewrite>,
    { topic: { topicId }, partition }: PartitionState
  ): RewritePiece | undefined {
    if (open !== this.#open) this.#update(open)
    return this.#spans.size === 0 ? undefined : this.#spans.get(partitionKeyOf({ topicId, partition }))?.at(-1)
  }

  #update(open: ReadonlyArray<OpenRewrite>): void {
    const plans = new Set(open.map(({ plan }) => plan))
    for (const [key, span] of [...this.#plans.difference(plans)].flatMap((plan) => [...spansOf(plan)])) {
      const remaining = this.#spans.get(key)!.filter((other) => other !== span)
      if (remaining.length > 0) this.#spans.set(key, remaining)
      else this.#spans.delete(key)
    }
    for (const plan of plans.difference(this.#plans)) {
      for (const [key, span] of spansOf(plan)) this.#spans.getOrInsert(key, []).push(span)
    }
    this.#open = open
    this.#plans = plans
  }
}
