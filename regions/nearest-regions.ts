/**
 * For each region, the list of the other regions, nearest first. If a region fails, its clients move to the
 * first available region in its list.
 *
 * Each region measures the distances while it is up (`watchDistances`). All agents must use the same order, or they
 * would send clients back and forth. The order is therefore stored in the log, as the configs of a pseudo-broker, which
 * has a name that no real broker can have.
 */
import { Effect } from "effect"
import { regionLimits } from "./limits.ts"
import { type ConfigResource } from "#core/log/format/resource.ts"
import { changeConfigs } from "#core/log/change-configs.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { isProduction } from "#core/model/agent-profile.ts"
import { isOwner, ownerAmong, seedOf } from "#core/model/rendezvous.ts"
import { PeerPing } from "#core/peer/api/10003-peer-ping.ts"
import { type PeerLink, PeerLinks } from "#core/peer/peer-links.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"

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

const TASK = "distances"

/**
 * Measures the round-trip times from this agent's region to the other regions, and stores those regions in the log,
 * nearest first.
 *
 * One agent in each region measures, and it writes to the log only when the order changes. It uses the fastest of
 * several pings, so that a busy agent is not mistaken for a distant one.
 *
 * Runs until the scope closes. `regions` must be in the topology's order.
 */
export const watchDistances = Effect.fnUntraced(function* (regions: ReadonlyArray<string>) {
  const log = yield* CommitLog
  const links = yield* PeerLinks
  const { self, members } = yield* PeerDirectory
  if (!isProduction(self)) return
  const agentsIn = (region: string) => members().filter((agent) => agent.region === region)
  const measure = Effect.gen(function* () {
    if (!isOwner(self, agentsIn(self.region), TASK)) return
    const before = nearestTo(self.region, regions, log.state.configsOf(NEAREST_RESOURCE))
    const measured = yield* Effect.forEach(
      before.flatMap((region) => ownerAmong(agentsIn(region), seedOf(TASK)) ?? []),
      (agent) =>
        Effect.match(roundTripMs(links.link(agent)), {
          onSuccess: (ms) => [[agent.region, ms] as const],
          onFailure: () => []
        }),
      { concurrency: regionLimits.topologyListMax }
    )
    const order = byDistance(before, new Map(measured.flat()))
    if (order.every((region, index) => region === before[index])) return
    const { errorCode } = yield* changeConfigs({ log }, NEAREST_RESOURCE, (current) =>
      withNearest(current, self.region, order)
    )
    if (errorCode === errorCodes.NONE) yield* logEvent("region.distances_changed", { order })
  })
  yield* startBackgroundTask({ work: measure, pauseMs: regionLimits.distanceCheckMs, pausesFirst: true })
})

const roundTripMs = Effect.fnUntraced(function* (link: PeerLink) {
  let shortestMs = Infinity
  for (let ping = 0; ping < regionLimits.distancePings; ping += 1) {
    yield* Effect.sleep(regionLimits.distancePingMs)
    const sentAtMs = yield* monotonicMs
    yield* link.request(PeerPing, { shard: 0 }, { timeoutMs: regionLimits.distanceTimeoutMs })
    shortestMs = Math.min(shortestMs, (yield* monotonicMs) - sentAtMs)
  }
  return shortestMs
})
