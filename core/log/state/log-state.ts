/**
 * The log state is the result of applying all entries in order [pure]. It is identical on every agent.
 *
 * Invariants:
 * - It depends only on the rows. Nothing here makes a decision, reads a clock, or generates a random number.
 * - A row is applied atomically. It is decoded and checked (effect-check.ts) before the first change.
 * - A row that cannot be decoded, or that breaks the chain of nonces and offsets, stops the log state permanently. An
 *   agent that continued would serve a different history from the other agents.
 * - A row whose epoch is below the highest seen is "void". A deposed sequencer wrote it, and no agent acts on it, not
 *   even the agent that wrote it. Only a row that starts the next epoch raises the epoch.
 *
 * The state is modified in place, because it is large and rows arrive many times per second.
 */
import { causeText } from "#core/model/text/cause-text.ts"
import { SortedValues } from "#core/model/collections/sorted-values.ts"
import { Tally } from "#core/model/collections/tally.ts"
import { bucketSetOfTopic, regionOfLocalSet } from "#core/model/topic-placement.ts"
import { type ProducerOwner } from "#core/security/producer-owner.ts"
import { assert } from "#core/model/assert.ts"
import { logLimits } from "../limits.ts"
import { UUID_ZERO, type Uuid } from "#core/model/uuid.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"
import { type ConfigResource } from "../format/command.ts"
import {
  type CommitEffect,
  type CommittedRun,
  type Configured,
  type EpochHolder,
  type LogEffect,
  type LogStartMoved,
  type SegmentCommitted,
  type TopicKept,
  type TopicRestored
} from "../format/effect.ts"
import { collisionKey } from "#core/model/topic-name.ts"
import { decodeEntry, encodeEntry } from "../format/entry.ts"
import { type InlineDeclined } from "../features/inline/format.ts"
import { checkLevel, hasFeature } from "../format/format-level.ts"
import { type RunRef, type SegmentRef, segmentRefOf } from "../format/run-ref.ts"
import { GroupLogs, type GroupRecord } from "../features/groups/group-log.ts"
import { type KeptTopic, committedOffsetsIn } from "./kept-topic.ts"
import { applyTransactionEffect, retiredProducerId } from "./apply-transaction.ts"
import { checkEffects } from "./effect-check.ts"
import { Captures } from "./captures.ts"
import {
  applyPackEffect,
  type InlineEffect,
  inlineSegmentOf,
  UnpackedEntries,
  type UnpackedView
} from "../features/inline/inline-runs.ts"
import { NO_SNAPSHOTS, type Snapshots } from "../features/snapshots/snapshots.ts"
import { TransactionTable, type TransactionTableView } from "../features/transactions/transaction-table.ts"
import { type TransactionEffect } from "../features/transactions/format.ts"
import { type PartitionLog } from "./partition-log.ts"
import { RememberedSegments } from "./remembered-segments.ts"
import { type PagedRisk, type SegmentAtRisk } from "../features/risks/format.ts"
import { type Abandoned, applyRiskEffect, NOTHING_ABANDONED } from "../features/risks/segment-risks.ts"
import { ResourceConfigs } from "./resource-configs.ts"
import { checkChain, checkEpoch } from "./row-checks.ts"
import { applyStep, NO_REWRITES, type RewritesImage, withoutListed } from "../features/rewrites/rewrites.ts"
import {
  bySecurityTable,
  type BySecurityTable,
  SecurityTable,
  type SecurityTableView
} from "../features/security/security-tables.ts"
import { configMapOf, NO_CONFIGS, TopicLog } from "./topic-log.ts"
import { type PartitionState, type TopicState } from "./topic-state.ts"
import { TopicMoves, type TopicMovesView } from "../features/placement/topic-moves.ts"
import { Feeds } from "../features/feeds/feed-progress.ts"
import {
  claimProducers,
  expirationMsOf,
  expireProducers,
  passProducerTime
} from "../features/producers/producer-expiry.ts"
import { OffsetMaps } from "../features/offset-maps/offset-maps.ts"
import { promotionIn } from "../features/ownership/topic-ownership.ts"
import { type StateScalars } from "./state-scalars.ts"
import { pagedRisksAtLevel, pagedRisksThrough } from "../features/risks/sole-copies.ts"

