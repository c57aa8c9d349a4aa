/**
 * Ends the transactions of a recovery.
 *
 * The replay appends transactional batches as open transactions (transactional-batches.ts), which `read_committed`
 * consumers cannot see. The lost log's markers show how each transaction ended (pack-reader.ts). The recovery ends a
 * transaction just before its producer's next batch, before a mirror's copies that follow a rollback, or when no later
 * segment can contain any of its batches.
 *
 * Invariants:
 * - A transaction is committed only if its commit markers were found, and every partition has exactly the batches that
 *   its marker states. All other transactions are aborted, with one exception.
 * - Each record has the durability of its own topic. If only batches are missing that a lost region may have had alone,
 *   the rest of the transaction is committed, as after `region abandon`. That needs the operator's consent.
 * - A transaction that committed after the end of the archive is aborted, because no bucket has its group offsets. Its
 *   application then processes the same input again, exactly once. That needs consent if the archive had stalled.
 * - Aborting any other transaction that has a commit marker needs consent too. Batches without a marker are only listed, because
 *   every failure leaves some, and no bucket can show whether the lost rows had committed them.
 * - One log entry ends a transaction in all of its partitions, so an interruption cannot tear it.
 * - Afterwards no transaction is open except in mirror topics, and no transactional id exists, so every earlier producer
 *   is fenced.
 */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { type EndRecoveredTransaction } from "#core/log/features/transactions/format.ts"
import { logLimits } from "#core/log/limits.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { type LogRecovery, type RecoveryFailed } from "#core/log/upkeep/log-recovery.ts"
import { bucketSetOfTopic, placementOf } from "#core/model/topic-placement.ts"
import { type WantedBatch } from "./commit-order.ts"
import { type DoubtParts } from "./doubts.ts"
import {
  type EndedTransaction,
  type EndedTransactions,
  hasEnded,
  isAfterRange,
  isBegun,
  isCutShort,
  isRestored,
  isWithin,
  missingSequenceOf,
  openRangeOf,
  storedPartitionOf,
  type TransactionPart
} from "./ended-transactions.ts"
import { recoveryLimits } from "./limits.ts"
import { type NextPack } from "./pack-reader.ts"
import { isPurged } from "./recovered-topics.ts"
import { type SentBatch } from "./retries.ts"
import { type Checking } from "./segment-loader.ts"
import { type SequenceParts } from "./sequence-check.ts"
import { abortOf, isRival } from "./transactional-batches.ts"
import { type CommitBatches } from "#core/log/features/segments/format.ts"
import { type TopicPartition } from "#core/log/format/partition.ts"
import { type Visibility } from "./witnesses.ts"

export interface TransactionParts extends SequenceParts, DoubtParts, Pick<Visibility, "lostSets" | "lacksBucket"> {
  readonly state: MutableLogState
  readonly recovery: LogRecovery
  readonly ended: EndedTransactions
  readonly nextPack: NextPack
  /** See `BackupFacts`. */
  readonly firstLostProducerId: number
  /** Whether the listing includes every segment that has reached a quorum of regions since the backup. */
  readonly listsAllDurable: boolean
  /** Whether the log has all rows of the archive, so that only the last seconds are missing. */
  readonly followsArchive?: boolean
  /** The log's time at the end of that archive. */
  readonly archivedUntilMs?: number | undefined
}

/** Reads packs until the limit of markers in memory is reached. */
export const readMarkers = Effect.fnUntraced(function* (parts: TransactionParts): Checking<void> {
  const { state, ended, ledger, recovery, report } = parts
  while (ended.markerCount < recoveryLimits.recoveryMarkersAhead) {
    const pack = yield* parts.nextPack
    if (pack === undefined) return
    if (typeof pack.transactions === "string") {
      yield* report(
        ledger.leftOut(
          pack.key,
          `${pack.transactions}. It is a pack, so its inline records are lost and its transactions are aborted`
        )
      )
      yield* Effect.andThen(parts.requireConsent, recovery.noteGaps)
      continue
    }
    for (const each of pack.transactions) if (!hasEnded(state, each, parts.firstLostProducerId)) ended.add(each)
  }
})

/** Returns the transactions that must end before the segment is committed. Those of one producer are in order. */
const endingBefore = (
  ended: EndedTransactions,
  { runs, createdAtMs }: CommitBatches
): ReadonlyArray<EndedTransaction> => {
  const found = new Set<EndedTransaction>()
  const untilMs = createdAtMs + recoveryLimits.recoveryClockSkewMs
  for (const { topicId, partition, batches } of ended.markerCount === 0 ? [] : runs) {
    for (const batch of batches) {
      if (batch.transaction === undefined) continue
      for (const transaction of ended.before({ ...batch, topicId, partition }, untilMs)) found.add(transaction)
    }
  }
  return [...found]
}

