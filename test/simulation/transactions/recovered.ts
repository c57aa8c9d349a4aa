/**
 * Checks the transactions in a log that has been recovered after the database was rolled back.
 *
 * - A transaction is visible if and only if the new log has kept its commit, or has committed it later.
 * - A transaction is visible whole or not at all, and no batch is visible twice.
 * - A group's offset is not ahead of the visible output.
 */
import { type Rebuild } from "../checkers/rebuilt.ts"
import { type Timeline } from "../checkers/timeline.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type SentBatch, type Transaction, type TransactionHistory } from "./history.ts"
import { INPUT_TOPIC } from "./plan.ts"

export interface Recovery {
  readonly history: TransactionHistory
  /** The log up to the rollback. */
  readonly lost: Timeline
  readonly recovered: Timeline
  readonly rebuild: Rebuild
}

export const checkRecoveredTransactions = (recovery: Recovery): void => {
  const { history, recovered } = recovery
  const visible = visibleBatches(recovered)
  for (const transaction of history.transactions) {
    const facts = { transaction: transaction.name, outcome: transaction.outcome, endedSeq: transaction.endedSeq }
    const isVisible = transaction.batches.some(({ name }) => visible.has(name))
    const isKept = isCommitKept(recovery, transaction)
    if (isVisible && !isKept && !mayHaveCommittedUnseen(recovery, transaction)) {
      throw new CheckFailed("aborted-read", "a recovery makes a transaction visible that did not commit", facts)
    }
    const missing = transaction.batches.find((batch) => !visible.has(batch.name) && wasLive(recovery, batch))
    if (missing !== undefined && (isVisible || isKept)) {
      const details = { ...facts, batch: missing.name, partition: missing.partition.name, offset: missing.baseOffset }
      if (isVisible) throw new CheckFailed("torn", "only a part of a transaction is visible after a recovery", details)
      throw new CheckFailed("lost-write", "a committed transaction does not survive a recovery", details)
    }
    if (missing !== undefined && hasCommittedOffset(recovered, transaction)) {
      throw new CheckFailed("offsets-in-step", "a group has the offset of a transaction that is not visible", facts)
    }
  }
}

/** Returns the names of the transactional batches that a `read_committed` consumer gets. */
const visibleBatches = (timeline: Timeline): ReadonlySet<string> => {
  const visible = new Set<string>()
  for (const { topicId, partition, result, nextOffset, records, isTransactional } of timeline.batches) {
    if (!isTransactional || result !== "accepted") continue
    if (timeline.spansOf(topicId, partition).stateAt(nextOffset - 1) !== "committed") continue
    const name = records[0]!.value!
    if (visible.has(name)) throw new CheckFailed("doubled", "a batch is visible twice after a recovery", { name })
    visible.add(name)
  }
  return visible
}

const isCommitKept = ({ rebuild }: Recovery, { outcome, isAfterRollback, endedSeq }: Transaction): boolean =>
  outcome === "committed" && (isAfterRollback || endedSeq <= rebuild.keptSeq)

/** A commit can go unseen if the lost log lacks its row, and the client did not get the response. */
const mayHaveCommittedUnseen = (
  { rebuild }: Recovery,
  { requested, endedSeq, isAfterRollback }: Transaction
): boolean => requested.has("committed") && (isAfterRollback || (rebuild.hasUnseenRows && endedSeq > rebuild.keptSeq))

/** Returns false if the lost log had deleted the batch, or its topic. */
const wasLive = ({ lost }: Recovery, { partition, baseOffset }: SentBatch): boolean =>
  lost.state.topicById(partition.topic.topicId) !== undefined && (baseOffset ?? Infinity) >= partition.logStartOffset

const hasCommittedOffset = ({ state }: Timeline, { name, input }: Transaction): boolean =>
  input !== undefined &&
  state.group(input.groupId)?.offsets.get(state.topicByName(INPUT_TOPIC.name)!.topicId, 0)?.metadata === name