export type { PartitionState, RunRef, SegmentRef, TopicState }

export interface LogState {
  /** The seq of the last applied entry, or 0 before the first. */
  readonly seq: number
  /** The highest epoch seen. */
  readonly epoch: number
  /** The sequencer of the current epoch, or undefined before the first epoch. */
  readonly holder: EpochHolder | undefined
  /** The cluster id, or undefined before the genesis entry is applied. */
  readonly clusterId: Uuid | undefined
  /** The lowest producer id that has not been allocated. */
  readonly nextProducerId: number
  /**
   * The segments that were committed within the last `limits.orphanHorizonMs`. Any other segment that was created at or
   * before `forgottenMs` can no longer be committed.
   */
  readonly segments: Pick<RememberedSegments, "forgottenMs" | "has" | "seqOf" | "size">
  readonly topicByName: (name: string) => TopicState | undefined
  readonly topicById: (topicId: Uuid) => TopicState | undefined
  /** Looks up a topic by its collisionKey, which is unique among live topics. */
  readonly topicByCollisionKey: (key: string) => TopicState | undefined
  /**
   * Returns the live topics, sorted by name. The array is replaced, never modified, when a topic is created, deleted,
   * grown or configured.
   */
  readonly topics: () => ReadonlyArray<TopicState>
  /** The deleted topics that have not been purged yet, by id, in order of deletion. */
  readonly keptTopics: ReadonlyMap<Uuid, KeptTopic>
  /**
   * Returns the live topics and the deleted topics that have not been purged yet, sorted by id. These are all topics
   * whose records must stay in storage. The array is replaced, never modified.
   */
  readonly storedTopics: () => ReadonlyArray<TopicState>
  readonly storedTopicById: (topicId: Uuid) => TopicState | undefined
  /** The runs of entries up to this seq are in index pages and no longer in memory. It is 0 before the first flush. */
  readonly indexedSeq: number
  /** The seq of the entry that last advanced `indexedSeq`. The next flush to index pages ends at this entry. */
  readonly indexedAtSeq: number
  /** The rewrites in progress. The object is replaced, never modified. */
  readonly rewrites: RewritesImage
  /** The local bucket sets that any topic has ever used. They may hold garbage long after their last topic is gone. */
  readonly usedLocalSets: ReadonlySet<string>
  /** The snapshots that users have created. The object is replaced, never modified. */
  readonly snapshots: Snapshots
  /** The topics that have records, or old copies of records, outside the bucket set of their placement. */
  readonly moves: TopicMovesView
  /** The stored progress of reverse feeds. Read it with `feedProgressOf`. */
  readonly feeds: Pick<Feeds, "get">
  /** How the offsets of promoted topics correspond to those at their mirrors' sources. */
  readonly offsetMaps: Pick<OffsetMaps, "get">
  /** The format level, which determines what may be written (format-level.ts). */
  readonly formatLevel: number
  /** The log's time, which is the largest append time seen. */
  readonly timeMs: number
  /** The number of producer states per owner, summed over all partitions. */
  readonly producersByOwner: Omit<Tally<ProducerOwner>, "add">
  /** The transactional ids, with their open transactions. */
  readonly transactions: TransactionTableView
  /** The entries whose inline runs have not been packed yet, and the deferred packs. */
  readonly unpacked: UnpackedView
  /** The committed segments that are not known to have a quorum, by id, in commit order. */
  readonly atRisk: ReadonlyMap<Uuid, SegmentAtRisk>
  /** The offsets at risk that are in index pages, with at most one range for each partition and region. */
  readonly pagedRisks: ReadonlyArray<PagedRisk>
  readonly abandoned: Abandoned
  readonly group: (groupId: string) => GroupRecord | undefined
  /** Returns all groups, in no particular order. */
  readonly groups: () => Iterable<GroupRecord>
  /** Returns the configs that are set on the resource itself. The map is empty if it has none or does not exist. */
  readonly configsOf: (resource: ConfigResource) => ReadonlyMap<string, string>
  /** Returns the resources of this type that have configs. */
  readonly configured: (type: Exclude<ConfigResource["type"], "topic">) => ReadonlyArray<ConfigResource>
  /** The configs of all resources except topics. */
  readonly configs: Pick<ResourceConfigs, "count" | "reservationCount" | "values">
  /** Credentials and ACLs. */
  readonly security: BySecurityTable<SecurityTableView>
}

