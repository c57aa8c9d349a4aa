/** Reads the settings of this process: its environment and flags, which override the topology, and its resources. */
import { availableParallelism, totalmem } from "node:os"
import { Effect } from "effect"
import { MEMORY_SETTINGS, memoryOfProcess } from "#core/config/memory-budgets.ts"
import { type Problem, problemText } from "#core/config/problem.ts"
import { overridesOf, type SettingOverride } from "#core/config/setting-sources.ts"
import { THREAD_SETTINGS, threadsOfCores } from "#core/config/thread-settings.ts"
import { type CommandFailed, invalid } from "./command-failed.ts"

/** Each item of `flags` has the form `NAME=VALUE`. The error lists all problems at once. */
export const readOverrides = (
  flags: ReadonlyArray<string>
): Effect.Effect<ReadonlyArray<SettingOverride>, CommandFailed> =>
  Effect.suspend(() => {
    const { overrides, problems } = overridesOf(process.env, flags)
    return problems.length === 0 ? Effect.succeed(overrides) : wrongSettings(problems)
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
