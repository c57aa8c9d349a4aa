/** Limits the connections of each principal to this agent. Lowering a limit does not close any open connection. */
import { Clock, Effect, FiberSet } from "effect"
import { CONNECTIONS_PER_PRINCIPAL, principalLimitsOf } from "#core/config/principal-limits.ts"
import { Tally } from "#core/model/collections/tally.ts"
import { isAmple } from "#core/server/connection-admission.ts"
import { serverLimits } from "#core/server/limits.ts"
import { LogLimiter } from "#core/telemetry/log-limiter.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { logEvent } from "#core/telemetry/log-events.ts"

/** `configs` returns the current result of `effectiveBrokerConfigs`. */
export const limitPrincipalConnections = Effect.fnUntraced(function* (configs: () => ReadonlyMap<string, string>) {
  const { counters } = yield* Metrics
  const clock = yield* Clock.Clock
  const fork = yield* FiberSet.makeRuntime<never, void, never>()
  const logged = new LogLimiter({ pauseMs: serverLimits.refusalLogMs, keysMax: serverLimits.refusedClientsMax })
  const open = new Tally<string>()
  /** Admits a connection. Returns a function to call when the connection ends, or undefined if it is refused. */
  const admit = (principal: string): (() => void) | undefined => {
    const connectionsMax = principalLimitsOf(configs()).connectionsMax(principal)
    if (open.of(principal) < connectionsMax) {
      open.add(principal, 1)
      return () => open.add(principal, -1)
    }
    counters.connectionsRefused++
    if (logged.admit(principal, monotonicMsOf(clock)) !== undefined) {
      const fix = `let the application close its clients, or name it in ${CONNECTIONS_PER_PRINCIPAL}.overrides`
      fork(logEvent("connection.principal_limit_reached", { principal, connectionsMax, fix }))
    }
    return undefined
  }
  /** Returns whether the limit leaves ample room for this many more connections of the principal. */
  const hasRoom = (principal: string, more: number): boolean =>
    isAmple(principalLimitsOf(configs()).connectionsMax(principal), { open: open.of(principal), more })
  return { admit, hasRoom }
})
