/**
 * Publishes the metrics of transactions.
 *
 * Every agent applies every entry, but only the sequencer counts the transactions that end. The counters of all agents
 * therefore add up to the cluster's total. The gauges describe the whole cluster on every agent.
 */
import { Effect } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { largestStableOffsetLag } from "#replication/status/sections/transactions/collect.ts"
import { type TransactionEnded } from "#core/log/features/transactions/format.ts"
import { type TransactionTableView } from "#core/log/features/transactions/transaction-table.ts"

/** Registers the metrics until the scope closes. */
export const observeTransactions = Effect.fnUntraced(function* (
  { state, databaseMs, onApplied }: Pick<CommitLog["Service"], "state" | "databaseMs" | "onApplied">,
  isSequencer: () => boolean
) {
  const { counters, observe } = yield* Metrics
  const stopCounting = onApplied(({ effects }) => {
    for (const effect of effects) {
      if (effect.kind !== "transaction-ended" || !isSequencer()) continue
      counters[effect.outcome === "committed" ? "transactionsCommitted" : "transactionsAborted"] += 1
      if (hasTimedOut(state.transactions, effect)) counters.transactionsTimedOut += 1
    }
  })
  yield* Effect.addFinalizer(() => Effect.sync(stopCounting))
  yield* observe("transactionalIds", () => [{ value: state.transactions.count }])
  yield* observe("transactionsOpen", () => [{ value: state.transactions.openValues().length }])
  yield* observe("oldestTransactionAge", () => {
    const nowMs = databaseMs()
    const agesMs = state.transactions.openValues().map(({ open }) => nowMs - open.startedAtMs)
    return [{ value: agesMs.reduce((oldest, ageMs) => Math.max(oldest, ageMs), 0) / 1_000 }]
  })
  yield* observe("lastStableOffsetLag", () => [{ value: largestStableOffsetLag(state)?.lag ?? 0 }])
})

/** The log does not record why a transaction was aborted, so any abort after the timeout counts as a timeout. */
const hasTimedOut = (table: TransactionTableView, { producerId, outcome, atMs }: TransactionEnded): boolean => {
  const { lastStartedAtMs = atMs, timeoutMs = Infinity } = table.ofProducer(producerId) ?? {}
  return outcome === "aborted" && atMs - lastStartedAtMs >= timeoutMs
}
