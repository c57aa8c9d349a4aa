/**
 * Checks whether PEM files form a valid TLS identity, and when the identity expires.
 *
 * The key and the certificates may share a file, and the key's own certificate may be anywhere in the chain. If the
 * files belong to an issuer (a CA with which agents sign their own certificates), this module issues the agent's
 * certificate, and reports the issuer's expiry.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto"
import { isIP } from "node:net"
import { Result } from "effect"
import { getSecureContext } from "#backends/network/tls-server.ts"
import { type TlsIdentity } from "#core/ports/network.ts"
import { pemBlocks } from "#regions/topology/pem-text.ts"
import { programLimits } from "../limits.ts"
import { hasNameConstraints, issueOwn, type Issuer, issuerProblem, pathOf } from "./certificate-issuer.ts"

export interface PemFile {
  readonly field: string
  /** The field and the path, which start every message about this file. */
  readonly name: string
  readonly text: string
}

export interface PemFiles {
  readonly certificate: PemFile
  readonly key: PemFile
  readonly ca: PemFile | undefined
  readonly keyPassword: string | undefined
  /** It is defined only if the certificate and key belong to an issuer. */
  readonly issuing: Pick<Issuer, "hosts" | "issue"> | undefined
  /** Reverse DNS names and the host of the HTTP port, which an issuer adds unless it has name constraints. */
  readonly optionalNames: ReadonlyArray<string>
}

export interface CheckedCertificate {
  readonly files: PemFiles
  readonly identity: TlsIdentity
  readonly issuer: Issuer | undefined
  /** The certificate that belongs to the identity's key. */
  readonly leaf: X509Certificate
  readonly chain: ReadonlyArray<X509Certificate>
  readonly authorities: ReadonlyArray<X509Certificate>
  /**
   * For each file, the certificate whose expiry makes the file unusable. In the certificate chain, that is the first to
   * expire. In the CA file, it is the last to expire.
   */
  readonly expiring: ReadonlyArray<{ readonly file: PemFile; readonly certificate: X509Certificate }>
}

export const checkCertificate = (files: PemFiles, nowMs: number): Result.Result<CheckedCertificate, string> =>
  Result.gen(function* () {
    const { issuing } = files
    const given = yield* certificatesOf(files.certificate)
    const key = yield* keyOf(files)
    const authorities = files.ca === undefined ? [] : yield* certificatesOf(files.ca)
    const fitting = given.filter((certificate) => certificate.checkPrivateKey(key))
    // A CA is often renewed with the same key, so the certificate that expires last is used.
    const own = issuing === undefined ? fitting[0] : byExpiry(fitting).at(-1)
    if (own === undefined) {
      return yield* Result.fail(
        `${files.key.name} is not the key of the certificate ${nameOf(given[0]!)}: give the key that the certificate was issued for`
      )
    }
    const issuer = issuing && withOptionalNames({ ...issuing, path: pathOf(own, byExpiry(given)), key }, files)
    const problem = issuer && issuerProblem(issuer)
    if (problem !== undefined) return yield* Result.fail(`${files.certificate.name}: ${nameOf(own)} ${problem}`)
    const chain = issuer?.path ?? given
    const identity = {
      ...(issuer === undefined
        ? {
            cert: [own, ...given.filter((other) => other !== own)].map(String).join(""),
            key: key.export({ type: "pkcs8", format: "pem" }).toString()
          }
        : issueOwn(issuer, nowMs)),
      ...(files.ca === undefined ? {} : { ca: authorities.map(String).join("") })
    }
    const leaf = new X509Certificate(identity.cert)
    yield* Result.try({
      try: () => getSecureContext(identity),
      catch: (error) =>
        `${files.certificate.name} is refused by OpenSSL (${(error as NodeJS.ErrnoException).code}): issue one with SHA-256, for a P-256 key or an RSA key of at least 2048 bits`
    })
    const expiring = [
      { file: files.certificate, certificate: byExpiry(chain)[0]! },
      ...(files.ca === undefined ? [] : [{ file: files.ca, certificate: byExpiry(authorities).at(-1)! }])
    ]
    return {
      files,
      chain: issuer === undefined ? chain : [leaf, ...chain],
      authorities,
      identity,
      issuer,
      leaf,
      expiring
    }
  })

