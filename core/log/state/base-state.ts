/**
 * The part of the log state that belongs to no feature [pure]: the position in the log, its clocks, the topics with
 * their partitions, the configs, and the remembered segments. The features add their fields to it (log-state.ts).
 */
import { hasFeature } from "../format/format-level.ts"
import { type ConfigResource, type Configs } from "../format/resource.ts"
import { logLimits } from "../limits.ts"
import { assert } from "#core/model/assert.ts"
import { SortedValues } from "#core/model/collections/sorted-values.ts"
import { Tally } from "#core/model/collections/tally.ts"
import { collisionKey } from "#core/model/topic-name.ts"
import { type Uuid, UUID_ZERO } from "#core/model/uuid.ts"
import { type ProducerOwner } from "#core/security/rules/producer-owner.ts"
import { Captures } from "./captures.ts"
import { type KeptTopic } from "./kept-topic.ts"
import { RememberedSegments } from "./remembered-segments.ts"
import { ResourceConfigs } from "./resource-configs.ts"
import { NO_SIZE, sizeOfTopic, sizeWith, type StateSize } from "./state-size.ts"
import { NO_CONFIGS, type TopicLog } from "./topic-log.ts"
import { type TopicState } from "./topic-state.ts"
import { record, text, uuid, type ValueOf } from "../format/field.ts"

/** The agent that is the sequencer of a shard for one epoch. */
export const holderField = record({
  name: text("sequencer's name"),
  /** Identifies the process. A restarted agent counts as a different sequencer. */
  session: uuid("sequencer's session"),
  region: text("sequencer's region")
})
export type EpochHolder = ValueOf<typeof holderField>

/** The scalar fields of a log state, as stored in a checkpoint. */
export interface StateScalars {
  /** The seq of the last applied entry, or 0 before the first. */
  readonly seq: number
  /** The nonce of the last applied row. */
  readonly nonce: Uuid
  /** The highest epoch seen. */
  readonly epoch: number
  /** The sequencer of the current epoch, or undefined before the first epoch. */
  readonly holder: EpochHolder | undefined
  /** The cluster id, or undefined before the genesis entry is applied. */
  readonly clusterId: Uuid | undefined
  /** The lowest producer id that has not been allocated. */
  readonly nextProducerId: number
  /** The runs of entries up to this seq are in index pages and no longer in memory. It is 0 before the first flush. */
  readonly indexedSeq: number
  /** The seq of the entry that last advanced `indexedSeq`. The next flush to index pages ends at this entry. */
  readonly indexedAtSeq: number
  /** The format level, which determines what may be written (format-level.ts). */
  readonly formatLevel: number
  /**
   * The log's time, which is the largest time seen and never decreases. It orders segments, and determines when their
   * ids are dropped from `segments`.
   */
  readonly timeMs: number
  /** The total number of in-memory runs in all partitions. */
  readonly residentRuns: number
  /**
   * The clock for producer expiry. At format level 1 it equals `timeMs`, which an error in the database's clock can
   * move ahead. From level 2 on, it advances only by the elapsed time that sequencers measure.
   */
  readonly producerTimeMs: number
}

export interface BaseView extends Omit<StateScalars, "residentRuns" | "producerTimeMs"> {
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
  /** The number of producer states per owner, summed over all partitions. */
  readonly producersByOwner: Omit<Tally<ProducerOwner>, "add">
  /** Returns the configs that are set on the resource itself. The map is empty if it has none or does not exist. */
  readonly configsOf: (resource: ConfigResource) => ReadonlyMap<string, string>
  /** Returns the resources of this type that have configs. */
  readonly configured: (type: Exclude<ConfigResource["type"], "topic">) => ReadonlyArray<ConfigResource>
  /** The configs of all resources except topics. */
  readonly configs: Pick<ResourceConfigs, "count" | "reservationCount" | "values">
  readonly size: StateSize
}

/** The members outside `BaseView` are for the features, the sequencer, checkpoints and the state digest. */
export class BaseState implements BaseView, StateScalars {
  readonly shard: number
  seq = 0
  nonce: Uuid = UUID_ZERO
  epoch = 0
  timeMs = 0
  holder: EpochHolder | undefined = undefined
  indexedSeq = 0
  indexedAtSeq = 0
  residentRuns = 0
  clusterId: Uuid | undefined = undefined
  nextProducerId = 0
  formatLevel = 1
  producerTimeMs = 0
  producersByOwner = new Tally<ProducerOwner>()
  readonly segments = new RememberedSegments()
  readonly configs = new ResourceConfigs()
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
  private readonly byId = new Map<Uuid, TopicLog>()
  private readonly byName = new Map<string, TopicLog>()
  private readonly byCollisionKey = new Map<string, TopicLog>()
  private readonly liveByName = new SortedValues<TopicLog>()
  private readonly storedById = new SortedValues<TopicLog>()
  /** The size of the live and the kept topics. */
  private topicsSize = NO_SIZE
  private readonly purgeListeners: Array<(topicId: Uuid) => void> = []