/** Describes to listeners what one entry changed. */
export interface AppliedEntry {
  readonly seq: number
  /** `void` means that the row belongs to an epoch that had ended. It occupies its slot but has no effect. */
  readonly standing: "valid" | "void"
  readonly effects: ReadonlyArray<LogEffect>
  /** The partitions that received records. */
  readonly grown: ReadonlyArray<PartitionState>
  /**
   * Set if the log state was restored from a checkpoint. The effects are then the net result of all skipped entries.
   */
  readonly isFromCheckpoint?: true
}

/** The next row cannot be applied. The agent must not continue. */
export class LogStopped extends Error {
  override readonly name = "LogStopped"
  readonly shard: number
  readonly seq: number

  constructor(at: { readonly shard: number; readonly seq: number }, why: string, cause?: unknown) {
    super(`the log state of shard ${at.shard} stopped at seq ${at.seq}: ${why}`, { cause })
    this.shard = at.shard
    this.seq = at.seq
  }
}

export const createLogState = (shard: number): MutableLogState => new MutableLogState(shard)

/**
 * Applies the next row. If the row is inconsistent with the state, it throws LogStopped, changes nothing, and rejects
 * all later rows. The state keeps a reference to the row's entry, so those bytes must not be modified.
 */
export const applyRow = (state: MutableLogState, row: LogRow): AppliedEntry => {
  if (state.stopped !== undefined) throw state.stopped
  let effects: ReadonlyArray<LogEffect>
  try {
    checkChain(state, row)
    if (row.epoch < state.epoch) return state.passOver(row)
    effects = decodeAndCheck(state, row)
  } catch (cause) {
    state.stopped = new LogStopped(row, causeText(cause), cause)
    throw state.stopped
  }
  return state.advance(row, effects)
}

/**
 * The interval, in entries, at which producers are expired in all partitions, including partitions that receive no
 * records.
 */
const PRODUCER_EXPIRY_ENTRIES = 1_024

/** The effects that `checkedEntry` decoded, cached so that `applyRow` does not have to decode them again. */
interface CheckedEntry {
  readonly seq: number
  readonly entry: Uint8Array
  readonly epoch: number
  readonly effects: ReadonlyArray<LogEffect>
}

/**
 * Encodes the log's next entry, and throws if its effects are inconsistent with the log state. Once in the log, an
 * entry that cannot be applied would stop every agent, and would stop them again after every restart. A failure in this
 * function, before the append, affects only the entry's own commands.
 */
export const checkedEntry = (state: MutableLogState, effects: ReadonlyArray<LogEffect>, epoch: number): Uint8Array => {
  checkLevel(state.formatLevel, effects)
  const seq = state.seq + 1
  const entry = encodeEntry(effects)
  state.checked = { seq, entry, epoch, effects: decodeAndCheck(state, { seq, entry, epoch }) }
  return entry
}

const decodeAndCheck = (
  state: MutableLogState,
  row: Pick<LogRow, "seq" | "entry" | "epoch">
): ReadonlyArray<LogEffect> => {
  const { checked } = state
  if (checked?.entry === row.entry && checked.seq === row.seq && checked.epoch === row.epoch) return checked.effects
  const effects = decodeEntry(row.entry)
  checkEpoch(state, row, effects)
  checkEffects(state, row.seq, effects)
  return effects
}

type Applying = { readonly row: LogRow; readonly index: number; readonly grown: Array<PartitionLog> }

/**
 * The implementation of the log state. Readers use it through the `LogState` interface. The members outside that
 * interface are for the sequencer, checkpoints and the state digest.
 */
