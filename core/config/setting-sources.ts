/**
 * Combines the three sources of settings [pure]. A flag overrides the environment, and the environment overrides the
 * topology file. All three override the memory and cores that the process has detected.
 *
 * Every value is validated, even an overridden one, because it applies as soon as the override is removed. A problem
 * names the setting as it is spelled in its source.
 */
import { shellWord } from "#core/model/text/shell-words.ts"
import { type BucketClass } from "./bucket-class.ts"
import { type Problem } from "./problem.ts"
import { parseSetting } from "./setting.ts"
import { defaultSettings, nearestSetting, parseSettings, settingByName, type Settings } from "./settings.ts"
import { THREAD_SETTINGS, threadsOfMemory } from "./thread-settings.ts"
import { dynamicConfigByName } from "./broker-config.ts"
import { groupConfigByName } from "./group-config.ts"
import { topicConfigByName, TOPIC_CONFIGS } from "./topic-config.ts"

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
  const all = [...detected, ...written, ...chosen].filter(isInUse)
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
  const undetected = parse([...written, ...chosen].filter(isInUse))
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

/** Version 0.4.0 has this setting. It is accepted and ignored if it is true. */
export const RETIRED_SETTING = "archive.enable"

const isInUse = ({ name }: { readonly name: string }): boolean => name !== RETIRED_SETTING

const parseNamed = (name: string, value: unknown, shown?: (name: string) => string) => {
  if (name === RETIRED_SETTING)
    return value === true || value === "true"
      ? { value: true }
      : { problem: "the archive is always on: remove this setting" }
  const setting = settingByName.get(name)
  return setting === undefined
    ? { problem: kafkaConfigHint(name, value) ?? `no such setting${nearestSetting(name, shown)}` }
    : parseSetting(setting, value)
}

const pathOf = (name: string, source: SettingSource): string => {
  if (source === "topology") return `settings[${JSON.stringify(name)}]`
  return source === "flag" ? `--setting ${name}` : variableOf(name)
}

/**
 * Builds a hint for a user who has written one of Kafka's config names as an agent setting.
 *
 * Most of these names are dynamic configs, and the hint is the command that sets the config. For the remaining names,
 * the hint explains that the config is not needed, or where to configure it instead.
 *
 * Returns the hint, or undefined if the name is not a known Kafka config.
 */
export const kafkaConfigHint = (name: string, value: unknown): string | undefined => {
  const elsewhere = ELSEWHERE.get(name)
  if (elsewhere !== undefined) return elsewhere
  const inMs = olderName(name, value)
  if (inMs !== undefined) return ofAllTopics(inMs.name, inMs.value)
  const ofBrokers = dynamicConfigByName.get(name)
  const ofTopic = topicConfigByName.get(name)
  if ((ofBrokers ?? ofTopic)?.isWithoutEffect === true) return "has no effect in Meridian: remove it"
  if (ofBrokers !== undefined) return ofAllTopics(name, value)
  if (ofTopic !== undefined) {
    const one = `for one topic \`${alterCommand("topic alter TOPIC --topic-config", name, value)}\``
    return ofTopic.brokerName === undefined
      ? `is a topic config: ${one}`
      : `is a topic config: ${one}, for all topics \`${alterCommand(ON_ALL_BROKERS, ofTopic.brokerName, value)}\``
  }
  return groupConfigByName.has(name)
    ? `is a group config: \`${alterCommand("dynamic-config set --group GROUP", name, value)}\``
    : undefined
}

const ofAllTopics = (name: string, value: unknown): string =>
  `is a dynamic config, which you set for all agents at run time: \`${alterCommand(ON_ALL_BROKERS, name, value)}\``

export const ON_ALL_BROKERS = "dynamic-config set"

/** `words` are the subcommand of `meridian`, and the flags that select the resource. */
export const alterCommand = (words: string, name: string, value: unknown): string => {
  const text = Array.isArray(value) ? value.join(",") : String(value)
  return `meridian ${words} ${shellWord(`${name}=${/^[\w.,+-]{1,80}$/.test(text) ? text : "VALUE"}`)}`
}

const UNITS = { minutes: 60_000, hours: 3_600_000 } as const

/** Converts one of Kafka's older names, such as `log.retention.hours`, to the equivalent config in milliseconds. */
export const olderName = (
  name: string,
  value: unknown
): { readonly name: string; readonly value: unknown } | undefined => {
  const unit = name.endsWith(".hours") ? "hours" : name.endsWith(".minutes") ? "minutes" : undefined
  if (unit === undefined) return undefined
  const config = TOPIC_CONFIGS.find(({ brokerName }) => brokerName === `${name.slice(0, -unit.length)}ms`)
  if (config === undefined) return undefined
  const time = Number(value)
  if (time < 0) return { name: config.brokerName!, value: -1 }
  return { name: config.brokerName!, value: Number.isFinite(time) ? time * UNITS[unit] : "VALUE" }
}

const BY_FLAG = "is set with each agent's flags: --host, --port and --advertised-host"
const BY_KEY_PASSWORD = "is not needed: security.tls.keyPassword refers to the password of a PEM key"
const BY_PEERS = "is not needed: agents use a separate peer port, which security.peers secures"
const BY_NAME = "is not needed: an agent gets its id automatically, from its --name"
const BY_BUCKETS = "is not needed: records are stored in buckets, and bucketSets sets the number of copies"

const ELSEWHERE: ReadonlyMap<string, string> = new Map([
  ["listeners", BY_FLAG],
  ["advertised.listeners", BY_FLAG],
  ["listener.security.protocol.map", "is not needed: each of the topology's `listeners` has its `protocol`"],
  ["ssl.keystore.location", "is not needed: security.tls.certificate and security.tls.key name PEM files"],
  ["ssl.truststore.location", "is not needed: security.tls.ca names a PEM file"],
  ["ssl.keystore.password", BY_KEY_PASSWORD],
  ["ssl.key.password", BY_KEY_PASSWORD],
  ["authorizer.class.name", "is not needed: the setting acl.mode switches ACLs on"],
  ["security.inter.broker.protocol", BY_PEERS],
  ["inter.broker.listener.name", BY_PEERS],
  ["broker.id", BY_NAME],
  ["node.id", BY_NAME],
  ["broker.rack", "is set with each agent's flags: --region and --zone"],
  ["log.dir", BY_BUCKETS],
  ["log.dirs", BY_BUCKETS],
  ["offsets.topic.replication.factor", BY_BUCKETS],
  ["transaction.state.log.replication.factor", BY_BUCKETS],
  ["transaction.state.log.min.isr", BY_BUCKETS],
  ["zookeeper.connect", "is not needed: metadata.url names the database"],
  ["controller.quorum.voters", "is not needed: metadata.url names the database"],
  ["controller.quorum.bootstrap.servers", "is not needed: metadata.url names the database"],
  ["process.roles", "is not needed: all agents have the same role"]
])
