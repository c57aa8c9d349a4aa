/**
 * Reads the keys and certificates of a PEM, PKCS12 or JKS store [pure].
 *
 * The format is detected from the bytes, not from `ssl.keystore.type`: most files named .jks are PKCS12, and Java reads
 * those too.
 */
import { parsePKCS12, X509Certificate } from "node:crypto"
import jks from "jks-js"
import forge from "node-forge"
import { PropertyProblem } from "./client-properties.ts"

// Node has this function since 26.10, but its type definitions lack it.
declare module "node:crypto" {
  function parsePKCS12(
    bundle: Buffer,
    options: { passphrase: string }
  ): {
    privateKey: KeyObject | null
    certificate: X509Certificate | null
    additionalCertificates: Array<X509Certificate>
  }
}

export interface KeyStore {
  readonly certificates: ReadonlyArray<X509Certificate>
  /**
   * Returns the keys as PEM text, which for a PEM store may still be encrypted. The keys are decrypted only on request,
   * because a caller that opens a trust store does not have their password.
   */
  readonly keys: (password: string) => ReadonlyArray<string>
}

const JKS_MAGIC = "feedfeed"
const PEM_BLOCK = /-----BEGIN ([A-Z ]+)-----(.*?)-----END \1-----/gs

/** Throws if the password is wrong or the format is unknown. */
export const openKeyStore = (bytes: Buffer, password: string): KeyStore => {
  if (bytes.toString("hex", 0, 4) === JKS_MAGIC) return openJks(bytes, password)
  return bytes.includes("-----BEGIN ") ? openPem(bytes.toString()) : openPkcs12(bytes, password)
}

const openPem = (text: string): KeyStore => {
  const blocks = (kind: string): ReadonlyArray<string> =>
    [...text.matchAll(PEM_BLOCK)]
      .filter(([, label]) => label!.endsWith(kind))
      // A PEM block that was written directly in a property has lost its line breaks, so it is encoded again. A block
      // with PEM headers comes from a file, and is left unchanged.
      .map(([whole, label, body]) => (body!.includes(":") ? whole : pem(label!, Buffer.from(body!, "base64"))))
  const certificates = blocks("CERTIFICATE").map((block) => new X509Certificate(block))
  return { certificates, keys: () => blocks("PRIVATE KEY") }
}

const openJks = (bytes: Buffer, password: string): KeyStore => {
  const entries = jks.parseJks(bytes, password)
  return {
    certificates: entries
      .flatMap((entry) => ("chain" in entry ? entry.chain : [entry.cert]))
      .map(({ value }) => new X509Certificate(value)),
    keys: (keyPassword) =>
      entries.flatMap((entry) => ("chain" in entry ? [jks.decrypt(entry.protectedPrivateKey, keyPassword)] : []))
  }
}

/**
 * Neither parser reads every store. Node lacks RC2, which older versions of keytool and OpenSSL use, and sees only the
 * first key. node-forge fails on a secret-key entry, and on AES with a password that is not ASCII.
 */
const openPkcs12 = (bytes: Buffer, password: string): KeyStore => {
  try {
    return openWithForge(bytes, password)
  } catch {
    const { privateKey, certificate, additionalCertificates } = parsePKCS12(bytes, { passphrase: password })
    return {
      certificates: [certificate ?? [], additionalCertificates].flat(),
      keys: () => {
        if (countKeys(bytes) > 1)
          throw new PropertyProblem("the key store has several private keys: give a store with one")
        return privateKey === null ? [] : [privateKey.export({ type: "pkcs8", format: "pem" }).toString()]
      }
    }
  }
}

/** keytool accepts a store to which an editor has added a newline. The library's types lack this option. */
const IGNORE_TRAILING_BYTES = { parseAllBytes: false } as unknown as boolean

/**
 * Counts the private keys of a PKCS12 store (RFC 7292, section 4). It needs no password, because a store encrypts each
 * key separately, and keeps the keys in sections that are not encrypted.
 */
const countKeys = (bytes: Buffer): number => {
  const { data, keyBag, pkcs8ShroudedKeyBag } = forge.pki.oids
  const [, authenticatedSafe] = fieldsOf(forge.asn1.fromDer(bytes.toString("binary"), IGNORE_TRAILING_BYTES))
  return itemsOf(authenticatedSafe!)
    .filter((section) => typeOf(section) === data)
    .flatMap(itemsOf)
    .filter((bag) => typeOf(bag) === pkcs8ShroudedKeyBag || typeOf(bag) === keyBag).length
}

const fieldsOf = ({ value }: forge.asn1.Asn1): ReadonlyArray<forge.asn1.Asn1> => value as Array<forge.asn1.Asn1>

/** A ContentInfo and a SafeBag both start with the OID of their type. */
const typeOf = (item: forge.asn1.Asn1): string => forge.asn1.derToOid(fieldsOf(item)[0]!.value as string)

/** Returns the sequence that a ContentInfo of the type `data` contains. */
const itemsOf = (contentInfo: forge.asn1.Asn1): ReadonlyArray<forge.asn1.Asn1> =>
  fieldsOf(forge.asn1.fromDer(octetsOf(fieldsOf(contentInfo)[1]!)))

/** BER allows an octet string to be written in pieces. */
const octetsOf = ({ value }: forge.asn1.Asn1): string =>
  typeof value === "string" ? value : value.map(octetsOf).join("")

/** node-forge decodes RSA keys and certificates, and returns those of other key types as raw ASN.1. */
const openWithForge = (bytes: Buffer, password: string): KeyStore => {
  const { asn1, pki } = forge
  const { safeContents } = forge.pkcs12.pkcs12FromAsn1(asn1.fromDer(bytes.toString("binary")), password)
  const bags = safeContents.flatMap(({ safeBags }) => safeBags)
  const der = (value: forge.asn1.Asn1): Buffer => Buffer.from(asn1.toDer(value).getBytes(), "binary")
  const isCertificate = ({ type }: forge.pkcs12.Bag): boolean => type === pki.oids["certBag"]
  return {
    certificates: bags
      .filter(isCertificate)
      .map((bag) => new X509Certificate(der(bag.cert ? pki.certificateToAsn1(bag.cert) : bag.asn1))),
    keys: () =>
      bags
        .filter((bag) => !isCertificate(bag))
        .map((bag) => (bag.key ? pki.privateKeyToPem(bag.key) : pem("PRIVATE KEY", der(bag.asn1))))
  }
}

const pem = (type: string, der: Buffer): string => forge.pem.encode({ type, body: der.toString("binary") })
