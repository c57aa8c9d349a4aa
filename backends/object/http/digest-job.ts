/** Computes the checksums that stores require. Worker threads load this file, and digest.ts is the main thread's side. */
import { createHash } from "node:crypto"
import type { Job } from "#core/model/job.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { crcText } from "#backends/object/bytes.ts"

export type DigestAlgorithm = "crc32c" | "md5" | "sha256"

export interface Hasher {
  readonly update: (bytes: Uint8Array) => void
  /** Returns the digest as the stores write it: SHA-256 in hexadecimal, and the others in Base64. */
  readonly finish: () => string
}

export const makeHasher = (algorithm: DigestAlgorithm): Hasher => {
  if (algorithm === "crc32c") {
    let crc = 0
    return { update: (bytes) => void (crc = crc32c(bytes, crc)), finish: () => crcText(crc) }
  }
  const hash = createHash(algorithm)
  return {
    update: (bytes) => void hash.update(bytes),
    finish: () => hash.digest(algorithm === "md5" ? "base64" : "hex")
  }
}

export interface DigestInput {
  readonly algorithm: DigestAlgorithm
  readonly chunks: ReadonlyArray<Uint8Array>
}

export const digestJob: Job<DigestInput, string> = {
  name: "digest",
  run: ({ algorithm, chunks }) => {
    const hasher = makeHasher(algorithm)
    for (const chunk of chunks) hasher.update(chunk)
    return hasher.finish()
  }
}
