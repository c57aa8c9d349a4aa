/**
 * Creates X.509 certificates (RFC 5280) for agents, playgrounds and tests, without openssl. Node itself can read
 * certificates but cannot create them, so a library encodes them and Node signs them (decision 5).
 *
 * Only an agent with an issuer needs that library, so agents import this file dynamically.
 */
import {
  createHash,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
  X509Certificate
} from "node:crypto"
import { isIP } from "node:net"
import { AsnConvert, OctetString } from "@peculiar/asn1-schema"
import * as x509 from "@peculiar/asn1-x509"
import { canonicalIpv6 } from "#core/model/host.ts"

/** A certificate and its private key, as PEM text. */
export interface Certificate {
  readonly cert: string
  readonly key: string
}

export interface CertificateRequest {
  /** A common name, or a complete distinguished name in DER. */
  readonly subject: string | Buffer
  /** The host names and addresses of a server. */
  readonly hosts?: ReadonlyArray<string>
  readonly isAuthority?: boolean
  readonly validFromMs: number
  readonly validToMs: number
  /** The default is a new P-256 key. A CA may also have an RSA or Ed25519 key. */
  readonly privateKey?: KeyObject
}

const COMMON_NAME = "2.5.4.3"
/** The signature algorithm for each type of signing key. */
const SIGNATURES = {
  ec: { algorithm: "1.2.840.10045.4.3.2", hash: "sha256" },
  rsa: { algorithm: "1.2.840.113549.1.1.11", parameters: null, hash: "sha256" },
  ed25519: { algorithm: "1.3.101.112", hash: null }
} as const

/** Without an issuer, the certificate is self-signed. */
export const issueCertificate = (request: CertificateRequest, issuer?: Certificate): Certificate => {
  const { privateKey = generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey } = request
  const key = privateKey.export({ type: "pkcs8", format: "pem" }).toString()
  const publicKey = createPublicKey(key).export({ type: "spki", format: "der" })
  const keyId = new x509.KeyIdentifier(createHash("sha256").update(publicKey).digest().subarray(0, 20))
  const signingKey = issuer?.key ?? key
  const { hash, ...algorithm } = SIGNATURES[createPublicKey(signingKey).asymmetricKeyType as keyof typeof SIGNATURES]
  const authority = issuer && AsnConvert.parse(new X509Certificate(issuer.cert).raw, x509.Certificate).tbsCertificate
  const subject = nameOf(request.subject)
  const tbsCertificate = new x509.TBSCertificate({
    version: x509.Version.v3,
    // The first byte keeps the serial number positive.
    serialNumber: Uint8Array.of(1, ...randomBytes(15)).buffer,
    signature: new x509.AlgorithmIdentifier(algorithm),
    issuer: authority?.subject ?? subject,
    validity: new x509.Validity({ notBefore: new Date(request.validFromMs), notAfter: new Date(request.validToMs) }),
    subject,
    subjectPublicKeyInfo: AsnConvert.parse(publicKey, x509.SubjectPublicKeyInfo),
    extensions: extensionsOf(request, keyId, authority === undefined ? keyId : statedKeyIdOf(authority))
  })
  const signatureValue = new Uint8Array(sign(hash, encode(tbsCertificate), signingKey)).buffer
  const signed = new x509.Certificate({ tbsCertificate, signatureAlgorithm: tbsCertificate.signature, signatureValue })
  return { cert: new X509Certificate(encode(signed)).toString(), key }
}

const encode = (value: object): Buffer => Buffer.from(AsnConvert.serialize(value))

const nameOf = (subject: string | Buffer): x509.Name => {
  if (typeof subject !== "string") return AsnConvert.parse(subject, x509.Name)
  const value = new x509.AttributeValue({ utf8String: subject })
  const attribute = new x509.AttributeTypeAndValue({ type: COMMON_NAME, value })
  return new x509.Name([new x509.RelativeDistinguishedName([attribute])])
}

const extensionsOf = (
  { hosts = [], isAuthority = false }: CertificateRequest,
  keyId: x509.KeyIdentifier,
  authorityKeyId: x509.KeyIdentifier | undefined
): x509.Extensions => {
  const extensions = new x509.Extensions()
  const add = (extnID: string, value: object, { critical = false } = {}): void =>
    void extensions.push(new x509.Extension({ extnID, critical, extnValue: new OctetString(encode(value)) }))
  const usage = isAuthority ? x509.KeyUsageFlags.keyCertSign : x509.KeyUsageFlags.digitalSignature
  add(x509.id_ce_basicConstraints, new x509.BasicConstraints({ cA: isAuthority }), { critical: true })
  add(x509.id_ce_keyUsage, new x509.KeyUsage(usage), { critical: true })
  add(x509.id_ce_subjectKeyIdentifier, keyId)
  if (authorityKeyId !== undefined) {
    add(x509.id_ce_authorityKeyIdentifier, new x509.AuthorityKeyIdentifier({ keyIdentifier: authorityKeyId }))
  }
  if (!isAuthority)
    add(x509.id_ce_extKeyUsage, new x509.ExtendedKeyUsage([x509.id_kp_serverAuth, x509.id_kp_clientAuth]))
  if (hosts.length > 0) add(x509.id_ce_subjectAltName, new x509.SubjectAlternativeName(hosts.map(alternativeName)))
  return extensions
}

/**
 * Reads the subject key identifier from a certificate. The identifier cannot be recomputed, because programs derive it
 * in different ways, and verifiers look up a CA by the identifier in the CA's certificate.
 */
const statedKeyIdOf = ({ extensions }: x509.TBSCertificate): x509.KeyIdentifier | undefined => {
  const stated = extensions?.find(({ extnID }) => extnID === x509.id_ce_subjectKeyIdentifier)
  return stated && AsnConvert.parse(stated.extnValue, x509.SubjectKeyIdentifier)
}

/** The library misreads an IPv6 address that ends in dotted notation or has a zone. */
const alternativeName = (host: string): x509.GeneralName =>
  new x509.GeneralName(isIP(host) === 0 ? { dNSName: host } : { iPAddress: canonicalIpv6(host) ?? host })
