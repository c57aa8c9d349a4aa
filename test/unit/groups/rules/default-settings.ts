/** Kafka's default group settings and an empty list of topics, for tests. */
import { type ConsumerGroupSettings, type GroupTopics } from "#core/groups/rules/consumer/consumer-types.ts"
import { type GroupSettings } from "#core/groups/rules/group-types.ts"

export const defaultConsumerGroupSettings: ConsumerGroupSettings = {
  sessionTimeoutMs: 45_000,
  heartbeatIntervalMs: 5_000,
  maxSize: 0x7fffffff,
  assignors: ["uniform", "range"],
  migrationPolicy: "bidirectional",
  assignmentIntervalMs: 1_000
}

export const defaultGroupSettings: GroupSettings = {
  initialRebalanceDelayMs: 3_000,
  maxSize: 0x7fffffff,
  sessionTimeoutMinMs: 6_000,
  sessionTimeoutMaxMs: 1_800_000,
  consumerGroup: () => defaultConsumerGroupSettings
}

export const noTopics: GroupTopics = {
  topicByName: () => undefined,
  topicById: () => undefined,
  topics: () => []
}
