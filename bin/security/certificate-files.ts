/**
 * Reads the files and variables of a TLS identity. Errors start with the topology field, and never show a file's
 * content.
 */
import { readFile, stat } from "node:fs/promises"
import { resolve } from "node:path"
import { Clock, Effect } from "effect"
import { fileText } from "#regions/topology/file-text.ts"
import { isMangledPem, isPem } from "#regions/topology/pem-text.ts"
import { hasReferences } from "#regions/topology/references.ts"
import { hostNameProblem, type TlsFiles } from "#regions/topology/security.ts"
import { programLimits } from "../limits.ts"
import { type CommandFailed, invalid } from "../process/command-failed.ts"
import { explainFileError } from "../process/files.ts"
import { resolveText } from "../stores/resolve-text.ts"
import {
  checkCertificate,
  type CheckedCertificate,
  type PemFile,
  type PemFiles,
  validityProblem
} from "./certificate-check.ts"

/**
 * Loads the certificate, and fails if an agent cannot use the files now. `advertised` lists the agent's advertised
 * hosts, which an issuer puts into the certificate together with the hosts in the topology.
 */
export const loadCertificate = Effect.fnUntraced(
  function* (
    files: TlsFiles,
    advertised: ReadonlyArray<string> = [],
    optionalNames: ReadonlyArray<string> = []
  ): Effect.fn.Return<CheckedCertificate, string> {
    const read = yield* Effect.timeoutOrElse(readPemFiles(files, advertised, optionalNames), {
      duration: programLimits.secretReadMs,
      orElse: () =>
        Effect.fail(`${files.field}: a file cannot be read within ${programLimits.secretReadMs} ms: check its disk`)
    })
    const nowMs = yield* Clock.currentTimeMillis
    const checked = yield* Effect.fromResult(checkCertificate(read, nowMs))
    const problem = validityProblem(checked, nowMs)
    return problem === undefined ? checked : yield* Effect.fail(problem)
  },
  Effect.mapError((problem): CommandFailed => invalid(problem))
)

/** Reads the files without a timeout, so it waits for as long as a read hangs. */
export const readPemFiles = Effect.fnUntraced(function* (
  files: TlsFiles,
  advertised: ReadonlyArray<string>,
  optionalNames: ReadonlyArray<string>
): Effect.fn.Return<PemFiles, string> {
  const { directory, ca, keyPassword, issuesFor } = files
  const place = (name: string, written: string) => ({ field: `${files.field}.${name}`, written, directory })
  const within = issuesFor === undefined ? "" : "issuer."
  const hosts =
    issuesFor && (yield* Effect.forEach(issuesFor, (host, index) => readHost(place(`hosts[${index}]`, host))))
  return {
    certificate: yield* readPem(place(`${within}certificate`, files.certificate)),
    key: yield* readPem(place(`${within}key`, files.key)),
    ca: ca === undefined ? undefined : yield* readPem(place("ca", ca)),
    keyPassword: keyPassword === undefined ? undefined : yield* resolveText(place(`${within}keyPassword`, keyPassword)),
    issuing: hosts && {
      // Names in certificates have no trailing dot.
      hosts: [...new Set([...advertised, ...hosts].map((host) => host.replace(/\.$/, "")))],
      issue: (yield* Effect.promise(() => import("./certificate-authority.ts"))).issueCertificate
    },
    optionalNames
  }
})

type Place = Parameters<typeof resolveText>[0]

const readHost = (place: Place): Effect.Effect<string, string> =>
  Effect.flatMap(resolveText(place), (host) => {
    const problem = hostNameProblem(host)
    return problem === undefined ? Effect.succeed(host) : Effect.fail(`${place.field}: ${place.written} ${problem}`)
  })

export const readPem = Effect.fnUntraced(function* (place: Place): Effect.fn.Return<PemFile, string> {
  const text = yield* resolveText(place)
  const path = resolve(place.directory, text)
  // Messages show the reference instead of its value, because the variable may contain the private key itself.
  const name = `${place.field}: ${hasReferences(place.written) ? place.written : path}`
  if (isPem(text)) return { field: place.field, name, text }
  if (isMangledPem(text)) {
    return yield* Effect.fail(`${name} is neither a path nor PEM: give the text with its BEGIN line, not in Base64`)
  }
  const attempt = <A>(call: () => Promise<A>) =>
    Effect.tryPromise({
      try: call,
      catch: (error) =>
        `${name} cannot be read (${explainFileError(error)}): name a file that this program's user may read`
    })
  const found = yield* attempt(() => stat(path))
  if (!found.isFile() || found.size > programLimits.pemBytesMax) {
    return yield* Effect.fail(
      `${name} is not a file of at most ${programLimits.pemBytesMax} bytes: name the PEM file itself`
    )
  }
  const bytes = yield* attempt(() => readFile(path))
  if (BINARY.test(bytes.toString("hex", 0, 4))) {
    return yield* Effect.fail(`${name} is DER, PKCS #12 or a Java keystore: convert it to PEM with openssl or keytool`)
  }
  // Comments around the blocks may have any encoding.
  const read = bytes.includes("-----BEGIN") ? { text: bytes.toString("latin1") } : fileText(bytes)
  return "problem" in read
    ? yield* Effect.fail(`${name} ${read.problem}`)
    : { field: place.field, name, text: read.text }
})

/** Matches the first bytes of DER files and Java key stores. */
const BINARY = /^(308[0-3]|feedfeed|cececece)/
