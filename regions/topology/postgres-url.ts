/**
 * Parses the URLs of PostgreSQL and CockroachDB servers [pure].
 *
 *     postgres://USER:PASSWORD@HOST:5432/DATABASE?sslmode=verify-full&sslrootcert=ca.pem
 *
 * A URL may list several hosts of one database (`hostListOf`).
 *
 * If the URL has no password, PGPASSWORD is used. The password is stored redacted. Error messages show only the invalid
 * part, never the whole URL, because the mistake may be in the password. Unknown parameters are rejected, so that a
 * misspelt sslmode cannot silently leave a connection unencrypted.
 */
import { type PemSource, type PostgresSessionOptions } from "#core/ports/store-location.ts"
import { isAbsolute, join } from "node:path"
import { Redacted } from "effect"
import { didYouMean, showValue } from "#core/config/problem.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { isLoopback, PORT_MAX } from "#core/model/host.ts"
import { isMangledPem, isPem, pemBlocks } from "./pem-text.ts"

interface PostgresAddress {
  readonly host: string
  readonly port: number
}

/** The hosts and ports as they are written. An omitted one is empty. */
interface HostList {
  readonly hosts: ReadonlyArray<string>
  readonly ports: ReadonlyArray<string>
}

const URL_EXAMPLE = "postgres://USER:PASSWORD@HOST:5432/DATABASE"
const DEFAULT_PORT = 5432
const HOST_AND_PORT = /^(?:\[([0-9A-Fa-f:.]+)\]|([^:[\]]*))(?::([0-9]*))?$/
const HOST = /^(?:[^\s:;@/[\]]+|[0-9A-Fa-f]*:[0-9A-Fa-f]*:[0-9A-Fa-f:.]*)$/

const itemsOf = (list: string): ReadonlyArray<string> => list.split(",").map((item) => item.trim())

/**
 * Parses the hosts and ports of a PostgreSQL URL by the rules of libpq, so that `psql` reaches the same servers.
 *
 *     a:5433,[::1]:5434,c        each host has its own port, and the default is 5432
 *     ?host=a,b&port=5433        the parameters override the URL's hosts and ports; a single port applies to all hosts
 *
 * Error messages do not quote a host, because it may be part of a misplaced password.
 *
 * Splits the part of a URL between `@` and the path.
 */
const hostListOf = (text: string): OrProblem<HostList> => {
  const matches = itemsOf(text).map((item) => HOST_AND_PORT.exec(item))
  if (!matches.every((match) => match !== null)) {
    return `has no usable host and port: write ${URL_EXAMPLE} (commas between hosts, and % escapes for / ? # @ : in the password)`
  }
  return {
    hosts: matches.map(([, bracketed, plain]) => bracketed ?? plain ?? ""),
    ports: matches.map((match) => match[3] ?? "")
  }
}

/** Returns at least one address. */
const addressesOf = (
  listed: HostList,
  parameters: ReadonlyMap<string, string>
): OrProblem<ReadonlyArray<PostgresAddress>> => {
  const [hostParameter, portParameter] = [parameters.get("host"), parameters.get("port")]
  const hosts = hostParameter === undefined ? listed.hosts : itemsOf(hostParameter)
  const ports = portParameter === undefined ? listed.ports : itemsOf(portParameter)
  if (hosts.length === 1 && hosts[0] === "") return `names no host: write ${URL_EXAMPLE}`
  if (ports.length > 1 && ports.length !== hosts.length) {
    return `has ${ports.length} ports, which is not the number of hosts: write one port for all hosts, or one for each`
  }
  const addresses: Array<PostgresAddress> = []
  for (const [index, host] of hosts.entries()) {
    const address = addressOf(host, ports[index] ?? ports[0] ?? "")
    if (typeof address === "string") return address
    if (addresses.some((other) => other.host === host && other.port === address.port)) {
      return `repeats a server as host number ${index + 1}: name each server once`
    }
    addresses.push(address)
  }
  return addresses
}

const addressOf = (host: string, digits: string): OrProblem<PostgresAddress> => {
  if (host === "") return "has an empty entry in its list of hosts: remove the extra comma"
  if (host.startsWith("/")) return "names a Unix socket, which is not supported: write a host name or an IP address"
  if (!HOST.test(host)) return "has an invalid host: write HOST:PORT,HOST:PORT, or host=HOST,HOST&port=PORT,PORT"
  const port = digits === "" ? DEFAULT_PORT : Number(digits)
  const isValid = /^[0-9]*$/.test(digits) && port >= 1 && port <= PORT_MAX
  return isValid ? { host, port } : `has the port ${digits}: write one from 1 to ${PORT_MAX}`
}

export interface PostgresLocation extends PostgresAddress, PostgresSessionOptions {
  readonly database: string
  readonly user: string
  readonly password: Redacted.Redacted<string> | undefined
  /**
   * With `aws-iam`, each connection uses a token that is made from the agent's AWS credentials instead of a password.
   */
  readonly auth: "password" | "aws-iam"
}