export class MutableLogState implements LogState {
  readonly shard: number
  seq = 0
  /** The nonce of the last applied row. */
  nonce: Uuid = UUID_ZERO
  epoch = 0
  /**
   * The largest time seen. It orders segments and determines when their ids are dropped from `segments`. It never
   * decreases.
   */
  timeMs = 0
  holder: EpochHolder | undefined = undefined
  indexedSeq = 0
  /**
   * The seq of the entry that last advanced `indexedSeq`, or 0 before the first flush. The next flush to index pages
   * ends at this seq (upkeep/window.ts).
   */
  indexedAtSeq = 0
  /** The total number of in-memory runs in all partitions. */
  residentRuns = 0
  clusterId: Uuid | undefined = undefined
  nextProducerId = 0
  formatLevel = 1
  /**
   * The clock for producer expiry. At format level 1 it equals `timeMs`, which an error in the database's clock can
   * move ahead. From level 2 on, it advances only by the elapsed time that sequencers measure.
   */
  producerTimeMs = 0
  producersByOwner = new Tally<ProducerOwner>()
  rewrites = NO_REWRITES
  snapshots = NO_SNAPSHOTS
  usedLocalSets = new Set<string>()
  readonly moves: TopicMoves = new TopicMoves(this)
  readonly feeds = new Feeds()
  readonly offsetMaps = new OffsetMaps()
  checked: CheckedEntry | undefined = undefined
  readonly segments = new RememberedSegments()
  readonly groupLogs = new GroupLogs()
  readonly transactions = new TransactionTable()
  readonly unpacked = new UnpackedEntries()
  readonly atRisk = new Map<Uuid, SegmentAtRisk>()
  pagedRisks: ReadonlyArray<PagedRisk> = []
  abandoned = NOTHING_ABANDONED
  readonly configs = new ResourceConfigs()
  readonly security = bySecurityTable(() => new SecurityTable())
  /**
   * The ids of permanently deleted topics, each with the seq of its deletion, oldest first. It contains all deletions
   * after `indexedSeq`, and the newest logLimits.deletedTopicIdsKept of the earlier deletions. The sequencer deletes
   * the index pages of these topics (upkeep/page-purger.ts).
   *
   * It is safe to forget older ids. They are needed only to recognize resent commands, which arrive within seconds,
   * whereas a forgotten id is thousands of deletions old. A new topic will not reuse a forgotten id, because ids have
   * 122 random bits.
   */
  readonly deletedTopicIds = new Map<Uuid, number>()
  readonly keptTopics = new Map<Uuid, KeptTopic<TopicLog>>()
  readonly captures = new Captures()
  stopped: LogStopped | undefined = undefined
  private readonly byId = new Map<Uuid, TopicLog>()
  private readonly byName = new Map<string, TopicLog>()
  private readonly byCollisionKey = new Map<string, TopicLog>()
  private readonly liveByName = new SortedValues<TopicLog>()
  private readonly storedById = new SortedValues<TopicLog>()

  constructor(shard: number) {
    this.shard = shard
  }

  topicByName(name: string): TopicLog | undefined {
    return this.byName.get(name)
  }

  topicById(topicId: Uuid): TopicLog | undefined {
    return this.byId.get(topicId)
  }

  topicByCollisionKey(key: string): TopicLog | undefined {
    return this.byCollisionKey.get(key)
  }

  topics(): ReadonlyArray<TopicLog> {
    return this.liveByName.values()
  }

  storedTopics(): ReadonlyArray<TopicLog> {
    return this.storedById.values()
  }

  storedTopicById(topicId: Uuid): TopicLog | undefined {
    return this.byId.get(topicId) ?? this.keptTopics.get(topicId)?.topic
  }

  group(groupId: string): GroupRecord | undefined {
    return this.groupLogs.get(groupId)
  }

  groups(): Iterable<GroupRecord> {
    return this.groupLogs.values()
  }

  configsOf(resource: ConfigResource): ReadonlyMap<string, string> {
    const configs = resource.type === "topic" ? this.byId.get(resource.name)?.configs : this.configs.get(resource)
    return configs ?? NO_CONFIGS
  }

  configured(type: Exclude<ConfigResource["type"], "topic">): ReadonlyArray<ConfigResource> {
    return this.configs.ofType(type)
  }

