/**
 * Reads and validates the credentials that an agent presents to other agents and requires over HTTP, before the agent
 * uses them.
 */
import { Effect } from "effect"
import { certificateNames, hasMatchingName } from "#core/security/rules/certificate-names.ts"
import { type SecretReference, type TopologySecurity } from "#regions/topology/security.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { custodyIn, type KeyCustody } from "#replication/archive/key-shares.ts"
import { type CommandFailed, invalid } from "../process/command-failed.ts"
import { type CheckedCertificate } from "./certificate-check.ts"
import { loadCertificate } from "./certificate-files.ts"
import { allowsUsage, CLIENT_AUTH, isSignedBy, SERVER_AUTH } from "./certificate-issuer.ts"
import { programLimits } from "../limits.ts"
import { resolveText } from "../stores/resolve-text.ts"

export const checkCredentials = Effect.fnUntraced(function* ({
  peers,
  httpToken
}: TopologySecurity): Effect.fn.Return<void, CommandFailed> {
  for (const reference of [peers?.secret, httpToken]) if (reference !== undefined) yield* readSecrets(reference)
  const problem = peers?.tls && memberProblem(yield* loadCertificate(peers.tls), peers.tls.names)
  if (problem !== undefined) return yield* invalid(problem)
})

/**
 * Returns why other agents with the same TLS files and `security.peers.tls.names` would reject this certificate, or
 * undefined if they would accept it.
 */
export const memberProblem = (checked: CheckedCertificate, patterns: ReadonlyArray<string>): string | undefined => {
  const { files, leaf, issuer } = checked
  const names = certificateNames(leaf)
  if (!hasMatchingName(names, patterns)) {
    return `${files.certificate.name} ${issuer === undefined ? "has" : "issues"} the names ${JSON.stringify(names)}: choose one that no client has, and add it to security.peers.tls.names`
  }
  if (!(issuer?.path ?? [leaf]).every((link) => allowsUsage(link, SERVER_AUTH) && allowsUsage(link, CLIENT_AUTH))) {
    return `${files.certificate.name} is used for both ends of connections: issue it with the extended key usages serverAuth and clientAuth`
  }
  const isTrusted = checked.chain.some((link) => checked.authorities.some((ca) => isSignedBy(link, ca)))
  return isTrusted
    ? undefined
    : `${files.certificate.name} is not signed by a CA in security.peers.tls.ca: add its CA there first, on all agents`
}

/**
 * Reads a secret that all agents share. During a rotation there are several, separated by white space.
 *
 * Returns at least one secret.
 */
export const readSecrets = (reference: SecretReference): Effect.Effect<ReadonlyArray<string>, CommandFailed> =>
  Effect.flatMap(Effect.mapError(resolveText(reference), invalid), (text) => {
    const { sharedSecretLengthMin: lengthMin, sharedSecretsMax } = programLimits
    const secrets = text.trim().split(/\s+/)
    const where = `${reference.field}: ${reference.written}`
    if (secrets.some((secret) => secret.length < lengthMin || !/^[!-~]+$/.test(secret))) {
      return invalid(
        `${where} must have secrets of at least ${lengthMin} ASCII characters without spaces, one per line: generate one with \`openssl rand -hex 32\``
      )
    }
    return secrets.length > sharedSecretsMax
      ? invalid(`${where} has ${secrets.length} secrets: keep at most ${sharedSecretsMax}`)
      : Effect.succeed(secrets)
  })

/** Reads the peer secret only if the archive's key depends on it. */
export const readKeyCustody = ({
  bucketSets,
  security
}: Pick<Topology, "bucketSets" | "security">): Effect.Effect<KeyCustody, CommandFailed> => {
  const secret = custodyIn(bucketSets, () => []).isShared() ? undefined : security.peers?.secret
  const secrets = secret === undefined ? Effect.succeed([]) : readSecrets(secret)
  return Effect.map(secrets, (all) => custodyIn(bucketSets, () => all))
}
