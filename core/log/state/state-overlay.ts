/**
 * A view of the log state as it would be after further effects, without modifying it [pure].
 *
 * `decide` uses an overlay so that the commands of one entry see each other's effects. An entry is also checked against
 * an overlay before it is applied. The overlay stores only what the entry touches and reads everything else from the
 * log state, which must not change in the meantime.
 */
import { logLimits } from "../limits.ts"
import { bucketSetOfTopic } from "#core/model/topic-placement.ts"
import { type Uuid } from "#core/model/uuid.ts"
import {
  ALL_BROKERS,
  type ConfigResource,
  type Configs,
  type SecurityTableName,
  type TopicPartition
} from "../format/command.ts"
import { type DeferredPack, type Pack } from "../features/inline/format.ts"
import { type LogEffect, type CommitEffect, type TopicRestored } from "../format/effect.ts"
import { collisionKey } from "#core/model/topic-name.ts"
import { type SegmentAddress } from "#core/ports/segment-store.ts"
import { type MutableLogState } from "./log-state.ts"
import { type TopicLog } from "./topic-log.ts"
import { GroupLogs } from "../features/groups/group-log.ts"
import { type KeptTopic } from "./kept-topic.ts"
import { type Issuer } from "./producer-id-ranges.ts"
import { PartitionOverlay } from "./partition-overlay.ts"
import { type SnapshotEffect } from "../features/snapshots/format.ts"
import { isHeldBack, type Snapshots } from "../features/snapshots/snapshots.ts"
import { TransactionTable } from "../features/transactions/transaction-table.ts"
import { mayBeEvicted } from "../features/transactions/evicted-producers.ts"
import { REGIONS_RESOURCE } from "../features/placement/quorum-members.ts"
import { isReservationResource, keyOfResource, sortedConfigs } from "./resource-configs.ts"
import { outputsOf, RewritesOverlay } from "../features/rewrites/rewrites.ts"
import { RisksOverlay } from "../features/risks/segment-risks.ts"
import { SecurityTableOverlay } from "../features/security/security-tables.ts"
import { type TopicMoves } from "../features/placement/topic-moves.ts"
import { type FeedProgress, type FeedUpdate } from "../features/feeds/format.ts"
import { decodeOwnership } from "#core/model/mirror-config.ts"
import { LOCAL, type TopicOwnership } from "#core/model/ownership.ts"
import { feedProgressOf } from "../features/feeds/feed-progress.ts"
import { residentJumpsOf } from "../features/offset-maps/offset-maps.ts"
import { ownershipOf } from "../features/ownership/topic-ownership.ts"
import { type PartitionRange } from "../features/risks/format.ts"
import { isWrittenOff, soleRegionsOf } from "../features/risks/sole-copies.ts"

class TopicOverlay {
  readonly topicId: Uuid
  name: string
  partitionCount: number
  private readonly committed: TopicLog | undefined
  private readonly partitions = new Map<number, PartitionOverlay>()