  /** Skips a void row, which is a row from an epoch that has ended. Only `applyRow` may call this method. */
  passOver(row: LogRow): AppliedEntry {
    this.seq = row.seq
    this.nonce = row.nonce
    return { seq: row.seq, standing: "void", effects: [], grown: [] }
  }

  /** Applies a row whose effects have been checked. Only applyRow may call this. */
  advance(row: LogRow, effects: ReadonlyArray<LogEffect>): AppliedEntry {
    this.checked = undefined
    this.seq = row.seq
    this.nonce = row.nonce
    this.epoch = row.epoch
    const grown: Array<PartitionLog> = []
    for (let index = 0; index < effects.length; index += 1) this.apply(effects[index]!, { row, index, grown })
    const deleted = effects.filter((effect) => effect.kind === "topic-deleted")
    if (deleted.length > 0) this.groupLogs.dropTopics(new Set(deleted.map(({ topicId }) => topicId)))
    if (row.seq % PRODUCER_EXPIRY_ENTRIES === 0) expireProducers(this, this.byId.values())
    return { seq: row.seq, standing: "valid", effects, grown }
  }

  private apply(effect: LogEffect, at: Applying): void {
    if ("groupId" in effect) return this.changeGroup(effect)
    switch (effect.kind) {
      case "genesis":
        return void (this.clusterId = effect.clusterId)
      case "topic-created":
        return this.addTopic(new TopicLog(effect, this.captures))
      case "topic-deleted":
        return this.deleteTopic(effect.topicId)
      case "topic-kept":
        return this.keepTopic(effect)
      case "topic-restored":
        return this.restoreTopic(effect)
      case "topic-purged":
        return this.purgeTopic(this.keptTopics.get(effect.topicId)!.topic)
      case "partitions-created":
        return this.growTopic(this.byId.get(effect.topicId)!, effect.partitions)
      case "producer-ids-allocated":
        this.nextProducerId = effect.first + effect.count
        return
      case "segment-committed":
      case "inline-committed":
      case "inline-declined":
      case "runs-inlined":
        return this.commit(effect, at)
      case "runs-packed":
      case "pack-deferred":
      case "pack-written":
        return applyPackEffect(this, effect)
      case "segment-at-risk":
      case "copies-confirmed":
      case "region-abandoned":
        return applyRiskEffect(this, effect)
      case "epoch-begun":
        return void (this.holder = effect.holder)
      case "indexed":
        return this.noteIndexed(effect.throughSeq)
      case "rewrite-stepped":
        this.rewrites = applyStep(this, this.rewrites, effect.step)
        return
      case "snapshot-requested":
      case "snapshot-taken":
      case "snapshot-removed":
        this.snapshots = this.snapshots.after(effect, this.seq, this)
        return
      case "move-ended":
      case "shared-ranges-listed":
        return this.moves.apply(effect)
      case "producers-claimed":
        return claimProducers(this, this.byId, effect)
      case "feed-advanced":
      case "jumps-paged":
      case "late-records-carried":
        if (effect.kind === "feed-advanced") this.feeds.advance(effect)
        return this.offsetMaps.apply(effect)
      case "configured":
        return this.configure(effect)
      case "security-changed":
        return this.security[effect.table].change(effect.rows)
      case "time-passed":
        return passProducerTime(this, this.byId.values(), effect.elapsedMs)
      case "format-raised":
        return this.raiseFormat(effect.level)
      case "log-start-moved":
        return this.moveLogStart(effect)
      default:
        return this.changeTransaction(effect)
    }
  }

  private changeGroup(effect: Extract<LogEffect, { readonly groupId: string }>): void {
    if (effect.kind === "group-changed") {
      this.passTime(effect.changedAtMs)
      if (effect.ends) this.transactions.discardStaged(effect.groupId)
      return this.groupLogs.change(effect)
    }
    this.transactions.discardStaged(effect.groupId, effect.offsets)
    if (effect.kind === "offsets-removed") return this.groupLogs.remove(effect)
    this.passTime(effect.committedAtMs)
    this.groupLogs.commit(effect)
  }