/** Returns the next batches of the transactions that must end before the segment, so that they are committed first. */
export const batchesWantedBefore = (
  { state, ended }: Pick<TransactionParts, "state" | "ended">,
  segment: CommitBatches
): ReadonlyArray<WantedBatch> =>
  endingBefore(ended, segment).flatMap(({ producerId, parts }) =>
    [...parts.values()].flatMap((part) => {
      const baseSequence = missingSequenceOf(state, producerId, part)
      return baseSequence === undefined ? [] : [{ ...part, producerId, baseSequence }]
    })
  )

export const endTransactionsBefore = (parts: TransactionParts, segment: CommitBatches) =>
  endAll(parts, endingBefore(parts.ended, segment))

/** Ends one of the partition's open transactions that can get no more batches. Returns false if there is none. */
export const endFinishedTransactionIn = Effect.fnUntraced(function* (
  parts: TransactionParts,
  place: TopicPartition,
  nextCreatedAtMs: number
): Checking<boolean> {
  for (const producerId of storedPartitionOf(parts.state, place)?.transactions?.open.keys() ?? []) {
    const transactions = parts.ended.throughFirstIn(place, producerId)
    const mayGrow = yield* Effect.forEach(transactions, (each) => mayGetBatches(parts, each, nextCreatedAtMs))
    if (transactions.length === 0 || mayGrow.includes(true)) continue
    yield* endAll(parts, transactions)
    return true
  }
  return false
})

/** A transaction that has lost a part never becomes complete, so this function searches the remaining segments. */
const mayGetBatches = Effect.fnUntraced(function* (
  parts: TransactionParts,
  transaction: EndedTransaction,
  nextCreatedAtMs: number
): Checking<boolean> {
  const hasEndedLater = transaction.endedAtMs > nextCreatedAtMs + recoveryLimits.recoveryClockSkewMs
  for (const part of transaction.parts.values()) {
    if (isRestored(parts.state, transaction.producerId, part)) continue
    if (hasEndedLater || (yield* findUncommitted(parts, transaction, part)).length > 0) return true
  }
  return false
})

/** Ends the transactions that can get no more batches, given that all segments created before this time are committed. */
export const endPastTransactions = Effect.fnUntraced(function* (
  parts: TransactionParts,
  committedBeforeMs: number
): Checking<void> {
  for (;;) {
    yield* readMarkers(parts)
    const past = parts.ended.packedBefore(committedBeforeMs - recoveryLimits.recoveryClockSkewMs)
    if (past.length === 0) return
    yield* endAll(parts, past)
  }
})

/** Transactions of different producers share a log entry. */
const endAll = Effect.fnUntraced(function* (
  parts: TransactionParts,
  transactions: ReadonlyArray<EndedTransaction>
): Checking<void> {
  const commands = new Map<number, EndRecoveredTransaction>()
  for (const transaction of transactions) {
    if (commands.has(transaction.producerId)) {
      yield* parts.recovery.endTransactions([...commands.values()])
      commands.clear()
    }
    commands.set(transaction.producerId, yield* decideOutcome(parts, transaction))
    parts.ended.remove(transaction)
  }
  yield* parts.recovery.endTransactions([...commands.values()])
})

const decideOutcome = Effect.fnUntraced(function* (
  parts: TransactionParts,
  transaction: EndedTransaction
): Checking<EndRecoveredTransaction> {
  const { state, recovery, ledger, report } = parts
  const { producerId, outcome, endedAtMs } = transaction
  const live = [...transaction.parts.values()].filter(({ topicId }) => !isPurged(state, topicId))
  const abort = abortOf(
    transaction,
    [...transaction.parts.values()].filter((part) => isBegun(state, producerId, part))
  )
  // The open batches may include those of an earlier transaction, whose markers are missing.
  for (const part of live)
    if (isBegun(state, producerId, part) && !isWithin(state, producerId, part))
      yield* listOpenBatches(parts, part, producerId)
  if (outcome === "aborted") {
    ledger.transactionEnded("aborted")
    return abort
  }
  if (parts.followsArchive === true) {
    const isGap = endedAtMs > (parts.archivedUntilMs ?? 0) + recoveryLimits.archiveLagMsMax
    yield* report(ledger.transactionTooRecent(transaction, isGap))
    return yield* Effect.as(isGap ? parts.requireConsent : Effect.void, abort)
  }
  const judged = yield* Effect.forEach(live, (part) => judgePart(parts, transaction, part))
  const incomplete = live.filter((_, index) => judged[index] !== "whole")
  if (incomplete.length > 0) {
    const begun = live.filter((part) => isBegun(state, producerId, part))
    if (begun.length > 0 && !judged.includes("broken")) {
      yield* Effect.andThen(report(ledger.transactionPartial(transaction, incomplete)), parts.requireConsent)
      return { ...abort, outcome, partitions: begun, timestampMs: endedAtMs }
    }
    // A missing part hides from `hasEnded` that an earlier invocation has ended and reported the transaction.
    const isPassed = (part: TransactionPart): boolean => missingSequenceOf(state, producerId, part) === undefined
    const wasEnded = recovery.isResumed && begun.length === 0 && live.some(isPassed) && !live.every(isPassed)
    if (!wasEnded)
      yield* Effect.andThen(report(ledger.transactionIncomplete(transaction, incomplete)), parts.requireConsent)
    return abort
  }
  ledger.transactionEnded("restored")
  // If a pack is missing, the offsets that the backup has staged may belong to an earlier transaction.
  return { ...abort, outcome, partitions: live, timestampMs: endedAtMs, commitsOffsets: !recovery.hasGaps() }
})

