/**
 * Compares the transactions that applications run with the transactions that the log records.
 *
 * An application registers each transaction and each batch before it sends anything. The first record of a batch has a
 * unique name, so every batch in the log can be traced to the transaction that it was written for. Other effects are
 * attributed to the latest transaction that was begun with their producer id and epoch.
 *
 * Every check runs at the moment at which an entry appears in the database, or a response reaches its client.
 */
import { type LogEffect } from "#core/log/format/effect.ts"
import {
  type ProducerInitialized,
  type TransactionEnded,
  type TransactionExtended
} from "#core/log/features/transactions/format.ts"
import { type PartitionTruth } from "../checkers/truth.ts"
import { CheckFailed, type CheckName } from "../engine/check-failed.ts"
import { type RunsInlined } from "#core/log/features/inline/format.ts"
import { type TopicPartition } from "#core/log/format/partition.ts"
import { type ProducerIdentity } from "#core/log/format/run.ts"
import { type TransactionOutcome } from "#core/segment/run-summary.ts"

/** One life of a producer, from its first InitProducerId request until it dies or is fenced. */
export interface Incarnation {
  readonly transactionalId: string
  /** A later incarnation has a higher number. */
  readonly number: number
  readonly protocol: 1 | 2
}

/** A transaction as its application sees it. */
export interface Transaction {
  readonly name: string
  readonly incarnation: Incarnation
  readonly identity: ProducerIdentity
  /** The partitions that the application has tried to add. */
  readonly partitions: Set<PartitionTruth>
  readonly batches: Array<SentBatch>
  /** The outcomes that the application has requested. It may request an abort after a commit has failed. */
  readonly requested: Set<TransactionOutcome>
  /** The input offsets that a read-process-write loop has consumed in this transaction. */
  input: { readonly groupId: string; readonly from: number; readonly to: number } | undefined
  /**
   * True if a request may still be sent on a new connection. In protocol 1, such a request can open another transaction
   * after this one has ended, so the application bumps its epoch before it continues.
   */
  hasStrays: boolean
  /** The outcome in the log, or the outcome in the response if the log is not watched. */
  outcome: TransactionOutcome | undefined
  /** The seq of the entry that ended the transaction. */
  endedSeq: number
  readonly isAfterRollback: boolean
}

export interface SentBatch {
  /** The name of the first record. */
  readonly name: string
  readonly transaction: Transaction
  readonly partition: PartitionTruth
  /** The offset in the log, once the batch has been accepted. */
  baseOffset: number | undefined
}

interface OpenInLog {
  readonly startedAtMs: number
  readonly startedAtDatabaseMs: number
  readonly partitions: Set<PartitionTruth>
  readonly batches: Array<SentBatch>
  /** By group id. Each group reads one partition. */
  readonly staged: Map<string, number | undefined>
}

export interface TransactionalId {
  identity: ProducerIdentity | undefined
  timeoutMs: number
  open: OpenInLog | undefined
  /** The number of incarnations that wait for a response to InitProducerId. */
  initializing: number
  /** The number of InitProducerId requests that may still be sent on a new connection. Each may fence the producer. */
  strayInits: number
  /** The newest incarnation that has received its identity. */
  newestIncarnation: number
}

export interface HistoryOptions {
  readonly partitionOf: (partition: TopicPartition) => PartitionTruth
  readonly nowMs: () => number
}

/** Agents know the database's time only approximately. */
const CLOCK_DOUBT_MS = 500

const keyOf = ({ producerId, producerEpoch }: ProducerIdentity): string => `${producerId}/${producerEpoch}`

const violation = (check: CheckName, message: string, transaction: Transaction, facts: object = {}): CheckFailed =>
  new CheckFailed(check, message, { transaction: transaction.name, identity: keyOf(transaction.identity), ...facts })

