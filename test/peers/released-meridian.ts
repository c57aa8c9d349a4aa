/**
 * Builds a released version of Meridian from this clone's history. The default is the first release, commit 61978b4.
 *
 * The sources come from `git archive`, and are bundled once in node_modules/.cache. A release uses the
 * dependencies of the next commit in `INSTALLED`. A later commit uses the present dependencies.
 */
import { createHash } from "node:crypto"
import {
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync
} from "node:fs"
import { rm } from "node:fs/promises"
import { dirname, join } from "node:path"
import { pathToFileURL } from "node:url"
import { build } from "esbuild"
import { isInstalled, run } from "./child-process.ts"
import { repository } from "../support/repository.ts"

/** The release that writes format level 1. */
export const RELEASED_COMMIT = "61978b49fb9e1a29cb952927d5274347518233a6"
/** The release that writes format level 4. */
export const FORMAT_4_COMMIT = "1fd4e1a067027a8af008ca0fe52c4842ebdcf072"
/** The release that writes format level 5: version 0.3.0. */
export const FORMAT_5_COMMIT = "fab56b2037f11cfd32b355bf405015c855c162f7"
/** The release that writes format level 6: version 0.4.0. */
export const FORMAT_6_COMMIT = "50214176420708df60995427e68545dedd8505d3"
/** The release that writes format level 7: version 0.5.0. */
export const FORMAT_7_COMMIT = "0d77e0b64b081c388cf4f7def6b773fff9795840"

const cache = join(repository, "node_modules", ".cache")
const releases = join(cache, "meridian-releases")
/** The releases whose dependencies are installed, oldest first. */
const INSTALLED = [FORMAT_6_COMMIT, FORMAT_7_COMMIT]
const buildDeadlineMs = 120_000
const installDeadlineMs = 600_000

/** Returns the reason why the release cannot be built, or undefined if it can. */
export async function releasedMeridianMissing(): Promise<string | undefined> {
  if (!isInstalled("git") || !isInstalled("tar")) return "git or tar is missing: apt-get install git tar"
  const asked = run("git", ["cat-file", "-e", `${RELEASED_COMMIT}^{commit}`], { deadlineMs: 10_000, cwd: repository })
  return await asked.then(
    () => undefined,
    () => `this checkout has no history with commit ${RELEASED_COMMIT.slice(0, 7)}: make a full clone`
  )
}

/**
 * Returns the path of the release's bundle, which starts like the current one. `limits` overrides values in
 * `limits.ts`.
 */
export async function releasedMeridian(
  limits: Readonly<Record<string, number>> = {},
  commit = RELEASED_COMMIT
): Promise<string> {
  const changes = Object.entries(limits)
  const hash = createHash("sha256").update(JSON.stringify(changes)).digest("hex").slice(0, 8)
  const place = join(releases, `${commit.slice(0, 7)}${changes.length === 0 ? "" : `-${hash}`}`)
  const bundle = join(place, "dist", "meridian.mjs")
  if (existsSync(bundle)) return bundle
  const dependencies = await provideDependencies(commit)
  mkdirSync(releases, { recursive: true })
  const aside = mkdtempSync(join(releases, ".meridian-"))
  try {
    const archive = join(aside, "sources.tar")
    const options = { deadlineMs: buildDeadlineMs, cwd: repository }
    await run("git", ["archive", "--output", archive, commit], options)
    await run("tar", ["-xf", archive, "-C", aside], options)
    rmSync(archive)
    symlinkSync(join(dependencies, "node_modules"), join(aside, "node_modules"))
    await buildBundle(aside, limits)
    rmSync(place, { recursive: true, force: true })
    renameSync(aside, place)
  } finally {
    rmSync(aside, { recursive: true, force: true })
  }
  return bundle
}

const installations = new Map<string, Promise<string>>()

/** Returns the directory whose `node_modules` the commit uses. */
async function provideDependencies(commit: string): Promise<string> {
  for (const release of INSTALLED) {
    const options = { deadlineMs: 10_000, cwd: repository, exitCodes: [0, 1] }
    const { code } = await run("git", ["merge-base", "--is-ancestor", commit, release], options)
    if (code === 0) return await installations.getOrInsertComputed(release, installDependencies)
  }
  return repository
}

