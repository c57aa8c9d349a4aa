/**
 * Checks whether this agent can reach the log. Every second the check queries the database for the newest entry, in the
 * same way as ListOffsets. That also extends the lease on the log state (state-lease.ts).
 *
 * While the database does not respond, the agent cannot report the latest offset of any partition, although it can
 * still serve the records that it knows about.
 */
import { Clock, Context, Deferred, Effect, Layer } from "effect"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { CommitLog } from "./commit-log.ts"
import { logLimits } from "./limits.ts"

export class LogCheck extends Context.Service<
  LogCheck,
  {
    /** Returns the time since the database last responded to the check. It does no I/O. */
    readonly silentMs: () => number
    /** Returns the last monotonic time at which `silentMs` exceeded `logCheckOutageMs`, or -Infinity. */
    readonly lastOutageMs: () => number
    /**
     * Returns the reason why the last query failed, or undefined after a success. A timeout leaves the value unchanged.
     */
    readonly failure: () => unknown
    /** Completes with the reason when the log state has stopped. */
    readonly stopped: Effect.Effect<string>
  }
>()("meridian/core/log/LogCheck") {
  static readonly layer: Layer.Layer<LogCheck, never, CommitLog> = Layer.effect(
    LogCheck,
    Effect.gen(function* () {
      const log = yield* CommitLog
      const clock = yield* Clock.Clock
      const stopped = yield* Deferred.make<string>()
      // The agent read the log when it opened it, so the database has just responded.
      let respondedAtMs = monotonicMsOf(clock)
      let failure: unknown = undefined
      let outageEndedMs = -Infinity
      const lastOutageMs = (): number => {
        const nowMs = monotonicMsOf(clock)
        return nowMs - respondedAtMs > logLimits.logCheckOutageMs ? nowMs : outageEndedMs
      }
      const query = Effect.gen(function* () {
        const response = yield* Effect.result(Effect.timeoutOption(log.ownBarrier, logLimits.logCheckTimeoutMs))
        if (response._tag === "Failure") {
          const { reason, cause } = response.failure
          if (reason === "LogStopped") yield* Deferred.succeed(stopped, String(cause))
          failure = cause
        } else if (response.success._tag === "Some") {
          outageEndedMs = lastOutageMs()
          respondedAtMs = monotonicMsOf(clock)
          failure = undefined
        }
      })
      yield* startBackgroundTask({ work: query, pauseMs: logLimits.logCheckMs })
      return {
        silentMs: () => monotonicMsOf(clock) - respondedAtMs,
        lastOutageMs,
        failure: () => failure,
        stopped: Deferred.await(stopped)
      }
    })
  )
}
