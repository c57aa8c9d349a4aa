/** The certificates and the token issuer of a secured test cluster. Apache Kafka and Meridian get the same files. */
import { generateKeyPairSync, sign } from "node:crypto"
import { mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { pathToFileURL } from "node:url"
import { type Certificate, TEST_AUTHORITY } from "../../samples/certificates.ts"

export const MECHANISMS = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"] as const
export type Mechanism = (typeof MECHANISMS)[number]

/** The password of every user. */
export const PASSWORD = "open-sesame"

export interface Identity extends Certificate {
  readonly certFile: string
  readonly keyFile: string
  /** The key and the certificate in one file, as Java requires. */
  readonly storeFile: string
}

const ISSUER = "https://issuer.test"
const AUDIENCE = "streams"
const KEY_ID = "first"

export class Credentials {
  readonly ca: string
  readonly caFile: string
  readonly jwks: string
  readonly jwksUrl: string
  readonly broker: Identity
  /** The super user. */
  readonly admin: Identity
  readonly #dir: string
  readonly #issuerKeys = generateKeyPairSync("ec", { namedCurve: "P-256" })

  constructor(dir: string) {
    mkdirSync(dir, { recursive: true })
    this.#dir = dir
    this.ca = TEST_AUTHORITY.certificate.cert
    this.caFile = this.#write("ca.pem", this.ca)
    this.broker = this.issue("broker")
    this.admin = this.issue("admin")
    const key = { ...this.#issuerKeys.publicKey.export({ format: "jwk" }), kid: KEY_ID, alg: "ES256", use: "sig" }
    this.jwks = JSON.stringify({ keys: [key] })
    this.jwksUrl = pathToFileURL(this.#write("jwks.json", this.jwks)).href
  }

  /** Settings that have the same name and meaning in Apache Kafka and Meridian. */
  get settings(): Readonly<Record<string, string>> {
    return {
      "ssl.client.auth": "required",
      "ssl.principal.mapping.rules": "RULE:^CN=([^,]+)$/$1/,DEFAULT",
      "sasl.enabled.mechanisms": MECHANISMS.join(","),
      "sasl.oauthbearer.expected.issuer": ISSUER,
      "sasl.oauthbearer.expected.audience": AUDIENCE,
      "sasl.oauthbearer.jwks.endpoint.url": this.jwksUrl,
      "super.users": "User:admin;User:broker",
      "group.initial.rebalance.delay.ms": "0",
      "group.consumer.assignment.interval.ms": "0"
    }
  }

  /** Issues a key and a certificate for loopback, and overwrites any earlier files with the same name. */
  issue(name: string): Identity {
    const { cert, key } = TEST_AUTHORITY.sign(name, "IP:127.0.0.1,DNS:localhost")
    return {
      cert,
      key,
      certFile: this.#write(`${name}-cert.pem`, cert),
      keyFile: this.#write(`${name}-key.pem`, key),
      storeFile: this.#write(`${name}-store.pem`, key + cert)
    }
  }

  /** Returns a signed JWT that is valid for an hour, unless `claims` overrides that. */
  token(subject: string, claims: object = {}): string {
    const iat = Math.floor(Date.now() / 1_000)
    const payload = { sub: subject, iss: ISSUER, aud: AUDIENCE, iat, exp: iat + 3_600, ...claims }
    const signed = [{ alg: "ES256", kid: KEY_ID }, payload]
      .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
      .join(".")
    const signature = sign("sha256", Buffer.from(signed), {
      key: this.#issuerKeys.privateKey,
      dsaEncoding: "ieee-p1363"
    })
    return `${signed}.${signature.toString("base64url")}`
  }

  /** Writes a `--command-config` file for Kafka's tools, which authenticates with SCRAM or a client certificate. */
  clientProperties(name: string, proof: Identity | { readonly user: string; readonly password: string }): string {
    const module = "org.apache.kafka.common.security.scram.ScramLoginModule"
    const own =
      "user" in proof
        ? [
            "security.protocol=SASL_SSL",
            "sasl.mechanism=SCRAM-SHA-256",
            `sasl.jaas.config=${module} required username="${proof.user}" password="${proof.password}";`
          ]
        : ["security.protocol=SSL", "ssl.keystore.type=PEM", `ssl.keystore.location=${proof.storeFile}`]
    const trust = ["ssl.truststore.type=PEM", `ssl.truststore.location=${this.caFile}`]
    return this.#write(`${name}.properties`, [...own, ...trust].join("\n"))
  }

  #write(name: string, text: string): string {
    const file = join(this.#dir, name)
    writeFileSync(file, text, { mode: 0o600 })
    return file
  }
}
