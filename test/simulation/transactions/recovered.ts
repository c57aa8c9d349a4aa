/**
 * Checks the transactions in a log that has been recovered after the database was rolled back.
 *
 * - Only transactions that had committed are visible. A transaction with an unknown outcome is aborted.
 * - A transaction is visible whole or not at all, and no batch is visible twice. The only exception is a pinned or
 *   async part that no available bucket had, if the recovery has listed its loss.
 * - A committed transaction survives if its markers had been packed and the buckets still have what proves it.
 * - A group's offset is not ahead of the visible output. It may be behind, and then input is processed again.
 */
import { type Timeline } from "../checkers/timeline.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type SentBatch, type Transaction, type TransactionHistory } from "./history.ts"
import { INPUT_TOPIC } from "./plan.ts"

export interface Recovery {
  readonly history: TransactionHistory
  /** The log up to the rollback. */
  readonly lost: Timeline
  readonly recovered: Timeline
  /** The keys of the lost log's segments of which no bucket has a valid copy. */
  readonly gone: ReadonlySet<string>
  /** True if agents ran on the rolled-back database, where they may have committed a transaction that was open. */
  readonly wereAgentsRunning: boolean
  /** The seq of the last entry that the rollback has left. */
  readonly backupSeq: number
  /** True if the recovery first ran without one of the buckets. */
  readonly wasBucketAway: boolean
  /** The keys of the lost log's segments of which no available bucket had a valid copy during that first run. */
  readonly unavailable: ReadonlySet<string>
  /** The output of all runs of the recovery. */
  readonly printed: string
}

export const checkRecoveredTransactions = (recovery: Recovery): void => {
  const { history, recovered } = recovery
  const visible = visibleBatches(recovered)
  for (const transaction of history.transactions) {
    const facts = { transaction: transaction.name, outcome: transaction.outcome, endedSeq: transaction.endedSeq }
    const isVisible = transaction.batches.some(({ name }) => visible.has(name))
    const mayBeVisible = transaction.outcome === "committed" || mayHaveCommittedUnseen(recovery, transaction)
    if (isVisible && !mayBeVisible) {
      throw new CheckFailed("aborted-read", "a recovery makes a transaction visible that did not commit", facts)
    }
    const missing = transaction.batches.find(
      (batch) => !visible.has(batch.name) && wasLive(recovery, batch) && !(isVisible && isListedLoss(recovery, batch))
    )
    if (missing !== undefined && (isVisible || mustSurvive(recovery, transaction))) {
      const details = { ...facts, batch: missing.name, partition: missing.partition.name, offset: missing.baseOffset }
      if (isVisible) throw new CheckFailed("torn", "only a part of a transaction is visible after a recovery", details)
      throw new CheckFailed("lost-write", "a committed transaction does not survive a recovery", details)
    }
    if (missing !== undefined && hasCommittedOffset(recovered, transaction)) {
      throw new CheckFailed("offsets-in-step", "a group has the offset of a transaction that is not visible", facts)
    }
  }
}

/** Counts what has become of the transactions that committed after the backup. */
export const countRecovered = ({ history, recovered, backupSeq }: Recovery): void => {
  const visible = visibleBatches(recovered)
  for (const { outcome, endedSeq, batches } of history.transactions) {
    if (outcome !== "committed" || endedSeq <= backupSeq) continue
    history.count(batches.some(({ name }) => visible.has(name)) ? "commits recovered" : "commits lost in a rollback")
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

/** A commit can go unseen if it happened after the rollback, and the client did not get the response. */
const mayHaveCommittedUnseen = (recovery: Recovery, { requested, endedSeq, isAfterRollback }: Transaction): boolean =>
  requested.has("committed") && (isAfterRollback || (recovery.wereAgentsRunning && endedSeq > recovery.backupSeq))

/** Returns false if the lost log had deleted the batch, or its topic. */
const wasLive = ({ lost }: Recovery, { partition, baseOffset }: SentBatch): boolean =>
  lost.state.topicById(partition.topic.topicId) !== undefined && (baseOffset ?? Infinity) >= partition.logStartOffset

const isListedLoss = (
  { lost, unavailable, printed }: Recovery,
  { name, transaction, partition }: SentBatch
): boolean => {
  const stored = lost.batches.find(({ result, records }) => result === "accepted" && records[0]?.value === name)
  const line = `producer ${transaction.identity.producerId} .* stays committed, but loses .* ${partition.name} `
  const ranges = printed.matchAll(new RegExp(String.raw`${line}\(of sequences (\d+) to (\d+)\)`, "g"))
  return (
    stored !== undefined &&
    lost.singleRegionKeys.has(stored.segmentKey) &&
    unavailable.has(stored.segmentKey) &&
    ranges.some(([, first, last]) => Number(first) <= stored.baseSequence && stored.baseSequence <= Number(last))
  )
}

const mustSurvive = ({ history, gone, backupSeq, wasBucketAway }: Recovery, transaction: Transaction): boolean => {
  if (transaction.outcome !== "committed") return false
  if (transaction.isAfterRollback || transaction.endedSeq <= backupSeq) return true
  // The buckets do not show which of two batches with the same sequences was accepted.
  if (transaction.reusesSequences) return false
  return transaction.endedSeq <= history.packedSeq && gone.size === 0 && !wasBucketAway
}

const hasCommittedOffset = ({ state }: Timeline, { name, input }: Transaction): boolean =>
  input !== undefined &&
  state.group(input.groupId)?.offsets.get(state.topicByName(INPUT_TOPIC.name)!.topicId, 0)?.metadata === name
