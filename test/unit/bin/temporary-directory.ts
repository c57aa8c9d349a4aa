/**
 * Creates a directory that is removed after the test. A concurrent test must pass the `onTestFinished` of its own
 * context, because the global one may belong to another test, which would remove the directory too early.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { onTestFinished as ofTheOnlyTest } from "vitest"

export const temporaryDirectory = (onTestFinished: (end: () => void) => void = ofTheOnlyTest): string => {
  const directory = mkdtempSync(join(tmpdir(), "meridian-test-"))
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
  return directory
}

/** Writes a file that is removed after the test, and returns its path. */
export const temporaryFile = (contents: string): string => {
  const file = join(temporaryDirectory(), "file")
  writeFileSync(file, contents)
  return file
}
