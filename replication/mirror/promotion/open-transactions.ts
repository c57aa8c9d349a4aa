/**
 * Decides whether the source's transactions allow a promotion [pure].
 *
 * The source ends a transaction with one marker in each partition and one at the group coordinator, and writes them at
 * different times. If topics were promoted in between, an exactly-once application would find output without the
 * matching offsets, or offsets without their output. A promotion therefore requires that no transaction is open in the
 * copied partitions, and that no group has offsets pending in a transaction.
 */
import { type TopicState } from "#core/log/state/log-state.ts"
import { mirrorLimits } from "../limits.ts"
import { producersText } from "../status/problems.ts"

export const hasOpenTransactions = (topic: TopicState): boolean => openProducersOf(topic).length > 0

const ADVICE = "wait until the source has committed or aborted it and try again, or add --allow-transactional"

export const openTransactionText = (topic: TopicState): string => {
  const producerIds = openProducersOf(topic).slice(0, mirrorLimits.mirrorNamesShown)
  return `topic ${topic.name}: a transaction${producersText(producerIds)} is open at the source: ${ADVICE} to abort it here`
}

export const pendingOffsetsText = (groupId: string): string =>
  `group ${groupId}: it has offsets in a transaction that is open at the source: ${ADVICE} to use its earlier offsets`

const openProducersOf = ({ partitions }: TopicState): ReadonlyArray<number> => [
  ...new Set(partitions.flatMap(({ transactions }) => [...(transactions?.open.keys() ?? [])]))
]
