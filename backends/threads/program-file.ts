/**
 * Detects that the program of the worker threads was replaced on disk, by an upgrade in place or by a new build. Threads
 * start at any time, and a thread of another version could misread its messages or build other bytes from its jobs.
 */
import { hash } from "node:crypto"
import { existsSync, readFileSync } from "node:fs"

const firstDigests = new Map<string, string | undefined>()

/**
 * Returns whether the file's contents differ from those at this process's first call. A bundle's first line identifies
 * all of its sources. Throws if the file exists but cannot be read.
 */
export const hasProgramChanged = (program: URL): boolean => {
  const digest = existsSync(program) ? hash("sha256", readFileSync(program)) : undefined
  if (!firstDigests.has(program.href)) firstDigests.set(program.href, digest)
  return digest !== firstDigests.get(program.href)
}
