/**
 * Reports an agent's live memory. Agents load this file with `--import`. On SIGUSR2, it runs a garbage collection, and
 * writes the bytes still in use to a file that is named after the process id.
 */
import { renameSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { collectGarbage } from "../support/collect-garbage.ts"

const file = join(new URL(import.meta.url).searchParams.get("dir")!, String(process.pid))

process.on("SIGUSR2", () => {
  // The second collection frees the objects that the first one finalized.
  collectGarbage()
  collectGarbage()
  const { heapUsed, external } = process.memoryUsage()
  writeFileSync(`${file}.new`, String(heapUsed + external))
  renameSync(`${file}.new`, file)
})
