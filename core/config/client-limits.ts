/**
 * The limits and defaults that applications depend on, as cluster-wide dynamic broker configs [pure]. Kafka reads them
 * only at startup. Here they can change at run time, so that a migration can adopt those of its source without a restart.
 */
import { memoized } from "#core/model/collections/memoized.ts"
import { atLeast, between, type DynamicConfig, invalid, shownValue } from "./config-definition.ts"
import { GROUP_BROKER_CONFIGS, groupDefaultsProblem } from "./group-config.ts"
import { configLimits } from "./limits.ts"
import { configTypeOf, parseSetting } from "./setting.ts"
import { SETTINGS, type Settings, settingByName } from "./settings.ts"

type Configs = ReadonlyMap<string, string>

/** The settings that a dynamic config of the same name overrides. */
const OVERRIDDEN = [
  SETTINGS.autoCreateTopics,
  SETTINGS.numPartitions,
  SETTINGS.groupInitialRebalanceDelayMs,
  SETTINGS.groupMinSessionTimeoutMs,
  SETTINGS.groupMaxSessionTimeoutMs,
  SETTINGS.groupMaxSize,
  SETTINGS.groupConsumerSessionTimeoutMs,
  SETTINGS.groupConsumerHeartbeatIntervalMs,
  SETTINGS.groupConsumerMaxSize,
  SETTINGS.groupConsumerAssignors,
  SETTINGS.groupConsumerMigrationPolicy,
  SETTINGS.offsetsRetentionMinutes,
  SETTINGS.offsetMetadataMaxBytes
].map(({ name }) => settingByName.get(name)!)

const parse = (setting: (typeof OVERRIDDEN)[number], value: string): ReturnType<typeof parseSetting> =>
  parseSetting(setting, shownValue(configTypeOf(setting), value))

const overridden = memoized((settings: Settings) =>
  memoized((cluster: Configs): Settings => {
    const values = OVERRIDDEN.flatMap((setting) => {
      const parsed = cluster.has(setting.name) ? parse(setting, cluster.get(setting.name)!) : undefined
      return parsed !== undefined && "value" in parsed ? [[setting.field, parsed.value] as const] : []
    })
    return { ...settings, ...Object.fromEntries(values) }
  })
)

/** Returns the agent's settings, overridden by the cluster-wide dynamic configs. */
export const effectiveSettings = (settings: Settings, cluster: Configs): Settings => overridden(settings)(cluster)

const SHARE_GROUP_SIZE = "group.share.max.size"
const SHARE_SESSIONS = "group.share.max.share.sessions"
const TOPIC_DELETION = "delete.topic.enable"

export const shareMembersMaxOf = (cluster: Configs): number =>
  Number(cluster.get(SHARE_GROUP_SIZE) ?? configLimits.shareMembersMax)

export const shareSessionsMaxOf = (cluster: Configs): number =>
  Number(cluster.get(SHARE_SESSIONS) ?? configLimits.shareSessionsMax)

export const allowsTopicDeletion = (cluster: Configs): boolean =>
  shownValue("boolean", cluster.get(TOPIC_DELETION) ?? "true") === "true"

const CONFIGS: ReadonlyArray<DynamicConfig> = [
  ...GROUP_BROKER_CONFIGS,
  ...OVERRIDDEN.map((setting): DynamicConfig => ({
    name: setting.name,
    type: configTypeOf(setting),
    defaultValue: String(setting.defaultValue),
    check: (value, name) => {
      const parsed = parse(setting, value)
      return "problem" in parsed ? invalid(name, value, parsed.problem) : undefined
    },
    doc: setting.doc
  })),
  {
    name: SHARE_GROUP_SIZE,
    type: "int",
    defaultValue: String(configLimits.shareMembersMax),
    check: between(1, configLimits.shareMembersMax),
    doc: "The maximum number of members in a share group."
  },
  {
    name: SHARE_SESSIONS,
    type: "int",
    defaultValue: String(configLimits.shareSessionsMax),
    check: atLeast(1),
    doc: "The maximum number of share sessions on an agent."
  },
  { name: TOPIC_DELETION, type: "boolean", defaultValue: "true", doc: "Whether clients can delete topics." }
]

export const CLIENT_LIMIT_CONFIGS: ReadonlyArray<DynamicConfig> = CONFIGS.map((each) => ({ ...each, scope: "cluster" }))

/** Validates the combination of valid values. */
export const clientLimitsProblem = (cluster: Configs, settings: Settings): string | undefined => {
  const effective = effectiveSettings(settings, cluster)
  if (effective.groupMinSessionTimeoutMs > effective.groupMaxSessionTimeoutMs)
    return "group.max.session.timeout.ms must be greater than or equal to group.min.session.timeout.ms"
  const { groupConsumerSessionTimeoutMs: session, groupConsumerHeartbeatIntervalMs: heartbeat } = SETTINGS
  const hasConsumerTimes = cluster.has(session.name) || cluster.has(heartbeat.name)
  return hasConsumerTimes && effective.groupConsumerSessionTimeoutMs <= effective.groupConsumerHeartbeatIntervalMs
    ? `${session.name} must be greater than ${heartbeat.name}`
    : groupDefaultsProblem(cluster)
}
