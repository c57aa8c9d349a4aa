/** Runs tiering in an agent. The agent's log state determines which segments are referenced. */
import { Effect, Layer } from "effect"
import { CommitLog } from "#core/log/commit-log.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { listResidentSegments } from "#core/log/tail/list-resident-segments.ts"
import { PeerLinks } from "#core/peer/peer-links.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { inBackground } from "#core/ports/workers.ts"
import { topologyAgreement } from "#regions/status/other-topologies.ts"
import { make, MoveStatus } from "./tiering.ts"
import { type MoveOptions, type ReferencedSegments } from "./tiering-parts.ts"

export const layer = (
  options: Omit<MoveOptions, "referenced" | "isAbandoned" | "nowMs" | "isTopologyShared"> & {
    readonly topologyDigest?: string
  }
) =>
  Layer.effect(
    MoveStatus,
    Effect.gen(function* () {
      const { state, nowMs } = yield* CommitLog
      const isTopologyShared = topologyAgreement(yield* PeerDirectory, yield* PeerLinks, options.topologyDigest)
      return yield* make({
        ...options,
        nowMs,
        isTopologyShared,
        isAbandoned: (address) => state.abandoned.has(address),
        referenced: referencedBy(state)
      })
    }).pipe(inBackground)
  )

/**
 * Reads `forgottenMs` before it scans the runs: any segment that is committed during the scan was created after that
 * time. A stale log state yields an earlier time, but never a wrong result.
 */
const referencedBy = (state: LogState): Effect.Effect<ReferencedSegments> =>
  Effect.suspend(() => {
    const throughMs = state.segments.forgottenMs
    return Effect.map(listResidentSegments(state), ({ segments }) => ({ throughMs, segments: segments.values() }))
  })
