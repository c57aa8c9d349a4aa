/**
 * Returns the format level of the oldest agent that may share the log [pure]. Use this level for data that older agents
 * could read but would misinterpret. For data that older agents cannot read at all, use `LogState.formatLevel`.
 *
 * The log's format level rises only some time after an upgrade (format-raiser.ts). However, level 1 agents create topic
 * ids without a replica count (model/topic-id.ts). If every topic id has a replica count, the function therefore
 * returns at least 2 without waiting.
 */
import { declaredReplicasOf } from "#core/model/topic-id.ts"
import { type LogState } from "./log-state.ts"
import { FEATURE_LEVELS } from "../format/format-level.ts"

export const levelOfOldestAgent = (state: Pick<LogState, "formatLevel" | "topics">): number => {
  const isOfNewerAgents = state.topics().every(({ topicId }) => declaredReplicasOf(topicId) !== undefined)
  return isOfNewerAgents ? Math.max(FEATURE_LEVELS.kafkaConfigs, state.formatLevel) : state.formatLevel
}