  constructor(shard: number) {
    this.shard = shard
  }

  get size(): StateSize {
    return sizeWith(this.topicsSize, { configBytes: this.configs.bytes })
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

  configsOf(resource: ConfigResource): ReadonlyMap<string, string> {
    const configs = resource.type === "topic" ? this.byId.get(resource.name)?.configs : this.configs.get(resource)
    return configs ?? NO_CONFIGS
  }

  configured(type: Exclude<ConfigResource["type"], "topic">): ReadonlyArray<ConfigResource> {
    return this.configs.ofType(type)
  }

  /** Returns the live topics in no particular order, without sorting them. */
  liveTopics(): Iterable<TopicLog> {
    return this.byId.values()
  }

  /** Calls the listener whenever an entry removes a topic permanently, so that a feature can forget the topic. */
  onPurged(listener: (topicId: Uuid) => void): void {
    this.purgeListeners.push(listener)
  }

  passTime(appendTimeMs: number): void {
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
    this.topicsSize = NO_SIZE
    for (const topic of topics) this.addTopic(topic)
    for (const each of kept) {
      this.keptTopics.set(each.topic.topicId, each)
      this.storedById.set(each.topic.topicId, each.topic)
      this.countSize(each.topic, 1)
    }
  }

  /** Adds a new topic, or restores a kept one. */
  addTopic(topic: TopicLog): void {
    if (!this.keptTopics.delete(topic.topicId)) this.countSize(topic, 1)
    this.countProducers(topic, 1)
    this.byId.set(topic.topicId, topic)
    this.byName.set(topic.name, topic)
    this.byCollisionKey.set(collisionKey(topic.name), topic)
    this.liveByName.set(topic.name, topic)
    this.storedById.set(topic.topicId, topic)
  }

  growTopic(topic: TopicLog, partitions: number): void {
    this.countSize(topic, -1)
    topic.growTo(partitions)
    this.countSize(topic, 1)
    // Readers notice the change because `topics()` returns a new array.
    this.liveByName.set(topic.name, topic)
  }

  configureTopic(topic: TopicLog, configs: Configs): void {
    this.countSize(topic, -1)
    topic.configure(configs)
    this.countSize(topic, 1)
    this.liveByName.set(topic.name, topic)
  }

  /** Makes `topics()` return a new array, so that its readers discard what they have cached about the topic. */
  noteTopicChanged(topicId: Uuid): void {
    const topic = this.byId.get(topicId)
    if (topic !== undefined) this.liveByName.set(topic.name, topic)
  }

  deleteTopic(topicId: Uuid): void {
    const topic = this.byId.get(topicId)!
    this.countProducers(topic, -1)
    this.byId.delete(topicId)
    this.byName.delete(topic.name)
    this.byCollisionKey.delete(collisionKey(topic.name))
    this.liveByName.delete(topic.name)
    if (!this.keptTopics.has(topicId)) this.purgeTopic(topic)
  }

  purgeTopic(topic: TopicLog): void {
    const { topicId, partitions } = topic
    this.countSize(topic, -1)
    this.keptTopics.delete(topicId)
    this.storedById.delete(topicId)
    this.deletedTopicIds.set(topicId, this.seq)
    for (const listener of this.purgeListeners) listener(topicId)
    for (const partition of partitions) this.residentRuns -= partition.runCount
  }

  forgetDeleted(): void {
    let tooMany = -logLimits.deletedTopicIdsKept
    for (const seq of this.deletedTopicIds.values()) if (seq <= this.indexedSeq) tooMany += 1
    for (const topicId of this.deletedTopicIds.keys()) {
      if (tooMany <= 0) return
      this.deletedTopicIds.delete(topicId)
      tooMany -= 1
    }
  }

  private countSize({ partitions, configs }: TopicLog, sign: 1 | -1): void {
    this.topicsSize = sizeWith(this.topicsSize, sizeOfTopic(partitions.length, configs), sign)
  }

  private countProducers({ partitions }: TopicLog, sign: 1 | -1): void {
    for (const { producers } of partitions) producers?.addTo(this.producersByOwner, sign)
  }
}
