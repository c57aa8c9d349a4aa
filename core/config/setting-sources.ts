/**
 * Combines the three sources of settings [pure]. A flag overrides the environment, and the environment overrides the
 * topology file. All three override the memory and cores that the process has detected.
 *
 * Every value is validated, even an overridden one, because it applies as soon as the override is removed. A problem
 * names the setting as it is spelled in its source.
 */
import { type BucketClass } from "./bucket-class.ts"
import { kafkaConfigHint } from "./kafka-config-hint.ts"
import { type Problem } from "./problem.ts"
import { parseSetting } from "./setting.ts"
import { defaultSettings, nearestSetting, parseSettings, settingByName, type Settings } from "./settings.ts"
import { THREAD_SETTINGS, threadsOfMemory } from "./thread-settings.ts"

export type SettingSource = "detected" | "topology" | "environment" | "flag"

/** A validated value that belongs to one process, and not to the topology. */
export interface SettingOverride {
  readonly name: string
  readonly value: unknown
  readonly source: Exclude<SettingSource, "topology">
}

const VARIABLE_PREFIX = "MERIDIAN_SETTING_"

export const variableOf = (name: string): string => VARIABLE_PREFIX + name.toUpperCase().replaceAll(".", "_")

/** Parses the environment and the NAME=VALUE `flags`. In the result, a later override wins over an earlier one. */
export const overridesOf = (
  environment: Readonly<Record<string, string | undefined>>,
  flags: ReadonlyArray<string>
): { readonly overrides: ReadonlyArray<SettingOverride>; readonly problems: ReadonlyArray<Problem> } => {
  const variables = Object.keys(environment).filter((variable) => variable.startsWith(VARIABLE_PREFIX))
  const all = [
    ...variables.toSorted().map((variable) => overrideOfVariable(variable, environment[variable] ?? "")),
    ...flags.map(overrideOfFlag)
  ]
  return { overrides: all.filter((each) => "source" in each), problems: all.filter((each) => "message" in each) }
}

export const overrideOfFlag = (written: string): SettingOverride | Problem => {
  const [, name, value = ""] = /^([^=]+)=(.*)$/s.exec(written) ?? []
  if (name === undefined) return { path: `--setting ${written}`, message: "write NAME=VALUE, such as num.partitions=3" }
  const parsed = parseNamed(name, value)
  return "problem" in parsed
    ? { path: pathOf(name, "flag"), message: parsed.problem }
    : { name, value: parsed.value, source: "flag" }
}

const overrideOfVariable = (variable: string, value: string): SettingOverride | Problem => {
  const name = variable.slice(VARIABLE_PREFIX.length).toLowerCase().replaceAll("_", ".")
  // Only the canonical spelling is accepted, because two spellings of one name would have no defined precedence.
  const parsed =
    variableOf(name) === variable
      ? parseNamed(name, value, variableOf)
      : { problem: `no such setting${nearestSetting(name, variableOf)}` }
  return "problem" in parsed
    ? { path: variable, message: parsed.problem }
    : { name, value: parsed.value, source: "environment" }
}

/**
 * Applies the overrides to the topology's settings (`written`, by name). If there are problems, it adds them to
 * `problems` and returns the defaults.
 */
export const layeredSettings = (
  given: { readonly written: Readonly<Record<string, unknown>>; readonly overrides: ReadonlyArray<SettingOverride> },
  bucketClass: BucketClass,
  problems: Array<Problem>
): { readonly settings: Settings; readonly settingSources: ReadonlyMap<string, SettingSource> } => {
  const written = Object.entries(given.written).map(([name, value]) => ({ name, value, source: "topology" as const }))
  const { detected = [], chosen = [] } = Object.groupBy(given.overrides, ({ source }) =>
    source === "detected" ? "detected" : "chosen"
  )
  const all = [...detected, ...written, ...chosen]
  const settingSources = new Map(all.map(({ name, source }) => [name, source]))
  const wrong = written.flatMap(({ name, value }) => {
    const parsed = parseNamed(name, value)
    return "problem" in parsed ? [{ path: pathOf(name, "topology"), message: parsed.problem }] : []
  })
  problems.push(...wrong)
  if (wrong.length > 0) return { settings: defaultSettings, settingSources }
  const parse = (layers: typeof all) =>
    parseSettings(Object.fromEntries(layers.map(({ name, value }) => [name, value])), bucketClass)
  // The settings must be valid without the detected memory, so that all agents and commands accept the same topologies.
  const undetected = parse([...written, ...chosen])
  const result = undetected.ok ? parse(all) : undetected
  if (result.ok) return { settings: fitThreads(result.settings, settingSources), settingSources }
  for (const { path: name, message } of result.problems) {
    problems.push({ path: pathOf(name, settingSources.get(name) ?? "topology"), message })
  }
  return { settings: defaultSettings, settingSources }
}

/** Limits a detected number of threads by the memory, which any of the sources may have set. */
const fitThreads = (settings: Settings, sources: ReadonlyMap<string, SettingSource>): Settings =>
  sources.get(THREAD_SETTINGS.workerThreads.name) === "detected"
    ? { ...settings, workerThreads: Math.min(settings.workerThreads, threadsOfMemory(settings.memoryBytes)) }
    : settings

const parseNamed = (name: string, value: unknown, shown?: (name: string) => string) => {
  const setting = settingByName.get(name)
  return setting === undefined
    ? { problem: kafkaConfigHint(name, value) ?? `no such setting${nearestSetting(name, shown)}` }
    : parseSetting(setting, value)
}

const pathOf = (name: string, source: SettingSource): string => {
  if (source === "topology") return `settings[${JSON.stringify(name)}]`
  return source === "flag" ? `--setting ${name}` : variableOf(name)
}
