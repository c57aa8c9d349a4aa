/**
 * Validates the topology's `security` section, which says where certificates and secrets are [pure]. Agents read the
 * certificates and secrets at startup, and again when they change.
 */
import { isIP } from "node:net"
import { resolve } from "node:path"
import { type Problem, reporterOf } from "#core/config/problem.ts"
import { type Settings } from "#core/config/settings.ts"
import { isNamePattern } from "#core/security/rules/certificate-names.ts"
import { principalOf, userOf } from "#core/security/rules/principal.ts"
import { hasSasl, hasTls } from "#core/model/security-protocol.ts"
import { isMangledPem } from "./pem-text.ts"
import { hasReferences, PLAIN_SECRET } from "./references.ts"
import { type TopologyDocument } from "./schema.ts"
import { definedFields } from "#core/model/json.ts"

/**
 * The paths of PEM files, unresolved. A path may contain `${env:NAME}`, whose value may also be the PEM text itself.
 */
export interface TlsFiles {
  readonly certificate: string
  readonly key: string
  readonly ca?: string
  /** A reference to the key's password. */
  readonly keyPassword?: string
  /**
   * The hosts for which the agent issues its own certificate. The field is present if `certificate` and `key` belong to
   * a certificate authority (`issuer`). The hosts may contain references.
   */
  readonly issuesFor?: ReadonlyArray<string>
  /** The field of the topology that declares these files, for error messages. */
  readonly field: string
  /** The directory against which relative paths are resolved. */
  readonly directory: string
}

export interface SecretReference extends Pick<TlsFiles, "field" | "directory"> {
  readonly written: string
}

/**
 * How agents authenticate to each other (core/peer/peer-security.ts). At least one of `secret` and `tls` is present.
 */
export interface TopologyPeers {
  readonly mode: "offer" | "require"
  readonly secret: SecretReference | undefined
  readonly tls: (TlsFiles & { readonly names: ReadonlyArray<string> }) | undefined
}

export interface FirstUser {
  readonly name: string
  readonly password: SecretReference
}

export interface TopologySecurity {
  readonly tls: TlsFiles | undefined
  readonly peers: TopologyPeers | undefined
  readonly httpToken: SecretReference | undefined
  readonly firstUser: FirstUser | undefined
  /** Whether any listener authenticates its clients. */
  readonly clientsLogIn: boolean
  /** Present if a listener is plaintext only because the file omits the listener or its `protocol`. */
  readonly isPlaintextImplied?: true
}

type Declaration = NonNullable<TopologyDocument["security"]>

export const checkedSecurity = (
  { security = {}, listeners = [] }: TopologyDocument,
  { directory, settings }: { readonly directory: string; readonly settings: Settings },
  problems: Array<Problem>
): TopologySecurity => {
  const field = "security.tls"
  const tls = security.tls && checkedTls(security.tls, { field, directory }, problems)
  const secured = listeners.find(({ protocol = "PLAINTEXT" }) => hasTls(protocol))
  const isReported = problems.some(({ path }) => path === "security" || path.startsWith(field))
  if (tls === undefined && secured !== undefined && !isReported) {
    const message = `is missing, but listener ${secured.name} has ${secured.protocol}: add \`security: { tls: { certificate: FILE, key: FILE } }\``
    problems.push({ path: field, message })
  }
  if (tls !== undefined && tls.ca === undefined && settings.sslClientAuth !== "none") {
    const message = `is missing, but ssl.client.auth is ${settings.sslClientAuth}: name the file with the CA certificates that sign client certificates`
    problems.push({ path: `${field}.ca`, message })
  }
  const own = listeners.filter(({ guests }) => guests === undefined)
  const isImplied = own.length === 0 || own.some(({ protocol }) => protocol === undefined)
  return {
    ...(isImplied ? { isPlaintextImplied: true } : {}),
    tls,
    peers: security.peers && checkedPeers(security.peers, directory, problems),
    httpToken:
      security.http &&
      checkedSecret({ field: "security.http.token", written: security.http.token, directory }, problems),
    firstUser: security.firstUser && checkedFirstUser(security.firstUser, directory, problems),
    clientsLogIn: listeners.some(
      ({ protocol = "PLAINTEXT" }) => hasSasl(protocol) || (hasTls(protocol) && settings.sslClientAuth !== "none")
    )
  }
}

/**
 * Returns the reason why no certificate can be issued for the host. The caller puts the host in front of the message.
 */
