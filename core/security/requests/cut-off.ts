/**
 * Keeps an agent that is cut off from honouring passwords and ACLs that the rest of the cluster may have revoked.
 *
 * The agent is in contact while the database completes its reads and writes, or while entries arrive from the sequencer.
 * Reads alone are not enough, because a replaced primary still serves them. A confirmed outage of the database also
 * counts, because nothing can be revoked then (core/peer/outage-watch.ts). After `accessLimits.cutOffMs` without contact,
 * the agent closes every connection that sends a request, so that its clients try other agents.
 */
import { Clock, Context, Effect, Layer } from "effect"
import { type Settings } from "#core/config/settings.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { LogCheck } from "#core/log/log-check.ts"
import { DatabaseOutage } from "#core/ports/database-outage.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { hasSasl, type SecurityProtocol } from "#core/model/security-protocol.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { accessLimits } from "./limits.ts"

/**
 * Undefined if the agent checks no access, and in the archive reader, which watches the buckets instead
 * (replication/archive/still-archive.ts).
 */
export const IsCutOff = Context.Reference<(() => boolean) | undefined>("meridian/core/agent/IsCutOff", {
  defaultValue: () => undefined
})

export const CUT_OFF = { hangup: "the agent is cut off from the cluster, so its passwords and ACLs may be outdated" }

export const checksAccess = (
  { aclMode }: Settings,
  listeners: ReadonlyArray<{ readonly protocol: SecurityProtocol }>
): boolean => aclMode === "enforce" || listeners.some(({ protocol }) => hasSasl(protocol))

export const layer: Layer.Layer<never, never, CommitLog | LogCheck | PeerDirectory> = Layer.effect(
  IsCutOff,
  Effect.gen(function* () {
    const [log, outage, clock] = [yield* CommitLog, yield* DatabaseOutage, yield* Clock.Clock]
    const [{ silentMs }, { writeOverdueMs }] = [yield* LogCheck, yield* PeerDirectory]
    let heardAtMs = -Infinity
    let isCutOff = false
    const hear = (): void => void (heardAtMs = monotonicMsOf(clock))
    const stopListening = log.onApplied(hear)
    yield* Effect.addFinalizer(() => Effect.sync(stopListening))
    const check = Effect.suspend(() => {
      if (outage.areGroupsFrozen()) hear()
      const aloneMs = Math.min(Math.max(silentMs(), writeOverdueMs()), monotonicMsOf(clock) - heardAtMs)
      if (isCutOff === aloneMs >= accessLimits.cutOffMs) return Effect.void
      isCutOff = !isCutOff
      return logEvent(isCutOff ? "access.suspended" : "access.resumed")
    })
    yield* startBackgroundTask({ work: check, pauseMs: accessLimits.cutOffCheckMs })
    return () => isCutOff
  })
)
