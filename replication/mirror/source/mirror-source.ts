/**
 * Opens a Kafka client for a mirror's source.
 *
 * A document contains secrets only as references, which each agent resolves for itself. That happens through a port,
 * because only `bin` has access to files, the environment, identity providers and cloud credentials
 * (bin/agent/source-security.ts).
 */
import { Context, Effect, type Scope } from "effect"
import { type BrokerCheck, type Cluster, makeCluster } from "#core/client/cluster.ts"
import { type ClientSecurity } from "#core/client/security.ts"
import { type Connector } from "#core/ports/connector.ts"
import { mirrorLimits } from "../limits.ts"
import { bootstrapOf, type MirrorDocument } from "../document/mirror-document.ts"
import { MirrorError } from "../mirror-error.ts"
import { type MirrorSecurity } from "../document/mirror-security.ts"
import { forbiddenSecret } from "./allowed-secrets.ts"

/** Resolves the references. A failure is a message that starts with the name of a field of `source.security`. */
export type ResolveSecurity = (security: MirrorSecurity) => Effect.Effect<ClientSecurity, string>

export const SourceSecurity = Context.Reference<ResolveSecurity>("meridian/replication/mirror/SourceSecurity", {
  defaultValue: () => () => Effect.fail("protocol: this program supports only PLAINTEXT")
})

/** `purpose` becomes part of the client id, so that the source's operators can see what the connection is for. */
export const openSource = (
  document: MirrorDocument,
  security: ClientSecurity,
  brokerCheck: BrokerCheck,
  purpose?: string
): Effect.Effect<Cluster, never, Connector | Scope.Scope> =>
  makeCluster({
    bootstrap: bootstrapOf(document),
    requestTimeoutMs: mirrorLimits.mirrorRequestMs,
    clientId: ["meridian-mirror", document.name, ...(purpose === undefined ? [] : [purpose])].join("-"),
    security,
    brokerCheck
  })

/** Resolves the mirror's credentials. `allowed` is the setting `mirror.allowed.secrets`. */
export const resolveCredentials = (
  { source }: MirrorDocument,
  { allowed, resolve }: { readonly allowed: string; readonly resolve: ResolveSecurity }
): Effect.Effect<ClientSecurity, MirrorError> => {
  const { security } = source
  if (security === undefined) return Effect.succeed({ protocol: "PLAINTEXT" })
  const forbidden = forbiddenSecret(source, allowed)
  return Effect.mapError(
    forbidden === undefined ? resolve(security) : Effect.fail(forbidden),
    (problem) => new MirrorError({ message: `source.security.${problem}` })
  )
}

/**
 * Returns a fingerprint of a client's settings, credentials and source cluster. The client must be replaced when that
 * changes. It omits tokens and cloud keys, because the client requests those again for each authentication.
 */
export const clientKeyOf = (
  settings: MirrorDocument | MirrorDocument["source"],
  login: ClientSecurity,
  clusterId: string | undefined
): string =>
  JSON.stringify([settings, clusterId]) +
  JSON.stringify(login, (name, value: unknown) => (name === "token" || name === "keys" ? undefined : value))
