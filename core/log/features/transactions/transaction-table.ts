/**
 * The transactional ids of a cluster, each with its producer's identity and its open transaction [pure]. This is the
 * state that Kafka keeps in `__transaction_state`.
 *
 * Invariants:
 * - The log state and its overlays change the table through the same methods.
 * - A `TransactionalProducer` is replaced, never modified. An `OpenTransaction` is copy-on-write, like a group
 *   (group-log.ts). Overlays, and a checkpoint that is being written, therefore share everything that is unchanged.
 */
import { assert } from "#core/model/assert.ts"
import { Tally } from "#core/model/collections/tally.ts"
import { type ProducerOwner } from "#core/security/rules/producer-owner.ts"
import {
  identityField,
  isSameIdentity,
  outcomeField,
  type ProducerInitialized,
  type TransactionEnded,
  type TransactionExtended
} from "./format.ts"
import { type Moment, openField, OpenTransaction, type StagedOffset } from "./open-transaction.ts"
import { partitionKeyOf, type TopicPartition } from "#core/log/format/partition.ts"
import { type CommittedRun } from "#core/log/format/run.ts"
import { type GroupCommit, type GroupLogs } from "../groups/group-log.ts"
import { OVERLAY_GENERATION } from "#core/log/state/captures.ts"
import { commitKeptOffsets, type KeptTopic } from "#core/log/state/kept-topic.ts"
import { type TopicLog } from "#core/log/state/topic-log.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { flag, number, optional, record, text, type ValueOf } from "#core/log/format/field.ts"

export const transactionalProducerField = record({
  transactionalId: text("transactional id"),
  producerId: number("producer id"),
  producerEpoch: number("producer epoch"),
  /** The principal that created the transactional id. */
  owner: optional("owner", number("transactional id's owner")),
  timeoutMs: number("transaction timeout"),
  /** The identity before the last epoch bump. A producer that missed the response repeats its request with it. */
  previous: optional("previous identity", identityField),
  open: optional("open transaction", openField),
  /** The outcome of the last transaction, or undefined if none has ended since the producer was initialized. */
  lastOutcome: optional("last outcome", outcomeField),
  /** The start time of that transaction. */
  lastStartedAtMs: optional("last start time", number("last transaction's start time")),
  /** Whether that transaction had the producer's current epoch, as is usual in protocol 1. */
  isEpochReused: flag("reuse of an epoch"),
  /** The seq of the entry that last initialized the producer. */
  initializedSeq: number("seq of the initialization"),
  /** The seq of the entry that ended the last transaction, or 0 if there was none. */
  endedSeq: number("seq of the last transaction's end"),
  /** The database's time of the later of those two entries. */
  changedAtMs: number("time of a transactional id's change")
})
export type TransactionalProducer = ValueOf<typeof transactionalProducerField>

export type TransactionTableView = Pick<
  TransactionTable,
  | "count"
  | "idBytes"
  | "countsByOwner"
  | "get"
  | "ofProducer"
  | "countOf"
  | "values"
  | "openValues"
  | "stagingFor"
  | "findStaged"
>

/** The estimated memory use of a transactional id without an open transaction. */
export const bytesOfTransactionalId = (transactionalId: string): number => 300 + transactionalId.length

/** The table itself, or an overlay that holds tentative changes to it. */
export class TransactionTable {
  count = 0
  /** The sum of `bytesOfTransactionalId`. */
  idBytes = 0
  /** The sum of `bytes` over the open transactions. */
  openBytes = 0

  private readonly below: TransactionTable | undefined
  private generation = 0
  /** An overlay holds only what it has changed. An undefined value marks an id that has expired. */
  private readonly byId = new Map<string, TransactionalProducer | undefined>()
  /** The transactional id of each current and each previous producer id. In an overlay, an entry may be outdated. */
  private readonly idByProducer = new Map<number, string>()
  private byOwner = new Tally<ProducerOwner>()
  /** In an overlay, the counts in `below` of the owners in `byOwner`, from before the overlay changed them. */
  private readonly countsBelow = new Map<ProducerOwner, number>()
  /** In an overlay, these two indexes cover only the ids in its own `byId`. */
  private readonly openIds = new Set<string>()
  private readonly openIdsByGroup = new Map<string, Set<string>>()

