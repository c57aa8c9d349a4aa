/** Applies the effects of transactions to the log state, or to an overlay of it [pure]. */
import { type TopicPartition, type TransactionEffect } from "../features/transactions/format.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type GroupLogs } from "../features/groups/group-log.ts"
import { commitKeptOffsets, type KeptTopic } from "./kept-topic.ts"
import { type TopicLog } from "./topic-log.ts"
import { type TransactionTable } from "../features/transactions/transaction-table.ts"

export interface TransactionTarget {
  readonly transactions: TransactionTable
  readonly groups: GroupLogs
  readonly hasPartition: (partition: TopicPartition) => boolean
  /** The deleted topics that can be restored. An overlay omits them, because no decision depends on their offsets. */
  readonly keptTopics?: Map<Uuid, KeptTopic<TopicLog>>
}

/** Throws if the effect is inconsistent with the table. `seq` is the seq of the effect's entry. */
export const applyTransactionEffect = (target: TransactionTarget, effect: TransactionEffect, seq: number): void => {
  const { transactions, groups } = target
  switch (effect.kind) {
    case "producer-initialized":
      return transactions.initialize(effect, seq)
    case "transaction-extended":
      return transactions.extend(effect, seq)
    case "transaction-ended": {
      const ended = transactions.end(effect, seq)
      if (ended === undefined || effect.outcome === "aborted") return
      for (const { groupId, offsets } of ended.groups()) {
        const existing = offsets.filter((offset) => target.hasPartition(offset))
        transactions.discardOverridden(groupId, offsets)
        if (target.keptTopics !== undefined) commitKeptOffsets(target.keptTopics, { groupId, offsets })
        groups.commit({ groupId, offsets: existing, committedAtMs: effect.atMs })
      }
      return
    }
    case "transactional-ids-expired":
      return effect.transactionalIds.forEach((transactionalId) => transactions.expire(transactionalId))
  }
}

/** Returns the producer id that the effect replaces with a new one. No batch with that id is accepted afterwards. */
export const retiredProducerId = (transactions: TransactionTable, effect: TransactionEffect): number | undefined => {
  if (effect.kind === "transaction-ended") {
    return effect.next !== undefined && effect.next.producerId !== effect.producerId ? effect.producerId : undefined
  }
  if (effect.kind !== "producer-initialized") return undefined
  const before = transactions.get(effect.transactionalId)?.producerId
  return before === effect.identity.producerId ? undefined : before
}
