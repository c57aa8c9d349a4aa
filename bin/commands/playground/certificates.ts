/**
 * Creates the certificates in a playground's directory: a certificate authority (CA), one certificate for all agents,
 * and one for a client.
 *
 * Missing certificates are created. A certificate from the playground's own CA is reissued if it expires soon or lacks
 * the advertised host. Certificates from any other CA are left alone.
 */
import { X509Certificate } from "node:crypto"
import { existsSync, mkdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { Clock, Effect } from "effect"
import { programLimits } from "../../limits.ts"
import { invalid } from "../../process/command-failed.ts"
import { explainFileError, replaceFile } from "../../process/files.ts"
import { type Certificate, issueCertificate } from "../../security/certificate-authority.ts"
import { isForHost } from "../../security/certificate-check.ts"
import { LOOPBACK } from "./plan.ts"

const DAY_MS = 86_400_000
const AUTHORITY_DAYS = 3_650
const CERTIFICATE_DAYS = 365

export const makeCertificates = Effect.fnUntraced(function* (folder: string, address: { readonly advertised: string }) {
  const nowMs = yield* Clock.currentTimeMillis
  yield* Effect.try({
    try: () => make(folder, [...new Set(["localhost", LOOPBACK, "::1", address.advertised])], nowMs),
    catch: (error) =>
      invalid(
        `cannot create the certificates in ${folder}: ${explainFileError(error)}; delete the folder to get new ones`
      )
  })
})

const make = (folder: string, agentHosts: ReadonlyArray<string>, nowMs: number): void => {
  // Certificates are backdated by a day, because a container's clock is sometimes behind.
  const lasting = (days: number) => ({ validFromMs: nowMs - DAY_MS, validToMs: nowMs + days * DAY_MS })
  const ca = join(folder, "ca")
  mkdirSync(folder, { recursive: true })
  const isNew = !existsSync(`${ca}.crt`)
  if (isNew)
    write(ca, issueCertificate({ subject: "Meridian playground", isAuthority: true, ...lasting(AUTHORITY_DAYS) }))
  // If the CA's key file is missing, the user has supplied the CA, and no certificates are issued.
  if (!existsSync(`${ca}.key`)) return
  const authority = { cert: readFileSync(`${ca}.crt`, "utf8"), key: readFileSync(`${ca}.key`, "utf8") }
  for (const [subject, hosts] of Object.entries({ agent: agentHosts, client: [] })) {
    const path = join(folder, subject)
    if (existsSync(`${path}.crt`)) {
      const present = new X509Certificate(readFileSync(`${path}.crt`))
      const lasts = present.validToDate.getTime() > nowMs + programLimits.certificateWarningMs
      const isOurs = present.issuer === new X509Certificate(authority.cert).subject
      if (!isOurs || (!isNew && lasts && hosts.every((host) => isForHost(present, host)))) continue
    }
    write(path, issueCertificate({ subject, hosts, ...lasting(CERTIFICATE_DAYS) }, authority))
  }
}

/** The certificate is written last and atomically, so that after a crash both files are created again. */
const write = (path: string, { cert, key }: Certificate): void => {
  replaceFile(`${path}.key`, key, 0o600)
  replaceFile(`${path}.crt`, cert)
}
