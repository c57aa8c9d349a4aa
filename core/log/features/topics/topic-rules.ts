/** Decides the commands of topics [pure]. A deleted topic is kept for a later restore (state/kept-topic.ts). */
import { deleteGraceMsOf } from "#core/config/topic-config.ts"
import { type DecideContext, type SharedOverlay } from "../feature.ts"
import { hasRoomForOffsets } from "../groups/group-limits.ts"
import { GroupLogs } from "../groups/group-log.ts"
import { isMirrored } from "../ownership/topic-ownership.ts"
import { isEvacuated } from "../placement/placement-rules.ts"
import { hasRoomForMarkers, writeMarkers } from "../transactions/transaction-rules.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { type KeptGroupOffsets, type KeptTopic } from "#core/log/state/kept-topic.ts"
import { NO_LIMITS, sizeOfTopic } from "#core/log/state/state-size.ts"
import { isInternalTopic } from "#core/model/internal-topics.ts"
import { type TopicLog } from "#core/log/state/topic-log.ts"
import { decodeOwnership, withOwnership } from "#core/model/mirror-config.ts"
import { LOCAL } from "#core/model/ownership.ts"
import { missingRestrictions } from "#core/model/restrictions.ts"
import { pinnedRegionOf } from "#core/model/topic-placement.ts"
import { type Uuid } from "#core/model/uuid.ts"
import {
  type CreatePartitions,
  type CreatePartitionsResult,
  type CreateTopic,
  type CreateTopicResult,
  type DeleteRecords,
  type DeleteRecordsResult,
  type DeleteTopic,
  type DeleteTopicResult,
  type PurgeTopic,
  type RestoreTopic,
  type RestoreTopicResult,
  type TopicEffect,
  type TopicRestored
} from "./format.ts"
import { restrictionsOfName, takeName, vacateName } from "../ownership/reserved-names.ts"
import { type Verdict } from "#core/log/format/kinds.ts"

type Context = DecideContext<TopicEffect>

/**
 * Creates a topic, with those restrictions of its name that the command does not override. If the topic id has been used
 * before, the result is `exists`, unless this is a retry of the same command.
 */
export const createTopic = (context: Context, command: CreateTopic): CreateTopicResult => {
  const { overlay, emit, databaseMs } = context
  const { topicId, name, partitions } = command
  const live = overlay.topic(topicId)
  if (live !== undefined) return { result: live.name === name ? "created" : "exists", topicId }
  if (overlay.isTopicIdUsed(topicId)) return { result: "exists", topicId }
  const other = overlay.topicColliding(name)
  if (other !== undefined) return { result: other.name === name ? "exists" : "collides", topicId: other.topicId }
  const configs = [...new Map([...restrictionsOfName(overlay, name), ...command.configs])]
  if (isEvacuated(context, pinnedRegionOf(new Map(configs)))) return { result: "evacuated", topicId }
  // Consumer groups create `__consumer_offsets` on first use.
  const limits = isInternalTopic(name) ? NO_LIMITS : context.stateLimits
  if (!overlay.takeRoom(limits, sizeOfTopic(partitions, configs))) return { result: "full", topicId }
  if (!takeName(context, name, decodeOwnership(new Map(configs)))) return { result: "exists", topicId }
  overlay.createTopic({ ...command, configs })
  emit({ kind: "topic-created", topicId, name, partitions, configs, createdAtMs: databaseMs })
  return { result: "created", topicId }
}

export const createPartitions = (context: Context, command: CreatePartitions): CreatePartitionsResult => {
  const { overlay, emit, stateLimits } = context
  const { topicId, partitions, mayBeDone } = command
  const topic = overlay.topic(topicId)
  if (topic === undefined) return { result: "unknown", partitions: 0 }
  if (mayBeDone && partitions === topic.partitionCount) return { result: "created", partitions }
  if (partitions <= topic.partitionCount) return { result: "not-more", partitions: topic.partitionCount }
  if (!overlay.takeRoom(stateLimits, { partitions: partitions - topic.partitionCount }))
    return { result: "full", partitions: topic.partitionCount }
  topic.partitionCount = partitions
  emit({ kind: "partitions-created", topicId, partitions })
  return { result: "created", partitions }
}

export const deleteRecords = ({ overlay, emit }: Context, { starts }: DeleteRecords): DeleteRecordsResult => ({
  starts: starts.map(({ topicId, partition: index, offset, position }) => {
    const partition = overlay.topic(topicId)?.partition(index)
    if (partition === undefined) return { result: "unknown", logStartOffset: -1 }
    if (offset > partition.nextOffset) return { result: "beyond", logStartOffset: partition.logStartOffset }
    if (offset > overlay.snapshots.logStartMaxOf(topicId, index)) {
      return { result: "in-snapshot", logStartOffset: partition.logStartOffset }
    }
    if (offset > partition.logStartOffset) {
      partition.logStartOffset = offset
      emit({ kind: "log-start-moved", topicId, partition: index, logStartOffset: offset, position })
    }
    return { result: "deleted", logStartOffset: partition.logStartOffset }
  })
})

