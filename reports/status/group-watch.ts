/**
 * Observes the offsets of the groups that have members, to judge their pace (core/groups/rules/pace.ts). Every agent does so
 * from its log state, so any agent can serve the status. The sequencer also publishes the paces and the lag in time as metrics.
 */
import { Context, Effect, Layer } from "effect"
import { IndexPages } from "#core/fetch/index-pages.ts"
import { type GroupLag, hasSubscriptions, surveyLags } from "#core/groups/coordinator/group-lag.ts"
import { type Owner, ownersOf } from "#core/groups/coordinator/partition-owners.ts"
import { isBehind, type Mark, observePaces, type Position } from "#core/groups/rules/pace.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { SequencerView } from "#core/log/sequenced-log.ts"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { makeYielder } from "#core/runtime/slices.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { type Observation } from "#core/telemetry/metrics/metric-spec.ts"
import { makeLagTimer } from "./lag-time.ts"
import { statusLimits } from "./limits.ts"
import { SLICE } from "./overview/log-facts.ts"

/** The marks of each observed group, by its id. */
export type GroupMarks = ReadonlyMap<string, ReadonlyMap<PartitionState, Mark>>

export class GroupWatch extends Context.Service<GroupWatch, { readonly marks: () => GroupMarks }>()(
  "meridian/reports/status/GroupWatch"
) {
  static readonly layer = Layer.effect(
    GroupWatch,
    Effect.gen(function* () {
      const { state } = yield* CommitLog
      const { isActing } = yield* SequencerView
      const { observe } = yield* Metrics
      let marks: GroupMarks = new Map()
      const work = Effect.suspend(() => Effect.map(observeGroups(state, marks), (next) => void (marks = next)))
      yield* startBackgroundTask({ work, pauseMs: statusLimits.groupWatchMs })
      yield* observe("meridian_group_lagging_partitions", () => (isActing() ? laggingSeriesOf(marks) : []))
      yield* observeLagTimes(isActing)
      return { marks: () => marks }
    })
  )
}

/** A group that loses its members also loses its marks, so that its next members do not start as stalled. */
export const observeGroups = Effect.fnUntraced(function* (state: LogState, earlier: GroupMarks) {
  const marks = new Map<string, ReadonlyMap<PartitionState, Mark>>()
  const { ofGroup, ofShareGroup } = surveyLags(state)
  const yieldAfter = makeYielder(SLICE)
  let spare: number = statusLimits.groupWatchPartitionsMax
  const add = Effect.fnUntraced(function* (group: GroupLag, ownerOf?: (log: PartitionState) => Owner | undefined) {
    if (group.subscribed.size > 0 && group.partitions <= spare) {
      const positions = new Map<PartitionState, Position>()
      group.forEachPartition((log, offset, lag) => {
        const [isSubscribed, memberId] = [group.subscribed.has(log.topic), ownerOf?.(log)?.memberId]
        positions.set(log, { offset, endOffset: log.highWatermark, lag, isSubscribed, memberId })
      }, group.partitions)
      spare -= positions.size
      marks.set(group.groupId, observePaces(earlier.get(group.groupId), positions, yield* monotonicMs))
    }
    yield* yieldAfter(1 + group.partitions)
  })
  for (const group of state.groups()) {
    yield* hasSubscriptions(group) ? add(ofGroup(group), ownersOf(group.records)) : yieldAfter(1)
  }
  for (const group of state.shares.groups()) yield* group.members.length > 0 ? add(ofShareGroup(group)) : yieldAfter(1)
  return marks
})

export const laggingSeriesOf = (marks: GroupMarks): ReadonlyArray<Observation> =>
  marks
    .entries()
    .flatMap(([group, own]) => {
      const behind = own.values().filter(({ pace }) => isBehind(pace))
      const byPace = Map.groupBy(behind, ({ pace }) => pace)
      return Array.from(byPace, ([condition, { length }]) => ({ value: length, attributes: { group, condition } }))
    })
    .take(statusLimits.groupWatchSeriesMax)
    .toArray()

/** A scrape cannot wait for index pages, so a task measures the lag in time. */
const observeLagTimes = Effect.fnUntraced(function* (isReporting: () => boolean) {
  const { state, databaseMs } = yield* CommitLog
  const measureTimes = makeLagTimer(yield* IndexPages)
  let series: ReadonlyArray<Observation> = []
  const work = Effect.gen(function* () {
    if (!isReporting()) return void (series = [])
    const { ofGroup, ofShareGroup } = surveyLags(state)
    const yieldAfter = makeYielder(SLICE)
    const all: Array<GroupLag> = []
    const add = (group: GroupLag): Effect.Effect<void> => {
      if (group.partitions > 0) all.push(group)
      return yieldAfter(1 + group.partitions)
    }
    for (const group of state.groups()) yield* add(ofGroup(group))
    for (const group of state.shares.groups()) yield* add(ofShareGroup(group))
    const groups = all.sort((left, right) => right.lag - left.lag).slice(0, statusLimits.groupWatchSeriesMax)
    series = (yield* measureTimes(groups, databaseMs)).flatMap(({ lagMs }, index) =>
      lagMs === null ? [] : { value: lagMs / 1_000, attributes: { group: groups[index]!.groupId } }
    )
  })
  yield* startBackgroundTask({ work, pauseMs: statusLimits.groupLagTimeMs })
  yield* (yield* Metrics).observe("meridian_group_lag_seconds", () => series)
})
