/** Keeps `security.peers` and `security.http` of a running agent up to date with their files. */
import { isDeepStrictEqual } from "node:util"
import { Effect, type Scope } from "effect"
import { NO_PEER_SECURITY, type PeerSecurity } from "#core/peer/peer-security.ts"
import { type Metrics } from "#core/telemetry/metrics.ts"
import { type SecretReference, type TopologySecurity } from "#regions/topology/security.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type CommandFailed } from "../process/command-failed.ts"
import { memberProblem, readSecrets } from "./agent-credentials.ts"
import { watchCertificate } from "./certificate-watch.ts"
import { programLimits } from "../limits.ts"

export interface Credentials {
  readonly peers: PeerSecurity
  /** Returns undefined if the HTTP port requires no token. */
  readonly httpTokens: () => ReadonlyArray<string> | undefined
  readonly warnings: () => ReadonlyArray<string>
  readonly observe: Effect.Effect<void, never, Metrics | Scope.Scope>
}

export const watchCredentials = Effect.fnUntraced(function* ({
  peers,
  httpToken
}: TopologySecurity): Effect.fn.Return<Credentials, CommandFailed, Scope.Scope> {
  const tokens = httpToken && (yield* watchSecrets(httpToken))
  const secret = peers?.secret && (yield* watchSecrets(peers.secret))
  const names = peers?.tls?.names ?? []
  const certificate =
    peers?.tls && (yield* watchCertificate(peers.tls, [], { problemOf: (checked) => memberProblem(checked, names) }))
  const tls = certificate && { identity: certificate.identity, names }
  return {
    peers: peers === undefined ? NO_PEER_SECURITY : { mode: peers.mode, secrets: secret?.secrets, tls },
    httpTokens: () => tokens?.secrets(),
    warnings: () => [tokens, secret, certificate].flatMap((watch) => watch?.warnings() ?? []),
    observe: certificate?.observe ?? Effect.void
  }
})

interface SecretWatch {
  readonly secrets: () => ReadonlyArray<string>
  /** Returns the problems that need an operator, for `/ready` and the status. */
  readonly warnings: () => ReadonlyArray<string>
  /** Reads the file once. */
  readonly check: Effect.Effect<void>
}

/**
 * The secrets in use for each reference. They survive a restart within the process, because an agent that reverts to
 * its previous topology must start even if the file has become invalid.
 */
const inUse = new WeakMap<SecretReference, ReadonlyArray<string>>()

/** Keeps shared secrets up to date with their file. Invalid secrets never replace the ones in use. */
export const watchSecrets = Effect.fnUntraced(function* (
  reference: SecretReference
): Effect.fn.Return<SecretWatch, CommandFailed, Scope.Scope> {
  if (!inUse.has(reference)) inUse.set(reference, yield* readSecrets(reference))
  let problem: string | undefined
  const check = Effect.matchEffect(readSecrets(reference), {
    onSuccess: (secrets) => {
      problem = undefined
      if (isDeepStrictEqual(secrets, inUse.get(reference))) return Effect.void
      inUse.set(reference, secrets)
      return logEvent("secret.reloaded", { field: reference.field, count: secrets.length })
    },
    onFailure: ({ message }) => {
      if (message === problem) return Effect.void
      problem = message
      return logEvent("secret.reload_failed", { why: message })
    }
  })
  yield* startBackgroundTask({ work: check, pauseMs: programLimits.sharedSecretCheckMs, pausesFirst: true })
  return {
    secrets: () => inUse.get(reference)!,
    warnings: () => (problem === undefined ? [] : [`the earlier secret stays in use: ${problem}`]),
    check
  }
})