async function installDependencies(release: string): Promise<string> {
  const dir = join(releases, `dependencies-${release.slice(0, 7)}`)
  // npm writes this file last.
  if (existsSync(join(dir, "node_modules", ".package-lock.json"))) return dir
  mkdirSync(dir, { recursive: true })
  for (const name of ["package.json", "package-lock.json"]) {
    const options = { deadlineMs: buildDeadlineMs, cwd: repository }
    writeFileSync(join(dir, name), (await run("git", ["show", `${release}:${name}`], options)).stdout)
  }
  await run("npm", ["ci", "--ignore-scripts", "--no-audit"], { deadlineMs: installDeadlineMs, cwd: dir })
  return dir
}

/** Copies the bundle that `bin/run.mjs` has built, and changes limits in the copy. Another build would take much longer. */
export async function presentMeridian(
  limits: Readonly<Record<string, number>>,
  onEnd: (end: () => Promise<void>) => void
): Promise<string> {
  mkdirSync(cache, { recursive: true })
  const place = mkdtempSync(join(cache, ".meridian-"))
  onEnd(async () => await rm(place, { recursive: true, force: true }))
  for (const name of ["dist", "package.json"]) {
    cpSync(join(repository, name), join(place, name), { recursive: true })
  }
  changeBundledLimits(join(place, "dist"), limits)
  return join(place, "dist", "meridian.mjs")
}

/** In a bundle, the code of each source file follows a comment with its path. */
function changeBundledLimits(dist: string, limits: Readonly<Record<string, number>>): void {
  const missing = new Set(Object.keys(limits))
  const change = (code: string): string =>
    code.replaceAll(/^ {2}(\w+): .*$/gm, (line, name: string) => {
      missing.delete(name)
      return name in limits ? `  ${name}: ${limits[name]},` : line
    })
  for (const file of globSync("*.mjs", { cwd: dist }).map((name) => join(dist, name))) {
    writeFileSync(file, readFileSync(file, "utf8").replaceAll(/^\/\/ \S+\/limits\.ts\n(?:(?!\/\/ ).*\n)*/gm, change))
  }
  if (missing.size > 0) throw new Error(`this version has no limit ${[...missing].join(", ")}`)
}

async function buildBundle(sources: string, limits: Readonly<Record<string, number>>): Promise<void> {
  for (const [name, value] of Object.entries(limits)) changeLimit(sources, name, value)
  const [bundler] = globSync("bin/**/bundle.mjs", { cwd: sources })
  const { ensureBundle } = (await import(pathToFileURL(join(sources, bundler!)).href)) as {
    readonly ensureBundle: (root: string) => Promise<void>
  }
  await ensureBundle(sources)
}

/** Returns the directory with the release's source tree. */
export const releasedSources = async (commit: string): Promise<string> =>
  dirname(dirname(await releasedMeridian({}, commit)))

/**
 * Compiles the TypeScript module `source` at the root of a release's source tree, and returns its exports. For example,
 * `export { decide } from "#core/log/sequencer/decide.ts"` returns that release's `decide`.
 */
export async function releasedModule<Exports>(source: string, commit = RELEASED_COMMIT): Promise<Exports> {
  const sources = await releasedSources(commit)
  const outfile = join(sources, "dist", `module-${createHash("sha256").update(source).digest("hex").slice(0, 8)}.mjs`)
  await build({
    stdin: { contents: source, resolveDir: sources, loader: "ts" },
    outfile,
    bundle: true,
    platform: "node",
    format: "esm",
    external: ["@node-rs/crc32", "snappy", "lz4-napi"],
    // CommonJS dependencies require Node's modules.
    banner: { js: 'const require = process.getBuiltinModule("module").createRequire(import.meta.url)' },
    logLevel: "silent"
  })
  return (await import(pathToFileURL(outfile).href)) as Exports
}

function changeLimit(sources: string, name: string, value: number): void {
  const line = new RegExp(`^  ${name}: .*?(,?)$`, "m")
  const files = globSync(join(sources, "{core,regions,replication}/**/limits.ts"))
  const file = files.find((each) => line.test(readFileSync(each, "utf8")))
  if (file === undefined) throw new Error(`this version has no limit ${name}`)
  writeFileSync(file, readFileSync(file, "utf8").replace(line, `  ${name}: ${value}$1`))
}