  private changeTransaction(effect: TransactionEffect): void {
    const { transactions, groupLogs: groups, byId } = this
    if ("atMs" in effect) this.passTime(effect.atMs)
    const retired = retiredProducerId(transactions, effect)
    applyTransactionEffect(
      {
        transactions,
        groups,
        keptTopics: this.keptTopics,
        hasPartition: (each) => byId.get(each.topicId)?.partitions[each.partition] !== undefined
      },
      effect,
      this.seq
    )
    if (retired === undefined) return
    for (const { partitions } of byId.values()) {
      for (const partition of partitions) partition.retireProducer(retired, this.producersByOwner)
    }
  }

  private moveLogStart({ topicId, partition: index, logStartOffset, position }: LogStartMoved): void {
    const partition = this.byId.get(topicId)!.partitions[index]!
    partition.moveLogStart(logStartOffset, position)
    this.moves.noteDeleted(partition)
  }

  private configure({ resource, configs }: Configured): void {
    if (resource.type !== "topic") {
      this.configs.set(resource, configMapOf(configs))
      const promotion = promotionIn(this, resource)
      return promotion === undefined ? undefined : this.offsetMaps.notePromoted(promotion)
    }
    const topic = this.byId.get(resource.name)!
    const oldTarget = bucketSetOfTopic(topic.configs)
    topic.configure(configs)
    this.liveByName.set(topic.name, topic)
    this.moves.noteConfigured(topic, oldTarget)
    this.offsetMaps.noteConfigured(topic)
    this.noteUseOf(bucketSetOfTopic(topic.configs))
  }

  private noteUseOf(bucketSet: string): void {
    if (regionOfLocalSet(bucketSet) !== undefined) this.usedLocalSets.add(bucketSet)
  }

  private passTime(appendTimeMs: number): void {
    this.timeMs = Math.max(this.timeMs, appendTimeMs)
    if (!hasFeature(this, "producerClock")) this.producerTimeMs = this.timeMs
    this.segments.advance(this.timeMs)
  }

  /** Replaces the state from a checkpoint. The checkpoint has been fully validated, and nothing here may fail. */
  replaceWith(scalars: StateScalars, topics: ReadonlyArray<TopicLog>, kept: ReadonlyArray<KeptTopic<TopicLog>>): void {
    assert(scalars.seq > this.seq, "a log state can only be restored to a later seq")
    Object.assign(this, scalars)
    for (const index of [this.byId, this.byName, this.byCollisionKey, this.keptTopics]) index.clear()
    this.liveByName.clear()
    this.storedById.clear()
    this.producersByOwner = new Tally()
    for (const topic of topics) this.addTopic(topic)
    for (const each of kept) {
      this.keptTopics.set(each.topic.topicId, each)
      this.storedById.set(each.topic.topicId, each.topic)
    }
  }

  private addTopic(topic: TopicLog): void {
    this.noteUseOf(bucketSetOfTopic(topic.configs))
    this.countProducers(topic, 1)
    this.byId.set(topic.topicId, topic)
    this.byName.set(topic.name, topic)
    this.byCollisionKey.set(collisionKey(topic.name), topic)
    this.liveByName.set(topic.name, topic)
    this.storedById.set(topic.topicId, topic)
  }

  private growTopic(topic: TopicLog, partitions: number): void {
    topic.growTo(partitions)
    // Readers notice the change because `topics()` returns a new array.
    this.liveByName.set(topic.name, topic)
  }

  private deleteTopic(topicId: Uuid): void {
    const topic = this.byId.get(topicId)!
    this.countProducers(topic, -1)
    this.byId.delete(topicId)
    this.byName.delete(topic.name)
    this.byCollisionKey.delete(collisionKey(topic.name))
    this.liveByName.delete(topic.name)
    if (!this.keptTopics.has(topicId)) this.purgeTopic(topic)
  }

  private keepTopic({ topicId, deletedAtMs, untilMs }: TopicKept): void {
    const topic = this.byId.get(topicId)!
    this.keptTopics.set(topicId, {
      topic,
      deletedAtMs,
      untilMs,
      committedOffsets: committedOffsetsIn(this.groups(), topic)
    })
  }

