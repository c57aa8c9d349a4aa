/**
 * Implements LeaderPolicy from the settings, `--client-subnet` and the load of the agent's main thread.
 *
 * An agent stays overloaded for `overloadHoldMs` after its load has fallen. The load falls because clients have moved to
 * other zones, so they would otherwise return at their next refresh of the metadata.
 */
import { Clock, Effect, Layer } from "effect"
import { LeaderPolicy } from "#core/ports/leader-policy.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { LimitUsage } from "#core/telemetry/limit-usage.ts"
import { regionLimits } from "./limits.ts"
import { type Topology, zonesOf } from "./topology/topology.ts"

export interface LeaderPolicyOptions {
  readonly topology: Pick<Topology, "regions" | "settings">
  readonly clientSubnets?: ReadonlyArray<string> | undefined
}

export const layer = (options: LeaderPolicyOptions): Layer.Layer<never> => Layer.effect(LeaderPolicy, make(options))

const make = Effect.fnUntraced(function* ({
  topology: { regions, settings },
  clientSubnets = []
}: LeaderPolicyOptions): Effect.fn.Return<LeaderPolicy> {
  const [clock, usages] = [yield* Clock.Clock, yield* LimitUsage]
  const judgedFromMs = monotonicMsOf(clock) + regionLimits.overloadWarmupMs
  let overloadedUntilMs = -Infinity
  const isOverloaded = (): boolean => {
    const nowMs = monotonicMsOf(clock)
    const isBusy = nowMs >= judgedFromMs && (usages.ratios()["agent_thread"] ?? 0) >= regionLimits.overloadThreadUsage
    if (isBusy) overloadedUntilMs = nowMs + regionLimits.overloadHoldMs
    return nowMs < overloadedUntilMs
  }
  const rules = {
    keepsZones: settings.leaderZoneEnabled,
    spreadsClients: settings.leaderSpreadEnabled,
    spreadsByAddress: settings.leaderSpreadByAddress
  }
  return {
    report: () => ({ ...rules, subnets: clientSubnets, isOverloaded: isOverloaded() }),
    hasZone: ({ region, zone }) => regions.some((each) => each.name === region && zonesOf(each).includes(zone))
  }
})
