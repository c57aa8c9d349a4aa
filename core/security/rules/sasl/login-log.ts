/**
 * Counts authentications and logs the failed ones. Any client can fail on purpose, so logging is limited per client and
 * in total.
 */
import { type Clock, type Effect } from "effect"
import { LogLimiter } from "#core/telemetry/log-limiter.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { hostOfPeer } from "#core/model/host.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { saslLimits } from "./limits.ts"

/**
 * `incomplete` means that the client violated the protocol or took too long. `expired` means that it did not
 * re-authenticate in time.
 */
export type LoginFailure = "refused" | "unavailable" | "incomplete" | "expired"
type LoginResult = "accepted" | "renewed" | LoginFailure

interface FailedLogin {
  readonly result: LoginFailure
  /** The name of an enabled mechanism, or "none". It is never text that a client chose. */
  readonly mechanism: string
  readonly peer: string
  readonly listener: string
  readonly user: string | undefined
  readonly reason: string
}

interface LoginCount {
  value: number
  readonly attributes: { readonly mechanism: string; readonly result: LoginResult }
}

export class LoginLog {
  readonly #clock: Clock.Clock
  readonly #report: (event: Effect.Effect<void>) => void
  readonly #counts = new Map<string, LoginCount>()
  readonly #byClient = new LogLimiter({ pauseMs: saslLimits.failureLogMs, keysMax: 2 * saslLimits.failuresLogged })
  #window = { endMs: -Infinity, logged: 0 }
  #notLogged = 0

  constructor(clock: Clock.Clock, report: (event: Effect.Effect<void>) => void) {
    this.#clock = clock
    this.#report = report
  }

  get counts(): ReadonlyArray<LoginCount> {
    return [...this.#counts.values()]
  }

  count(mechanism: string, result: LoginResult): void {
    const key = `${mechanism} ${result}`
    this.#counts.getOrInsert(key, { value: 0, attributes: { mechanism, result } }).value++
  }

  failed(login: FailedLogin): void {
    const { result, mechanism, peer } = login
    this.count(mechanism, result)
    const nowMs = monotonicMsOf(this.#clock)
    if (nowMs >= this.#window.endMs) this.#window = { endMs: nowMs + saslLimits.failureLogMs, logged: 0 }
    const user = truncate(login.user ?? "")
    // The rate-limit key omits the port and any numbers in the reason, because the client controls them.
    const client = `${hostOfPeer(peer)} ${mechanism} ${login.reason.replaceAll(/\d/g, "")} ${user}`
    if (this.#window.logged >= saslLimits.failuresLogged || this.#byClient.admit(client, nowMs) === undefined) {
      this.#notLogged++
      return
    }
    this.#report(logEvent("login.failed", { ...login, user, othersSinceLast: this.#notLogged }))
    this.#window.logged++
    this.#notLogged = 0
  }
}
