/** The allocation of producer ids, and the expiry of idle producers in the log state [pure]. */
import { principalLimitsOf } from "#core/config/principal-limits.ts"
import { producerExpirationMsOf } from "#core/config/broker-config.ts"
import { logLimits } from "#core/log/limits.ts"
import { type ProducerOwner } from "#core/security/rules/producer-owner.ts"
import { NO_CONFIGS } from "#core/log/state/topic-log.ts"
import { hasFeature } from "#core/log/format/format-level.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { type BaseState } from "#core/log/state/base-state.ts"
import { number, record, type ValueOf } from "#core/log/format/field.ts"
import { type Tagged } from "#core/log/format/kinds.ts"

/** Reserves limits.producerIdBlock producer ids for the sender. */
export interface AllocateProducerIds {
  readonly kind: "allocate-producer-ids"
}

export const blockField = record({ first: number("first producer id"), count: number("producer id count") })
export type ProducerIdBlock = ValueOf<typeof blockField>
export type ProducerIdsAllocated = Tagged<"producer-ids-allocated", typeof blockField>

/**
 * Returns the idle time after which producers expire. At format level 1 it is always the default, because some agents
 * may ignore the setting and all agents must expire the same producers.
 */
export const expirationMsOf = (state: BaseState): number =>
  producerExpirationMsOf(hasFeature(state, "producerClock") ? state.configsOf(ALL_BROKERS) : NO_CONFIGS)

export const expireProducers = (
  state: BaseState,
  expirationMs = expirationMsOf(state),
  owners?: ReadonlySet<ProducerOwner>
): void => {
  for (const topic of state.liveTopics()) {
    for (const partition of topic.partitions) {
      partition.expireProducers(state.producerTimeMs, expirationMs, state.producersByOwner, owners)
    }
  }
}

/**
 * Advances the producer clock. If a principal uses more than half of its producer limit, its producers expire early to
 * make room for new ones.
 */
export const passProducerTime = (state: BaseState, elapsedMs: number): void => {
  const isSweepDue = (state.producerTimeMs % logLimits.producerSweepMs) + elapsedMs >= logLimits.producerSweepMs
  state.producerTimeMs += elapsedMs
  if (!isSweepDue || !hasFeature(state, "security")) return
  const { producersMax } = principalLimitsOf(state.configsOf(ALL_BROKERS))
  const owners = new Set<ProducerOwner>()
  for (const [owner, count] of state.producersByOwner.entries()) if (count > producersMax(owner) / 2) owners.add(owner)
  if (owners.size > 0) expireProducers(state, logLimits.producerEarlyExpirationMs, owners)
}
