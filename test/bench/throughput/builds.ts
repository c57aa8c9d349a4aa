/** The versions of Meridian that a run measures: the working tree, and the commits that `--commit` names. */
import { globSync, readFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { pathToFileURL } from "node:url"
import { run } from "../../peers/child-process.ts"
import { releasedSources } from "../../peers/released-meridian.ts"
import { build, bundle } from "../../system/harness.ts"
import { childrenOf } from "../process-cost.ts"

export interface Build {
  readonly name: string
  /** The directory with the sources and `dist/`. */
  readonly root: string
  /** The `--setting` flags for its agents. */
  readonly flags: readonly string[]
}

export const WORKING_TREE = "Meridian"

const DEFAULT_SETTINGS = [
  // Merging would run during later turns, and take CPU time from whichever side is measured then.
  "merge.delay.ms=0",
  // The new log must reach its newest format level early in the warm-up.
  "format.upgrade.delay.ms=1000"
]

const nameOf = (setting: string): string => setting.split("=")[0]!

export async function prepareBuilds(revisions: readonly string[], given: readonly string[]): Promise<Build[]> {
  const settings = [...DEFAULT_SETTINGS.filter((each) => !given.map(nameOf).includes(nameOf(each))), ...given]
  const root = dirname(dirname(bundle))
  await build()
  const builds = [{ name: WORKING_TREE, root, flags: flagsOf(settings) }]
  for (const revision of revisions) {
    const args = ["rev-parse", "--verify", "--end-of-options", `${revision}^{commit}`]
    const commit = (await run("git", args, { cwd: root, deadlineMs: 10_000 })).stdout.toString().trim()
    const sources = await releasedSources(commit)
    // The page is in docs/reference from 0.4.0 on.
    const [page] = globSync("docs/**/settings.md", { cwd: sources })
    const documented = readFileSync(join(sources, page!), "utf8")
    const known = settings.filter((each) => documented.includes(`| \`${nameOf(each)}\` |`))
    builds.push({ name: commit.slice(0, 7), root: sources, flags: flagsOf(known) })
  }
  return builds
}

const flagsOf = (settings: readonly string[]): string[] => settings.flatMap((each) => ["--setting", each])

/** Runs the build's own launcher as an installed package does, so that the agent gets that build's Node flags. */
export function launcherArguments({ root }: Build, args: readonly string[]): string[] {
  const launcher = pathToFileURL(join(root, "bin", "launcher", "program.mjs")).href
  const script = `const { runProgram } = await import(${JSON.stringify(launcher)})
    process.exitCode = await runProgram(${JSON.stringify(root)}, ${JSON.stringify(args)})`
  return ["--input-type=module", "--eval", script]
}

/** Returns the launcher's child process, or the launcher itself if it has replaced itself with the agent. */
export const agentBelow = (pid: number): number => childrenOf(pid)[0] ?? pid
