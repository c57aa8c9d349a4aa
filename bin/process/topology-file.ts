/** Reads and parses the topology for all commands, with the settings of this process that override it. */
import { stat } from "node:fs/promises"
import { dirname, resolve } from "node:path"
import { Effect, Result } from "effect"
import { type Problem, problemText } from "#core/config/problem.ts"
import { type TopologyFile } from "#regions/topology/change.ts"
import { topologyForm } from "#regions/topology/form.ts"
import { readReferences, type ReferenceValues } from "#regions/topology/references.ts"
import { missingReferences, parseDocument } from "#regions/topology/schema.ts"
import { parseTopology, type Topology } from "#regions/topology/topology.ts"
import { programLimits } from "../limits.ts"
import { type CommandFailed, invalid } from "./command-failed.ts"
import { readSource, sourceName, type TopologySource } from "./topology-source.ts"
import { availableParallelism, totalmem } from "node:os"
import { MEMORY_SETTINGS, memoryOfProcess } from "#core/config/memory-budgets.ts"
import { overridesOf, type SettingOverride } from "#core/config/setting-sources.ts"
import { THREAD_SETTINGS, threadsOfCores } from "#core/config/thread-settings.ts"

/** Reads an agent's topology, and fails like `readTopology`. Each item of `settingFlags` has the form `NAME=VALUE`. */
export const readTopologyFile = Effect.fnUntraced(function* (
  source: TopologySource,
  settingFlags: ReadonlyArray<string> = []
): Effect.fn.Return<TopologyFile, CommandFailed> {
  // The modification time is read before the text. If the file is written in between, the text appears older than it
  // is, and never newer.
  const changedAtMs = source === undefined ? undefined : yield* modifiedAtMs(source)
  const read = yield* readText(source)
  const topology = yield* parse(read, readAgentOverrides(settingFlags))
  return { topology, form: topologyForm(parseDocument(read.text).document!), changedAtMs }
})

const modifiedAtMs = (file: string): Effect.Effect<number> =>
  Effect.promise(async () => (await stat(file).catch(() => undefined))?.mtimeMs ?? 0)

/** Fails with all problems of the file at once, each with its field, its value and the fix. */
export const readTopology = (source: TopologySource): Effect.Effect<Topology, CommandFailed> =>
  Effect.flatMap(readText(source), (read) => parse(read))

/** Like `readTopology`, for a text that has not been written to its file yet. */
export const parseTopologyText = (file: string, text: string): Effect.Effect<Topology, CommandFailed> =>
  Effect.flatMap(withReferences(file, text), (read) => parse(read))

/**
 * Reads the topology for a command that does not open the database, so the database's secrets may be missing. Other
 * problems with the database URL are still reported.
 */
export const readTopologyOfBuckets = Effect.fnUntraced(function* (
  source: TopologySource,
  overrides = readOverrides([])
): Effect.fn.Return<Topology, CommandFailed> {
  const { file, text, references } = yield* readText(source)
  const isNeeded = missingReferences(text, references).some(({ path }) => /^buckets\[\d+\]\.url$/.test(path))
  if (isNeeded) return yield* parse({ file, text, references }, overrides)
  const known = new Map([...references].map(([name, value]) => [name, "problem" in value ? NO_DATABASE : value]))
  return yield* parse({ file, text, references: known }, overrides)
})

/** A placeholder that is valid both as a whole URL and as a user name or password within one. */
const NO_DATABASE = { text: "postgres://unknown@unknown/unknown" }

const parse = Effect.fnUntraced(function* (
  { file, text, references }: { readonly file: string; readonly text: string; readonly references: ReferenceValues },
  overrides = readOverrides([])
): Effect.fn.Return<Topology, CommandFailed> {
  const parsed = parseTopology(text, resolve(file), references, yield* overrides)
  return Result.isSuccess(parsed) ? parsed.success : yield* invalid(problemsText(file, parsed.failure.problems))
})

/** If the topology comes from `MERIDIAN_TOPOLOGY`, its relative paths are resolved against the working directory. */
const readText = (source: TopologySource) =>
  Effect.flatMap(readSource(source), (text) => withReferences(sourceName(source), text))

const withReferences = Effect.fnUntraced(function* (file: string, text: string) {
  const place = { directory: dirname(resolve(file)), environment: process.env }
  const references = yield* Effect.timeoutOrElse(
    Effect.promise(() => readReferences(text, place)),
    {
      duration: programLimits.secretReadMs,
      orElse: () => invalid(`${file}: a file that it refers to cannot be read within ${programLimits.secretReadMs} ms`)
    }
  )
  return { file, text, references }
})

const problemsText = (file: string, problems: ReadonlyArray<Problem>): string => {
  const lines = problems.map(problemText)
  return lines.length === 1 ? `${file}: ${lines[0]}` : `${file} has ${lines.length} problems:\n  ${lines.join("\n  ")}`
}

/** Like `readTopology`, but also reports missing secrets that only some commands need. */
export const readTopologyStrictly = Effect.fnUntraced(function* (
  source: TopologySource
): Effect.fn.Return<Topology, CommandFailed> {
  const { file, text, references } = yield* readText(source)
  const parsed = parseTopology(text, resolve(file), references, yield* readOverrides([]))
  const problems = Result.isFailure(parsed) ? parsed.failure.problems : []
  const reported = new Set(problems.map(({ path }) => path))
  const missing = missingReferences(text, references).filter(({ path }) => !reported.has(path))
  if (Result.isSuccess(parsed) && missing.length === 0) return parsed.success
  return yield* invalid(problemsText(file, [...problems, ...missing]))
})

/**
 * Reads the settings of this process: its environment and flags, which override the topology, and its resources. Each
 * item of `flags` has the form `NAME=VALUE`. The error lists all problems at once.
 */
export const readOverrides = Effect.fnUntraced(function* (
  flags: ReadonlyArray<string>
): Effect.fn.Return<ReadonlyArray<SettingOverride>, CommandFailed> {
  const { overrides, problems } = overridesOf(process.env, flags)
  return problems.length === 0 ? overrides : yield* wrongSettings(problems)
})

/**
 * Like `readOverrides`, but includes the memory and the cores of this process. Commands that only read a topology must
 * not use it, because their results would depend on the machine on which they run.
 */
export const readAgentOverrides: typeof readOverrides = (flags) =>
  Effect.map(readOverrides(flags), (overrides) => [detectMemory(), detectThreads(), ...overrides])

/**
 * Node reads the limits of the process's own cgroup, and returns the lower one: `memory.max` or `memory.high` in
 * cgroup v2, and the hard or the soft limit in cgroup v1. It does not read the limits of parent cgroups.
 */
const detectMemory = (): SettingOverride => ({
  name: MEMORY_SETTINGS.memoryBytes.name,
  value: memoryOfProcess(process.constrainedMemory(), totalmem()),
  source: "detected"
})

/** Node takes the CPU affinity and the CPU quota of the cgroup into account. */
const detectThreads = (): SettingOverride => ({
  name: THREAD_SETTINGS.workerThreads.name,
  value: threadsOfCores(availableParallelism()),
  source: "detected"
})

export const wrongSettings = (problems: ReadonlyArray<Problem>): CommandFailed => {
  const lines = problems.map(problemText)
  return invalid(lines.length === 1 ? lines[0]! : `${lines.length} settings are invalid:\n  ${lines.join("\n  ")}`)
}
