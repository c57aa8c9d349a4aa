/** The settings of SASL, TLS and ACLs [pure]. They are part of SETTINGS (settings.ts). */
import { KiB } from "#core/model/byte-units.ts"
import { parseMappingRules } from "#core/security/rules/principal-mapping.ts"
import { listItems, principalItems } from "./config-definition.ts"
import { type Problem, showValue } from "./problem.ts"
import { boolean, choice, integer, list, type Setting, text, type ValueOf } from "./setting.ts"

const DAY_MS = 86_400_000

const keySetUrlProblem = (written: string): string | undefined => {
  if (written === "") return undefined
  const url = URL.parse(written)
  if (url === null || !/^(https?:\/\/|file:\/)/.test(written) || (url.protocol === "file:" && url.host !== "")) {
    return "is not a valid JWKS URL: write https://HOST/PATH, or file:/PATH with an absolute path"
  }
  return url.username === "" && url.password === ""
    ? undefined
    : "contains a user or password, but settings are not secret: remove the credentials"
}

export const SASL_SETTINGS = {
  saslMechanisms: list({
    name: "sasl.enabled.mechanisms",
    words: ["SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN", "OAUTHBEARER"],
    defaultValue: ["SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN"],
    doc: "The SASL mechanisms that clients may use on SASL listeners."
  }),
  reauthenticationMs: integer({
    name: "connections.max.reauth.ms",
    defaultValue: 0,
    min: 0,
    max: 24 * DAY_MS,
    doc:
      "A client must re-authenticate on its connection within this time. With 0, it must do so only when its " +
      "token expires."
  }),
  failedLoginDelayMs: integer({
    name: "connection.failed.authentication.delay.ms",
    defaultValue: 100,
    min: 0,
    max: 10_000,
    doc: "How long the agent delays its response to a failed authentication."
  }),
  loginBytesMax: integer({
    name: "sasl.server.max.receive.size",
    unit: "bytes",
    defaultValue: 64 * KiB,
    min: 1 * KiB,
    max: 512 * KiB,
    doc: "The maximum size of a request from a client that has not authenticated yet."
  }),
  jwksUrl: text({
    name: "sasl.oauthbearer.jwks.endpoint.url",
    defaultValue: "",
    problemOf: keySetUrlProblem,
    doc: "The URL of the identity provider's public keys (JWKS). It starts with https://, http:// or file:/."
  }),
  jwksRefreshMs: integer({
    name: "sasl.oauthbearer.jwks.endpoint.refresh.ms",
    defaultValue: 300_000,
    min: 1_000,
    max: DAY_MS,
    doc: "How often the agent reloads the identity provider's keys, so that it stops trusting revoked keys."
  }),
  tokenIssuer: text({
    name: "sasl.oauthbearer.expected.issuer",
    defaultValue: "",
    doc: "The value that the iss claim of a token must have."
  }),
  tokenAudiences: text({
    name: "sasl.oauthbearer.expected.audience",
    defaultValue: "",
    doc:
      "A comma-separated list of audiences. The aud claim of a token must contain one of them. If the list is " +
      "empty, only tokens without an aud claim are accepted."
  }),
  tokenSubjectClaim: text({
    name: "sasl.oauthbearer.sub.claim.name",
    isShared: true,
    defaultValue: "sub",
    doc: "The token claim that contains the user name."
  }),
  tokenClockSkewSeconds: integer({
    name: "sasl.oauthbearer.clock.skew.seconds",
    defaultValue: 30,
    min: 0,
    max: 3_600,
    doc: "The allowed difference between the clocks of the identity provider and the agent."
  })
} as const satisfies Record<string, Setting>

export type SaslSettings = { readonly [Field in keyof typeof SASL_SETTINGS]: ValueOf<(typeof SASL_SETTINGS)[Field]> }

/**
 * The settings that OAUTHBEARER requires. The audience is optional, because some providers issue tokens without one.
 */
const NEEDED_FOR_TOKENS = [
  ["jwksUrl", "the jwks_uri of the identity provider, or file:/PATH"],
  ["tokenIssuer", "the iss claim of the provider's tokens"],
  ["tokenSubjectClaim", "the claim that names the user, such as sub"]
] as const

export const saslProblems = (settings: SaslSettings): ReadonlyArray<Problem> => {
  if (!settings.saslMechanisms.includes("OAUTHBEARER")) return []
  return NEEDED_FOR_TOKENS.filter(([field]) => listItems(settings[field]).join("") === "").map(([field, what]) => ({
    path: SASL_SETTINGS[field].name,
    message: `is needed because sasl.enabled.mechanisms has OAUTHBEARER: write ${what}`
  }))
}

export const TLS_SETTINGS = {
  sslClientAuth: choice({
    name: "ssl.client.auth",
    words: ["none", "requested", "required"],
    defaultValue: "none",
    doc:
      "Whether clients of SSL listeners present a certificate. Clients of SASL_SSL listeners authenticate with " +
      "SASL instead."
  }),
  sslPrincipalMappingRules: text({
    name: "ssl.principal.mapping.rules",
    isShared: true,
    defaultValue: "DEFAULT",
    problemOf: (rules) => {
      const parsed = parseMappingRules(rules)
      return typeof parsed === "string" ? parsed : undefined
    },
    doc: "The rules that map the subject of a client certificate to a user name."
  })
} as const satisfies Record<string, Setting>

export const ACCESS_SETTINGS = {
  allowsRemoteAnonymous: boolean({
    name: "allow.remote.anonymous.clients",
    defaultValue: false,
    doc:
      "Whether listeners without authentication may listen beyond loopback. With false, an agent that would do so " +
      "does not start."
  }),
  allowsAnonymousHttp: boolean({
    name: "allow.anonymous.http",
    defaultValue: false,
    doc:
      "Whether an HTTP port without a token shows the status and the metrics to anyone: on any address, under any " +
      "host name, and even if ACLs are enforced."
  }),
  allowsPlaintextHttp: boolean({
    name: "allow.plaintext.http",
    defaultValue: false,
    doc:
      "Whether an HTTP port with a token also serves the status and the metrics without TLS to other machines. " +
      "Anyone on the network can then read the token."
  })
} as const satisfies Record<string, Setting>

const superUsersProblem = (written: string): string | undefined => {
  const wrong = principalItems(written).find((principal) => !/^User:./.test(principal) || /,\s*User:/.test(principal))
  return (
    wrong && `${showValue(wrong)} is not a valid principal: write User:NAME, and separate principals with semicolons`
  )
}

export const ACL_SETTINGS = {
  aclMode: choice({
    name: "acl.mode",
    isShared: true,
    words: ["off", "shadow", "enforce"],
    defaultValue: "off",
    doc:
      "Whether ACLs are enforced. In shadow mode every request is allowed, and the requests that ACLs would deny " +
      "are reported."
  }),
  superUsers: text({
    name: "super.users",
    isShared: true,
    defaultValue: "",
    problemOf: superUsersProblem,
    doc: "Principals that may do everything, regardless of ACLs. Write them as User:NAME, separated by semicolons."
  }),
  allowsWithoutAcl: boolean({
    name: "allow.everyone.if.no.acl.found",
    isShared: true,
    defaultValue: false,
    doc: "Whether every principal may access a resource that has no ACLs."
  })
} as const
