/** Reads a client's `sasl.*` properties, for the mechanisms that agents support. */
import { fileURLToPath } from "node:url"
import { makeOidcTokenSource, withSystemCas } from "#backends/logins/oidc-token.ts"
import { readTokenFile } from "#backends/logins/token-file.ts"
import { type SaslLogin } from "#core/client/security.ts"
import { type BearerToken, type LoginSource } from "#core/ports/login-source.ts"
import { type ClientProperties, PropertyProblem } from "./client-properties.ts"
import { authoritiesOf } from "./tls-properties.ts"

type JaasOptions = ReadonlyMap<string, string>

const MECHANISMS = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"] as const
const OAUTH = "sasl.oauthbearer"
const ENDPOINT = `${OAUTH}.token.endpoint.url`

export const saslOf = (properties: ClientProperties): SaslLogin => {
  const mechanism = properties.word(MECHANISMS, "sasl.mechanism", "sasl.mechanisms")
  if (mechanism === undefined) throw new PropertyProblem(`sasl.mechanism: is missing: set ${MECHANISMS.join(" or ")}`)
  const config = properties.value("sasl.jaas.config")
  const jaas: JaasOptions = config === undefined ? new Map() : jaasOptions(config)
  if (mechanism === "OAUTHBEARER") return { mechanism, token: tokensOf(properties, jaas) }
  const required = (option: "username" | "password"): string => {
    const value = jaas.get(option) ?? properties.value(`sasl.${option}`) ?? ""
    if (value !== "") return value
    throw new PropertyProblem(
      `${mechanism} needs a ${option}: set ${option}="…" in sasl.jaas.config, or sasl.${option}`
    )
  }
  return { mechanism, username: required("username"), password: required("password") }
}

const tokensOf = (properties: ClientProperties, jaas: JaasOptions): LoginSource<BearerToken> => {
  const url = URL.parse(properties.value(ENDPOINT) ?? "")
  if (url?.protocol === "file:" && url.host === "") return readTokenFile(fileURLToPath(url))
  if (url?.protocol !== "https:" && url?.protocol !== "http:") {
    throw new PropertyProblem(`${ENDPOINT}: must be https://… of the identity provider, or file:///… with a token`)
  }
  const required = (part: "id" | "secret", option: string): string => {
    const name = `${OAUTH}.client.credentials.client.${part}`
    const value = properties.value(name, `${OAUTH}.client.${part}`) ?? jaas.get(option)
    if (value !== undefined) return value
    throw new PropertyProblem(`${name}: is missing: set it, or ${option}="…" in sasl.jaas.config`)
  }
  const scope = properties.value(`${OAUTH}.scope`) ?? jaas.get("scope")
  // Kafka's clients have no property for the audience, and they ignore unknown JAAS options.
  const audience = jaas.get("audience")
  const urlencode = properties.word(["true", "false"], `${OAUTH}.header.urlencode`)
  return makeOidcTokenSource({
    tokenUrl: url.href,
    clientId: required("id", "clientId"),
    clientSecret: required("secret", "clientSecret"),
    ...(urlencode === undefined ? {} : { isUrlEncoded: urlencode === "true" }),
    ...(scope === undefined ? {} : { scope }),
    ...(audience === undefined ? {} : { audience }),
    ...providerAuthoritiesOf(properties)
  })
}

/**
 * Returns the CAs that are configured for the identity provider. The default is the system's CAs plus the cluster's.
 */
const providerAuthoritiesOf = (properties: ClientProperties): { readonly ca?: string } => {
  const named = authoritiesOf(properties, ["https.ca.pem", "https.ca.location"])
  if (named.ca !== undefined) return named
  const { ca } = authoritiesOf(properties)
  return ca === undefined ? {} : { ca: withSystemCas(ca) }
}

const HEAD = /^[\w.$]+\s+(?:required|requisite|sufficient|optional)\b/i
const OPTION = /\s*([\w.$-]+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)'|([^\s"'“”‘’;]+))/gy
/** Matches a quoted value, which it captures, or a comment. */
const QUOTED_OR_COMMENT = /("(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*')|(?<![^\s;"'])(?:\/\/.*|\/\*[^]*?\*\/)/g
const ESCAPES: Readonly<Record<string, string>> = { a: "\u0007", b: "\b", f: "\f", n: "\n", r: "\r", t: "\t", v: "\v" }

/** Parses the options of `sasl.jaas.config`: `MODULE FLAG name="value" …;`. */
const jaasOptions = (written: string): ReadonlyMap<string, string> => {
  const config = written.replace(QUOTED_OR_COMMENT, (_, quoted: string | undefined) => quoted ?? " ").trim()
  const head = HEAD.exec(config)?.[0]
  const rest = config.slice(head?.length)
  if (head === undefined || rest.replace(OPTION, "").trim() !== ";") {
    throw new PropertyProblem(
      'sasl.jaas.config: write one module with straight quotes and a semicolon, as in ScramLoginModule required username="…" ' +
        'password="…"; if it has several lines, every line except the last must end with a backslash'
    )
  }
  return new Map(
    Array.from(rest.matchAll(OPTION), ([, name, double, single, bare]) => [name!, bare ?? unescaped(double ?? single!)])
  )
}

/** Handles escapes as Java's StreamTokenizer does, which Kafka uses to parse this property. */
const unescaped = (text: string): string =>
  text.replace(/\\(?:([0-3][0-7]{2}|[0-7]{1,2})|(.))/g, (_, octal: string | undefined, letter: string) =>
    octal === undefined ? (ESCAPES[letter] ?? letter) : String.fromCodePoint(Number.parseInt(octal, 8))
  )
