/** Sets up how an agent's listeners authenticate their clients: with SASL, or with a TLS client certificate. */
import { Clock, Effect, FiberSet } from "effect"
import { type Settings } from "#core/config/settings.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { assert } from "#core/model/assert.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { type VerifyToken } from "#core/ports/token-verifier.ts"
import { bearerServer } from "#core/security/rules/sasl/bearer-server.ts"
import { CredentialLookup } from "../authentication/credential-lookup.ts"
import { LoginLog } from "#core/security/rules/sasl/login-log.ts"
import { type TakeToken } from "#core/security/rules/sasl/mechanism.ts"
import { plainServer } from "../authentication/plain-server.ts"
import { scramServer } from "../authentication/scram-server.ts"
import { hasSasl, hasTls, type SecurityProtocol } from "#core/model/security-protocol.ts"
import { type BeginLogin } from "#core/server/request.ts"
import { type SaslOptions, SaslSession } from "#core/server/sasl-session.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { type ServerTls } from "#core/ports/network.ts"
import { principalOf } from "#core/security/rules/principal.ts"
import { parseMappingRules, type PrincipalMapping } from "#core/security/rules/principal-mapping.ts"

interface LoginOptions {
  readonly listeners: ReadonlyArray<{ readonly protocol: SecurityProtocol }>
  readonly settings: Settings
  readonly verifyToken?: VerifyToken | undefined
}

/**
 * Builds what all connections of the SASL listeners share: the enabled mechanisms and the authentication log. Returns
 * undefined if no listener uses SASL.
 */
export const makeLogins = Effect.fnUntraced(function* ({ listeners, settings, verifyToken }: LoginOptions) {
  if (!listeners.some(({ protocol }) => hasSasl(protocol))) return undefined
  const clock = yield* Clock.Clock
  const { uuid } = yield* Entropy
  const metrics = yield* Metrics
  const credentials = new CredentialLookup(yield* CommitLog, clock)
  const log = new LoginLog(clock, yield* FiberSet.makeRuntime<never, void, never>())
  yield* metrics.observe("meridian_logins", () => log.counts)
  const makeServer = (mechanism: Settings["saslMechanisms"][number]): TakeToken => {
    if (mechanism === "PLAIN") return plainServer(credentials, uuid())
    if (mechanism !== "OAUTHBEARER") return scramServer(mechanism, credentials, uuid)
    assert(verifyToken !== undefined, "OAUTHBEARER needs a verifier of tokens")
    return bearerServer(verifyToken)
  }
  const options: SaslOptions = {
    mechanisms: new Map(settings.saslMechanisms.map((mechanism) => [mechanism, makeServer(mechanism)])),
    sessionMsMax: settings.reauthenticationMs,
    failureDelayMs: settings.failedLoginDelayMs,
    frameBytesMax: settings.loginBytesMax,
    log,
    clock
  }
  const beginLogin: BeginLogin = (connection) => new SaslSession(options, connection)
  return beginLogin
})

/** Returns undefined if the protocol has no TLS. As in Kafka, `ssl.client.auth` does not apply to SASL listeners. */
export const serverTlsOf = (
  protocol: SecurityProtocol,
  { sslClientAuth }: Settings,
  identity: ServerTls["identity"] | undefined
): ServerTls | undefined => {
  if (!hasTls(protocol)) return undefined
  assert(identity !== undefined, "a listener with TLS has a certificate")
  return { identity, clientAuth: hasSasl(protocol) ? "none" : sslClientAuth }
}

/** See `ConnectionPolicy.principalOfSubject`. */
export const subjectPrincipals = (settings: Settings): PrincipalMapping => {
  const mapping = parseMappingRules(settings.sslPrincipalMappingRules)
  assert(typeof mapping !== "string", "the settings were checked")
  return (subject) => {
    const user = mapping(subject)
    return user === undefined || user === "" ? undefined : principalOf(user)
  }
}