/** Returns why every client would reject the certificate at `nowMs`, or undefined if it is valid at that time. */
export const validityProblem = ({ files, leaf, issuer }: CheckedCertificate, nowMs: number): string | undefined => {
  for (const certificate of issuer?.path ?? [leaf]) {
    if (nowMs > certificate.validToDate.getTime()) return expiryText(files.certificate, certificate, nowMs)
    if (nowMs >= certificate.validFromDate.getTime()) continue
    return `${files.certificate.name}: ${nameOf(certificate)} is not valid before ${certificate.validFromDate.toISOString()}: wait, or correct this machine's clock`
  }
  return undefined
}

/** A short-lived certificate causes no warning as long as it is renewed in time. */
export const expiryWarnings = ({ expiring }: CheckedCertificate, nowMs: number): ReadonlyArray<string> =>
  expiring.flatMap(({ file, certificate }) => {
    const [fromMs, toMs] = [certificate.validFromDate.getTime(), certificate.validToDate.getTime()]
    const { certificateWarningMs, certificateWarningShare } = programLimits
    const warnsMs = Math.min(certificateWarningMs, (toMs - fromMs) * certificateWarningShare)
    return toMs - nowMs < warnsMs ? [expiryText(file, certificate, nowMs)] : []
  })

/**
 * Returns why clients that verify this advertised host name would reject the certificate, or undefined if the
 * certificate covers the name.
 */
export const hostProblem = ({ files, leaf }: CheckedCertificate, host: string): string | undefined =>
  !isForHost(leaf, host)
    ? `${files.certificate.name} is for ${leaf.subjectAltName ?? nameOf(leaf)}, but the agent advertises ${host}: issue it for that host too`
    : undefined

export const isForHost = (certificate: X509Certificate, host: string): boolean =>
  (isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host.replace(/%.*/, ""))) !== undefined

export const nameOf = ({ subject }: X509Certificate): string =>
  // Node returns undefined for an empty subject, although its types do not say so.
  `"${((subject as string | undefined) ?? "").split("\n").toReversed().join(",")}"`

/**
 * The optional names are omitted if a CA has name constraints, because one name outside those constraints would make
 * every client reject the certificate.
 */
const withOptionalNames = (issuer: Issuer, { optionalNames }: PemFiles): Issuer =>
  issuer.path.some(hasNameConstraints)
    ? issuer
    : { ...issuer, hosts: [...new Set([...issuer.hosts, ...optionalNames])] }

const expiryText = ({ name }: PemFile, certificate: X509Certificate, nowMs: number): string => {
  const { validToDate } = certificate
  return `${name}: ${nameOf(certificate)} ${nowMs > validToDate.getTime() ? "expired" : "expires"} at ${validToDate.toISOString()}: renew it`
}

const byExpiry = (certificates: ReadonlyArray<X509Certificate>): ReadonlyArray<X509Certificate> =>
  certificates.toSorted((left, right) => left.validToDate.getTime() - right.validToDate.getTime())

const certificatesOf = (file: PemFile): Result.Result<ReadonlyArray<X509Certificate>, string> =>
  Result.flatMap(blocksOf(file, "CERTIFICATE"), (blocks) =>
    Result.try({
      try: () => blocks.map((block) => new X509Certificate(block)),
      catch: () => `${file.name} has a damaged certificate: copy the file again`
    })
  )

const keyOf = ({ key, keyPassword }: PemFiles): Result.Result<KeyObject, string> =>
  Result.flatMap(blocksOf(key, "PRIVATE KEY"), ([block = ""]) =>
    Result.try({
      try: () => createPrivateKey({ key: block, passphrase: keyPassword ?? "" }),
      catch: () => {
        if (!block.includes("ENCRYPTED")) return `${key.name} has a damaged key: copy the file again`
        return keyPassword === undefined
          ? `${key.name} is encrypted: add keyPassword, as "\${env:NAME}" or "\${file:/path}"`
          : `${key.name} cannot be decrypted with keyPassword: correct the password, or encrypt the key with AES`
      }
    })
  )

const blocksOf = (
  { name, text }: PemFile,
  kind: Parameters<typeof pemBlocks>[1]
): Result.Result<ReadonlyArray<string>, string> => {
  const blocks = pemBlocks(text, kind)
  return typeof blocks === "string" ? Result.fail(`${name} ${blocks}`) : Result.succeed(blocks)
}
