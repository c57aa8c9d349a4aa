/**
 * Issues an agent's own certificate, signed by the CA that `issuer` names in the topology.
 *
 * Each certificate has a new key, which is never stored. A certificate never outlives the CA's chain.
 */
import { type KeyObject, type X509Certificate } from "node:crypto"
import { programLimits } from "../limits.ts"
import type { Certificate, issueCertificate } from "./certificate-authority.ts"

const SUBJECT = "meridian-agent"
const CURVES = ["prime256v1", "secp384r1", "secp521r1"]
const RSA_BITS_MIN = 2_048
/** The identifier 2.5.29.30 in DER. */
const NAME_CONSTRAINTS = Buffer.from("0603551d1e", "hex")

/** The identifiers of the extended key usages. */
export const SERVER_AUTH = "1.3.6.1.5.5.7.3.1"
export const CLIENT_AUTH = "1.3.6.1.5.5.7.3.2"

export interface Issuer {
  /** The issuing CA, followed by the CAs above it. */
  readonly path: readonly [X509Certificate, ...ReadonlyArray<X509Certificate>]
  readonly key: KeyObject
  readonly hosts: ReadonlyArray<string>
  readonly issue: typeof issueCertificate
}

/**
 * Returns the CA and its ancestors among `others`. Other certificates are ignored, because during a rotation the file
 * may also contain the previous or the next CA.
 */
export const pathOf = (authority: X509Certificate, others: ReadonlyArray<X509Certificate>): Issuer["path"] => {
  const path: [X509Certificate, ...Array<X509Certificate>] = [authority]
  for (let last = authority; !isSignedBy(last, last); last = path.at(-1)!) {
    const above = others.findLast((other) => !path.includes(other) && isSignedBy(last, other))
    if (above === undefined) break
    path.push(above)
  }
  return path
}

export const isSignedBy = (certificate: X509Certificate, authority: X509Certificate): boolean =>
  certificate.checkIssued(authority) && certificate.verify(authority.publicKey)

/**
 * Returns why clients would reject the certificates that this CA signs. The text is a sentence without its subject: the
 * caller puts the CA's name in front of it.
 */
export const issuerProblem = ({ path, key }: Issuer): string | undefined => {
  const [authority] = path
  if (!authority.ca) {
    return "is not a certificate authority: give a certificate with CA:TRUE and the key usage keyCertSign, or use it without `issuer`"
  }
  if (authority.subject === `CN=${SUBJECT}`)
    return "has the same subject as the certificates that it signs: give it a different subject"
  if (!path.every((link) => allowsUsage(link, SERVER_AUTH))) {
    return "may not sign for servers: issue it without extended key usages, or with serverAuth and clientAuth"
  }
  const { namedCurve = "", modulusLength = 0 } = key.asymmetricKeyDetails ?? {}
  const isKnown =
    key.asymmetricKeyType === "rsa"
      ? modulusLength >= RSA_BITS_MIN
      : key.asymmetricKeyType === "ed25519" || CURVES.includes(namedCurve)
  return isKnown
    ? undefined
    : `has a key that clients refuse: use P-256, P-384, P-521, Ed25519, or RSA of at least ${RSA_BITS_MIN} bits`
}

/** A certificate without extended key usages is valid for every usage. */
export const allowsUsage = ({ keyUsage }: X509Certificate, usage: string): boolean =>
  (keyUsage as ReadonlyArray<string> | undefined)?.includes(usage) ?? true

/** Node does not expose this extension, so this searches the certificate's bytes for its identifier. */
export const hasNameConstraints = ({ raw }: X509Certificate): boolean => raw.includes(NAME_CONSTRAINTS)

/** The result includes the intermediate CAs, but not the root, which clients already have. */
export const issueOwn = ({ path, key, hosts, issue }: Issuer, nowMs: number): Certificate => {
  const issued = issue(
    {
      subject: SUBJECT,
      hosts,
      validFromMs: nowMs - programLimits.issuedBackdatedMs,
      validToMs: Math.min(nowMs + programLimits.issuedLifeMs, ...path.map(({ validToDate }) => validToDate.getTime()))
    },
    { cert: String(path[0]), key: key.export({ type: "pkcs8", format: "pem" }).toString() }
  )
  return { ...issued, cert: issued.cert + path.filter((link) => !isSignedBy(link, link)).join("") }
}

/** Returns whether the certificate is due for renewal, which is also the case if the clock was set back. */
export const isDue = ({ validFromDate }: X509Certificate, nowMs: number): boolean => {
  const ageMs = nowMs - validFromDate.getTime()
  return ageMs < 0 || ageMs >= programLimits.issuedBackdatedMs + programLimits.issuedRenewalMs
}
