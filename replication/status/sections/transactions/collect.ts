/** The transactions in the log state, for the status and for metrics [pure]. Every agent knows all of them. */
import { type LogState } from "#core/log/state/log-state.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { type StableOffsetLag } from "../../cluster-status.ts"
import { statusLimits } from "#regions/status/limits.ts"
import { lastStableOffsetOf } from "#core/log/state/transaction-log.ts"
import { hasFeature } from "#core/log/format/format-level.ts"

export interface TransactionFacts {
  readonly isEnabled: boolean
  readonly transactionalIds: number
  readonly openCount: number
  /** The oldest open transactions, oldest first. */
  readonly oldest: ReadonlyArray<OpenTransactionFacts>
  readonly stableOffsetLag: StableOffsetLag | undefined
  /** The age of the oldest transaction marker that is not in a bucket yet. */
  readonly unpackedForMs: number | undefined
}

export interface OpenTransactionFacts {
  readonly transactionalId: string
  readonly openForMs: number
  readonly timeoutMs: number
  readonly partitions: number
}

export type TransactionSource = Pick<LogState, "formatLevel" | "transactions" | "unpacked" | "topics">

/** `databaseMs` is the database's current time, because the log records times by that clock. */
export const transactionFacts = (state: TransactionSource, databaseMs: number): TransactionFacts => {
  const ageOf = (atMs: number): number => Math.max(0, databaseMs - atMs)
  const producers = state.transactions.openValues()
  const oldest = producers
    .toSorted((left, right) => left.open.startedAtMs - right.open.startedAtMs)
    .slice(0, statusLimits.statusTransactionsMax)
    .map(({ transactionalId, timeoutMs, open }) => ({
      transactionalId: truncate(transactionalId),
      openForMs: ageOf(open.startedAtMs),
      timeoutMs,
      partitions: open.partitionCount
    }))
  const { waitingSinceMs } = state.unpacked
  return {
    isEnabled: hasFeature(state, "transactions"),
    transactionalIds: state.transactions.count,
    openCount: producers.length,
    oldest,
    stableOffsetLag: largestStableOffsetLag(state),
    unpackedForMs: waitingSinceMs === undefined ? undefined : ageOf(waitingSinceMs)
  }
}

/** Mirror topics count too, because an open transaction at the source blocks their read_committed consumers. */
export const largestStableOffsetLag = (
  state: Pick<LogState, "topics" | "transactions">
): StableOffsetLag | undefined => {
  let largest: StableOffsetLag | undefined
  for (const { name, topicId, partitions } of state.topics()) {
    for (const log of partitions) {
      const { partition, highWatermark } = log
      const lastStableOffset = lastStableOffsetOf(log)
      const lag = highWatermark - lastStableOffset
      if (lag <= (largest?.lag ?? 0)) continue
      const [producerId] = log.transactions!.open.keys()
      const producer = state.transactions.ofProducer(producerId!)
      // A producer id in a mirror topic belongs to the source, and a local producer may have the same one.
      const transactionalId = producer?.open?.hasPartition({ topicId, partition })
        ? truncate(producer.transactionalId)
        : null
      largest = { topic: name, partition, lastStableOffset, endOffset: highWatermark, lag, transactionalId }
    }
  }
  return largest
}
