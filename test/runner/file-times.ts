/** Collects how long each test file takes, so that `.ci/run` can print the slowest of all its parts. */
import { appendFileSync } from "node:fs"

/** Appends a line to the file that MERIDIAN_TEST_TIMES names. Without that variable it does nothing. */
export const recordTime = (name: string, durationMs: number): void => {
  const file = process.env["MERIDIAN_TEST_TIMES"]
  if (file !== undefined) appendFileSync(file, `${(durationMs / 1000).toFixed(1).padStart(6)} s  ${name}\n`)
}
