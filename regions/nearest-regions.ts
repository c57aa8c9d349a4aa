/**
 * For each region, the list of the other regions, nearest first [pure]. If a region fails, its clients move to the
 * first available region in its list.
 *
 * Each region measures the distances while it is up (distance-watch.ts). All agents must use the same order, or they
 * would send clients back and forth. The order is therefore stored in the log, as the configs of a pseudo-broker, which
 * has a name that no real broker can have.
 */
import { regionLimits } from "./limits.ts"
import { type ConfigResource } from "#core/log/format/resource.ts"

export const NEAREST_RESOURCE: ConfigResource = { type: "broker", name: "nearest-regions" }

type Configs = ReadonlyMap<string, string>

/**
 * Returns the other regions, nearest to `region` first. `regions` lists all regions of the topology. Regions that have
 * not been measured come last, in the topology's order.
 */
export const nearestTo = (region: string, regions: ReadonlyArray<string>, configs: Configs): ReadonlyArray<string> => {
  const noted = configs.get(region)?.split(",") ?? []
  return [...new Set([...noted, ...regions])].filter((other) => other !== region && regions.includes(other))
}

export const withNearest = (configs: Configs, region: string, order: ReadonlyArray<string>): Configs =>
  new Map(configs).set(region, order.join(","))

/**
 * Sorts the regions by round-trip time. A region moves ahead of another only if it is nearer by `nearerByMs`, so noise
 * does not change the order. A region without a measurement keeps its position.
 */
export const byDistance = (
  order: ReadonlyArray<string>,
  roundTripsMs: ReadonlyMap<string, number>
): ReadonlyArray<string> => {
  const sorted: Array<string> = []
  for (const region of order) {
    const ms = roundTripsMs.get(region)
    if (ms === undefined) continue
    const farther = sorted.findIndex((other) => roundTripsMs.get(other)! >= ms + regionLimits.nearerByMs)
    sorted.splice(farther === -1 ? sorted.length : farther, 0, region)
  }
  return order.map((region) => (roundTripsMs.has(region) ? sorted.shift()! : region))
}
