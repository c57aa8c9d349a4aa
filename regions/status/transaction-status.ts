/** Builds the transactions section of the status, and the problems that belong to it [pure]. */
import { type Reporter } from "./agent-report.ts"
import { type StatusProblem, type TransactionsStatus } from "#replication/status/cluster-status.ts"
import { statusLimits } from "./limits.ts"
import { type OpenTransactionFacts, type TransactionFacts } from "#replication/status/sections/transactions/collect.ts"
import { durationText, plural } from "#core/model/text/formatting.ts"
import { roundRate, sinceOf } from "./words.ts"

export const transactionsOf = (
  facts: TransactionFacts,
  reports: ReadonlyArray<Reporter>,
  nowMs: number
): TransactionsStatus => {
  const counted = reports.flatMap(({ report }) => report.transactions ?? [])
  // Only the sequencer counts transactions, so the sums mean nothing without its report.
  const isKnown = reports.some(({ report }) => report.sequencer.isActing && report.transactions !== undefined)
  const sum = (field: keyof (typeof counted)[number]): number | null =>
    isKnown ? roundRate(counted.reduce((total, each) => total + each[field], 0)) : null
  return {
    isEnabled: facts.isEnabled,
    transactionalIds: facts.transactionalIds,
    committedPerSecond: sum("committedPerSecond"),
    abortedPerSecond: sum("abortedPerSecond"),
    timeouts: sum("timeouts"),
    open: {
      total: facts.openCount,
      shown: facts.oldest.map(({ openForMs, ...rest }) => ({ ...rest, since: sinceOf(nowMs, openForMs)! }))
    },
    stableOffsetLag: facts.stableOffsetLag ?? null
  }
}

export const transactionProblems = (facts: TransactionFacts, nowMs: number): ReadonlyArray<StatusProblem> => {
  const { oldest, unpackedForMs = 0 } = facts
  const problems = oldest
    .filter((open) => open.openForMs >= statusLimits.statusTransactionLongMs || isOverdue(open))
    .slice(0, statusLimits.statusTransactionProblemsMax)
    .map((open): StatusProblem => ({
      kind: "transaction",
      name: open.transactionalId,
      text: `the transaction of "${open.transactionalId}" is still open`,
      why: explain(open),
      since: sinceOf(nowMs, open.openForMs)
    }))
  if (unpackedForMs < statusLimits.statusUnpackedLongMs) return problems
  const text = "transaction markers or inline records are not being written to the buckets"
  const why = "Transactions cannot end once the backlog is full. Look for the event pack.failed in the sequencer's log."
  return [{ kind: "transaction", name: "", text, why, since: sinceOf(nowMs, unpackedForMs) }, ...problems]
}

const isOverdue = ({ openForMs, timeoutMs }: OpenTransactionFacts): boolean =>
  openForMs >= timeoutMs + statusLimits.statusTransactionOverdueMs

const explain = (open: OpenTransactionFacts): string => {
  const blocked = `It blocks read_committed consumers in ${plural(open.partitions, "partition")}.`
  const timeout = durationText(open.timeoutMs)
  return isOverdue(open)
    ? `${blocked} The sequencer should have aborted it after its timeout of ${timeout}.`
    : `${blocked} Its timeout is ${timeout}. To abort it now, run kafka-transactions.sh forceTerminateTransaction.`
}
