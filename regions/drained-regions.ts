/**
 * The regions that an operator has drained [pure]. The clients of a drained region are redirected to other regions.
 *
 * The log stores the drained regions as the configs of a pseudo-broker, which has a name that no real broker can have.
 * Broker configs are used because agents of every version preserve them. One config resource holds all drained regions
 * and the quorum members (bucket-members.ts), so the second of two concurrent changes sees the first.
 */
import { type LogState } from "#core/log/state/log-state.ts"
import { REGIONS_RESOURCE } from "#core/log/features/placement/quorum-members.ts"
import { type OrProblem } from "#core/model/problem.ts"

export { REGIONS_RESOURCE }
const DRAINED = "drained"

type Configs = ReadonlyMap<string, string>

export const drainedRegions = (state: Pick<LogState, "configsOf">): ReadonlySet<string> =>
  new Set([...state.configsOf(REGIONS_RESOURCE)].flatMap(([region, value]) => (value === DRAINED ? [region] : [])))

export interface RegionChange {
  readonly action: "drain" | "restore"
  readonly region: string
  /** All regions of the topology. */
  readonly regions: ReadonlyArray<string>
  /** The regions in service that have an agent with an address for the clients of `region`. */
  readonly servedBy: ReadonlyArray<string>
}

/** Returns all configs of the resource after the change, or the reason why the change is refused. */
export const changedRegions = (current: Configs, change: RegionChange): OrProblem<Configs> => {
  const { action, region, regions, servedBy } = change
  if (!regions.includes(region)) return `there is no region ${region}: the topology has ${regions.join(", ")}`
  const changed = new Map(current)
  changed.delete(region)
  if (action === "restore" || current.get(region) === DRAINED) return action === "restore" ? changed : current
  const canServe = servedBy.some((other) => other !== region && current.get(other) !== DRAINED)
  // If the region has no live agents, draining it does its clients no harm.
  if (canServe || !servedBy.includes(region)) return changed.set(region, DRAINED)
  const drained = [...changed].flatMap(([name, value]) => (value === DRAINED ? [name] : []))
  const why =
    drained.length === 0
      ? "no other region has a live agent that listens for them (`listeners` of the topology)"
      : `${drained.join(" and ")} ${drained.length === 1 ? "is" : "are"} drained; restore one first`
  return `clients of ${region} would have nowhere to go: ${why}`
}
