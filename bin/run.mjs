#!/usr/bin/env node
/**
 * The entry point of every npm script and of `npx meridian`. It prepares the clone, and then runs the requested
 * command.
 *
 * This is plain JavaScript for Node 20 or later that uses only Node's built-in modules, because it must work before
 * anything is installed. It installs missing dependencies (installation.mjs), finds Node (runtime.mjs), rebuilds the
 * bundle if the sources have changed (bundle.mjs), and runs the command as a child process (child.mjs).
 *
 * It must not depend on what the commands do. It prints nothing to standard output, which belongs to the commands.
 */
import { existsSync, realpathSync } from "node:fs"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { ensureBundle } from "./launcher/bundle.mjs"
import { runChild } from "./launcher/child.mjs"
import { recordCommit } from "./launcher/commit.mjs"
import { ensureInstalled, hasTools } from "./launcher/installation.mjs"
import { runProgram } from "./launcher/program.mjs"
import { findRuntime } from "./launcher/runtime.mjs"
import { SetupFailed, exitCodeOf } from "./launcher/setup-failed.mjs"

const root = fileURLToPath(new URL("..", import.meta.url))

/** Tests start many processes and threads. Without this cache, each of them compiles the same modules again. */
const COMPILE_CACHE = { NODE_COMPILE_CACHE: join(root, "node_modules/.cache/node-compile") }

const USAGE = `usage: node bin/run.mjs COMMAND [ARGUMENTS]

  meridian …     the meridian program (also: npx meridian …)
  bundle         builds dist/, which \`npm pack\` includes
  test …         unit, contract and integration tests (vitest; arguments are passed on)
  test:system …  tests against real peers
  test:release … the test before a release, of at most two hours
  test:compat …  real clients against any cluster
  test:replay …  requests to a real Kafka and to Meridian, with the responses compared
  check          types, lint, format, and the lint of SQL
  format         formats the sources
  bench …        benchmarks
  screenshot     writes docs/images/status-page.png
  simulate …     whole clusters under seeded faults, in simulated time
`

/**
 * Runs one command and returns the exit code: 2 for an error that the caller can fix, and otherwise the child's own.
 */
export const main = (args) => exitCodeOf(dispatch(args))

const dispatch = async ([command, ...rest]) => {
  if (Object.hasOwn(COMMANDS, command)) return await COMMANDS[command](rest)
  process.stderr.write(USAGE)
  return command === "--help" || command === "help" ? 0 : 2
}

const meridian = async (args) => {
  await ensureInstalled(root)
  await ensureBundle(root)
  return await runProgram(root, args)
}

const bundle = async () => {
  await ensureInstalled(root)
  await ensureBundle(root)
  recordCommit(root)
  return 0
}

/**
 * npm's `prepare` step. When the package is installed from a git URL, this step builds the bundle, after npm has
 * installed all tools. After `npm ci` in a clone, it builds nothing, because the tools may be missing. The next start
 * of the program then builds the bundle, and reports any errors.
 */
const prepare = async () => {
  if (isGlobalInstallFromGit(process.env)) throw new SetupFailed(GLOBAL_INSTALL_FROM_GIT, 2)
  if (!hasTools(root) || process.env.npm_command === "ci") return 0
  await ensureBundle(root)
  recordCommit(root)
  return 0
}

/**
 * For a git URL, npm runs a second `npm install` in a temporary clone, and marks it with _PACOTE_NO_PREPARE_. Before
 * npm 12, that process inherits --global, so it links the clone instead of installing the tools. npm then
 * deletes the clone, and reports success.
 */
const isGlobalInstallFromGit = (env) =>
  env._PACOTE_NO_PREPARE_ !== undefined && (env.npm_config_global === "true" || env.npm_config_location === "global")

const GLOBAL_INSTALL_FROM_GIT =
  "this version of npm cannot install a git URL globally. Use npm 12 with --allow-git=root, or run this in a clone: " +
  'npm install --global "./$(npm pack --silent)"'

/**
 * Runs a script of the clone from source. It builds the bundle too, because tests and benchmarks start
 * `meridian`.
 */
const script = async (file, args, defaults = {}) => {
  await ensureInstalled(root)
  const node = findRuntime()
  if (!existsSync(join(root, file))) throw new SetupFailed(`${file} is not in this checkout`, 2)
  await ensureBundle(root)
  return await runChild({
    node,
    args: [join(root, file), ...args],
    cwd: root,
    // Tests must never reach the cluster of the developer's profile.
    env: { ...defaults, ...process.env, MERIDIAN_PROFILE: undefined, MERIDIAN_BOOTSTRAP_SERVER: undefined },
    leash: "preload"
  })
}

/** Slow tests run only if the caller names files or folders. */
const test = (args) => {
  const projects = args.every((arg) => arg.startsWith("-")) ? ["--project=!slow*"] : []
  return script(
    "node_modules/vitest/vitest.mjs",
    ["run", "--config", "test/vitest.config.ts", ...projects, ...args],
    COMPILE_CACHE
  )
}

const check = async () => {
  const code = await tools([
    ["tsc", ["-p", "."]],
    ["tsc", ["-p", "reports/status/page"]],
    ["oxlint", ["--type-aware"]],
    ["oxfmt", ["--check", "."]],
    ["sql", [], "test/lint/sql-subset.ts"]
  ])
  if (code === 0) process.stderr.write("all checks passed\n")
  return code
}

/** Runs every tool even if one fails, so that all problems are shown at once. */
const tools = async (commands) => {
  await ensureInstalled(root)
  const node = findRuntime()
  const failed = []
  for (const [name, args, script] of commands) {
    const bin = script === undefined ? realpathSync(join(root, "node_modules/.bin", name)) : join(root, script)
    const code = await runChild({ node, args: [bin, ...args], cwd: root, env: process.env, leash: "preload" })
    if (code !== 0) failed.push(name)
  }
  if (failed.length > 0) process.stderr.write(`failed: ${failed.join(", ")}\n`)
  return failed.length === 0 ? 0 : 1
}

const COMMANDS = {
  meridian,
  bundle,
  prepare,
  test,
  "test:system": (args) => script("test/system/run.ts", args, COMPILE_CACHE),
  "test:release": (args) => script("test/release/run.ts", args, COMPILE_CACHE),
  "test:compat": (args) => script("test/compat/run.ts", args),
  "test:replay": (args) => script("test/compat/differential/run.ts", args),
  check,
  format: () => tools([["oxfmt", ["."]]]),
  bench: (args) => script("test/bench/run.ts", args),
  screenshot: (args) => script("test/screenshot/run.ts", args),
  simulate: (args) => script("test/simulation/run.ts", args, COMPILE_CACHE)
}

if (process.argv[1] !== undefined && realpathSync(process.argv[1]) === fileURLToPath(import.meta.url)) {
  process.exitCode = await main(process.argv.slice(2))
}
