/** Turns a part of a simulation's timeline into figures, and decides whether the cluster kept up [pure]. */
import { type Backlog, BACKLOGS, GROWTH_MAX, growthOf, sumOf } from "./backlogs.ts"
import { type Scenario } from "./scenarios.ts"
import { ACTIVITIES, type Activity } from "./thread.ts"
import { type Snapshot } from "./timeline.ts"

const STALL_MAX_MS = 1_000
/** A thread that is this busy on average is the likely cause of a backlog. */
const SATURATED = 0.9

export interface ThreadUse {
  readonly total: number
  readonly byActivity: Readonly<Record<Activity, number>>
}

export interface Verdict {
  readonly backlogs: Readonly<Record<Backlog, { readonly peakSeconds: number; readonly growth: number }>>
  readonly stallMs: number
  readonly sequencer: ThreadUse
  /** The busiest agent other than the sequencer. */
  readonly busiest: ThreadUse
  /** The bottleneck that kept the cluster from keeping up, or undefined if it kept up. */
  readonly wall: string | undefined
}

export const judge = (timeline: ReadonlyArray<Snapshot>, judged: ReadonlyArray<Backlog>): Verdict => {
  const [first, last] = [timeline[0]!, timeline.at(-1)!]
  const backlogOf = (name: Backlog) => {
    const series = timeline.map(({ backlogs }) => backlogs[name])
    return { peakSeconds: Math.max(...series), growth: growthOf(series, timeline[1]!.seconds - first.seconds) }
  }
  const threads = last.busyMs.map((busyMs, nodeId): ThreadUse => {
    const useOf = (activity: Activity): number =>
      (busyMs[activity] - first.busyMs[nodeId]![activity]) / (last.seconds - first.seconds) / 1_000
    return { total: sumOf(ACTIVITIES, useOf), byActivity: recordOf(ACTIVITIES, useOf) }
  })
  const figures = {
    backlogs: recordOf(BACKLOGS, backlogOf),
    stallMs: Math.max(...timeline.slice(1).map(({ stallMs }) => stallMs)),
    sequencer: threads[last.sequencer ?? 0]!,
    busiest: threads
      .filter((_, nodeId) => nodeId !== last.sequencer)
      .reduce((busiest, thread) => (thread.total > busiest.total ? thread : busiest))
  }
  return { ...figures, wall: wallOf(figures, judged, last) }
}

const wallOf = (
  { backlogs, stallMs, sequencer, busiest }: Omit<Verdict, "wall">,
  judged: ReadonlyArray<Backlog>,
  last: Snapshot
) => {
  const growing = judged.filter((name) => backlogs[name].growth > GROWTH_MAX)
  const symptoms = [
    ...(growing.length > 0 ? [`growing: ${growing.join(", ")}`] : []),
    ...(stallMs > STALL_MAX_MS ? [`a stall of ${(stallMs / 1_000).toFixed(1)} s`] : []),
    ...(last.pagesToPurge > 0 ? [`${last.pagesToPurge} pages are not purged`] : [])
  ]
  if (symptoms.length === 0) return undefined
  const causes = [
    ...(sequencer.total >= SATURATED ? [`the sequencer's thread, mostly ${largestOf(sequencer)}`] : []),
    ...(busiest.total >= SATURATED ? [`another agent's thread, mostly ${largestOf(busiest)}`] : []),
    ...(last.isQueueFull ? ["the sequencer's queue is full"] : []),
    ...(last.isHeldBack ? ["the limit on resident runs"] : [])
  ]
  return `${causes.join("; ") || "no thread is saturated"} (${symptoms.join("; ")})`
}

const largestOf = ({ byActivity }: ThreadUse): Activity =>
  ACTIVITIES.reduce((largest, activity) => (byActivity[activity] > byActivity[largest] ? activity : largest))

const recordOf = <Key extends string, Value>(keys: ReadonlyArray<Key>, valueOf: (key: Key) => Value) =>
  Object.fromEntries(keys.map((key) => [key, valueOf(key)])) as Record<Key, Value>

export interface Phase {
  readonly name: string
  readonly snapshots: ReadonlyArray<Snapshot>
}

/**
 * Returns the parts of the timeline that are judged. They omit the time in which the backlogs first fill, and the same
 * time after the loss of a region. If the simulation stopped early, its last seconds are judged.
 */
export const phasesOf = (scenario: Scenario, timeline: ReadonlyArray<Snapshot>): ReadonlyArray<Phase> => {
  const { settleSeconds, lossAtSeconds = Infinity } = scenario
  const endSeconds = timeline.at(-1)!.seconds
  const phaseOf = (name: string, start: number, end: number): Phase => {
    const from =
      start +
      (end < scenario.seconds && end === endSeconds ? Math.min(settleSeconds, (end - start) / 2) : settleSeconds)
    return { name, snapshots: timeline.filter(({ seconds }) => seconds >= from && seconds <= end) }
  }
  return lossAtSeconds >= endSeconds
    ? [phaseOf("result", 0, endSeconds)]
    : [phaseOf("before the loss", 0, lossAtSeconds), phaseOf("after the loss", lossAtSeconds, endSeconds)]
}
