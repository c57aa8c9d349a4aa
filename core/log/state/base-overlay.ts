/**
 * A view of the log state as it would be after further effects, without modifying it [pure].
 *
 * `decide` uses an overlay so that the commands of one entry see each other's effects. An entry is also checked against
 * an overlay before it is applied. The overlay stores only what the entry touches and reads everything else from the
 * log state. The sequencer keeps an overlay for several entries (sequencer/lookahead.ts), so the log state may apply
 * the overlay's own earlier entries in the meantime, but no others.
 *
 * This class covers the base of the log state. The features add their fields to it (`createOverlay` in log-state.ts).
 */
import { type TopicPartition } from "../format/partition.ts"
import { type ConfigResource, type Configs } from "../format/resource.ts"
import { logLimits } from "../limits.ts"
import { collisionKey } from "#core/model/topic-name.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type BaseState } from "./base-state.ts"
import { type KeptTopic } from "./kept-topic.ts"
import { PartitionOverlay } from "./partition-overlay.ts"
import { isReservationResource, keyOfResource, sortedConfigs } from "./resource-configs.ts"
import { hasRoomFor, sizeWith, type StateSize } from "./state-size.ts"
import { type TopicLog } from "./topic-log.ts"
import { type NewTopic } from "./topic-state.ts"

class TopicOverlay {
  readonly topicId: Uuid
  name: string
  partitionCount: number
  private readonly committed: TopicLog | undefined
  private readonly partitions = new Map<number, PartitionOverlay>()

  constructor(topic: Pick<NewTopic, "topicId" | "name">, committed: TopicLog | undefined, count: number) {
    this.topicId = topic.topicId
    this.name = topic.name
    this.committed = committed
    this.partitionCount = count
  }

  partition(index: number): PartitionOverlay | undefined {
    if (index >= this.partitionCount) return undefined
    const overlaid = this.partitions.get(index)
    if (overlaid !== undefined) return overlaid
    const overlay = new PartitionOverlay(this.committed?.partitions[index])
    this.partitions.set(index, overlay)
    return overlay
  }
}

export class BaseOverlay {
  /** The log state before the entry, and before the entries that are still in flight. */
  readonly applied: BaseState
  /** The seq of the newest entry that the overlay represents. */
  seq: number
  nextProducerId: number
  clusterId: Uuid | undefined
  /** The runs of entries up to this seq are in index pages. */
  indexedSeq: number
  formatLevel: number
  /** The number of resources, other than topics and reservations, that have configs. */
  configuredCount: number
  reservationCount: number
  /** The size of the state with all growth that `takeRoom` has granted. A purge frees room only for later entries. */
  size: StateSize
  /** The topics by id. An undefined value marks a topic that was deleted in this overlay. */
  private readonly touched = new Map<Uuid, TopicOverlay | undefined>()
  /** The deleted topics that can be restored, by id. They still receive transaction markers. */
  private readonly kept = new Map<Uuid, TopicOverlay>()
  /**
   * How many more deleted topics, and how many more of their partitions, can be kept for restoring. It is computed on
   * first use.
   */
  private roomToKeep: { topics: number; partitions: number } | undefined = undefined
  private readonly createdByCollisionKey = new Map<string, TopicOverlay>()
  private readonly configured = new Map<string, Configs>()

  constructor(state: BaseState) {
    this.applied = state
    this.seq = state.seq + 1
    this.nextProducerId = state.nextProducerId
    this.clusterId = state.clusterId
    this.indexedSeq = state.indexedSeq
    this.formatLevel = state.formatLevel
    this.configuredCount = state.configs.count
    this.reservationCount = state.configs.reservationCount
    this.size = state.size
  }

  /** Reserves room for more topics, partitions or configs. Returns false if there is none. */
  takeRoom(limits: StateSize, growth: Partial<StateSize>): boolean {
    if (!hasRoomFor(this, limits, growth)) return false
    this.size = sizeWith(this.size, growth)
    return true
  }

  topic(topicId: Uuid): TopicOverlay | undefined {
    const overlaid = this.touched.get(topicId)
    if (overlaid !== undefined || this.touched.has(topicId)) return overlaid
    const topic = this.applied.topicById(topicId)
    if (topic === undefined) return undefined
    const overlay = new TopicOverlay(topic, topic, topic.partitions.length)
    this.touched.set(topicId, overlay)
    return overlay
  }

  /** Returns a partition of a live topic, or of a deleted topic that can still be restored. */
  storedPartition(topicId: Uuid, index: number): PartitionOverlay | undefined {
    return (this.topic(topicId) ?? this.keptOverlay(topicId))?.partition(index)
  }

  private keptOverlay(topicId: Uuid): TopicOverlay | undefined {
    const topic = this.kept.has(topicId) ? undefined : this.keptTopic(topicId)?.topic
    if (topic !== undefined) this.kept.set(topicId, new TopicOverlay(topic, topic, topic.partitions.length))
    return this.kept.get(topicId)
  }

  /** Returns the live topic whose name is the same, or differs only in `.` and `_`. */
  topicColliding(name: string): TopicOverlay | undefined {
    const key = collisionKey(name)
    const topic = this.applied.topicByCollisionKey(key)
    return this.createdByCollisionKey.get(key) ?? (topic === undefined ? undefined : this.topic(topic.topicId))
  }