  constructor(
    topic: { readonly topicId: Uuid; readonly name: string },
    committed: TopicLog | undefined,
    count: number
  ) {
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

export class StateOverlay {
  nextProducerId: number
  clusterId: Uuid | undefined
  /** The runs of entries up to this seq are in index pages. */
  indexedSeq: number
  formatLevel: number
  /** The log state's seq. The entry that the overlay represents has a higher seq. */
  readonly appliedSeq: number
  /** The log state's epoch. */
  readonly epoch: number
  readonly groups: GroupLogs
  readonly transactions: TransactionTable
  readonly rewrites: RewritesOverlay
  readonly risks: RisksOverlay
  snapshots: Snapshots
  /** The size of the inline runs that have not been packed, and the seq of their oldest entry (or Infinity). */
  unpackedBytes: number
  firstUnpackedSeq: number
  /** The number of resources, other than topics and reservations, that have configs. */
  configuredCount: number
  private readonly state: MutableLogState
  /** The size of the deferred packs. It is computed on first use. */
  private deferredBytes: number | undefined = undefined
  /** The topics by id. An undefined value marks a topic that was deleted in this overlay. */
  private readonly touched = new Map<Uuid, TopicOverlay | undefined>()
  /** The deleted topics that can be restored, by id. They still receive transaction markers. */
  private readonly kept = new Map<Uuid, TopicOverlay>()
  /**
   * How many more deleted topics, and how many more of their partitions, can be kept for restoring. It is computed on
   * first use.
   */
  private roomToKeep: { topics: number; partitions: number } | undefined = undefined
  private readonly createdByName = new Map<string, TopicOverlay>()
  private readonly createdByCollisionKey = new Map<string, TopicOverlay>()
  private readonly committed = new Map<Uuid, CommitEffect>()
  private readonly declined = new Set<Uuid>()
  private readonly configured = new Map<string, Configs>()
  private readonly feeds = new Map<string, FeedProgress>()
  private readonly carried = new Map<string, number>()
  private readonly security: Partial<Record<SecurityTableName, SecurityTableOverlay>> = {}
  /** Caches decoded entries by seq, because after a failover agents resend many commits that are in the same entry. */
  private readonly decoded = new Map<number, ReadonlyArray<LogEffect>>()

  constructor(state: MutableLogState) {
    this.state = state
    this.nextProducerId = state.nextProducerId
    this.clusterId = state.clusterId
    this.indexedSeq = state.indexedSeq
    this.formatLevel = state.formatLevel
    this.appliedSeq = state.seq
    this.epoch = state.epoch
    this.groups = new GroupLogs(state.groupLogs)
    this.transactions = new TransactionTable(state.transactions)
    this.unpackedBytes = state.unpacked.byteLength
    this.firstUnpackedSeq = state.unpacked.firstSeq
    this.rewrites = new RewritesOverlay(state, state.rewrites)
    this.risks = new RisksOverlay(state)
    this.snapshots = state.snapshots
    this.configuredCount = state.configs.count
  }

  /** The committed state, which classifies producer ids as the overlay would. */
  get issuer(): Issuer {
    return this.state
  }

  topic(topicId: Uuid): TopicOverlay | undefined {
    const overlaid = this.touched.get(topicId)
    if (overlaid !== undefined || this.touched.has(topicId)) return overlaid
    const topic = this.state.topicById(topicId)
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

  topicNamed(name: string): TopicOverlay | undefined {
    const topic = this.state.topicByName(name)
    return this.createdByName.get(name) ?? (topic === undefined ? undefined : this.topic(topic.topicId))
  }

  /** Returns the live topic whose name is the same, or differs only in `.` and `_`. */
  topicColliding(name: string): TopicOverlay | undefined {
    const key = collisionKey(name)
    const topic = this.state.topicByCollisionKey(key)
    return this.createdByCollisionKey.get(key) ?? (topic === undefined ? undefined : this.topic(topic.topicId))
  }

  /**
   * Returns whether a live or deleted topic has this id. Ids that have been dropped from
   * `MutableLogState.deletedTopicIds` are not recognized.
   */
  isTopicIdUsed(topicId: Uuid): boolean {
    return (
      this.touched.has(topicId) ||
      this.state.storedTopicById(topicId) !== undefined ||
      this.state.deletedTopicIds.has(topicId)
    )
  }

  isTopicDeleted(topicId: Uuid): boolean {
    return this.topic(topicId) === undefined && this.isTopicIdUsed(topicId)
  }

  createTopic(
    topic: {
      readonly topicId: Uuid
      readonly name: string
      readonly partitions: number
      readonly configs: Configs
    },
    overlay = new TopicOverlay(topic, undefined, topic.partitions)
  ): void {
    this.configured.set(keyOfResource({ type: "topic", name: topic.topicId }), sortedConfigs(new Map(topic.configs)))
    this.touched.set(topic.topicId, overlay)
    this.createdByName.set(topic.name, overlay)
    this.createdByCollisionKey.set(collisionKey(topic.name), overlay)
  }

  /** Keeps a live topic's partitions for restoring. The topic must be deleted next. */
  keepTopic(topicId: Uuid): void {
    this.kept.set(topicId, this.topic(topicId)!)
  }

  deleteTopic(topic: TopicOverlay): void {
    this.touched.set(topic.topicId, undefined)
    if (this.createdByName.get(topic.name) !== topic) return
    this.createdByName.delete(topic.name)
    this.createdByCollisionKey.delete(collisionKey(topic.name))
  }

  /**
   * Returns the deleted topic that is kept for restoring, unless this entry has already deleted, restored or purged it.
   */
  keptTopic(topicId: Uuid): KeptTopic<TopicLog> | undefined {
    return this.touched.has(topicId) ? undefined : this.state.keptTopics.get(topicId)
  }

  /** Reserves room to keep this topic for restoring after it is deleted. Returns false if there is no room. */
  takeRoomToKeep(topicId: Uuid): boolean {
    const room = (this.roomToKeep ??= roomToKeep(this.state.keptTopics))
    const { partitionCount } = this.topic(topicId)!
    if (room.topics < 1 || room.partitions < partitionCount) return false
    room.topics -= 1
    room.partitions -= partitionCount
    return true
  }

  restoreTopic(
    { topic, committedOffsets }: KeptTopic<TopicLog>,
    as: Pick<TopicRestored, "name" | "restoredAtMs">
  ): void {
    const { topicId, partitions, configs } = topic
    const overlay = this.keptOverlay(topicId)!
    overlay.name = as.name
    this.kept.delete(topicId)
    this.createTopic({ topicId, name: as.name, partitions: partitions.length, configs: [...configs] }, overlay)
    for (const group of committedOffsets) this.groups.commit({ ...group, committedAtMs: as.restoredAtMs })
  }

  purgeTopic(topicId: Uuid): void {
    this.kept.delete(topicId)
    this.touched.set(topicId, undefined)
  }

  hasPartition({ topicId, partition }: { readonly topicId: Uuid; readonly partition: number }): boolean {
    const topic = this.topic(topicId)
    return topic !== undefined && partition < topic.partitionCount
  }

  /** Returns the resource's configs sorted by key. The list is empty if it has none or does not exist. */
  configsOf(resource: ConfigResource): Configs {
    return this.configured.get(keyOfResource(resource)) ?? sortedConfigs(this.state.configsOf(resource))
  }

  /** The stored members of the write quorums, as they were before this entry. */
  get regionConfigs(): ReadonlyMap<string, string> {
    return this.state.configsOf(REGIONS_RESOURCE)
  }

  /** The configs that apply to all brokers, as they were before this entry. */
  get clusterConfigs(): ReadonlyMap<string, string> {
    return this.state.configsOf(ALL_BROKERS)
  }

  /** Returns whether an eviction that began before this entry may have removed the producer's transactional id. */
  mayBeEvicted(producerId: number): boolean {
    return mayBeEvicted(this.state, producerId)
  }

  /** The moves of topics, as they were before this entry. */
  get moves(): Pick<TopicMoves, "canEnd" | "get"> {
    return this.state.moves
  }

  /** Returns whether, before this entry, a topic was placed in the bucket set or had misplaced records there. */
  mayHaveRecordsIn(bucketSet: string): boolean {
    return this.state.storedTopics().some((topic) => {
      if (isWrittenOff(this.state, topic, bucketSet)) return false
      const { topicId, configs } = topic
      const ranges = [...(this.state.moves.get(topicId)?.misplaced.values() ?? [])].flat()
      return bucketSetOfTopic(configs) === bucketSet || ranges.some(({ bucketSets }) => bucketSets.includes(bucketSet))
    })
  }

  /** Returns the regions that, before this entry, may have had the only copy of some of these offsets. */
  soleRegionsOf(range: PartitionRange): ReadonlyArray<string> {
    return soleRegionsOf(this.state, range)
  }

  /** Returns the partition's high watermark after an earlier entry, or 0 if the runs in memory do not show it. */
  endOffsetAt({ topicId, partition: index }: TopicPartition, seq: number): number {
    const partition = this.state.storedTopicById(topicId)?.partitions[index]
    if (partition === undefined || seq < this.state.indexedSeq) return 0
    const count = partition.countThrough(seq)
    return count < partition.runCount ? partition.run(count).baseOffset : partition.highWatermark
  }

  /** Returns the progress of a partition's feed. A topic that is promoted in this entry has none yet. */
  feedProgress(topicId: Uuid, index: number): FeedProgress | undefined {
    const partition = this.state.topicById(topicId)?.partitions[index]
    if (partition === undefined || this.topic(topicId) === undefined) return undefined
    if (this.isMirrored(topicId)) return undefined
    return this.feeds.get(`${topicId}/${index}`) ?? feedProgressOf(this.state, partition)
  }

  advanceFeed({ topicId, partition, progress }: FeedUpdate): void {
    this.feeds.set(`${topicId}/${partition}`, progress)
  }

  /** Returns the number of jumps of a partition that the log state held before this entry. */
  residentJumps({ topicId, partition }: TopicPartition): number {
    return residentJumpsOf(this.state.offsetMaps.get(topicId, partition))
  }

  /** Returns the source offset at which the last step of a partition's carry-over ended. */
  carriedOffset({ topicId, partition }: TopicPartition): number {
    return this.carried.get(`${topicId}/${partition}`) ?? this.state.offsetMaps.get(topicId, partition).carriedOffset
  }

  carryTo({ topicId, partition }: TopicPartition, sourceOffset: number): void {
    this.carried.set(`${topicId}/${partition}`, sourceOffset)
  }

  /** A topic that does not exist counts as local. */
  ownershipOf(topicId: Uuid): TopicOwnership {
    const changed = this.changedConfigsOf(topicId)
    if (changed !== undefined) return decodeOwnership(new Map(changed))
    const topic = this.state.topicById(topicId)
    return topic === undefined ? LOCAL : ownershipOf(topic)
  }

  isMirrored(topicId: Uuid): boolean {
    return "link" in this.ownershipOf(topicId)
  }

  topicConfig(topicId: Uuid, name: string): string | undefined {
    const changed = this.changedConfigsOf(topicId)
    if (changed !== undefined) return changed.find(([key]) => key === name)?.[1]
    return this.state.topicById(topicId)?.configs.get(name)
  }

  private changedConfigsOf(topicId: Uuid): Configs | undefined {
    return this.configured.size === 0 ? undefined : this.configured.get(keyOfResource({ type: "topic", name: topicId }))
  }

  configure(resource: ConfigResource, configs: Configs): void {
    if (resource.type !== "topic" && !isReservationResource(resource)) {
      this.configuredCount += Math.sign(configs.length) - Math.sign(this.configsOf(resource).length)
    }
    this.configured.set(keyOfResource(resource), configs)
  }

  securityTable(table: SecurityTableName): SecurityTableOverlay {
    return (this.security[table] ??= new SecurityTableOverlay(this.state.security[table]))
  }

  /** Returns the effect that committed this segment, in this overlay or earlier. */
  segment(segmentId: Uuid, entries: ReadonlyMap<number, Uint8Array>): CommitEffect | undefined {
    return this.committed.get(segmentId) ?? this.state.segments.get(segmentId, entries, this.decoded)
  }

  /**
   * Returns whether a segment whose id is not in the log state can be committed. The segment must be so new that, if it
   * had already been committed, the log state would still have its id.
   */
  isCommittable(createdAtMs: number): boolean {
    return createdAtMs > this.state.segments.forgottenMs
  }

  /**
   * Returns false if no matching segment has been committed after this seq, or is about to be swapped in. It visits all
   * partitions, so it is only for rare commands.
   */
  mayHaveAddedSince(seq: number, isMatch: (segment: SegmentAddress) => boolean): boolean {
    if (this.indexedSeq > seq) return true
    const committed = this.committed.values().filter((effect) => effect.kind === "segment-committed")
    if ([...committed, ...this.rewrites.open.flatMap(outputsOf)].some(isMatch)) return true
    if (this.state.rewrites.unlisted.some((segment) => segment.seq > seq && isMatch(segment))) return true
    for (const partition of this.state.storedTopics().flatMap(({ partitions }) => partitions)) {
      for (let index = partition.countThrough(seq); index < partition.runCount; index++) {
        if (isMatch(partition.run(index).segment)) return true
      }
    }
    return false
  }

  hasSegment(segmentId: Uuid): boolean {
    return this.committed.has(segmentId) || this.declined.has(segmentId) || this.state.segments.has(segmentId)
  }

  decline(declinedId: Uuid): void {
    this.declined.add(declinedId)
  }

  /** Returns the number of remembered commits that were created in or after the second of this time. */
  countCommitsSince(timeMs: number): number {
    return this.committed.size + this.state.segments.countSince(timeMs)
  }

  addInlineBytes(byteLength: number): void {
    if (byteLength === 0) return
    this.unpackedBytes += byteLength
    this.firstUnpackedSeq = Math.min(this.firstUnpackedSeq, this.appliedSeq + 1)
  }

  /** The size of the inline runs and the deferred packs, which every agent holds in memory. */
  get unwrittenBytes(): number {
    return this.unpackedBytes + (this.deferredBytes ??= this.state.unpacked.deferredBytes)
  }

  deferPack({ bytes }: DeferredPack): void {
    this.deferredBytes = this.unwrittenBytes - this.unpackedBytes + bytes.length
  }

  /** Returns whether the pack was deferred before this entry. */
  isDeferred(segmentId: Uuid): boolean {
    return this.state.unpacked.deferred.has(segmentId)
  }

  pack({ firstSeq, throughSeq }: Pack): void {
    const { entries } = this.state.unpacked
    for (const { seq, byteLength } of entries)
      if (seq >= firstSeq && seq <= throughSeq) this.unpackedBytes -= byteLength
    const next = entries.find(({ seq }) => seq > throughSeq)
    this.firstUnpackedSeq = next?.seq ?? (this.unpackedBytes > 0 ? this.appliedSeq + 1 : Infinity)
  }

  changeSnapshots(effect: SnapshotEffect): void {
    this.snapshots = this.snapshots.after(effect, this.appliedSeq + 1, this.state)
  }

  /** Returns whether a snapshot that was pending before this entry still holds back the producer's transaction. */
  isHeldBack(producerId: number, topicId: Uuid): boolean {
    return this.snapshots.pending === this.state.snapshots.pending && isHeldBack(this.state, producerId, topicId)
  }

  addSegment(effect: CommitEffect): void {
    this.committed.set(effect.segmentId, effect)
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