export const hostNameProblem = (host: string): string | undefined =>
  isIP(host) !== 0 || /^(?=.{1,253}$)(\*\.)?[\w-]{1,63}(\.[\w-]{1,63})*\.?$/.test(host)
    ? undefined
    : 'is not a host: write an IP address or a name in ASCII, without a port; a name may begin with "*."'

const checkedFirstUser = (
  { name, password }: NonNullable<Declaration["firstUser"]>,
  directory: string,
  problems: Array<Problem>
): FirstUser => {
  const field = "security.firstUser"
  if (!/^\P{C}{1,255}$/u.test(name) || name.includes("${") || principalOf(userOf(name)) === name) {
    const message = "is not a user name: write it out, in 1 to 255 characters and without User:, as `name: admin`"
    problems.push({ path: `${field}.name`, message })
  }
  return { name, password: checkedSecret({ field: `${field}.password`, written: password, directory }, problems) }
}

const checkedPeers = (
  { mode, secret, tls }: NonNullable<Declaration["peers"]>,
  directory: string,
  problems: Array<Problem>
): TopologyPeers => {
  const field = "security.peers"
  if (secret === undefined && tls === undefined && !problems.some(({ path }) => path.startsWith(field))) {
    const message = 'has nothing to prove membership with: add `secret: "${file:/path}"`, or `tls`'
    problems.push({ path: field, message })
  }
  if (tls !== undefined && (tls.names.length === 0 || !tls.names.every(isNamePattern))) {
    const message =
      'must list names that only the certificates of agents have, each with at most one *: "CN=agent-*,O=Example", "DNS:*.agents.example.com" or "URI:spiffe://…"'
    problems.push({ path: `${field}.tls.names`, message })
  }
  return {
    mode,
    secret:
      secret === undefined
        ? undefined
        : checkedSecret({ field: `${field}.secret`, written: secret, directory }, problems),
    tls: tls && { ...checkedTls(tls, { field: `${field}.tls`, directory }, problems), names: tls.names }
  }
}

const checkedSecret = (reference: SecretReference, problems: Array<Problem>): SecretReference => {
  if (!/^(\$\{(env|file):[^}]*\}\s*)+$/.test(reference.written))
    problems.push({ path: reference.field, message: PLAIN_SECRET })
  return { ...reference, directory: resolve(reference.directory) }
}

/** Error messages quote no value, because the value may be a private key, possibly in Base64 as Kubernetes shows it. */
const checkedTls = (
  declared: NonNullable<Declaration["tls"]>,
  { field, directory }: Pick<TlsFiles, "field" | "directory">,
  problems: Array<Problem>
): TlsFiles => {
  const report = reporterOf(`${field}.`, problems)
  const { issuer, hosts, ca } = declared
  const { certificate, key, keyPassword } = issuer ?? declared
  const within = issuer === undefined ? "" : "issuer."
  if (certificate === undefined)
    report("certificate", "is missing: add `certificate: /etc/meridian/tls.crt`, or `issuer`")
  if (key === undefined) report("key", "is missing: add `key: /etc/meridian/tls.key`, or `issuer`")
  for (const name of ["certificate", "key", "keyPassword"] as const) {
    if (issuer === undefined || declared[name] === undefined) continue
    report(name, "cannot be combined with `issuer`, with which agents issue their own certificates: leave one out")
  }
  if (issuer === undefined && hosts !== undefined)
    report("hosts", "is used only with `issuer`: add that, or leave it out")
  for (const [index, host] of (hosts ?? []).entries()) {
    if (!hasReferences(host)) report(`hosts[${index}]`, hostNameProblem(host))
  }
  for (const [name, path] of Object.entries({ [`${within}certificate`]: certificate, [`${within}key`]: key, ca })) {
    if (path === undefined || !(/^\s*$|\n|\$\{file:/.test(path) || isMangledPem(path))) continue
    report(name, 'is not a path: write the path of a PEM file or "${env:NAME}", not the text itself or a ${file:…}')
  }
  if (keyPassword !== undefined && !hasReferences(keyPassword)) report(`${within}keyPassword`, PLAIN_SECRET)
  return {
    certificate: certificate ?? "",
    key: key ?? "",
    ...definedFields({ ca, keyPassword, issuesFor: issuer && (hosts ?? []) }),
    field,
    directory: resolve(directory)
  }
}