  /**
   * If `below` is given, the new object is an overlay on `below`, which may make only the changes that the
   * overlay has made before.
   */
  constructor(below?: TransactionTable) {
    this.below = below
    if (below === undefined) return
    this.count = below.count
    this.idBytes = below.idBytes
    this.openBytes = below.openBytes
    this.generation = OVERLAY_GENERATION
  }

  get(transactionalId: string): TransactionalProducer | undefined {
    return this.byId.has(transactionalId) ? this.byId.get(transactionalId) : this.below?.get(transactionalId)
  }

  /** Returns the producer that has this producer id now, or had it before its last epoch bump. */
  ofProducer(producerId: number): TransactionalProducer | undefined {
    const transactionalId = this.idByProducer.get(producerId) ?? this.below?.idByProducer.get(producerId)
    const found = transactionalId === undefined ? undefined : this.get(transactionalId)
    return found?.producerId === producerId || found?.previous?.producerId === producerId ? found : undefined
  }

  /** Returns the number of transactional ids that a principal has created. */
  countOf(owner: ProducerOwner): number {
    return this.byOwner.of(owner) + (this.countsBelow.get(owner) ?? this.below?.countOf(owner) ?? 0)
  }

  /** Returns the number of ids of each owner. It must not be called on an overlay. */
  countsByOwner(): Iterable<readonly [ProducerOwner, number]> {
    return this.byOwner.entries()
  }

  /** Returns the producers in order of creation. It must not be called on an overlay. */
  values(): Iterable<TransactionalProducer> {
    return this.byId.values() as Iterable<TransactionalProducer>
  }

  /**
   * Returns the producers that have an open transaction, in no particular order. It must not be called on an overlay.
   */
  openValues(): ReadonlyArray<TransactionalProducer & { readonly open: OpenTransaction }> {
    return Array.from(this.openIds, (id) => this.get(id) as TransactionalProducer & { readonly open: OpenTransaction })
  }

  /** Returns the open transactions that include the group. */
  stagingFor(groupId: string): ReadonlyArray<OpenTransaction> {
    return this.producersWith(groupId).map(({ open }) => open!)
  }

  /**
   * Looks up the group's staged offsets for these partitions. The returned function reports whether one of the
   * partitions has such an offset, which may still change the group's committed offset.
   */
  findStaged(groupId: string, partitions: ReadonlyArray<TopicPartition>): (partition: TopicPartition) => boolean {
    const keys = new Set(this.stagedAmong(groupId, partitions).flatMap(({ offsets }) => offsets.map(partitionKeyOf)))
    return (partition) => keys.size > 0 && keys.has(partitionKeyOf(partition))
  }

  initialize({ transactionalId, owner, timeoutMs, identity, previous, atMs }: ProducerInitialized, seq: number): void {
    const known = this.get(transactionalId)
    assert(known?.open === undefined, `transactional id ${transactionalId} is initialized during a transaction`)
    const isReused = known?.isEpochReused === true && isSameIdentity(known, identity)
    this.replace(transactionalId, {
      transactionalId,
      producerId: identity.producerId,
      producerEpoch: identity.producerEpoch,
      owner: known === undefined ? owner : known.owner,
      timeoutMs,
      previous,
      open: undefined,
      lastOutcome: undefined,
      lastStartedAtMs: undefined,
      isEpochReused: isReused,
      initializedSeq: seq,
      endedSeq: known?.endedSeq ?? 0,
      changedAtMs: atMs
    })
  }

  extend({ producerId, partitions, groups, atMs }: Omit<TransactionExtended, "kind">, seq: number): void {
    const producer = this.withOpen(this.current(producerId), { seq, atMs })
    this.changeOpen(producer, (open) => {
      for (const partition of partitions) open.addPartition(partition)
      for (const { groupId, offsets } of groups) {
        const staged = offsets.map((offset) => ({ ...offset, stagedSeq: seq }))
        open.stageOffsets(groupId, staged)
        this.indexGroup(groupId, producer.transactionalId, true)
      }
    })
  }

  /** Calls `noteRecords` for the run's accepted transactional batches. */
  noteRun(run: CommittedRun, moment: Moment): void {
    if (this.count === 0) return
    let excludedAt = 0
    for (let index = 0; index < run.batches.length; index += 1) {
      const { producerId, transaction } = run.batches[index]!
      if (run.excluded[excludedAt]?.index === index) excludedAt += 1
      else if (transaction?.kind === "records") this.noteRecords(producerId, run, moment)
    }
  }

