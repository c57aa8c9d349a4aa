/** Describes a transactional id in the terms of Kafka's transaction coordinator [pure]. */
import { type TransactionalProducer } from "#core/log/features/transactions/transaction-table.ts"

/** Clients may filter by any of these states. A transaction ends in one step, so the last four never occur. */
export const TRANSACTION_STATES: ReadonlySet<string> = new Set([
  "Empty",
  "Ongoing",
  "CompleteCommit",
  "CompleteAbort",
  "PrepareCommit",
  "PrepareAbort",
  "PrepareEpochFence",
  "Dead"
])

export const transactionStateOf = ({ open, lastOutcome }: TransactionalProducer): string => {
  if (open !== undefined) return "Ongoing"
  if (lastOutcome === undefined) return "Empty"
  return lastOutcome === "committed" ? "CompleteCommit" : "CompleteAbort"
}

/** Returns the start time of the open or the last transaction, or -1 in the state Empty. */
export const transactionStartMsOf = ({ open, lastStartedAtMs }: TransactionalProducer): number =>
  open?.startedAtMs ?? lastStartedAtMs ?? -1
