/**
 * Counts what a recovery does with each segment and batch, and formats the report [pure]. A dry run uses the same
 * ledger.
 */
import { Tally } from "#core/model/collections/tally.ts"
import { type SequenceRange } from "#core/records/transaction-marker.ts"
import { utcText } from "#core/segment/utc-text.ts"
import { type EndedTransaction, type TransactionPart } from "./ended-transactions.ts"
import { type LogState, type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { unconfirmedProblem } from "#core/log/features/ownership/topic-ownership.ts"
import { type Uuid, uuidToBase64 } from "#core/model/uuid.ts"
import { type CommitBatches } from "#core/log/features/segments/format.ts"
import { LOST_STARTS_DAYS } from "#core/log/features/shares/limits.ts"
import { type TopicPartition } from "#core/log/format/partition.ts"
import { type BatchSummary, type RunSummary } from "#core/segment/run-summary.ts"

/** The reasons why a recovery refuses a batch although the batch is not a duplicate. */
const REFUSALS = {
  ahead: "copied by a mirror to offsets beyond the end of the partition",
  deletedTopic: "for a topic that was already purged",
  passed: "copied by a mirror to offsets that the partition has passed"
} as const

const NOT_CHECKED =
  "the dry run could not compare some batches with earlier records, because their index does not fit into memory. " +
  "The recovery may restore fewer records, or stop and ask for --accept-gaps"

/** An `omitted` batch is a retry in a transaction, or a late batch of a transaction that had ended. */
export type Verdict = "restored" | "duplicate" | "omitted" | keyof typeof REFUSALS

const WAS_MIRRORED =
  "was a mirror topic, and is restored as an ordinary one. If its source still owns it, delete it before producers use it (with `confirm-owner`, if it is held), and mirror it again"

const LATE_TRANSACTIONS =
  "an earlier recovery has ended the transactions of some of these records, so read_committed consumers do not get them"

const ARCHIVE_HEADING =
  "the log is exact up to the end of the archive. The rest of this report is about the time after it"

const AFTER_ARCHIVE =
  "uncertain: restored records may have other offsets, and any offset commits, transactions, inline records and changes of topics, users or ACLs that were in no bucket are lost"

const UNPACKED =
  "uncertain: any inline records and transactions that only the lost rows had cannot be listed or restored"

const VANISHED =
  "uncertain: if a recent segment has vanished from all buckets, this report may not show that its records are gone"

/** The marker of a transaction identifies its batches only by their sequences. */
const SUBSTITUTED = ", or that a restored transaction has the records of a failed write instead"

const REORDERED =
  "uncertain: records are restored by the clocks of their agents, so only the order within an idempotent producer is checked"

const RESUMED =
  "uncertain: this report does not repeat the findings of earlier invocations, and a batch that they have restored may appear twice"

const shareStartsText = (followsArchive: boolean): string =>
  "uncertain: share groups may have lost their start offsets, so any that has none, even a new one, starts " +
  `${followsArchive ? "no later than the end of the archive" : "at the earliest offset"} for the next ${LOST_STARTS_DAYS} days`

const FILLED =
  "records that an earlier recovery has skipped follow newer ones, may repeat their retries, and override newer values in a compacted topic"

const UNCOMPARED =
  "batches count as retries because their sequence numbers are old, but their records were not compared"

/** A segment does not record whether its commit succeeded, and equal records are no proof of a retry. */
const FAILED_WRITES =
  "uncertain: failed writes are restored too, so a record that was sent again without idempotence or in a new producer epoch may appear twice"

const REPROCESSING =
  "committed offsets are as in the backup, so transactional applications may process input twice and repeat their output"

/** Returns the words for the point up to which the log is exact. */
export const exactUntilText = ({ followsArchive }: { readonly followsArchive?: boolean | undefined }): string =>
  followsArchive === true ? "the end of the archive" : "the backup"

export class RecoveryLedger {
  readonly #state: LogState
  readonly #followsArchive: boolean
  readonly #exactUntil: string
  readonly #segments = { restored: 0, duplicate: 0, refused: 0, leftOut: 0 }
  readonly #batches = new Tally<Verdict>()
  readonly #topics = new Map<string, (isDryRun: boolean) => string>()
  /** The topics that this invocation has created or undeleted. */
  readonly #restored = new Set<Uuid>()
  readonly #unchecked = new Set<PartitionState>()
  readonly #uncompared = new Tally<PartitionState>()
  readonly #filled = new Set<PartitionState>()
  readonly #isResumed: boolean
  /**
   * The numbers of transactions. The lost log had committed the `incomplete` ones, and had aborted the `aborted` ones.
   * No marker was found for the `unmarked` ones. The `partial` ones are committed without some of their records.
   */
  readonly #transactions = { restored: 0, partial: 0, incomplete: 0, aborted: 0, unmarked: 0, tooRecent: 0 }
  #records = 0
  #outOfSequence = 0
  /** Whether the recovery needs `--accept-gaps`. */
  hasGaps = false
  /** Whether a segment that an earlier recovery has skipped has transactional batches. */
  hasLateTransactions = false

  constructor(state: LogState, followsArchive = false, isResumed = false) {
    this.#isResumed = isResumed
    this.#state = state
    this.#followsArchive = followsArchive
    this.#exactUntil = exactUntilText({ followsArchive })
  }

  /**
   * Counts a committed segment, given its verdicts by run and batch. Returns the report lines for the batches that are
   * neither restored nor duplicates.
   */
  committed(key: string, { runs }: CommitBatches, verdicts: ReadonlyArray<ReadonlyArray<Verdict>>): string {
    const counts = new Tally<Verdict>()
    for (const [run, { batches }] of runs.entries()) {
      for (const [batch, { offsetCount }] of batches.entries()) {
        const verdict = verdicts[run]![batch]!
        counts.add(verdict, 1)
        if (verdict === "restored") this.#records += offsetCount
      }
    }
    for (const [verdict, count] of counts.entries()) this.#batches.add(verdict, count)
    const refusals = refusalsIn(counts)
    if (counts.of("restored") > 0) this.#segments.restored += 1
    else this.#segments[refusals.length === 0 ? "duplicate" : "refused"] += 1
    return refusals.map((text) => `refused: ${key}: ${text}\n`).join("")
  }

  /** Counts a segment of which the log has accepted every batch. */
  restoredCompletely({ runs }: CommitBatches): void {
    this.#segments.restored += 1
    for (const { batches } of runs) for (const { offsetCount } of batches) this.#records += offsetCount
  }

  /** Counts a batch that is restored although the log's sequence check rejects it, and returns the line that reports it. */
  outOfSequence(key: string, { topicId, partition }: RunSummary, { producerId, baseSequence }: BatchSummary): string {
    this.#outOfSequence += 1
    const place = `${this.#state.topicById(topicId)!.name}/${partition}`
    return (
      `${place}: producer ${producerId} is out of sequence at ${baseSequence}, in ${key}. Its batches are restored, ` +
      "but its records may be missing, repeated or out of order here\n"
    )
  }

  transactionEnded(result: "restored" | "aborted" | "unmarked", count = 1): void {
    this.#transactions[result] += count
  }

  /** Returns the line that lists transactional batches which are aborted although no abort marker covers them. */
  batchesAborted({ topicId, partition }: TopicPartition, producerId: number, range: SequenceRange): string {
    return (
      `${this.#state.storedTopicById(topicId)!.name}/${partition}: sequences ${range.firstSequence} to ${range.lastSequence} ` +
      `of producer ${producerId} in epoch ${range.producerEpoch} are aborted, but may have been committed\n`
    )
  }

  /** Counts a committed transaction that must be aborted because of these partitions, and returns the line that reports it. */
  transactionIncomplete({ producerId, endedAtMs }: EndedTransaction, places: ReadonlyArray<TopicPartition>): string {
    this.#transactions.incomplete += 1
    const [{ topicId, partition }] = places as [TopicPartition]
    const others = places.length === 1 ? "" : ` and ${places.length - 1} other partitions`
    return (
      `the transaction that producer ${producerId} committed at ${utcText(endedAtMs)} is aborted: its records in ` +
      `${this.#state.storedTopicById(topicId)?.name ?? topicId}/${partition}${others} are missing or ambiguous\n`
    )
  }

  /** Counts a transaction that committed after the end of the archive, and returns the line that reports it. */
  transactionTooRecent({ producerId, endedAtMs }: EndedTransaction, isGap: boolean): string {
    this.#transactions.tooRecent += 1
    this.hasGaps ||= isGap
    return `the transaction that producer ${producerId} committed at ${utcText(endedAtMs)} is aborted: it is not archived\n`
  }

  /** Counts a transaction that is committed without its records in these partitions, and returns the line that reports it. */
  transactionPartial({ producerId, endedAtMs }: EndedTransaction, parts: ReadonlyArray<TransactionPart>): string {
    this.#transactions.partial += 1
    const names = parts.map(
      ({ topicId, partition, firstSequence, lastSequence }) =>
        `${this.#state.storedTopicById(topicId)?.name ?? topicId}/${partition} (of sequences ${firstSequence} to ${lastSequence})`
    )
    return (
      `the transaction that producer ${producerId} committed at ${utcText(endedAtMs)} stays committed, but loses ` +
      `records in ${names.join(", ")}: no available bucket has them\n`
    )
  }

  get hasLeftOut(): boolean {
    return this.#segments.leftOut > 0
  }

  /** Counts a segment that cannot be restored, and returns the line that reports it. */
  leftOut(key: string, reason: string): string {
    this.#segments.leftOut += 1
    return `left out: ${key}: ${reason}\n`
  }

  /** Records that a dry run needed a run of the partition after it had dropped that run from memory. */
  notChecked(partition: PartitionState): void {
    this.#unchecked.add(partition)
  }

  /** Counts a batch that is dropped only because of its sequence number. */
  notCompared(partition: PartitionState): void {
    this.#uncompared.add(partition, 1)
  }

  /** Records the partitions that got records from a segment which an earlier recovery has skipped. */
  gapFilled({ runs }: CommitBatches, verdicts: ReadonlyArray<ReadonlyArray<Verdict>>): void {
    for (const [index, { topicId, partition }] of runs.entries()) {
      if (verdicts[index]!.includes("restored"))
        this.#filled.add(this.#state.topicById(topicId)!.partitions[partition]!)
    }
  }

  topicRestored(topicId: Uuid, found: { readonly formerName: string | undefined; readonly key: string }): void {
    const { formerName, key } = found
    this.#restored.add(topicId)
    this.#topics.set(
      topicId,
      (isDryRun) =>
        `${restoredText(this.#state.topicById(topicId)!, formerName, { isDryRun, exactUntil: this.#exactUntil })}; its first records are in ${key}`
    )
  }

  partitionsAdded(topicId: Uuid, before: number): void {
    if (this.#topics.has(topicId)) return
    this.#topics.set(topicId, (isDryRun) => {
      const { name, partitions } = this.#state.topicById(topicId)!
      const fate = `${isDryRun ? "will grow" : "has grown"} from ${before} to ${partitions.length} partitions`
      return `topic ${name} got partitions after ${this.#exactUntil}, and ${fate}`
    })
  }

  topicPromoted(topicId: Uuid, mirror: string): void {
    this.#topics.set(`${topicId} promoted`, (isDryRun) => {
      const fate = `${isDryRun ? "will be" : "is"} promoted again`
      return `topic ${this.#state.topicById(topicId)!.name} of mirror ${mirror} was promoted after ${this.#exactUntil}, and ${fate}`
    })
  }

  feedEnded(topicId: Uuid, mirror: string): void {
    this.#topics.set(`${topicId} feed`, (isDryRun) => {
      const fate = `${isDryRun ? "will be" : "is"} ended, so the topic cannot be rolled back. If this cluster owns it, move its consumers here from the source`
      return `the reverse feed of topic ${this.#state.topicById(topicId)!.name} to the source of mirror ${mirror} ${fate}`
    })
  }

  topicPinned(topicId: Uuid, pinned: Pinned): void {
    this.#topics.set(`${topicId} pinned`, (isDryRun) => pinnedText(pinned, { isDryRun, exactUntil: this.#exactUntil }))
  }

  /** Records that a mirror has written to a topic that is not a mirror topic in the recovered log. */
  topicCopied(topicId: Uuid): void {
    if (!this.#restored.has(topicId)) return
    this.#topics.set(`${topicId} copied`, () => `topic ${this.#state.topicById(topicId)!.name} ${WAS_MIRRORED}`)
  }

  summary(isDryRun: boolean): string {
    const { restored, duplicate, refused, leftOut } = this.#segments
    const duplicates = this.#batches.of("duplicate")
    return [
      ...(this.#followsArchive ? [ARCHIVE_HEADING] : []),
      ...Array.from(this.#topics.values(), (text) => text(isDryRun)),
      ...this.#state.topics().flatMap((topic) => unconfirmedProblem(topic) ?? []),
      ...Array.from(this.#unchecked, ({ topic, partition }) => `${topic.name}/${partition}: ${NOT_CHECKED}`),
      ...this.#uncertainLines(),
      `segments: ${restored} ${isDryRun ? "to restore" : "restored"}, ${duplicate} with duplicates only, ${refused} refused, ${leftOut} left out`,
      ...(duplicates === 0 ? [] : [`${duplicates} batches are duplicates of batches in the log`]),
      ...(this.#outOfSequence === 0
        ? []
        : [`${this.#outOfSequence} batches ${isDryRun ? "will be" : "are"} restored out of sequence`]),
      ...refusalsIn(this.#batches),
      ...this.#transactionLines(isDryRun),
      ...(this.hasLateTransactions ? [LATE_TRANSACTIONS] : []),
      ...(this.#followsArchive ? [AFTER_ARCHIVE] : []),
      `${this.#records} records ${isDryRun ? "can come back" : "are back"}\n`
    ].join("\n")
  }

  #uncertainLines(): ReadonlyArray<string> {
    const { restored, partial } = this.#transactions
    const lineOf = ({ topic, partition }: PartitionState, text: string): string =>
      `uncertain: in ${topic.name}/${partition}, ${text}`
    return [
      ...Array.from(this.#filled, (partition) => lineOf(partition, FILLED)),
      ...Array.from(this.#uncompared.entries(), ([partition, count]) => lineOf(partition, `${count} ${UNCOMPARED}`)),
      ...(this.#isResumed ? [RESUMED] : []),
      ...(this.#followsArchive ? [] : [UNPACKED]),
      shareStartsText(this.#followsArchive),
      restored + partial === 0 ? VANISHED : VANISHED + SUBSTITUTED,
      ...(this.#records === 0 && !this.#isResumed ? [] : [REORDERED, FAILED_WRITES])
    ]
  }

  #transactionLines(isDryRun: boolean): ReadonlyArray<string> {
    const { partial, incomplete, aborted, unmarked, tooRecent } = this.#transactions
    const restored = this.#transactions.restored + partial
    const omitted = this.#batches.of("omitted")
    const abortedCount = incomplete + aborted + unmarked + tooRecent
    const reasons = [
      [aborted, "had been aborted before the failure"],
      [unmarked, "have no marker in the buckets: they were open at the failure, or ended in its last seconds"],
      [tooRecent, "had been committed after the end of the archive, and are undone together with their group offsets"],
      [incomplete, "had been committed, but their records are missing or ambiguous"],
      [partial, "stay committed without the records that are listed above, which a later recovery cannot add"]
    ] as const
    const outcomes = isDryRun
      ? `${restored} to restore, ${abortedCount} to abort`
      : `${restored} restored, ${abortedCount} aborted`
    return [
      ...(omitted === 0 ? [] : [`${omitted} batches are retries or late writes of transactions, and are not restored`]),
      ...(restored + abortedCount === 0 ? [] : [`transactions: ${outcomes}`]),
      ...reasons.flatMap(([count, reason]) => (count === 0 ? [] : [`  ${count} ${reason}`])),
      ...(restored + abortedCount === 0 || this.#followsArchive ? [] : [REPROCESSING])
    ]
  }
}

const refusalsIn = (counts: Tally<Verdict>): ReadonlyArray<string> =>
  [...counts.entries()].flatMap(([verdict, count]) =>
    verdict === "restored" || verdict === "duplicate" || verdict === "omitted"
      ? []
      : [`${count} batches are ${REFUSALS[verdict]}`]
  )

interface Wording {
  readonly isDryRun: boolean
  /** The result of `exactUntilText`. */
  readonly exactUntil: string
}

/** `formerName` is undefined if the log never had the topic. */
export const restoredText = (
  { topicId, name, partitions }: TopicState,
  formerName: string | undefined,
  { isDryRun, exactUntil }: Wording
): string => {
  const change = formerName === undefined ? "created" : `undeleted (it was ${formerName})`
  const fate = `${isDryRun ? "will be" : "is"} restored as ${name} with ${partitions.length} partitions`
  return `topic ${topicId} (${uuidToBase64(topicId)}) was ${change} after ${exactUntil}, and ${fate}`
}

export interface Pinned {
  readonly topic: string
  /** Undefined if the topic is unpinned. */
  readonly region: string | undefined
  /** The topic's mirror, if it is paused because its document sets another placement. */
  readonly pausedMirror: string | undefined
}

export const pinnedText = ({ topic, region, pausedMirror }: Pinned, { isDryRun, exactUntil }: Wording): string => {
  const is = isDryRun ? "will be" : "is"
  const next =
    pausedMirror === undefined
      ? "Check its placement"
      : `Mirror ${pausedMirror} ${is} paused, because it sets another placement: apply its current file, and resume it`
  if (region === undefined)
    return `topic ${topic} was moved to all regions after ${exactUntil}, and ${is} unpinned. If it was pinned again later, pin it before its producers resume. ${next}`
  return `topic ${topic} has records that are stored only in ${region}, and ${is} pinned to it. ${next}`
}
