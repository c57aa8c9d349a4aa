/** The settings of an agent that its coordinator uses [pure]. */
import { effectiveSettings } from "#core/config/client-limits.ts"
import { type Settings } from "#core/config/settings.ts"
import { type ConsumerGroupSettings } from "#core/groups/rules/consumer/consumer-types.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { memoized } from "#core/model/collections/memoized.ts"

export type CoordinatorSettings = Readonly<ReturnType<typeof derive>>

const MINUTE_MS = 60_000

type Configured = Pick<LogState, "configsOf">

/** The result is outdated when the cluster's dynamic configs change, so callers must not keep it. */
export const coordinatorSettingsOf = (settings: Settings, state: Configured): CoordinatorSettings =>
  derive(effectiveSettings(settings, state.configsOf(ALL_BROKERS)))

const derive = memoized((settings: Settings) => ({
  groups: {
    initialRebalanceDelayMs: settings.groupInitialRebalanceDelayMs,
    maxSize: settings.groupMaxSize,
    sessionTimeoutMinMs: settings.groupMinSessionTimeoutMs,
    sessionTimeoutMaxMs: settings.groupMaxSessionTimeoutMs
  },
  /** The defaults for KIP-848 groups without their own configs. */
  consumerGroups: {
    sessionTimeoutMs: settings.groupConsumerSessionTimeoutMs,
    heartbeatIntervalMs: settings.groupConsumerHeartbeatIntervalMs,
    maxSize: settings.groupConsumerMaxSize,
    assignmentIntervalMs: settings.groupConsumerAssignmentIntervalMs,
    assignors: settings.groupConsumerAssignors,
    migrationPolicy: settings.groupConsumerMigrationPolicy
  },
  offsetsRetentionMs: settings.offsetsRetentionMinutes * MINUTE_MS,
  /** How often to check for expired offsets. */
  offsetsRetentionCheckMs: settings.offsetsRetentionCheckIntervalMs,
  offsetMetadataLengthMax: settings.offsetMetadataMaxBytes
}))

/**
 * Resolves a group's settings. The group's configs override the cluster's configs, which override the agent's settings.
 * The configs come from the log, where only valid ones are stored, so they are not checked again.
 */
export const consumerGroupSettingsOf = (settings: Settings, state: Configured, name: string): ConsumerGroupSettings => {
  const [own, cluster] = [state.configsOf({ type: "group", name }), state.configsOf(ALL_BROKERS)]
  const { consumerGroups } = coordinatorSettingsOf(settings, state)
  if (own.size === 0 && cluster.size === 0) return consumerGroups
  const timeOf = (config: string, setting: number): number =>
    Number(own.get(config) ?? cluster.get(`group.${config}`) ?? setting)
  return {
    ...consumerGroups,
    assignmentIntervalMs: timeOf("consumer.assignment.interval.ms", consumerGroups.assignmentIntervalMs),
    heartbeatIntervalMs: timeOf("consumer.heartbeat.interval.ms", consumerGroups.heartbeatIntervalMs),
    sessionTimeoutMs: timeOf("consumer.session.timeout.ms", consumerGroups.sessionTimeoutMs)
  }
}