const listOpenBatches = (
  { state, ledger, report }: TransactionParts,
  place: TopicPartition,
  producerId: number
): Effect.Effect<void> => {
  const range = openRangeOf(storedPartitionOf(state, place), producerId)
  return range === undefined ? Effect.void : report(ledger.batchesAborted(place, producerId, range))
}

/** A `stranded` part lacks batches that only a lost region had. Any other defect makes a part `broken`. */
const judgePart = Effect.fnUntraced(function* (
  parts: TransactionParts,
  transaction: EndedTransaction,
  part: TransactionPart
): Checking<"whole" | "stranded" | "broken"> {
  const { state } = parts
  const { producerId, isAmbiguous } = transaction
  if (isAmbiguous) return "broken"
  if (isBegun(state, producerId, part)) {
    if (!isWithin(state, producerId, part) || (yield* hasRival(parts, transaction, part))) return "broken"
    if (isRestored(state, producerId, part)) return "whole"
  }
  return parts.lacksBucket && mayHaveHadOneRegion(parts, producerId, part) ? "stranded" : "broken"
})

const mayHaveHadOneRegion = (parts: TransactionParts, producerId: number, part: TransactionPart): boolean => {
  const { state, lostSets, ledger } = parts
  const configs = state.storedTopicById(part.topicId)?.configs ?? new Map<string, string>()
  if (placementOf(configs).kind === "async" || lostSets.has(bucketSetOfTopic(configs))) return true
  // If no durable segment is missing, the topic must have had another placement in the lost log.
  return parts.listsAllDurable && !ledger.hasLeftOut && isCutShort(state, producerId, part)
}

/** Returns whether the partition may have a batch of the transaction that the lost log rejected. */
const hasRival = Effect.fnUntraced(function* (
  parts: TransactionParts,
  transaction: EndedTransaction,
  part: TransactionPart
): Checking<boolean> {
  for (const sent of yield* findUncommitted(parts, transaction, part)) {
    if (yield* isRival(parts, storedPartitionOf(parts.state, part)!, sent)) return true
  }
  return false
})

/** Returns the batches that may belong to the part, in the segments that are not committed yet. */
const findUncommitted = Effect.fnUntraced(function* (
  { queue, retries }: TransactionParts,
  { producerId, packedAtMs }: EndedTransaction,
  part: TransactionPart
): Checking<ReadonlyArray<SentBatch>> {
  while (yield* queue.readAhead(packedAtMs + recoveryLimits.recoveryClockSkewMs));
  return retries
    .batchesOf(part, producerId)
    .filter(({ batch }) => !isAfterRange(batch.producerEpoch, batch.baseSequence, part))
})

/**
 * Aborts the transactions that have no records in the restored log. Their staged offsets cannot be matched with any
 * marker, because such a transaction may have ended without one.
 */
export const abortEmptyTransactions = ({ state, recovery }: TransactionParts): Effect.Effect<void, RecoveryFailed> => {
  const empty = state.transactions.openValues().filter(({ producerId, open }) => {
    return !open.partitions().some((place) => storedPartitionOf(state, place)?.transactions?.open.has(producerId))
  })
  return recovery.endTransactions(empty.map((producer) => abortOf(producer, [])))
}

/** Aborts the transactions for which no marker was found, and expires all transactional ids. */
export const fenceProducers = Effect.fnUntraced(function* (parts: TransactionParts): Checking<void> {
  const { state, recovery, ledger } = parts
  const aborts = state.transactions.openValues().map((producer) => abortOf(producer, []))
  for (const { topicId, configs, partitions } of state.storedTopics()) {
    for (const { partition, transactions, producers } of isMirrored({ configs }) ? [] : partitions) {
      for (const producerId of transactions?.open.keys() ?? []) {
        const producerEpoch = producers?.get(producerId)?.epoch ?? 0
        yield* listOpenBatches(parts, { topicId, partition }, producerId)
        aborts.push(abortOf({ producerId, producerEpoch }, [{ topicId, partition }]))
      }
    }
  }
  ledger.transactionEnded("unmarked", new Set(aborts.map(({ producerId }) => producerId)).size)
  yield* recovery.endTransactions(aborts)
  const all = Array.from(state.transactions.values(), ({ transactionalId }) => transactionalId)
  for (const some of chunksOf(all, logLimits.commandsPerEntry)) yield* recovery.expireTransactionalIds(some)
})
