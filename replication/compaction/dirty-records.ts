/**
 * Measures how much of a partition is dirty and eligible for compaction. A record is eligible if it is in an index
 * page, is older than `min.compaction.lag.ms`, and precedes the first open transaction and the first record that a
 * mirror has yet to feed back to its source.
 *
 * Such a measurement is called a survey. It resumes where the previous survey ended, so each index page is read once,
 * and an idle partition costs no reads.
 */
import { Effect } from "effect"
import { compactionLimits } from "#core/compaction/limits.ts"
import { firstUnfedOffsetOf } from "#core/log/features/feeds/feed-progress.ts"
import { type LogState, type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { type RewriteTools } from "../rewrite/rewrite-kind.ts"

export interface Survey {
  readonly dirtyOffset: number
  readonly minLagMs: number
  endOffset: number
  dirtyBytes: number
  /** The timestamp of the first dirty run that the survey counted. */
  firstMs: number
  /**
   * The time of the run at `endOffset`, if the survey stopped there because that run was newer than
   * `min.compaction.lag.ms`.
   */
  youngMs: number
}

/** Returns the previous survey if it is still valid, and otherwise starts a new one. */
export const surveyFrom = (last: Survey | undefined, dirtyOffset: number, minLagMs: number): Survey =>
  last?.dirtyOffset === dirtyOffset && last.minLagMs === minLagMs
    ? last
    : { dirtyOffset, minLagMs, endOffset: dirtyOffset, dirtyBytes: 0, firstMs: Infinity, youngMs: -Infinity }

/** Returns whether `extendSurvey` may find more eligible records. */
const isBehind = (survey: Survey, stableOffset: number, steadyMs: number | undefined): boolean =>
  survey.endOffset < stableOffset && survey.youngMs < oldMsOf(survey, steadyMs)

/** Continues the survey for a limited number of index pages. Returns false if more pages remain to be read. */
export const extendSurvey = Effect.fnUntraced(function* (
  tools: RewriteTools,
  partition: PartitionState,
  survey: Survey
) {
  const steadyMs = tools.steadyMs()
  for (let pages = 0; isBehind(survey, stableOffsetOf(tools.state, partition), steadyMs); pages++) {
    if (pages === compactionLimits.pagesPerTurn) return false
    const stableOffset = stableOffsetOf(tools.state, partition)
    for (const run of yield* tools.loadRuns(partition, survey.endOffset, stableOffset)) {
      if (timeOf(run) >= oldMsOf(survey, steadyMs)) {
        survey.youngMs = timeOf(run)
        return true
      }
      const endOffset = Math.min(run.nextOffset, stableOffset)
      const share = (endOffset - survey.endOffset) / (run.nextOffset - run.baseOffset)
      if (survey.dirtyBytes === 0) survey.firstMs = Math.min(timeOf(run), run.segment.appendTimeMs)
      survey.dirtyBytes += Math.ceil(run.byteLength * share)
      survey.endOffset = endOffset
    }
  }
  return true
})

const stableOffsetOf = (state: LogState, partition: PartitionState): number =>
  Math.min(
    partition.residentOffset,
    partition.transactions?.firstOpenOffset ?? Infinity,
    firstUnfedOffsetOf(state, partition)
  )

/**
 * Returns the time before which runs are old enough to compact. As in Kafka, all runs are old enough if there is no
 * minimum lag, even runs with future timestamps.
 */
const oldMsOf = ({ minLagMs }: Survey, steadyMs: number | undefined): number =>
  minLagMs === 0 ? Infinity : (steadyMs ?? -Infinity) - minLagMs

/** Records without a timestamp get the time of their commit. */
const timeOf = (run: RunRef): number => (run.maxTimestampMs >= 0 ? run.maxTimestampMs : run.segment.appendTimeMs)
