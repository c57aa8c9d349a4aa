/** The settings of an agent that its coordinator uses [pure]. */
import { consumerGroupTimes } from "#core/config/group-config.ts"
import { type Settings } from "#core/config/settings.ts"
import { type ConsumerGroupSettings } from "#core/groups/rules/consumer/consumer-types.ts"
import { type GroupSettings } from "#core/groups/rules/group-types.ts"

export interface CoordinatorSettings {
  readonly groups: Omit<GroupSettings, "consumerGroup">
  /** The defaults for KIP-848 groups without their own configs. */
  readonly consumerGroups: ConsumerGroupSettings
  readonly offsetsRetentionMs: number
  /** How often to check for expired offsets. */
  readonly offsetsRetentionCheckMs: number
  readonly offsetMetadataLengthMax: number
}

const MINUTE_MS = 60_000

export const coordinatorSettingsOf = (settings: Settings): CoordinatorSettings => ({
  groups: {
    initialRebalanceDelayMs: settings.groupInitialRebalanceDelayMs,
    maxSize: settings.groupMaxSize,
    sessionTimeoutMinMs: settings.groupMinSessionTimeoutMs,
    sessionTimeoutMaxMs: settings.groupMaxSessionTimeoutMs
  },
  consumerGroups: {
    sessionTimeoutMs: settings.groupConsumerSessionTimeoutMs,
    heartbeatIntervalMs: settings.groupConsumerHeartbeatIntervalMs,
    maxSize: settings.groupConsumerMaxSize,
    assignmentIntervalMs: settings.groupConsumerAssignmentIntervalMs,
    assignors: settings.groupConsumerAssignors,
    migrationPolicy: settings.groupConsumerMigrationPolicy
  },
  offsetsRetentionMs: settings.offsetsRetentionMinutes * MINUTE_MS,
  offsetsRetentionCheckMs: settings.offsetsRetentionCheckIntervalMs,
  offsetMetadataLengthMax: settings.offsetMetadataMaxBytes
})

/**
 * Resolves a group's settings. The group's configs override the cluster's configs, which override the agent's settings.
 * The configs come from the log, where only valid ones are stored, so they are not checked again.
 */
export const consumerGroupSettingsOf = (
  settings: ConsumerGroupSettings,
  own: ReadonlyMap<string, string>,
  cluster: ReadonlyMap<string, string>
): ConsumerGroupSettings =>
  own.size === 0 && cluster.size === 0 ? settings : { ...settings, ...consumerGroupTimes(own, cluster) }
