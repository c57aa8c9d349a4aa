/**
 * Runs a benchmark program that starts distant regions. It is skipped if network namespaces or PostgreSQL are missing.
 */
import { chmodSync, mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { eachLine, stop } from "../peers/child-process.ts"
import { networkNamespacesMissing } from "../peers/network-namespace.ts"
import { startInOwnNetwork } from "../peers/own-network.ts"
import { postgresMissing } from "../peers/postgres/postgres.ts"
import { build } from "../system/harness.ts"
import { type BenchmarkOptions, type Figures } from "./benchmark.ts"

export interface ProgramOptions extends Pick<BenchmarkOptions, "dir" | "quick" | "cases" | "sides"> {
  /** A folder that every user can enter, for the databases. */
  readonly openDir: string
}

/** The program gets its `ProgramOptions` as JSON, and prints its figures as the last line. */
export const runInOwnNetwork = async (program: URL, options: BenchmarkOptions): Promise<Figures> => {
  const { dir, quick, cases, sides } = options
  const missing = networkNamespacesMissing() ?? postgresMissing()
  if (missing !== undefined) {
    console.log(`  left out: ${missing}`)
    return {}
  }
  await build()
  // Databases run as a user who has no way into the benchmark's own folder.
  const openDir = mkdtempSync(join(tmpdir(), "meridian-regions-"))
  chmodSync(openDir, 0o755)
  let figures: Figures = {}
  const script = fileURLToPath(program)
  const running = startInOwnNetwork(process.execPath, [script, JSON.stringify({ dir, openDir, quick, cases, sides })], {
    logFile: join(dir, "regions.log"),
    onStdout: eachLine((line) => {
      if (line.startsWith("{")) figures = JSON.parse(line) as Figures
      else console.log(line)
    })
  })
  try {
    if ((await running.exited) !== 0) throw new Error(`the regions' process failed: see ${dir}`)
  } finally {
    await stop(running)
    rmSync(openDir, { recursive: true, force: true })
  }
  return figures
}
