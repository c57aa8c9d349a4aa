/**
 * Checks that the failure of one placement does not stop the others. One outage lasts until the workload ends
 * (plan.ts), and every topic whose placement survives it must keep getting new records.
 */
import { type TopicTruth } from "../checkers/truth.ts"
import { type Schedule } from "../faults/fault.ts"
import { type Simulation } from "../simulation.ts"

/** A PUT times out, and a client gives up on a request and finds the leader again. */
const PAUSE_MS_MAX = 15_000
/** If a whole region fails, the database moves its lease, and a client may try to connect to that region. */
const REGION_PAUSE_MS_MAX = 35_000

export class Independent {
  readonly #simulation: Simulation
  /** The times at which each topic got records. */
  readonly #committedMs = new Map<TopicTruth, Array<number>>()

  constructor(simulation: Simulation) {
    this.#simulation = simulation
  }

  committed(topic: TopicTruth): void {
    const times = this.#committedMs.get(topic) ?? []
    this.#committedMs.set(topic, times)
    times.push(this.#simulation.world.nowMs)
  }

  /** `sinceMs` is the time at which the schedule started. The outage must still last. */
  check(schedule: Schedule, sinceMs: number): void {
    const { world, truth, plan, placed } = this.#simulation
    const faults = schedule.map(({ fault }) => fault)
    const failed = faults.flatMap((fault) => ("bucket" in fault ? fault.bucket : "region" in fault ? fault.region : []))
    const pauseMsMax = faults[0]!.kind === "region-dark" ? REGION_PAUSE_MS_MAX : PAUSE_MS_MAX
    const fromMs = sinceMs + schedule[0]!.atMs
    for (const { name } of plan.topics) {
      const topic = truth.topicNamed(name)!
      const { region, current } = topic.placements
      if (region === undefined ? failed.length > 1 : failed.includes(region)) {
        placed.count("topics that an outage has stopped")
        continue
      }
      const times = [fromMs, ...(this.#committedMs.get(topic) ?? []).filter((ms) => ms > fromMs), world.nowMs]
      const longestMs = Math.round(Math.max(...times.slice(1).map((ms, index) => ms - times[index]!)))
      placed.count("topics that have continued during an outage")
      if (longestMs <= pauseMsMax) continue
      const facts = { topic: name, placement: current.placement, isInline: current.isInline, faults, longestMs }
      world.fail("independent", "a topic gets no records, although its placement is available", facts)
    }
  }
}