  private restoreTopic({ topicId, name, restoredAtMs }: TopicRestored): void {
    const { topic, committedOffsets } = this.keptTopics.get(topicId)!
    this.keptTopics.delete(topicId)
    topic.rename(name)
    if (!hasFeature(this, "transactions")) for (const each of topic.partitions) each.abortOpenTransactions()
    this.addTopic(topic)
    this.passTime(restoredAtMs)
    for (const group of committedOffsets) this.groupLogs.commit({ ...group, committedAtMs: restoredAtMs })
  }

  private purgeTopic({ topicId, partitions }: TopicLog): void {
    this.keptTopics.delete(topicId)
    this.storedById.delete(topicId)
    this.deletedTopicIds.set(topicId, this.seq)
    this.moves.notePurged(topicId)
    this.feeds.notePurged(topicId)
    this.offsetMaps.notePurged(topicId)
    for (const partition of partitions) this.residentRuns -= partition.runCount
  }

  private forgetDeleted(): void {
    let tooMany = -logLimits.deletedTopicIdsKept
    for (const seq of this.deletedTopicIds.values()) if (seq <= this.indexedSeq) tooMany += 1
    for (const topicId of this.deletedTopicIds.keys()) {
      if (tooMany <= 0) return
      this.deletedTopicIds.delete(topicId)
      tooMany -= 1
    }
  }

  private raiseFormat(level: number): void {
    this.pagedRisks = pagedRisksAtLevel(this, level)
    this.formatLevel = level
  }

  private noteIndexed(seq: number): void {
    this.indexedSeq = seq
    this.indexedAtSeq = this.seq
    this.forgetDeleted()
    this.pagedRisks = pagedRisksThrough(this, seq)
    this.rewrites = withoutListed(this.rewrites, seq)
    for (const topic of this.storedTopics()) {
      for (const partition of topic.partitions) {
        this.residentRuns -= partition.dropThrough(seq)
        if (hasFeature(this, "transactions")) partition.advanceAbortWindow()
      }
    }
  }

  private commit(effect: CommitEffect | InlineEffect | InlineDeclined, { row, index, grown }: Applying): void {
    if (effect.kind === "runs-inlined") return this.commitInline(effect, grown)
    if (effect.kind === "segment-committed") this.commitSegment(effect, grown)
    if (effect.kind === "inline-committed") this.commitInline(effect, grown)
    this.segments.add(effect, { seq: row.seq, effectIndex: index, entry: row.entry })
  }

  private commitSegment(effect: SegmentCommitted, grown: Array<PartitionLog>): void {
    this.noteUseOf(effect.bucketSet)
    this.commitRuns(segmentRefOf(effect, this.seq), effect.runs, grown)
  }

  private commitInline(effect: InlineEffect, grown: Array<PartitionLog>): void {
    this.unpacked.add(this.seq, effect)
    this.commitRuns(inlineSegmentOf(effect, this.seq), effect.runs, grown)
  }

  private commitRuns(segment: SegmentRef, runs: ReadonlyArray<CommittedRun>, grown: Array<PartitionLog>): void {
    this.passTime(segment.appendTimeMs)
    const at = {
      segment,
      producerTimeMs: this.producerTimeMs,
      expirationMs: expirationMsOf(this),
      issuer: this,
      totals: this.producersByOwner
    }
    const moment = { seq: this.seq, atMs: segment.appendTimeMs }
    for (const run of runs) {
      const live = this.byId.get(run.topicId)?.partitions[run.partition]
      if (run.baseOffset < 0) {
        for (const excludedAt of run.excluded.keys()) live?.noteExcluded(run, excludedAt, at)
        continue
      }
      if (live !== undefined && live.lastSeq !== this.seq) grown.push(live)
      // A deleted topic still receives transaction markers, but its producers are not counted.
      const partition = live ?? this.keptTopics.get(run.topicId)!.topic.partitions[run.partition]!
      partition.commitRun(run, live === undefined ? { ...at, totals: new Tally() } : at)
      this.residentRuns += 1
      this.transactions.noteRun(run, moment)
      this.moves.noteCommitted(partition, run, segment)
    }
  }

  private countProducers({ partitions }: TopicLog, sign: 1 | -1): void {
    for (const { producers } of partitions) producers?.addTo(this.producersByOwner, sign)
  }
}
