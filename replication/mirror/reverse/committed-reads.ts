/** Reads what a read_committed consumer would see in some partitions, through the cache and read-ahead of fetches. */
import { Effect } from "effect"
import { withAborted } from "#core/fetch/aborted-transactions.ts"
import { planFetch, wantedOf } from "#core/fetch/fetch-plan.ts"
import { type PartitionRead, readPlan } from "#core/fetch/fetch-read.ts"
import { withHold } from "#core/fetch/cache/shared-load.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { type Budget } from "#core/model/budget.ts"
import { foreignReadProblem } from "#core/model/topic-placement.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { isCarriedBatch } from "#core/records/carried-batch.ts"
import { type MirrorServices } from "../mirror-services.ts"
import { feedLimits } from "./limits.ts"

export interface Reading extends Pick<MirrorServices, "log" | "pages" | "runs" | "directory"> {
  readonly fetchBudget: Budget
}

export interface CommittedRead {
  /** One view for each batch of committed records, except carried ones. The first may start before the requested offset. */
  readonly batches: ReadonlyArray<Buffer>
  /** The offset after all that was read, including markers and aborted records. */
  readonly nextOffset: number
  /** The offset at or after which the first record is missing from the log, or Infinity if there is no gap. */
  readonly gapOffset: number
  readonly problem: string | undefined
}

/** Calls `use` with one read for each start. The batches are valid only during that call and its effect. */
export const readCommitted = <A>(
  reading: Reading,
  starts: ReadonlyArray<{ readonly state: PartitionState; readonly offset: number }>,
  bytesMax: number,
  use: (reads: ReadonlyArray<CommittedRead>) => A | Effect.Effect<A>
): Effect.Effect<A> =>
  withHold(
    Effect.fnUntraced(function* (hold) {
      const { log, pages, runs } = reading
      const { abandoned } = log.state
      const wanted = starts.map(({ state, offset }) => ({
        ...wantedOf(state, { offset, bytesMax: feedLimits.partitionReadBytes, isCommittedOnly: true }),
        ...(abandoned.affects(state) ? { abandoned } : {})
      }))
      // A check or a read can outlast the agent's assignment to a topic that has just been pinned.
      const refusals = starts.map(({ state }) => foreignReadProblem(state.topic, reading.directory.self.region))
      const allowed = wanted.filter((_, index) => refusals[index] === undefined)
      const planning = planFetch(pages, allowed, () => ({ bytesMax, shrinkTo: () => {} }), runs.fetchSpanBytes())
      const planned = Effect.isEffect(planning) ? yield* planning : planning
      const { results } = yield* withAborted(pages, yield* readPlan(reading, planned, hold))
      const reads = wanted.map((each) => committedIn(results.get(each) ?? NOTHING, each.offset))
      const used = use(reads.map((read, index) => ({ ...read, problem: refusals[index] ?? read.problem })))
      return Effect.isEffect(used) ? yield* used as Effect.Effect<A> : (used as A)
    })
  )

const NOTHING = { errorCode: errorCodes.NONE, records: [] }

export const committedIn = (
  { errorCode, records, aborted = [] }: Pick<PartitionRead, "errorCode" | "records" | "aborted">,
  fromOffset: number
): CommittedRead => {
  // Each producer's next aborted transaction is the last element of its array.
  const aborts = Map.groupBy(aborted.toReversed(), ({ producerId }) => producerId)
  const isAborted = (batch: Buffer, lastOffset: number): boolean => {
    const own = batchHeader.isTransactional(batch, 0) ? (aborts.get(batchHeader.producerId(batch, 0)) ?? []) : []
    while (own.length > 0 && own.at(-1)!.lastOffset < lastOffset) own.pop()
    return own.length > 0 && own.at(-1)!.firstOffset <= lastOffset
  }
  const batches: Array<Buffer> = []
  let [nextOffset, gapOffset, skipped] = [fromOffset, Infinity, 0]
  for (const chunk of records) {
    batchHeader.walkBatches(chunk, (at, length) => {
      if (skipped === feedLimits.jumpsPerRead) return
      const batch = chunk.subarray(at, at + length)
      const [baseOffset, count] = [batchHeader.baseOffset(batch, 0), batchHeader.recordCount(batch, 0)]
      const endOffset = batchHeader.nextOffset(batch, 0)
      // Compaction may have cleaned the part of the first batch that was already fed.
      const hasGap = baseOffset > nextOffset || (baseOffset === nextOffset && baseOffset + count < endOffset)
      if (hasGap) gapOffset = Math.min(gapOffset, nextOffset)
      nextOffset = endOffset
      const isSkipped = count === 0 || batchHeader.isControl(batch, 0) || isCarriedBatch(batch, 0)
      if (!isSkipped && !isAborted(batch, endOffset - 1)) batches.push(batch)
      else skipped++
    })
  }
  const problem =
    errorCode === errorCodes.NONE ? undefined : `this cluster cannot read offset ${fromOffset}: ${errorName(errorCode)}`
  return { batches, nextOffset, gapOffset, problem }
}
