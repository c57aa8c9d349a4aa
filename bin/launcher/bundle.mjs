/**
 * Builds dist/ if the sources have changed: dist/meridian.mjs, the chunks that it loads on demand, and the programs of
 * its worker threads. Bundling matters for start-up time: one bundle loads ten times faster than the hundreds of
 * modules in it.
 *
 * Concurrent builds are safe. Each build writes to its own directory and then moves the files into dist/ one by one,
 * with chunks before the files that import them. A chunk's name is the hash of its content. The first line of each file
 * records the state of the sources before the build, so an edit during a build triggers another build at the next
 * start.
 */
import { createHash } from "node:crypto"
import {
  closeSync,
  mkdirSync,
  openSync,
  readSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync
} from "node:fs"
import { join, relative } from "node:path"
import { readLicences } from "./licences.mjs"
import { PAGE_FILE, buildPage } from "./page.mjs"
import { programFile } from "./program.mjs"
import { SetupFailed } from "./setup-failed.mjs"

const SOURCE_FOLDERS = ["bin", "core", "backends", "regions", "replication", "reports"]
const SOURCE_FILES = ["package.json", "package-lock.json"]
/** Each of these programs is one file. Shared chunks would slow down the start of the agent and of its threads. */
const THREAD_PROGRAMS = {
  "agent-worker": "bin/agent/worker.ts",
  "sqlite-worker": "backends/metadata/sqlite/worker.ts",
  "fs-worker": "backends/object/directory/worker.ts"
}
/** These packages contain native code, and are loaded from node_modules. */
const EXTERNAL = ["@node-rs/crc32", "snappy", "lz4-napi"]
/**
 * How long the chunks of a previous build are retained, because a program that is just starting may still load them.
 */
const OLD_CHUNK_KEPT_MS = 600_000
const STAMP = "// sources "

export const ensureBundle = async (root) => {
  const state = sourceState(root)
  if (builtState(programFile(root)) !== state) await build(root, state)
}

/** Hashes the names, sizes and modification times of all sources, so that any edit changes the result. */
const sourceState = (root) => {
  const hash = createHash("sha256")
  const add = (path) => {
    const stat = statSync(path, { throwIfNoEntry: false })
    if (stat !== undefined) hash.update(`${relative(root, path)} ${stat.size} ${stat.mtimeMs}\n`)
  }
  for (const file of SOURCE_FILES) add(join(root, file))
  for (const folder of SOURCE_FOLDERS) {
    for (const name of sourcesIn(join(root, folder))) add(join(root, folder, name))
  }
  return hash.digest("hex").slice(0, 32)
}

const sourcesIn = (folder) => {
  try {
    return readdirSync(folder, { recursive: true })
      .filter((name) => /\.m?ts$|\.mjs$|\.css$|\.html$/.test(name))
      .sort()
  } catch (error) {
    if (error.code === "ENOENT") return []
    throw error
  }
}

const builtState = (file) => {
  let fd
  try {
    fd = openSync(file, "r")
    const head = Buffer.alloc(STAMP.length + 32)
    readSync(fd, head, 0, head.length, 0)
    const text = head.toString("latin1")
    return text.startsWith(STAMP) ? text.slice(STAMP.length) : undefined
  } catch {
    return undefined
  } finally {
    if (fd !== undefined) closeSync(fd)
  }
}

const build = async (root, state) => {
  const dist = join(root, "dist")
  const fresh = join(dist, `.build-${process.pid}`)
  try {
    mkdirSync(fresh, { recursive: true })
    await bundle(root, fresh, state)
    excludeOldChunks(dist, fresh)
    moveInto(dist, fresh)
    removeOldChunks(dist)
  } catch (error) {
    if (error instanceof SetupFailed) throw error
    throw new SetupFailed(`cannot build ${relative(process.cwd(), dist) || dist}: ${error.message}`)
  } finally {
    rmSync(fresh, { recursive: true, force: true })
  }
}

const bundle = async (root, outdir, state) => {
  const { build: run } = await import("esbuild")
  const options = {
    absWorkingDir: root,
    outdir,
    outExtension: { ".js": ".mjs" },
    bundle: true,
    platform: "node",
    format: "esm",
    target: "node26",
    sourcemap: true,
    // A stack trace needs lines and names, not another copy of the sources.
    sourcesContent: false,
    // The Azure SDK loads apache-arrow only for a list format that the adapter never requests.
    external: [...EXTERNAL, "apache-arrow"],
    // CommonJS packages inside the bundle call `require` for Node's built-in modules.
    banner: {
      js: `${STAMP}${state}\nimport { createRequire as __meridianRequire } from "node:module"\nconst require = __meridianRequire(import.meta.url)`
    },
    metafile: true,
    // The package's build for Node prints each file, with its passwords, if LOG_STREAM or LOG_TOKENS is set.
    alias: { yaml: "./node_modules/yaml/browser/index.js" },
    logLevel: "silent"
  }
  try {
    const builds = [
      await run({
        ...options,
        entryPoints: { meridian: "bin/meridian.ts" },
        splitting: true,
        chunkNames: "chunk-[hash]"
      }),
      await run({ ...options, entryPoints: THREAD_PROGRAMS })
    ]
    const inputs = new Set(builds.flatMap(({ metafile }) => Object.keys(metafile.inputs)))
    const page = await buildPage(root)
    if (page !== undefined) writeFileSync(join(outdir, PAGE_FILE), page)
    writeFileSync(join(outdir, "THIRD-PARTY-LICENCES.txt"), readLicences(root, [...inputs].sort()))
  } catch (error) {
    const first = (error.errors ?? []).slice(0, 10).map(({ text, location }) => {
      return location === null ? text : `${location.file}:${location.line}: ${text}`
    })
    throw new SetupFailed(`the sources do not build:\n${first.join("\n") || error.message}`)
  }
}

/** Keeps the chunks of older builds out of packages (`npm pack`). */
const excludeOldChunks = (dist, fresh) => {
  const current = new Set(readdirSync(fresh))
  const old = readdirSync(dist).filter((name) => !current.has(name))
  writeFileSync(join(fresh, ".npmignore"), [".build-*", ...old, ""].join("\n"))
}

/**
 * Moves the built files into dist/. The entry points are moved last, and meridian.mjs is the very last, because its
 * first line marks the build as complete. Each source map is moved before its file.
 */
const moveInto = (dist, fresh) => {
  const rank = (name) => (name.startsWith("meridian.") ? 4 : /^(agent|sqlite|fs)-worker/.test(name) ? 2 : 0)
  const order = (name) => rank(name) + (name.endsWith(".map") ? 0 : 1)
  const names = readdirSync(fresh).sort((a, b) => order(a) - order(b))
  for (const name of names) renameSync(join(fresh, name), join(dist, name))
}

const removeOldChunks = (dist) => {
  const newest = statSync(join(dist, "meridian.mjs")).mtimeMs
  for (const name of readdirSync(dist)) {
    if (!/^chunk-|^\.build-/.test(name)) continue
    const path = join(dist, name)
    const stat = statSync(path, { throwIfNoEntry: false })
    if (stat !== undefined && newest - stat.mtimeMs > OLD_CHUNK_KEPT_MS) rmSync(path, { recursive: true, force: true })
  }
}
