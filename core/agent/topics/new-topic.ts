/** Chooses the configs of a topic that a client creates, and submits the creation. */
import { Effect } from "effect"
import { withDefaultPlacement } from "#core/config/placement-config.ts"
import { type CommitLog, type CommitLogError } from "#core/log/commit-log.ts"
import { reservationResource, restrictionsOfName } from "#core/log/features/ownership/reserved-names.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { type Precondition, submitWhile } from "#core/log/submit-while.ts"
import { missingRestrictions } from "#core/model/restrictions.ts"
import { type CreateTopic, type CreateTopicResult } from "#core/log/features/topics/format.ts"

type Configs = ReadonlyMap<string, string>

export interface NewTopicConfigs {
  /** The restrictions that the name has kept from a deleted topic. */
  readonly kept: Configs
  /** The request overrides the kept restrictions, and they override the cluster's default placement. */
  readonly configs: Configs
}

export const newTopicConfigsOf = (state: LogState, name: string, requested: Configs): NewTopicConfigs => {
  const kept = restrictionsOfName(state, name)
  return { kept, configs: withDefaultPlacement(new Map([...kept, ...requested]), state.configsOf(ALL_BROKERS)) }
}

/**
 * The sequencer cannot distinguish the default placement from a requested one. The creation therefore takes effect only
 * while the name has no other restrictions than `kept`. Otherwise it has had a topic meanwhile, and the result is `exists`.
 */
export const submitCreation = (
  log: CommitLog["Service"],
  command: CreateTopic,
  { kept }: NewTopicConfigs
): Effect.Effect<CreateTopicResult["result"], CommitLogError> => {
  const { name, topicId } = command
  const isAsSeen: Precondition = (state) =>
    missingRestrictions(restrictionsOfName(state, name), kept).size === 0 ? [reservationResource(name)] : undefined
  return Effect.map(
    submitWhile(log, isAsSeen, command),
    (outcome) => outcome?.result ?? (log.state.storedTopicById(topicId) === undefined ? "exists" : "created")
  )
}
