/**
 * Opens a Kafka client for a mirror's source.
 *
 * A document contains secrets only as references, which each agent resolves for itself. That happens through a port,
 * because only `bin` has access to files, the environment, identity providers and cloud credentials
 * (bin/agent/source-security.ts).
 */
import { posix } from "node:path"
import { Context, Effect, type Scope } from "effect"
import { type BrokerCheck, type Cluster, makeCluster } from "#core/client/cluster.ts"
import { type ClientSecurity } from "#core/client/security.ts"
import { listItems } from "#core/config/config-definition.ts"
import { MIRROR_SETTINGS } from "#core/config/background-settings.ts"
import { type Connector } from "#core/ports/connector.ts"
import { referencesIn } from "#regions/topology/references.ts"
import { matches } from "../document/topic-patterns.ts"
import { mirrorLimits } from "../limits.ts"
import { bootstrapOf, type MirrorDocument } from "../document/mirror-document.ts"
import { MirrorError } from "../mirror-error.ts"
import { type MirrorSecurity, textFieldsOf } from "../document/mirror-security.ts"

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

/** Resolves the mirror's credentials. `allowed` lists the references that may be read. */
export const resolveCredentials = (
  { source: { security } }: MirrorDocument,
  { allowed, resolve }: { readonly allowed: string; readonly resolve: ResolveSecurity }
): Effect.Effect<ClientSecurity, MirrorError> => {
  if (security === undefined) return Effect.succeed({ protocol: "PLAINTEXT" })
  const forbidden = forbiddenSecret(security, allowed)
  return Effect.mapError(
    forbidden === undefined ? resolve(security) : Effect.fail(forbidden),
    (problem) => new MirrorError({ message: `source.security.${problem}` })
  )
}

/**
 * Decides which environment variables and files a mirror document may refer to.
 *
 * Agents send the value of a reference to an address that the same document specifies. Without this check, any user who
 * may apply a mirror could read the credentials of the buckets. Only the operator can change the setting that lists the
 * allowed references.
 *
 * If a reference is not allowed, returns an error message that starts with the field name. The message does not reveal
 * whether the variable or file exists.
 */
export const forbiddenSecret = (security: MirrorSecurity, allowed: string): string | undefined => {
  for (const [field, written] of textFieldsOf(security)) {
    for (const { kind, name } of referencesIn(written)) {
      const reference = `${kind}:${name}`
      if (kind === "file" && (!posix.isAbsolute(name) || name.split(/[\\/]/).includes(".."))) {
        return `${field}: \${${reference}} must have an absolute path without ".."`
      }
      if (listItems(allowed).some((pattern) => matches(pattern, reference))) continue
      const setting = MIRROR_SETTINGS.mirrorSecrets.name
      return `${field}: mirrors may not read \${${reference}}: use what the agents' setting ${setting} allows (${allowed || "nothing"}), or add it there`
    }
  }
  return undefined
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
