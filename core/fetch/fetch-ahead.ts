/**
 * Predicts the runs that a lagging consumer's next fetches will need, so that read-ahead (read-ahead.ts) can load them
 * while the consumer processes the current response.
 *
 * The prediction runs the planner again, for the request that the consumer is expected to send next: partitions that
 * were served continue after their runs, and move behind the partitions for which the response had no room. Read-ahead
 * therefore makes the same reads that those fetches would make, only earlier.
 *
 * A long run lasts for several fetches, so a partition that reads one instead prefetches its share of the cache.
 */
import { Effect } from "effect"
import { type RunRef } from "#core/log/state/log-state.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { isLongRun } from "./cache/blocks.ts"
import { type WantedBlock } from "./fetch-blocks.ts"
import { planCached, type PlannedFetch, type PlannedPartition } from "./fetch-plan.ts"
import { type IndexPages } from "./index-pages.ts"
import { fetchLimits } from "./limits.ts"
import { type RunsOfBlock } from "./cache/read-ahead.ts"
import { type RunReader } from "./run-reader.ts"

export interface ReadServices {
  readonly runs: RunReader["Service"]
  readonly pages: IndexPages["Service"]
}

/**
 * Records the reads of a fetch, and returns an Effect that starts read-ahead for the next fetches. The Effect may run
 * more than once. Returns undefined if the consumer has caught up, or is not reading sequentially.
 */
export const readAheadOf = (services: ReadServices, planned: PlannedFetch): Effect.Effect<void> | undefined => {
  const { runs } = services
  const continuing = planned.partitions.filter((each) => {
    if (!isBehind(each)) return false
    const { state, offset } = each.wanted
    return !isServed(each) || runs.noteRead(state, { offset, nextOffset: each.nextOffset })
  })
  if (continuing.length === 0) return undefined
  const waiting = planned.waiting.slice(0, fetchLimits.longRunsAheadMax)
  const inLongRuns = planned.partitions.some(endsInLongRun)
  return Effect.gen(function* () {
    // Long runs that did not fit into this fetch are needed before those that follow the current ones.
    if (waiting.length > 0) yield* runs.readAhead(waiting.map((run) => [run]))
    else for (const each of continuing) if (endsInLongRun(each)) yield* followLongRuns(services, each)
    const blocks = blocksOfNextFetches(services, continuing, planned.share.bytesMax)
    yield* runs.readAhead(inLongRuns ? blocks.filter(([run]) => !isLongRun(run!)) : blocks)
  })
}

const isBehind = ({ errorCode, nextOffset, highWatermark, wanted }: PlannedPartition): boolean =>
  errorCode === errorCodes.NONE && nextOffset < Math.min(highWatermark, wanted.endOffset ?? Infinity)

const isServed = ({ runs }: PlannedPartition): boolean => runs.length > 0

const endsInLongRun = ({ blocks }: PlannedPartition): boolean => blocks.at(-1)?.isLongRun === true

function* blocksOfNextFetches(
  { runs, pages }: ReadServices,
  current: ReadonlyArray<PlannedPartition>,
  bytesMax: number
): Generator<RunsOfBlock> {
  let partitions = current
  for (let ahead = 0; ahead < fetchLimits.fetchesAhead; ahead++) {
    const rotated = [...partitions.filter((each) => !isServed(each)), ...partitions.filter(isServed)]
    const wanted = rotated.filter(isBehind).map((each) => ({ ...each.wanted, offset: each.nextOffset }))
    partitions = planCached(pages, wanted, bytesMax, runs.fetchSpanBytes())
    yield* groupByBlock(partitions)
  }
}

const groupByBlock = (partitions: ReadonlyArray<PlannedPartition>): Iterable<RunsOfBlock> => {
  const byBlock = new Map<WantedBlock, Array<RunRef>>()
  for (const { runs, blocks } of partitions) {
    for (const [index, run] of runs.entries()) {
      if (run.segment.inlineBytes !== undefined) continue
      const known = byBlock.get(blocks[index]!)
      if (known === undefined) byBlock.set(blocks[index]!, [run])
      else known.push(run)
    }
  }
  return byBlock.values()
}

/** Also prefetches the next index page, because a page of merged runs lists few runs. */
const followLongRuns = Effect.fnUntraced(function* ({ runs, pages }: ReadServices, planned: PlannedPartition) {
  const { state } = planned.wanted
  const following: Array<RunsOfBlock> = []
  let { nextOffset } = planned
  for (let seen = 0; seen < fetchLimits.longRunsAheadMax && nextOffset < planned.highWatermark; seen++) {
    const known = nextOffset >= state.residentOffset ? state : pages.cached(state, nextOffset)?.runs
    if (known === undefined) {
      yield* pages.expect(state, nextOffset)
      break
    }
    const run = known.run(known.runIndexOf(nextOffset))
    nextOffset = run.nextOffset
    if (!isLongRun(run)) continue
    if (following.length >= runs.longRunsAhead(state, run)) break
    following.push([run])
  }
  yield* runs.readAhead(following)
})