export class TransactionHistory {
  readonly transactions: Array<Transaction> = []
  /** How often each kind of event has happened. The runner prints the totals. */
  readonly counters: Record<string, number> = {}
  /** False after the database has been rolled back. Responses can then no longer be compared with the log. */
  isLogWatched = true
  /** The number of zombies and delayed requests that are still running. */
  backgroundTasks = 0
  readonly #options: HistoryOptions
  readonly #ids = new Map<string, TransactionalId>()
  readonly #idsByProducer = new Map<number, TransactionalId>()
  readonly #latestByIdentity = new Map<string, Transaction>()
  readonly #batches = new Map<string, SentBatch>()
  readonly #committedOffsets = new Map<string, number>()
  /** The markers that the current entry has written. */
  readonly #marked = new Map<PartitionTruth, TransactionOutcome>()
  #nextNumber = 0

  constructor(options: HistoryOptions) {
    this.#options = options
  }

  count(event: string, count = 1): void {
    this.counters[event] = (this.counters[event] ?? 0) + count
  }

  /** Returns a number that is higher than all earlier ones. It is used for records and for incarnations. */
  nextNumber(): number {
    return this.#nextNumber++
  }

  idOf(transactionalId: string): TransactionalId {
    const id = this.#ids.get(transactionalId) ?? {
      identity: undefined,
      timeoutMs: 0,
      open: undefined,
      initializing: 0,
      strayInits: 0,
      newestIncarnation: -1
    }
    this.#ids.set(transactionalId, id)
    return id
  }

  /** Returns the transactional ids that have an open transaction in the log. */
  openIds(): ReadonlyArray<string> {
    return [...this.#ids].flatMap(([name, { open }]) => (open === undefined ? [] : [name]))
  }

  // --- What applications report ---

  begin(incarnation: Incarnation, identity: ProducerIdentity): Transaction {
    const transaction: Transaction = {
      name: `${incarnation.transactionalId}#${this.transactions.length}`,
      incarnation,
      identity,
      partitions: new Set(),
      batches: [],
      requested: new Set(),
      input: undefined,
      hasStrays: false,
      outcome: undefined,
      endedSeq: Infinity,
      isAfterRollback: !this.isLogWatched
    }
    this.transactions.push(transaction)
    this.#latestByIdentity.set(keyOf(identity), transaction)
    return transaction
  }

  addBatch(transaction: Transaction, partition: PartitionTruth, name: string): SentBatch {
    const batch = { name, transaction, partition, baseOffset: undefined }
    transaction.batches.push(batch)
    this.#batches.set(name, batch)
    return batch
  }

  /** `baseOffset` is undefined if the batch was acknowledged as a duplicate without an offset. */
  batchAcknowledged(batch: SentBatch, baseOffset: number | undefined): void {
    if (!this.isLogWatched || (batch.baseOffset !== undefined && (baseOffset ?? batch.baseOffset) === batch.baseOffset))
      return
    const facts = { batch: batch.name, partition: batch.partition.name, baseOffset, inLog: batch.baseOffset }
    throw violation("lost-write", "an acknowledged batch is not in the log at its offset", batch.transaction, facts)
  }

  endAcknowledged(transaction: Transaction, outcome: TransactionOutcome): void {
    if (!this.isLogWatched) transaction.outcome = outcome
    if ((transaction.outcome ?? "aborted") === outcome) return
    const check = outcome === "committed" ? "lost-write" : "aborted-read"
    throw violation(check, `a transaction is reported as ${outcome}, but the log disagrees`, transaction)
  }

  /** A request of the transaction has failed with an error that the client cannot retry. */
  refused(transaction: Transaction, error: string): void {
    const { identity } = this.idOf(transaction.incarnation.transactionalId)
    if (!this.isLogWatched || keyOf(identity!) !== keyOf(transaction.identity)) return
    throw violation("fenced", `a producer with the current epoch gets ${error}`, transaction)
  }

  /** The group's only active consumer has received its committed offset from a request with `requireStable`. */
  stableOffsetFetched(groupId: string, offset: number): void {
    if (!this.isLogWatched) return
    const committed = this.#committedOffsets.get(groupId) ?? -1
    const staged = this.#ids.values().find(({ open }) => open?.staged.get(groupId) !== undefined)
    if (offset === committed && staged === undefined) return
    const facts = { groupId, offset, committed, staged: staged?.open!.staged.get(groupId) }
    throw new CheckFailed("offsets-in-step", "a consumer gets an offset that is not the group's stable offset", facts)
  }

  // --- What the log records ---

  batchAccepted(name: string, identity: ProducerIdentity, place: { baseOffset: number; atMs: number }): void {
    const batch = this.#batches.get(name)
    if (batch === undefined) throw new CheckFailed("content", "the log has a batch that nobody sent", { name })
    const { transaction, partition } = batch
    const facts = { batch: name, partition: partition.name, offset: place.baseOffset }
    if (batch.baseOffset !== undefined) throw violation("doubled", "a batch is in the log twice", transaction, facts)
    batch.baseOffset = place.baseOffset
    const id = this.idOf(transaction.incarnation.transactionalId)
    if (keyOf(id.identity!) !== keyOf(identity)) {
      throw violation("zombie-fenced", "the log accepts a batch with an old epoch", transaction, facts)
    }
    if (transaction.outcome !== undefined && !transaction.hasStrays) {
      throw violation("torn", "a batch is accepted after its transaction has ended", transaction, facts)
    }
    if (transaction.incarnation.protocol === 1 && id.open?.partitions.has(partition) !== true) {
      throw violation("results", "a batch is accepted in a partition that was not added", transaction, facts)
    }
    const open = this.#open(id, place.atMs)
    open.partitions.add(partition)
    open.batches.push(batch)
  }

  applied(effect: LogEffect, seq: number): void {
    switch (effect.kind) {
      case "producer-initialized":
        return this.#initialized(effect)
      case "transaction-extended":
        return this.#extended(effect)
      case "runs-inlined":
        return this.#inlined(effect)
      case "transaction-ended":
        return this.#ended(effect, seq)
      case "runs-packed":
        return this.count("packs")
      case "segment-committed":
      case "inline-committed":
        for (const { batches, excluded } of effect.runs) {
          for (const { index, result } of excluded) if (batches[index]!.transaction) this.count(`batches ${result}`)
        }
        return
      default:
    }
  }

  #initialized({ transactionalId, identity, previous, timeoutMs }: ProducerInitialized): void {
    const id = this.idOf(transactionalId)
    if (previous === undefined && id.initializing === 0 && id.strayInits-- === 0) {
      throw new CheckFailed("fenced", "a late InitProducerId request fences a running producer", { transactionalId })
    }
    id.timeoutMs = timeoutMs
    this.#setIdentity(id, identity)
  }

  #setIdentity(id: TransactionalId, identity: ProducerIdentity): void {
    if (id.identity !== undefined && id.identity.producerId !== identity.producerId) this.count("epochs exhausted")
    id.identity = identity
    this.#idsByProducer.set(identity.producerId, id)
  }

  #extended({ producerId, partitions, groups, atMs }: TransactionExtended): void {
    const id = this.#idsByProducer.get(producerId)!
    const transaction = this.#latestOf(id)
    const added = partitions.map(this.#options.partitionOf)
    const isOwn =
      added.every((partition) => transaction.partitions.has(partition)) &&
      groups.every(({ groupId }) => groupId === transaction.input?.groupId)
    if (!isOwn || (transaction.outcome !== undefined && !transaction.hasStrays)) {
      throw violation("torn", "a request of an earlier transaction extends a later one", transaction)
    }
    const open = this.#open(id, atMs)
    for (const partition of added) open.partitions.add(partition)
    for (const { groupId, offsets } of groups) {
      const [staged] = offsets
      if (staged !== undefined && staged.metadata !== transaction.name) {
        throw violation("torn", `the offsets of ${staged.metadata} join another transaction`, transaction)
      }
      open.staged.set(groupId, staged?.offset ?? open.staged.get(groupId))
    }
  }

  #inlined({ runs }: RunsInlined): void {
    for (const run of runs) {
      const role = run.batches[0]!.transaction
      if (role?.kind === "marker") this.#marked.set(this.#options.partitionOf(run), role.outcome)
    }
  }

  #ended(effect: TransactionEnded, seq: number): void {
    const id = this.#idsByProducer.get(effect.producerId)!
    const transaction = this.#latestOf(id)
    this.#checkMarkers(id, transaction, effect.outcome)
    if (effect.outcome === "committed") this.#checkCommit(id, transaction)
    else this.#checkAbort(id, transaction, effect)
    if (transaction.outcome === undefined) {
      transaction.outcome = effect.outcome
      transaction.endedSeq = seq
      this.count(`${effect.outcome} in protocol ${transaction.incarnation.protocol}`)
    }
    id.open = undefined
    if (effect.next !== undefined) this.#setIdentity(id, effect.next)
  }

  #checkMarkers({ open }: TransactionalId, transaction: Transaction, outcome: TransactionOutcome): void {
    for (const partition of open?.partitions ?? []) {
      const { isDeleted, keptUntilMs } = partition.topic
      if (isDeleted && keptUntilMs === undefined) continue
      if (isDeleted) this.count("markers in deleted topics")
      if (this.#marked.get(partition) === outcome) continue
      const facts = { partition: partition.name, outcome, isDeleted }
      throw violation("torn", "a transaction ends without its marker in one of its partitions", transaction, facts)
    }
    this.#marked.clear()
  }

  #checkCommit({ open, newestIncarnation }: TransactionalId, transaction: Transaction): void {
    if (transaction.incarnation.number < newestIncarnation) {
      throw violation("zombie-fenced", "a producer commits after its successor was initialized", transaction)
    }
    if (!transaction.requested.has("committed")) {
      throw violation("torn", "a transaction commits before its application has requested that", transaction)
    }
    const foreign = open!.batches.find((batch) => batch.transaction !== transaction)
    if (foreign !== undefined) {
      throw violation("torn", `a batch of ${foreign.transaction.name} commits with another transaction`, transaction)
    }
    // Stray copies of requests have opened and committed a second transaction without records, which changes nothing.
    if (transaction.outcome === "committed") return
    const missing = transaction.batches.find((batch) => !open!.batches.includes(batch))
    if (missing !== undefined) {
      throw violation("torn", "a transaction commits without one of its batches", transaction, { batch: missing.name })
    }
    const lost = transaction.batches.find(
      ({ partition, baseOffset }) => partition.lostOffsets.has(baseOffset!) && baseOffset! >= partition.logStartOffset
    )
    if (lost !== undefined) {
      throw violation("torn", "a transaction commits after a batch was given up", transaction, { batch: lost.name })
    }
    if (transaction.input === undefined) return
    const { groupId, from, to } = transaction.input
    const facts = { groupId, from, to, staged: open!.staged.get(groupId), before: this.#committedOffsets.get(groupId) }
    if (facts.staged !== to || (facts.before ?? 0) !== from) {
      throw violation("offsets-in-step", "a transaction skips input, or processes it again", transaction, facts)
    }
    this.#committedOffsets.set(groupId, to)
    this.count("offset commits")
  }

  #checkAbort(id: TransactionalId, transaction: Transaction, { next, atMs }: TransactionEnded): void {
    if (transaction.requested.has("aborted")) return
    if (next === undefined || id.open === undefined) {
      throw violation("torn", "the abort of an earlier transaction ends a later one", transaction)
    }
    const { startedAtMs, startedAtDatabaseMs } = id.open
    const ageMs = Math.max(this.#options.nowMs() - startedAtMs, atMs - startedAtDatabaseMs)
    const mayHaveLostRecords = id.open.batches.some(({ partition, baseOffset }) =>
      partition.lostOffsets.values().some((offset) => offset >= baseOffset!)
    )
    if (mayHaveLostRecords && transaction.requested.has("committed")) this.count("aborted after an abandonment")
    else if (id.initializing + id.strayInits > 0) this.count("aborted by InitProducerId")
    else if (ageMs >= id.timeoutMs - CLOCK_DOUBT_MS) this.count("timeouts")
    else throw violation("fenced", "a transaction is aborted before its timeout", transaction, { ageMs })
  }

  #latestOf({ identity }: TransactionalId): Transaction {
    const transaction = this.#latestByIdentity.get(keyOf(identity!))
    if (transaction !== undefined) return transaction
    throw new CheckFailed("zombie-fenced", "a request changes a transaction of an epoch that no producer uses", {
      identity
    })
  }

  #open(id: TransactionalId, atMs: number): OpenInLog {
    return (id.open ??= {
      startedAtMs: this.#options.nowMs(),
      startedAtDatabaseMs: atMs,
      partitions: new Set(),
      batches: [],
      staged: new Map()
    })
  }
}