  /**
   * Adds the partition of an accepted transactional batch to its producer's transaction. Recoveries up to 0.4.0 have committed
   * batches whose producer is not in the table, and those are ignored.
   */
  noteRecords(producerId: number, partition: TopicPartition, moment: Moment): void {
    const known = this.ofProducer(producerId)
    if (known?.producerId !== producerId || known.open?.hasPartition(partition) === true) return
    this.changeOpen(this.withOpen(known, moment), (open) => open.addPartition(partition))
  }

  /** Returns the transaction that has ended, or undefined if none was open. */
  end({ producerId, outcome, next, atMs }: TransactionEnded, seq: number): OpenTransaction | undefined {
    const known = this.current(producerId)
    const bumped = next && { ...next, previous: { producerId, producerEpoch: known.producerEpoch } }
    const ended = { open: undefined, lastOutcome: outcome, endedSeq: seq, changedAtMs: atMs }
    const last = { lastStartedAtMs: known.open?.startedAtMs ?? atMs, isEpochReused: next === undefined }
    this.replace(known.transactionalId, { ...known, ...bumped, ...ended, ...last })
    return known.open
  }

  expire(transactionalId: string): void {
    const known = this.get(transactionalId)
    assert(known !== undefined && known.open === undefined, `transactional id ${transactionalId} cannot expire`)
    this.replace(transactionalId, undefined)
  }

  /**
   * Discards a group's staged offsets for these partitions, or for all partitions if none are given. As in Kafka, a
   * later commit or deletion of an offset overrides an earlier transactional commit.
   */
  discardStaged(groupId: string, partitions?: ReadonlyArray<TopicPartition>): void {
    if (partitions === undefined) {
      for (const producer of this.producersWith(groupId))
        this.changeOpen(producer, (open) => open.discardOffsets(groupId))
      return
    }
    for (const { producer, offsets } of this.stagedAmong(groupId, partitions)) {
      this.changeOpen(producer, (open) => open.discardOffsets(groupId, offsets))
    }
  }

  /** Discards the offsets that open transactions staged earlier than these, which another transaction has committed. */
  discardOverridden(groupId: string, committed: ReadonlyArray<StagedOffset>): void {
    const affected = this.stagedAmong(groupId, committed)
    if (affected.length === 0) return
    const stagedSeqs = new Map(committed.map((offset) => [partitionKeyOf(offset), offset.stagedSeq]))
    for (const { producer, offsets } of affected) {
      const overridden = offsets.filter((offset) => offset.stagedSeq < stagedSeqs.get(partitionKeyOf(offset))!)
      if (overridden.length > 0) this.changeOpen(producer, (open) => open.discardOffsets(groupId, overridden))
    }
  }

  /** Returns the current producers. The returned objects will never be modified. */
  capture(): ReadonlyArray<TransactionalProducer> {
    this.generation += 1
    return [...this.values()]
  }

  /** Replaces all producers. Used only to restore a checkpoint. */
  replaceWith(producers: ReadonlyArray<TransactionalProducer>): void {
    for (const index of [this.byId, this.idByProducer, this.openIds, this.openIdsByGroup]) index.clear()
    this.byOwner = new Tally()
    this.count = this.idBytes = this.openBytes = 0
    this.generation += 1
    for (const producer of producers) this.replace(producer.transactionalId, producer)
  }

  /** Returns the producers whose open transactions include the group. */
  private producersWith(groupId: string): ReadonlyArray<TransactionalProducer> {
    const own = this.openIdsByGroup.get(groupId) ?? []
    const unchanged = this.below
      ?.producersWith(groupId)
      .filter(({ transactionalId }) => !this.byId.has(transactionalId))
    return [...(unchanged ?? []), ...Array.from(own, (transactionalId) => this.get(transactionalId)!)]
  }

  /** Returns the producers that have staged offsets of the group for any of these partitions, with those offsets. */
  private stagedAmong(
    groupId: string,
    partitions: ReadonlyArray<TopicPartition>
  ): ReadonlyArray<{ readonly producer: TransactionalProducer; readonly offsets: ReadonlyArray<StagedOffset> }> {
    const producers = this.producersWith(groupId)
    if (producers.length === 0) return []
    const keys = new Set(partitions.map(partitionKeyOf))
    return producers
      .map((producer) => ({ producer, offsets: producer.open!.offsetsAmong(groupId, keys) }))
      .filter(({ offsets }) => offsets.length > 0)
  }

