/**
 * The part of a mirror document that specifies how the mirror authenticates to its source [pure].
 *
 * Secrets must be given as references. Certificates may be references too, so that they can be rotated.
 */
import { Schema } from "effect"
import { type Problem } from "#core/config/problem.ts"
import { hasReferences } from "#regions/topology/references.ts"

const text = (expected: string) => Schema.optionalKey(Schema.String.annotate({ expected }))

export const Security = Schema.Struct({
  protocol: Schema.Literals(["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]).annotate({
    expected: "PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL"
  }),
  mechanism: Schema.optionalKey(
    Schema.Literals(["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER", "AWS_MSK_IAM"]).annotate({
      expected: "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or AWS_MSK_IAM"
    })
  ),
  username: text("the user's name"),
  password: text('a reference such as "${file:/run/secrets/mirror-password}"'),
  /** For OAUTHBEARER: either a token that another process refreshes, or an endpoint that issues tokens. */
  token: text('a reference such as "${file:/run/secrets/mirror-token}"'),
  tokenUrl: text("the identity provider's token endpoint"),
  clientId: text("the client's id at the identity provider"),
  clientSecret: text('a reference such as "${env:MIRROR_CLIENT_SECRET}"'),
  scope: text("the scope to request"),
  audience: text("the audience to request a token for"),
  /** SASL extensions (RFC 7628), which the client sends to the brokers with the token. */
  extensions: Schema.optionalKey(
    Schema.Record(Schema.String, Schema.String.annotate({ expected: "a string in quotes" })).annotate({
      expected: "SASL extensions, such as { logicalCluster: lkc-abc123, identityPoolId: pool-1234 }"
    })
  ),
  /** The next two fields are for AWS_MSK_IAM. */
  region: text("the AWS region"),
  role: text("the ARN of a role to assume"),
  /** The remaining fields are for TLS. */
  ca: text('certificates, such as "${file:/run/secrets/mirror-ca.pem}"'),
  certificate: text('a certificate, such as "${file:/run/secrets/mirror-client.pem}"'),
  key: text('a reference such as "${file:/run/secrets/mirror-key.pem}"'),
  passphrase: text('a reference such as "${env:MIRROR_PASSPHRASE}"'),
  serverName: text("the name in the brokers' certificates"),
  verify: Schema.optionalKey(
    Schema.Literals(["full", "chain", "none"]).annotate({ expected: "full, chain (any name) or none" })
  )
}).annotate({ expected: "a map in the form { protocol, mechanism, username, password, … }" })

export type MirrorSecurity = typeof Security.Type
type Field = keyof MirrorSecurity

/** Returns the fields that are strings and may therefore contain references such as `${env:NAME}`. */
export const textFieldsOf = (
  security: Partial<MirrorSecurity>
): ReadonlyArray<readonly [field: string, written: string]> =>
  Object.entries(security).filter((entry): entry is [string, string] => typeof entry[1] === "string")

const SECRETS = ["password", "token", "clientSecret", "key", "passphrase"] as const satisfies ReadonlyArray<Field>

const TLS = ["ca", "certificate", "key", "passphrase", "serverName", "verify"] as const satisfies ReadonlyArray<Field>

const USER = ["username", "password"] as const

/** One of the sets in `needs` is required, and the fields in `may` are optional. */
type MechanismFields = { needs: ReadonlyArray<ReadonlyArray<Field>>; may?: ReadonlyArray<Field> }

const MECHANISMS: Readonly<Record<NonNullable<MirrorSecurity["mechanism"]>, MechanismFields>> = {
  PLAIN: { needs: [USER] },
  "SCRAM-SHA-256": { needs: [USER] },
  "SCRAM-SHA-512": { needs: [USER] },
  OAUTHBEARER: {
    needs: [["token"], ["tokenUrl", "clientId", "clientSecret"]],
    may: ["scope", "audience", "extensions"]
  },
  AWS_MSK_IAM: { needs: [[]], may: ["region", "role"] }
}

/** Checks that secrets are references, and that certificates are references or PEM text. */
export const valueProblems = (values: Partial<MirrorSecurity>, path: string): ReadonlyArray<Problem> => {
  const isLiteral = (field: Field): boolean => typeof values[field] === "string" && !hasReferences(values[field])
  return [
    ...SECRETS.filter(isLiteral).map((field) => ({
      path: `${path}.${field}`,
      message:
        'contains the secret itself, which every reader of the document could see: write "${env:MIRROR_NAME}" or "${file:/run/secrets/mirror-name}", and put the value there'
    })),
    ...(["ca", "certificate"] as const)
      .filter((field) => isLiteral(field) && !values[field]!.includes("-----BEGIN "))
      .map((field) => ({
        path: `${path}.${field}`,
        message: `is not PEM text: paste the PEM text, or refer to a file on the agents as "\${file:/run/secrets/mirror-${field}.pem}"`
      }))
  ]
}

export const securityProblems = (security: MirrorSecurity): ReadonlyArray<Problem> => {
  const { protocol, mechanism } = security
  const given = (field: Field): boolean => security[field] !== undefined
  const problems = [...valueProblems(security, "source.security")]
  const add = (field: string, message: string): void =>
    void problems.push({ path: `source.security.${field}`, message })
  for (const [name, value] of Object.entries(security.extensions ?? {})) {
    const problem = extensionProblem(name, value)
    if (problem !== undefined) add(`extensions.${name}`, problem)
  }
  const isSasl = protocol.startsWith("SASL")
  if (isSasl && mechanism === undefined) add("mechanism", "is missing: add `mechanism: SCRAM-SHA-512`")
  if (!isSasl && mechanism !== undefined) {
    add("mechanism", `is not used with ${protocol}: write protocol: SASL_SSL, or leave it out`)
  }
  if (!protocol.endsWith("SSL")) {
    for (const field of TLS)
      if (given(field)) add(field, `is not used with ${protocol}: write protocol: SSL or SASL_SSL`)
  }
  if (given("certificate") !== given("key")) {
    add(given("key") ? "certificate" : "key", "is missing: a certificate and its key belong together")
  }
  if (mechanism === undefined) return problems
  const { needs, may = [] } = MECHANISMS[mechanism]
  // The first set in `needs` of which the document has a field is taken as the set that the user intended.
  const meant = needs.find((set) => set.some(given)) ?? needs[0]!
  for (const field of meant) if (!given(field)) add(field, `is missing: ${mechanism} needs it`)
  const others = Object.values(MECHANISMS).flatMap((each) => [...each.needs.flat(), ...(each.may ?? [])])
  for (const field of new Set(others)) {
    if (given(field) && !meant.includes(field) && !may.includes(field)) add(field, `is not used here: leave it out`)
  }
  return problems
}

/** Checks an extension against the grammar of RFC 7628, section 3.1, but also rejects line breaks and tabs. */
const extensionProblem = (name: string, value: string): string | undefined => {
  if (name === "auth") return "is reserved for the token: leave it out"
  if (!/^[A-Za-z]+$/.test(name)) return "is not a valid name: use letters only, as in logicalCluster"
  if (!/^[ -~]+$/.test(value)) return "is not a valid value: use one or more printable ASCII characters"
  return hasReferences(value) ? "cannot be a reference: write the value itself" : undefined
}
