/**
 * Measures the round-trip times from this agent's region to the other regions, and stores those regions in the log,
 * nearest first (nearest-regions.ts).
 *
 * One agent in each region measures, and it writes to the log only when the order changes. It uses the fastest of
 * several pings, so that a busy agent is not mistaken for a distant one.
 */
import { Effect } from "effect"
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
import { regionLimits } from "./limits.ts"
import { byDistance, NEAREST_RESOURCE, nearestTo, withNearest } from "./nearest-regions.ts"
import { hasFeature } from "#core/log/format/format-level.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"

const TASK = "distances"

/** Runs until the scope closes. `regions` must be in the topology's order. */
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
    // Agents of older versions use the topology's order, so the measured order is stored only once the log's format
    // level supports it.
    if (!hasFeature(log.state, "distances")) return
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
