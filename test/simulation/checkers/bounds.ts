/** Checks that an agent's resource usage stays within its limits, and is zero without clients (invariant 11). */
import { logLimits } from "#core/log/limits.ts"
import { limits } from "#core/model/limits.ts"
import { servedBytesMaxOf } from "#core/peer/block-server.ts"
import { type Settings } from "#core/config/settings.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { RESIDENT_RUNS_REFUSE, type RunningAgent } from "../cluster/agent.ts"
import { REGIONS } from "../cluster/regions.ts"
import { CheckFailed } from "../engine/check-failed.ts"

/** The size of the workload's largest request. */
const REQUEST_BYTES_MAX = 200_000
/** The most runs that the workload puts into one log entry. */
const ENTRY_RUNS_MAX = 60
/**
 * An agent has a lane for `quorum`, for `async` and for each local set. It uses another region's set if the topic of a
 * declined inline batch has just been pinned there.
 */
const LANES = 2 + REGIONS.length

export const checkBounds = (
  name: string,
  { gauges, quorum, log }: RunningAgent,
  settings: Settings,
  hasPlacements: boolean
): void => {
  const { residentRuns } = log.state as MutableLogState
  const buckets = quorum.buckets()
  // Async writes that have returned have an allowance of their own.
  const putsMax = limits.putsInFlightPerBucket * (hasPlacements ? 2 : 1)
  const bounds: ReadonlyArray<readonly [what: string, value: number, max: number]> = [
    [
      "meridian_request_bytes_in_flight",
      gauges.value("meridian_request_bytes_in_flight"),
      settings.requestBytesInFlight
    ],
    ["meridian_fetch_bytes_in_flight", gauges.value("meridian_fetch_bytes_in_flight"), settings.fetchBytesInFlight],
    // A response that exceeds the budget is granted while no other response holds memory.
    [
      "meridian_peer_block_bytes_in_flight",
      gauges.value("meridian_peer_block_bytes_in_flight"),
      Math.max(servedBytesMaxOf(settings.cacheBytes), limits.peerBlockBytesMax)
    ],
    [
      "meridian_segments_in_flight",
      gauges.value("meridian_segments_in_flight"),
      settings.segmentsInFlight * (hasPlacements ? LANES : 1)
    ],
    ["meridian_connections_open", gauges.value("meridian_connections_open"), settings.connectionsMax],
    ["unfinishedPuts", Math.max(...buckets.map(({ unfinishedPuts }) => unfinishedPuts)), putsMax],
    // Each bucket may hold one segment more, and a segment may exceed its size by one request.
    [
      "lateBytes",
      quorum.counters.lateBytes,
      limits.lateCopyBytes + buckets.length * (settings.segmentBytes + REQUEST_BYTES_MAX)
    ],
    [
      "meridian_index_resident_runs",
      residentRuns,
      RESIDENT_RUNS_REFUSE + ENTRY_RUNS_MAX + (hasPlacements ? logLimits.inlineRunsReserve : 0)
    ],
    ["missingQueued", quorum.counters.missingQueued, limits.missingCopiesQueue]
  ]
  for (const [what, value, max] of bounds) {
    if (value > max) throw new CheckFailed("bounded", `${what} of ${name} is ${value}, more than ${max}`)
  }
}

/** Describes the resources that an agent holds for clients. The list must be empty soon after all clients have left. */
export const stillHeld = (name: string, { gauges }: RunningAgent): ReadonlyArray<string> =>
  (
    [
      "meridian_request_bytes_in_flight",
      "meridian_fetch_bytes_in_flight",
      "meridian_peer_block_bytes_in_flight",
      "meridian_segments_in_flight",
      "meridian_group_requests_waiting",
      "meridian_connections_open"
    ] as const
  )
    .filter((what) => gauges.value(what) !== 0)
    .map((what) => `${what} of ${name}: ${gauges.value(what)}`)
