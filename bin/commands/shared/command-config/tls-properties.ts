/** Reads a client's `ssl.*` properties and the files that they name. Paths are relative to the working directory. */
import { createPrivateKey, type KeyObject, type X509Certificate } from "node:crypto"
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs"
import { join } from "node:path"
import { type TlsSettings } from "#core/ports/connector.ts"
import { explainFileError } from "../../../process/files.ts"
import { type ClientProperties, type Property, PropertyProblem } from "./client-properties.ts"
import { type KeyStore, openKeyStore } from "./key-store.ts"

/** In each list the Java client's names come first, followed by librdkafka's. */
const AUTHORITIES = ["ssl.truststore.certificates", "ssl.truststore.location", "ssl.ca.pem", "ssl.ca.location"]
const KEY = ["ssl.keystore.key", "ssl.keystore.location", "ssl.key.pem", "ssl.key.location"]
const CHAIN = [
  "ssl.keystore.certificate.chain",
  "ssl.keystore.location",
  "ssl.certificate.pem",
  "ssl.certificate.location"
]
const HOST_CHECK = "ssl.endpoint.identification.algorithm"
/** The name that `openssl rehash` gives a certificate: the hash of its subject, and a number. */
const HASHED_NAME = /^[\da-f]{8}\.\d+$/
/** This is about twenty times the size of a system's CA bundle. */
const STORE_BYTES_MAX = 4 * 2 ** 20

export const tlsOf = (properties: ClientProperties): TlsSettings => ({
  ...authoritiesOf(properties),
  ...identityOf(properties),
  verify: verifyOf(properties)
})

const verifyOf = (properties: ClientProperties): "full" | "chain" | "none" => {
  if (properties.word(["true", "false"], "enable.ssl.certificate.verification") === "false") return "none"
  return properties.isBlank(HOST_CHECK) || properties.word(["https", "none"], HOST_CHECK) === "none" ? "chain" : "full"
}

export const authoritiesOf = (properties: ClientProperties, names = AUTHORITIES): Pick<TlsSettings, "ca"> => {
  const source = properties.find(...names)
  // In librdkafka, `probe` selects the system's CAs.
  if (source === undefined || source.value === "probe") return {}
  const { certificates } = open(properties, source, "ssl.truststore.password")
  if (certificates.length === 0)
    throw new PropertyProblem(`${source.name}: has no certificate: give the CA's certificate`)
  return { ca: certificates.join("") }
}

const identityOf = (properties: ClientProperties): Pick<TlsSettings, "cert" | "key"> => {
  const [keySource, chainSource] = [properties.find(...KEY), properties.find(...CHAIN)]
  if (keySource === undefined && chainSource === undefined) return {}
  if (keySource === undefined) throw missingBeside(chainSource!, KEY[CHAIN.indexOf(chainSource!.name)]!)
  if (chainSource === undefined) throw missingBeside(keySource, CHAIN[KEY.indexOf(keySource.name)]!)
  const store = open(properties, keySource, "ssl.keystore.password")
  const key = keyOf(properties, keySource, store)
  const { certificates } =
    chainSource.name === keySource.name ? store : open(properties, chainSource, "ssl.keystore.password")
  const own = certificates.find((certificate) => certificate.checkPrivateKey(key))
  if (own === undefined) {
    throw new PropertyProblem(
      `${chainSource.name}: has no certificate for the key of ${keySource.name}: give a matching key and certificate`
    )
  }
  return { cert: chainOf(own, certificates).join(""), key: key.export({ type: "pkcs8", format: "pem" }).toString() }
}

const missingBeside = ({ name }: Property, missing: string): PropertyProblem =>
  new PropertyProblem(`${missing}: is missing: set it too, or remove ${name}`)

const keyOf = (properties: ClientProperties, { name }: Property, store: KeyStore): KeyObject => {
  const readKeys = (passphrase: string) => store.keys(passphrase).map((key) => createPrivateKey({ key, passphrase }))
  const keys = explained(
    () => properties.withPassword(["ssl.key.password", "ssl.keystore.password"], readKeys),
    () => `${name}: its key cannot be read: set ssl.key.password to the key's password`
  )
  if (keys.length === 1) return keys[0]!
  throw new PropertyProblem(`${name}: has ${keys.length} private keys: give a store with one`)
}

/**
 * Returns the chain from a certificate up to its CA. A key store may list the chain in any order, mixed with unrelated
 * certificates.
 */
const chainOf = (own: X509Certificate, all: ReadonlyArray<X509Certificate>): ReadonlyArray<X509Certificate> => {
  const chain = new Set([own])
  for (const certificate of chain) chain.add(all.find((issuer) => certificate.checkIssued(issuer)) ?? certificate)
  return [...chain]
}

const open = (properties: ClientProperties, source: Property, passwordName: string): KeyStore => {
  const { name, value } = source
  const isFile = name.endsWith(".location")
  const bytes = isFile ? read(source) : Buffer.from(value)
  const problem = isFile
    ? `${name}: ${value} cannot be opened as PEM, PKCS12 or JKS: check ${passwordName}, or convert it: ` +
      `keytool -importkeystore -srckeystore ${value} -destkeystore store.p12 && openssl pkcs12 -in store.p12 -nodes -out store.pem`
    : `${name}: must be PEM text, from -----BEGIN to -----END, with a backslash at the end of each line but the last`
  const openStore = () => properties.withPassword([passwordName], (password) => openKeyStore(bytes, password))
  return explained(openStore, () => problem)
}

const read = ({ name, value: path }: Property): Buffer => {
  if (path.includes("-----BEGIN")) throw new PropertyProblem(`${name}: must be the path of a file, not its text`)
  const readFiles = (): Buffer => {
    const files = name.endsWith(".ca.location") && statSync(path).isDirectory() ? authorityFiles(name, path) : [path]
    const bytes = files.reduce((sum, file) => sum + statSync(file).size, 0)
    if (bytes <= STORE_BYTES_MAX) return Buffer.concat(files.map((file) => readFileSync(file)))
    throw new PropertyProblem(`${name}: ${path} has more than ${STORE_BYTES_MAX} bytes: give a store of certificates`)
  }
  return explained(readFiles, (error) => `${name}: cannot read ${path}: ${explainFileError(error)}`)
}

/** Replaces an error of a library with a message that names the property. */
const explained = <A>(work: () => A, explain: (error: unknown) => string): A => {
  try {
    return work()
  } catch (error) {
    throw error instanceof PropertyProblem ? error : new PropertyProblem(explain(error))
  }
}

/** As in librdkafka, a directory provides only the certificates with hashed names. Its other files are not trusted. */
const authorityFiles = (name: string, directory: string): ReadonlyArray<string> => {
  const hashed = readdirSync(directory).filter((file) => HASHED_NAME.test(file))
  // A symbolic link may remain after its certificate is removed.
  const files = hashed.map((file) => join(directory, file)).filter((file) => existsSync(file))
  if (files.length > 0) return files.toSorted()
  throw new PropertyProblem(
    `${name}: the directory ${directory} has no certificate with a hashed name: run openssl rehash ${directory}, or name a file`
  )
}