  private current(producerId: number): TransactionalProducer {
    const known = this.ofProducer(producerId)
    assert(known?.producerId === producerId, `no transactional id has producer id ${producerId}`)
    return known
  }

  /** Returns the producer with an open transaction. If none is open, one begins. */
  private withOpen(known: TransactionalProducer, start: Moment): TransactionalProducer {
    if (known.open !== undefined) return known
    const begun = { ...known, open: new OpenTransaction(start, this.generation) }
    this.replace(known.transactionalId, begun)
    return begun
  }

  /** Changes the producer's open transaction, after copying it if it is shared. The caller must index a new group. */
  private changeOpen(known: TransactionalProducer, change: (open: OpenTransaction) => void): void {
    let open = known.open!
    if (open.generation !== this.generation) {
      open = open.copy(this.generation)
      this.replace(known.transactionalId, { ...known, open })
    }
    this.openBytes -= open.bytes
    change(open)
    this.openBytes += open.bytes
  }

  private replace(transactionalId: string, next: TransactionalProducer | undefined): void {
    const known = this.get(transactionalId)
    if (known !== undefined) this.index(known, -1)
    if (next !== undefined) this.index(next, 1)
    if (next === undefined && this.below === undefined) this.byId.delete(transactionalId)
    else this.byId.set(transactionalId, next)
  }

  /** Adds a producer to the totals and indexes, or removes it from them. */
  private index(producer: TransactionalProducer, sign: 1 | -1): void {
    const { transactionalId, producerId, previous, owner, open } = producer
    this.count += sign
    this.idBytes += sign * bytesOfTransactionalId(transactionalId)
    if (this.below !== undefined && !this.countsBelow.has(owner)) this.countsBelow.set(owner, this.below.countOf(owner))
    this.byOwner.add(owner, sign)
    for (const id of [producerId, previous?.producerId ?? producerId]) {
      if (sign > 0) this.idByProducer.set(id, transactionalId)
      else this.idByProducer.delete(id)
    }
    if (open === undefined) return
    this.openBytes += sign * open.bytes
    setMember(this.openIds, transactionalId, sign > 0)
    for (const groupId of open.groupIds()) this.indexGroup(groupId, transactionalId, sign > 0)
  }

  private indexGroup(groupId: string, transactionalId: string, isMember: boolean): void {
    const ofGroup = this.openIdsByGroup.get(groupId) ?? new Set()
    setMember(ofGroup, transactionalId, isMember)
    if (ofGroup.size > 0) this.openIdsByGroup.set(groupId, ofGroup)
    else this.openIdsByGroup.delete(groupId)
  }
}

const setMember = <Member>(set: Set<Member>, member: Member, isMember: boolean): void =>
  void (isMember ? set.add(member) : set.delete(member))

export interface TransactionsState {
  /** The transactional ids, with their open transactions. */
  readonly transactions: TransactionTable
}

/** The log state, or an overlay of it. */
interface TransactionTarget {
  readonly transactions: TransactionTable
  readonly groups: GroupLogs
  readonly hasPartition: (partition: TopicPartition) => boolean
  /** The deleted topics that can be restored. An overlay omits them, because no decision depends on their offsets. */
  readonly keptTopics?: Map<Uuid, KeptTopic<TopicLog>>
  /** Collects the commits for the listeners of the log. An overlay has no listeners. */
  readonly groupCommits?: Array<GroupCommit>
}

/** Ends the transaction in entry `seq`. A commit also gives the groups their staged offsets. */
export const applyEnd = (target: TransactionTarget, effect: TransactionEnded, seq: number): void => {
  const { transactions, groups } = target
  const ended = transactions.end(effect, seq)
  if (ended === undefined || effect.outcome === "aborted") return
  for (const { groupId, offsets } of ended.groups()) {
    const existing = offsets.filter((offset) => target.hasPartition(offset))
    transactions.discardOverridden(groupId, offsets)
    if (target.keptTopics !== undefined) commitKeptOffsets(target.keptTopics, { groupId, offsets })
    const commit = { groupId, offsets: existing, committedAtMs: effect.atMs }
    groups.commit(commit)
    target.groupCommits?.push(commit)
  }
}