  /**
   * Returns whether a live or deleted topic has this id. Ids that have been dropped from
   * `BaseState.deletedTopicIds` are not recognized.
   */
  isTopicIdUsed(topicId: Uuid): boolean {
    return (
      this.touched.has(topicId) ||
      this.applied.storedTopicById(topicId) !== undefined ||
      this.applied.deletedTopicIds.has(topicId)
    )
  }

  isTopicDeleted(topicId: Uuid): boolean {
    return this.topic(topicId) === undefined && this.isTopicIdUsed(topicId)
  }

  createTopic(
    topic: Omit<NewTopic, "createdAtMs">,
    overlay = new TopicOverlay(topic, undefined, topic.partitions)
  ): void {
    this.configured.set(keyOfResource({ type: "topic", name: topic.topicId }), sortedConfigs(new Map(topic.configs)))
    this.touched.set(topic.topicId, overlay)
    this.createdByCollisionKey.set(collisionKey(topic.name), overlay)
  }

  /** Keeps a live topic's partitions for restoring. The topic must be deleted next. */
  keepTopic(topicId: Uuid): void {
    this.kept.set(topicId, this.topic(topicId)!)
  }

  deleteTopic(topic: TopicOverlay): void {
    this.touched.set(topic.topicId, undefined)
    const key = collisionKey(topic.name)
    if (this.createdByCollisionKey.get(key) === topic) this.createdByCollisionKey.delete(key)
  }

  /**
   * Returns the deleted topic that is kept for restoring, unless this entry has already deleted, restored or purged it.
   */
  keptTopic(topicId: Uuid): KeptTopic<TopicLog> | undefined {
    return this.touched.has(topicId) ? undefined : this.applied.keptTopics.get(topicId)
  }

  /** Reserves room to keep this topic for restoring after it is deleted. Returns false if there is no room. */
  takeRoomToKeep(topicId: Uuid): boolean {
    const room = (this.roomToKeep ??= roomToKeep(this.applied.keptTopics))
    const { partitionCount } = this.topic(topicId)!
    if (room.topics < 1 || room.partitions < partitionCount) return false
    room.topics -= 1
    room.partitions -= partitionCount
    return true
  }

  restoreTopic({ topicId, partitions, configs }: TopicLog, name: string): void {
    const overlay = this.keptOverlay(topicId)!
    overlay.name = name
    this.kept.delete(topicId)
    this.createTopic({ topicId, name, partitions: partitions.length, configs: [...configs] }, overlay)
  }

  purgeTopic(topicId: Uuid): void {
    this.kept.delete(topicId)
    this.touched.set(topicId, undefined)
  }

  hasPartition({ topicId, partition }: TopicPartition): boolean {
    const topic = this.topic(topicId)
    return topic !== undefined && partition < topic.partitionCount
  }

  /** Returns the resource's configs sorted by key. The list is empty if it has none or does not exist. */
  configsOf(resource: ConfigResource): Configs {
    return this.configured.get(keyOfResource(resource)) ?? sortedConfigs(this.applied.configsOf(resource))
  }

  /** Works like `configsOf`, but copies nothing unless this entry has changed the configs. */
  configMapOf(resource: ConfigResource): ReadonlyMap<string, string> {
    const changed = this.configured.size === 0 ? undefined : this.configured.get(keyOfResource(resource))
    return changed === undefined ? this.applied.configsOf(resource) : new Map(changed)
  }

  /** Returns the topic's configs if this entry has set them. */
  changedConfigsOf(topicId: Uuid): Configs | undefined {
    return this.configured.size === 0 ? undefined : this.configured.get(keyOfResource({ type: "topic", name: topicId }))
  }

  configure(resource: ConfigResource, configs: Configs): void {
    if (resource.type !== "topic") {
      const count = isReservationResource(resource) ? "reservationCount" : "configuredCount"
      this[count] += Math.sign(configs.length) - Math.sign(this.configsOf(resource).length)
    }
    this.configured.set(keyOfResource(resource), configs)
  }

  /**
   * Returns whether a segment whose id is not in the log state can be committed. The segment must be so new that, if it
   * had already been committed, the log state would still have its id.
   */
  isCommittable(createdAtMs: number): boolean {
    return createdAtMs > this.applied.segments.forgottenMs
  }
}

/**
 * Returns how many more deleted topics, and how many more of their partitions, can be kept for restoring. There is no
 * room once the deleted topics hold `logLimits.offsetsMax` committed offsets in total.
 */
const roomToKeep = (all: ReadonlyMap<Uuid, KeptTopic>): { topics: number; partitions: number } => {
  // Each entry of a mass deletion gets here, long after the room has run out.
  if (all.size >= logLimits.keptTopicsMax) return { topics: 0, partitions: 0 }
  const room = { topics: logLimits.keptTopicsMax as number, partitions: logLimits.keptPartitionsMax as number }
  let offsetCount = 0
  for (const { topic, committedOffsets } of all.values()) {
    room.topics -= 1
    room.partitions -= topic.partitions.length
    for (const { offsets } of committedOffsets) offsetCount += offsets.length
  }
  return offsetCount < logLimits.offsetsMax ? room : { topics: 0, partitions: 0 }
}
