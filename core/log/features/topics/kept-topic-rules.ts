/**
 * Decides whether a deleted topic is kept for a later restore, is restored, or is purged [pure]. It is part of
 * decide.ts. See state/kept-topic.ts.
 */
import { deleteGraceMsOf } from "#core/config/topic-config.ts"
import { ALL_BROKERS, type ResultOf, type PurgeTopic, type RestoreTopic } from "../../format/command.ts"
import { GroupLogs } from "../groups/group-log.ts"
import { type KeptGroupOffsets, type KeptTopic } from "../../state/kept-topic.ts"
import { isMirrored } from "../ownership/topic-ownership.ts"
import { withOwnership } from "#core/model/mirror-config.ts"
import { LOCAL } from "#core/model/ownership.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { pinnedRegionOf } from "#core/model/topic-placement.ts"
import { type DecideContext } from "../../sequencer/decide-context.ts"
import { hasRoomForOffsets } from "../groups/group-limits.ts"
import { hasRoomForMarkers, writeMarkers } from "../inline/feature.ts"
import { takeName } from "../ownership/name-rules.ts"
import { isEvacuated } from "../placement/placement-rules.ts"
import { hasFeature } from "#core/log/format/format-level.ts"

/**
 * Marks a topic that is about to be deleted as restorable ("kept"). The topic is marked even if the grace period is
 * zero. Otherwise its runs would leave memory at once, their segments might never enter a segment list, and garbage
 * collection would never delete those segments.
 */
export const keepTopic = ({ overlay, effects, databaseMs }: DecideContext, topicId: Uuid): void => {
  if (!hasFeature(overlay, "storage") || !overlay.takeRoomToKeep(topicId)) return
  const configs = new Map(overlay.configsOf({ type: "topic", name: topicId }))
  const graceMs = deleteGraceMsOf(configs, new Map(overlay.configsOf(ALL_BROKERS)))
  overlay.keepTopic(topicId)
  effects.push({ kind: "topic-kept", topicId, deletedAtMs: databaseMs, untilMs: databaseMs + graceMs })
}

export const restoreTopic = (context: DecideContext, { topicId, name }: RestoreTopic): ResultOf<RestoreTopic> => {
  const { overlay, effects, databaseMs } = context
  // If the topic is already live under this name, this command may be a retry.
  if (overlay.topic(topicId)?.name === name) return { result: "restored" }
  const kept = overlay.keptTopic(topicId)
  if (kept === undefined || databaseMs >= kept.untilMs) return { result: "unknown" }
  if (isEvacuated(context, pinnedRegionOf(kept.topic.configs))) return { result: "unknown" }
  if (overlay.topicColliding(name) !== undefined) return { result: "exists" }
  if (!hasRoomForKeptOffsets(context, kept.committedOffsets)) return { result: "full" }
  // Below level 5, applying `topic-restored` aborts these transactions without markers.
  const abandoned = hasFeature(overlay, "transactions") ? mirroredTransactionsOf(kept) : []
  if (!hasRoomForMarkers(context, abandoned.length)) return { result: "full" }
  if (!takeName(context, name, LOCAL)) return { result: "exists" }
  overlay.restoreTopic(kept, { name, restoredAtMs: databaseMs })
  effects.push({ kind: "topic-restored", topicId, name, restoredAtMs: databaseMs })
  // Remove the mirror configs. Otherwise the mirror would delete the topic again.
  const resource = { type: "topic", name: topicId } as const
  const configs = [...withOwnership(new Map(overlay.configsOf(resource)), LOCAL)]
  if (configs.length < kept.topic.configs.size) {
    overlay.configure(resource, configs)
    effects.push({ kind: "configured", resource, configs })
  }
  for (const { producerId, partition } of abandoned) {
    writeMarkers(context, { outcome: "aborted", producerId, producerEpoch: 0 }, [{ topicId, partition }])
  }
  return { result: "restored" }
}

/**
 * Returns the open transactions of a mirror topic. A restored topic is no longer mirrored, so nothing would end them.
 */
const mirroredTransactionsOf = ({ topic }: KeptTopic): ReadonlyArray<{ producerId: number; partition: number }> =>
  (isMirrored(topic) ? topic.partitions : []).flatMap(({ partition, transactions }) =>
    Array.from(transactions?.open.keys() ?? [], (producerId) => ({ producerId, partition }))
  )

export const purgeTopic = ({ overlay, effects }: DecideContext, command: PurgeTopic): ResultOf<PurgeTopic> => {
  const { topicId, deletedAtMs } = command
  if (overlay.keptTopic(topicId)?.deletedAtMs !== deletedAtMs) return { result: "unknown" }
  overlay.purgeTopic(topicId)
  effects.push({ kind: "topic-purged", topicId })
  return { result: "purged" }
}

const hasRoomForKeptOffsets = (
  { overlay, offsetsMax }: DecideContext,
  committedOffsets: ReadonlyArray<KeptGroupOffsets>
): boolean => {
  const tried = new GroupLogs(overlay.groups)
  return committedOffsets.every(({ groupId, offsets }) => {
    if (!hasRoomForOffsets(tried, offsetsMax, groupId, offsets)) return false
    tried.commit({ groupId, offsets, committedAtMs: 0 })
    return true
  })
}
