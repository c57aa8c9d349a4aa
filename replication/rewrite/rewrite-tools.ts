/** Implements RewriteTools for an agent. */
import { Effect } from "effect"
import { findAborted } from "#core/fetch/aborted-transactions.ts"
import { type IndexPages, type IndexPageUnreadable } from "#core/fetch/index-pages.ts"
import { type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { SHARED_SEGMENTS } from "#core/log/features/placement/misplaced-ranges.ts"
import { joinAdjacent } from "#core/model/memory/copy-bytes.ts"
import { allBucketsOf } from "../quorum/expected-buckets.ts"
import { type InputSource, readInputs } from "./input-reader.ts"
import { PlannedSpans } from "./planned-spans.ts"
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

const runsWithin = (
  runs: Pick<PartitionState, "runCount" | "run" | "runIndexOf">,
  from: number,
  to: number
): ReadonlyArray<RunRef> => {
  const within: Array<RunRef> = []
  for (let index = runs.runIndexOf(from); index < runs.runCount; index++) {
    const run = runs.run(index)
    if (within.length > 0 && run.baseOffset >= to) break
    within.push(run)
  }
  return within
}