const TLS_MODES = ["disable", "allow", "prefer", "require", "verify-ca", "verify-full"] as const

type TlsMode = (typeof TLS_MODES)[number]

/** The default application name. Agents append their own names, which the database shows in its list of connections. */
export const APPLICATION_NAME = "meridian"

export const POSTGRES_SCHEMES = ["postgres", "postgresql"] as const

const PARAMETERS = [
  "sslmode",
  "sslrootcert",
  "sslcert",
  "sslkey",
  "auth",
  "options",
  "application_name",
  "host",
  "port",
  "target_session_attrs"
] as const

/** The values of `target_session_attrs` that permit the primary, which is the only server that agents use. */
const PRIMARY_TARGETS: ReadonlyArray<string> = ["read-write", "primary", "any"]

/**
 * URL parameters that database providers add for other clients. Each is listed with the reason why it can be removed.
 */
const NOT_NEEDED: ReadonlyMap<string, string> = new Map([
  ["channel_binding", "sslmode=verify-full verifies the server"],
  ["load_balance_hosts", "agents use the first host that accepts writes"],
  ["connect_timeout", "every database call has a timeout"],
  ["pgbouncer", "a pooler is detected automatically"]
])

export const isPostgresUrl = (url: string): boolean =>
  POSTGRES_SCHEMES.some((scheme) => url.toLowerCase().startsWith(`${scheme}:`))

/**
 * Returns one location for each host, or an error message. Relative paths of certificates are resolved against
 * `directory`.
 */
