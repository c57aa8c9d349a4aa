/** Runs a scenario from start to end, and records the state of the cluster at regular intervals. */
import { type Sample } from "./backlogs.ts"
import { type Cluster } from "./cluster.ts"
import { type Size } from "./database.ts"
import { startPurge } from "./purge.ts"
import { type Simulation } from "./simulation.ts"
import { type Activity } from "./thread.ts"

/** Unless a field says otherwise, it is a total since the start. */
export interface Snapshot {
  readonly seconds: number
  readonly backlogs: Sample
  /** The longest stall of a producer since the previous snapshot. */
  readonly stallMs: number
  readonly residentRuns: number
  readonly counters: Cluster["counters"]
  readonly acknowledgedBytes: number
  readonly databaseWrites: Size
  readonly databaseServerMs: number
  /** The busy time of each agent's thread, by node id. */
  readonly busyMs: ReadonlyArray<Readonly<Record<Activity, number>>>
  readonly sequencer: number | undefined
  readonly isHeldBack: boolean
  readonly isQueueFull: boolean
  /** The remaining index pages of the purged topic. */
  readonly pagesToPurge: number
}

/** A cluster whose producers are this far behind is overloaded, so its simulation stops early. */
const HOPELESS_SECONDS = 8
/** After the loss of a region, the producers may be behind for this long. */
const RECOVERY_SECONDS = 180

export const recordTimeline = (simulation: Simulation, onProgress: (seconds: number) => void): Array<Snapshot> => {
  const { seconds: end, lossAtSeconds = Infinity, purgedPages } = simulation.cluster.scenario
  const step = Math.min(5, Math.ceil(end / 120))
  const pagesToPurge = purgedPages === undefined ? () => 0 : startPurge(simulation, purgedPages)
  simulation.startLoad()
  const timeline = [snapshotOf(simulation, 0, pagesToPurge())]
  for (let seconds = step; seconds < end + step; seconds += step) {
    simulation.advance(step * 1_000)
    timeline.push(snapshotOf(simulation, seconds, pagesToPurge()))
    onProgress(seconds)
    const isRecovering = seconds >= lossAtSeconds && seconds < lossAtSeconds + RECOVERY_SECONDS
    if (!isRecovering && timeline.at(-1)!.backlogs.producers > HOPELESS_SECONDS) break
    if (seconds >= lossAtSeconds && seconds - step < lossAtSeconds) simulation.loseHome()
  }
  return timeline
}

const snapshotOf = ({ cluster, log, producers, sampler }: Simulation, seconds: number, pagesToPurge: number) => {
  const backlogs = sampler.sample()
  const stallMs = producers.longestStallMs
  producers.longestStallMs = 0
  return {
    seconds,
    backlogs,
    stallMs,
    residentRuns: log.state.residentRuns,
    counters: { ...cluster.counters },
    acknowledgedBytes: producers.acknowledgedBytes,
    databaseWrites: { ...cluster.database.written },
    databaseServerMs: cluster.database.totals.serverMs,
    busyMs: cluster.agents.map(({ thread }) => ({ ...thread.busyMs })),
    sequencer: log.acting?.agent.nodeId,
    isHeldBack: cluster.warnings.has("produce.blocked"),
    isQueueFull: producers.isRefused,
    pagesToPurge
  } satisfies Snapshot
}
