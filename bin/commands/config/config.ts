/**
 * `meridian config`: prints the settings that an agent would have with this topology, environment and flags. It also
 * has the settings reference that `--help` prints.
 */
import { Effect } from "effect"
import { type Problem } from "#core/config/problem.ts"
import { boundsOf, boundsText, defaultText, followsMemory } from "#core/config/setting-reference.ts"
import { layeredSettings, variableOf } from "#core/config/setting-sources.ts"
import { type Setting } from "#core/config/setting.ts"
import { defaultSettingsOf, nearestSetting, SETTING_SECTIONS, settingByName, SETTINGS } from "#core/config/settings.ts"
import { classWritten } from "#regions/topology/topology.ts"
import { readAgentOverrides, readTopologyOfBuckets, wrongSettings } from "../../process/topology-file.ts"
import { hasTopology, sourceName } from "../../process/topology-source.ts"
import { wrapped } from "../shared/help.ts"
import { print, printable, report, textTable } from "../shared/output.ts"
import type { ConfigFlags } from "./flags.ts"

export const run = Effect.fnUntraced(function* (flags: ConfigFlags) {
  const unknown = flags.names.filter((name) => !settingByName.has(name))
  if (unknown.length > 0) {
    return yield* wrongSettings(unknown.map((path) => ({ path, message: `no such setting${nearestSetting(path)}` })))
  }
  const topology = hasTopology(flags.config) ? sourceName(flags.config) : null
  const readSettings = topology === null ? withoutTopology(flags) : withTopology(flags)
  const { settings, settingSources, bucketClass } = yield* readSettings
  const defaults = defaultSettingsOf(bucketClass)
  const rows = (flags.names.length > 0 ? flags.names : [...settingByName.keys()]).map((name) => {
    const setting = settingByName.get(name)!
    const [value, byDefault] = [settings[setting.field], defaults[setting.field]]
    return {
      name,
      value,
      source: settingSources.get(name) ?? (value === byDefault ? ("default" as const) : ("derived" as const)),
      default: byDefault,
      ...boundsOf(setting),
      isShared: setting.isShared === true,
      variable: variableOf(name),
      meaning: setting.doc
    }
  })
  const places = { default: "default", detected: "detected", topology: topology ?? "", flag: "--setting" }
  const cells = rows.map(({ name, value, source, variable }) => [
    name,
    value === "" ? '""' : printable(String(value)),
    { ...places, environment: variable, derived: `derived from ${originOf(name)}` }[source]
  ])
  const lines = [...textTable(["setting", "value", "from"], cells), ...(topology === null ? ["", NO_TOPOLOGY] : [])]
  return yield* report({ topology, settings: rows }, () => `${lines.join("\n")}\n`)
})

/** Returns the setting from which a default is derived. Only the budgets and put.budget.per.second have one. */
const originOf = (name: string): string => (followsMemory(name) ? SETTINGS.memoryBytes : SETTINGS.flushIntervalMs).name

const NO_TOPOLOGY =
  "no topology is given (--config FILE): the defaults shown are for S3, Google Cloud Storage and Azure buckets"

const withTopology = ({ config, settings }: ConfigFlags) =>
  Effect.map(readTopologyOfBuckets(config, readAgentOverrides(settings)), (topology) => ({
    ...topology,
    bucketClass: classWritten(topology)
  }))

const withoutTopology = Effect.fnUntraced(function* ({ settings }: ConfigFlags) {
  const problems: Array<Problem> = []
  const bucketClass = "regional" as const
  const overrides = yield* readAgentOverrides(settings)
  const layered = layeredSettings({ written: {}, overrides }, bucketClass, problems)
  return problems.length > 0 ? yield* wrongSettings(problems) : { ...layered, bucketClass }
})

export const printReference = (width: number): Effect.Effect<void> => {
  const sections = Object.entries(SETTING_SECTIONS).flatMap(([title, settings]) => [
    "",
    title.toUpperCase(),
    ...Object.values(settings).flatMap((setting) => entryLines(setting, width))
  ])
  return print(["", "SETTINGS", ...PLACES.flatMap((text) => wrapped(text, "  ", width)), ...sections, ""].join("\n"))
}

const PLACES = [
  "A setting can be given in three places. A flag overrides the environment, which overrides the topology:",
  "- in the topology: settings: { flush.interval.ms: 100 }",
  `- in the environment: ${variableOf("flush.interval.ms")}=100`,
  "- as a flag: --setting flush.interval.ms=100",
  "Settings that are marked shared should have the same value on all agents."
]

const entryLines = (setting: Setting, width: number): ReadonlyArray<string> => {
  const bounds = boundsText(setting)
  const facts = [
    bounds === "" ? setting.type : `${setting.type}: ${bounds}`,
    `default ${defaultText(setting) || "empty"}`,
    ...(setting.isShared ? ["shared"] : [])
  ]
  return [...wrapped(`${setting.name}  (${facts.join("; ")})`, "  ", width), ...wrapped(setting.doc, "      ", width)]
}