export const deleteTopic = (context: Context, { topicId, mayBeDone }: DeleteTopic): DeleteTopicResult => {
  const { overlay, emit } = context
  const topic = overlay.topic(topicId)
  if (topic === undefined) return { result: mayBeDone && overlay.isTopicDeleted(topicId) ? "deleted" : "unknown" }
  if (overlay.snapshots.includes(topicId)) return { result: "in-snapshot" }
  if (!vacateName(context, topic)) return { result: "full" }
  keepTopic(context, topicId)
  overlay.deleteTopic(topic)
  emit({ kind: "topic-deleted", topicId })
  return { result: "deleted" }
}

/**
 * Marks a topic that is about to be deleted as restorable ("kept"). The topic is marked even if the grace period is
 * zero. Otherwise its runs would leave memory at once, their segments might never enter a segment list, and garbage
 * collection would never delete those segments.
 */
const keepTopic = ({ overlay, emit, databaseMs }: Context, topicId: Uuid): void => {
  if (!overlay.takeRoomToKeep(topicId)) return
  const configs = new Map(overlay.configsOf({ type: "topic", name: topicId }))
  const graceMs = deleteGraceMsOf(configs, new Map(overlay.configsOf(ALL_BROKERS)))
  overlay.keepTopic(topicId)
  emit({ kind: "topic-kept", topicId, deletedAtMs: databaseMs, untilMs: databaseMs + graceMs })
}

export const restoreTopic = (context: Context, { topicId, name }: RestoreTopic): RestoreTopicResult => {
  const { overlay, emit, databaseMs } = context
  // If the topic is already live under this name, this command may be a retry.
  if (overlay.topic(topicId)?.name === name) return { result: "restored" }
  const kept = overlay.keptTopic(topicId)
  if (kept === undefined || databaseMs >= kept.untilMs) return { result: "unknown" }
  if (isEvacuated(context, pinnedRegionOf(kept.topic.configs))) return { result: "unknown" }
  if (overlay.topicColliding(name) !== undefined) return { result: "exists" }
  if (missingRestrictions(restrictionsOfName(overlay, name), kept.topic.configs).size > 0) return { result: "exists" }
  if (!hasRoomForKeptOffsets(context, kept.committedOffsets)) return { result: "full" }
  const abandoned = mirroredTransactionsOf(kept)
  if (!hasRoomForMarkers(context, abandoned.length)) return { result: "full" }
  if (!takeName(context, name, LOCAL)) return { result: "exists" }
  const restored = { kind: "topic-restored", topicId, name, restoredAtMs: databaseMs } as const
  restoreInOverlay(overlay, kept, restored)
  emit(restored)
  // Remove the mirror configs. Otherwise the mirror would delete the topic again.
  const resource = { type: "topic", name: topicId } as const
  const configs = [...withOwnership(new Map(overlay.configsOf(resource)), LOCAL)]
  if (configs.length < kept.topic.configs.size) {
    overlay.configure(resource, configs)
    emit({ kind: "configured", resource, configs })
  }
  for (const { producerId, partition } of abandoned) {
    writeMarkers(context, { outcome: "aborted", producerId, producerEpoch: 0 }, [{ topicId, partition }])
  }
  return { result: "restored" }
}

/** Makes the change of a `topic-restored` effect to the overlay. */
export const restoreInOverlay = (overlay: SharedOverlay, kept: KeptTopic<TopicLog>, effect: TopicRestored): void => {
  overlay.restoreTopic(kept.topic, effect.name)
  for (const group of kept.committedOffsets) overlay.groups.commit({ ...group, committedAtMs: effect.restoredAtMs })
}

/**
 * Returns the open transactions of a mirror topic. A restored topic is no longer mirrored, so nothing would end them.
 */
const mirroredTransactionsOf = ({ topic }: KeptTopic): ReadonlyArray<{ producerId: number; partition: number }> =>
  (isMirrored(topic) ? topic.partitions : []).flatMap(({ partition, transactions }) =>
    Array.from(transactions?.open.keys() ?? [], (producerId) => ({ producerId, partition }))
  )

export const purgeTopic = ({ overlay, emit }: Context, command: PurgeTopic): Verdict<"purged" | "unknown"> => {
  const { topicId, deletedAtMs } = command
  if (overlay.keptTopic(topicId)?.deletedAtMs !== deletedAtMs) return { result: "unknown" }
  overlay.purgeTopic(topicId)
  emit({ kind: "topic-purged", topicId })
  return { result: "purged" }
}

const hasRoomForKeptOffsets = (
  { overlay, stateLimits }: Context,
  committedOffsets: ReadonlyArray<KeptGroupOffsets>
): boolean => {
  const tried = new GroupLogs(overlay.groups)
  return committedOffsets.every(({ groupId, offsets }) => {
    if (!hasRoomForOffsets(tried, stateLimits.offsets, groupId, offsets)) return false
    tried.commit({ groupId, offsets, committedAtMs: 0 })
    return true
  })
}
