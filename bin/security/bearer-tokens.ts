/**
 * Verifies the bearer tokens of an agent's clients, and refreshes the identity provider's keys.
 *
 * An unreadable key file is a configuration error, and stops the agent from starting. An unresponsive provider is an
 * outage, during which the agent serves all other clients.
 */
import { Effect, type Scope } from "effect"
import { listItems } from "#core/config/config-definition.ts"
import { SASL_SETTINGS, type SaslSettings } from "#core/config/security-settings.ts"
import { type VerifyToken } from "#core/ports/token-verifier.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type Metrics, observeAll } from "#core/telemetry/metrics.ts"
import { type CommandFailed, invalid } from "../process/command-failed.ts"

export interface BearerTokens {
  readonly verify: VerifyToken
  readonly observe: Effect.Effect<void, never, Metrics | Scope.Scope>
}

/** Returns undefined if OAUTHBEARER is not enabled. */
export const watchBearerTokens = Effect.fnUntraced(function* (
  settings: SaslSettings
): Effect.fn.Return<BearerTokens | undefined, CommandFailed, Scope.Scope> {
  const keySet = yield* openKeySet(settings)
  if (keySet === undefined) return undefined
  const refresh = Effect.gen(function* () {
    const error = yield* Effect.promise(() => keySet.reload())
    if (error !== undefined) yield* logEvent("login.provider_keys_unavailable", { url: settings.jwksUrl, error })
  })
  yield* startBackgroundTask({ work: refresh, pauseMs: settings.jwksRefreshMs })
  const { makeJwtVerifier } = yield* Effect.promise(() => import("#backends/logins/jwt-verifier.ts"))
  return {
    verify: makeJwtVerifier(keySet, {
      issuer: settings.tokenIssuer,
      audiences: listItems(settings.tokenAudiences).filter((audience) => audience !== ""),
      subjectClaim: settings.tokenSubjectClaim,
      clockSkewSeconds: settings.tokenClockSkewSeconds
    }),
    observe: observeAll({ meridian_jwks_age_seconds: () => keySet.ageMs / 1_000 })
  }
})

/**
 * Opens the identity provider's key set that the settings name. A file is read at once, but a provider is not queried
 * yet.
 *
 * Fails if an agent could not start with these settings.
 */
export const openKeySet = Effect.fnUntraced(function* ({ saslMechanisms, jwksUrl }: SaslSettings) {
  if (!saslMechanisms.includes("OAUTHBEARER")) return undefined
  const { KeySet } = yield* Effect.promise(() => import("#backends/logins/key-set.ts"))
  const url = new URL(jwksUrl)
  const keySet = new KeySet(url, yield* Effect.abortSignal)
  const problem = url.protocol === "file:" ? yield* Effect.promise(() => keySet.reload()) : undefined
  if (problem === undefined) return keySet
  return yield* invalid(
    `settings.${SASL_SETTINGS.jwksUrl.name}: ${jwksUrl} cannot be used: ${problem}; put the identity provider's key set there, readable by the agent`
  )
})