export const parsePostgresUrl = (url: string, directory: string): OrProblem<ReadonlyArray<PostgresLocation>> => {
  const rest = /^[a-z]+:\/\/(.*)$/is.exec(url)?.[1]
  if (rest === undefined) return `is not the URL of a database server: write ${URL_EXAMPLE}`
  const end = rest.search(/[/?#]/)
  const authority = end < 0 ? rest : rest.slice(0, end)
  const at = authority.lastIndexOf("@")
  // The value of a reference is escaped, and may be a whole list of hosts.
  const hosts = decoded(authority.slice(at + 1))
  if (hosts === undefined) return `has a % in a host that does not start an escape sequence: write ${URL_EXAMPLE}`
  const listed = hostListOf(hosts)
  if (typeof listed === "string") return listed
  const login = loginOf(at < 0 ? "" : authority.slice(0, at))
  if (typeof login === "string") return login
  const path = end < 0 ? "" : rest.slice(end)
  const [, name, query] = /^(?:\/([^/?#]*))?(?:\?([^#]*))?$/.exec(path) ?? []
  if (path !== "" && name === undefined && query === undefined) {
    return `has more after host and port than a database's name and parameters: write ${URL_EXAMPLE} (% escapes for / ? # @ : in names and passwords)`
  }
  const database = decoded(name ?? "")
  if (database === undefined)
    return "has a % in the database's name that does not start an escape sequence: write %25 for a percent sign"
  if (database === "") return `names no database: write ${URL_EXAMPLE}`
  const given = splitQuery(query ?? "")
  if (typeof given === "string") return given
  const addresses = addressesOf(listed, given)
  if (typeof addresses === "string") return addresses
  const locations: Array<PostgresLocation> = []
  for (const address of addresses) {
    const parameters = parametersOf(given, address, directory)
    if (typeof parameters === "string") return parameters
    locations.push({ ...address, ...login, database, ...parameters })
  }
  return locations.map(iamProblemOf).find((problem) => problem !== undefined) ?? locations
}

const decoded = (text: string): string | undefined => {
  try {
    const value = decodeURIComponent(text)
    return value.includes("\0") ? undefined : value
  } catch {
    return undefined
  }
}

/** Matches `USER:PASSWORD@HOST,USER:PASSWORD`, which would otherwise be read as one long password. */
const REPEATED_LOGIN = /^([^:@]+)(:[^@]*)?@[^,]+,\1([:@]|$)/

const loginOf = (text: string): OrProblem<Pick<PostgresLocation, "user" | "password">> => {
  if (REPEATED_LOGIN.test(text))
    return "repeats the user for each host: write USER:PASSWORD@ once, before the first host"
  const colon = text.indexOf(":")
  const user = decoded(colon < 0 ? text : text.slice(0, colon))
  const password = colon < 0 ? undefined : decoded(text.slice(colon + 1))
  if (user === undefined || (colon >= 0 && password === undefined)) {
    return "has a % in user or password that does not start an escape sequence: write %25 for a percent sign"
  }
  if (user === "") return `names no user: write ${URL_EXAMPLE}`
  return { user, password: password === undefined ? undefined : Redacted.make(password) }
}

type Parameters = Omit<PostgresLocation, "host" | "port" | "database" | "user" | "password">

const splitQuery = (query: string): OrProblem<ReadonlyMap<string, string>> => {
  const given = new Map<string, string>()
  for (const [key, value] of new URLSearchParams(query)) {
    const why = NOT_NEEDED.get(key)
    if (why !== undefined) return `has ${key}, which is not supported: leave it out, ${why}`
    if (!(PARAMETERS as ReadonlyArray<string>).includes(key)) {
      return `has an unknown parameter ${showValue(key)}${didYouMean(key, PARAMETERS)}: known are ${PARAMETERS.join(", ")}`
    }
    if (given.has(key)) return `has ${key} twice: write it once`
    if (value === "") return `has ${key} without a value: write one, or leave it out`
    given.set(key, value)
  }
  const target = given.get("target_session_attrs") ?? "any"
  return PRIMARY_TARGETS.includes(target)
    ? given
    : `has target_session_attrs=${target}, but agents need the primary: write read-write, or leave it out`
}

const parametersOf = (
  given: ReadonlyMap<string, string>,
  { host }: PostgresAddress,
  directory: string
): OrProblem<Parameters> => {
  const authority = given.get("sslrootcert")
  const written = given.get("sslmode") ?? (isLoopback(host) && authority === undefined ? "prefer" : "verify-full")
  const tls = TLS_MODES.find((mode) => mode === written)
  if (tls === undefined) return `has sslmode=${written}${didYouMean(written, TLS_MODES)}: write ${TLS_MODES.join(", ")}`
  const authorityProblem = authorityProblemOf(tls, authority)
  if (authorityProblem !== undefined) return authorityProblem
  if (given.has("sslcert") !== given.has("sslkey")) return "has one of sslcert and sslkey: write both, or none"
  if (given.has("sslcert") && tls === "disable") return "has sslcert, which sslmode=disable does not use: leave one out"
  const auth = given.get("auth") ?? "password"
  if (auth !== "password" && auth !== "aws-iam")
    return `has auth=${auth}: write aws-iam, or leave it out for a password`
  const files = pemSourcesOf(given, directory)
  if (typeof files === "string") return files
  return {
    auth,
    tls,
    caFile: authority === "system" ? authority : files.get("sslrootcert"),
    certificateFile: files.get("sslcert"),
    keyFile: files.get("sslkey"),
    options: given.get("options"),
    applicationName: given.get("application_name") ?? APPLICATION_NAME
  }
}

const PEM_KINDS = { sslrootcert: "CERTIFICATE", sslcert: "CERTIFICATE", sslkey: "PRIVATE KEY" } as const

/** Later error messages quote paths, so a value that could be a private key must never be treated as a path. */
const pemSourcesOf = (
  given: ReadonlyMap<string, string>,
  directory: string
): OrProblem<ReadonlyMap<string, PemSource>> => {
  const sources = new Map<string, PemSource>()
  for (const [key, kind] of Object.entries(PEM_KINDS)) {
    const value = given.get(key)
    if (value === undefined) continue
    if (isPem(value)) {
      const blocks = pemBlocks(value, kind)
      if (typeof blocks === "string") return `has an ${key} that ${blocks}`
      sources.set(key, Redacted.make(blocks.join("")))
    } else if (isMangledPem(value)) {
      return `has an ${key} that is neither a path nor PEM: give the text with its BEGIN line, not in Base64`
    } else sources.set(key, isAbsolute(value) ? value : join(directory, value))
  }
  return sources
}

/** Rejects settings that appear to verify the server but do not. */
const authorityProblemOf = (tls: TlsMode, authority: string | undefined): string | undefined => {
  if (tls === "verify-full") return undefined
  if (authority === undefined) {
    return tls === "verify-ca"
      ? "has sslmode=verify-ca without sslrootcert, and public certificate authorities issue certificates to anyone: name your own " +
          "CA with sslrootcert=FILE, or write sslmode=verify-full"
      : undefined
  }
  if (authority === "system") {
    return `has sslrootcert=system, whose certificate authorities issue certificates to anyone, with sslmode=${tls}: write sslmode=verify-full`
  }
  return tls === "require" || tls === "verify-ca"
    ? undefined
    : `has sslrootcert, which sslmode=${tls} ignores: write sslmode=verify-full`
}

/** Returns the region of an Amazon RDS or Aurora server. An IAM token is valid only for the server's own hostname. */
export const awsRegionOf = (host: string): string | undefined =>
  /\.([a-z]+(?:-[a-z]+)+-\d+)\.rds\.amazonaws\.com(?:\.cn)?$/i.exec(host)?.[1]

/** The token is sent like a cleartext password, so the connection must be encrypted. */
const iamProblemOf = ({ auth, host, password, tls }: PostgresLocation): string | undefined => {
  if (auth !== "aws-iam") return undefined
  if (password !== undefined) return "has both a password and auth=aws-iam, which generates its own: leave one out"
  if (awsRegionOf(host) === undefined) {
    return `has auth=aws-iam with the host ${showValue(host)}: write the server's own name, as NAME.ID.us-east-1.rds.amazonaws.com`
  }
  return tls === "disable" || tls === "allow" || tls === "prefer"
    ? `has auth=aws-iam with sslmode=${tls}, and the token must be encrypted in transit: write sslmode=verify-full`
    : undefined
}
