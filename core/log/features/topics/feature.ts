/** The commands and effects of topics [pure]. Topics are part of the base state, and topic-rules.ts has the rules. */
import { type LogFeature, type Sent, type SharedOverlay, type SharedState } from "../feature.ts"
import { type GroupRecord } from "../groups/group-log.ts"
import { noteUseOf } from "../placement/topic-moves.ts"
import {
  assertPartition,
  assertTopicId,
  configsBytesMax,
  EFFECT_BYTES_MAX,
  isTime,
  smallEffect,
  stringBytesMax,
  VARINT_BYTES_MAX
} from "#core/log/format/checks.ts"
import { FEATURE_LEVELS, hasFeature } from "#core/log/format/format-level.ts"
import { type OffsetToCommit } from "#core/log/format/partition.ts"
import { type KeptGroupOffsets } from "#core/log/state/kept-topic.ts"
import { TopicLog } from "#core/log/state/topic-log.ts"
import { type TopicState } from "#core/log/state/topic-state.ts"
import { assert, assertCount } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"
import { bucketSetOfTopic } from "#core/model/topic-placement.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { portLimits } from "#core/ports/limits.ts"
import {
  type CreatePartitions,
  type CreatePartitionsResult,
  type CreateTopic,
  type CreateTopicResult,
  type DeleteRecords,
  type DeleteRecordsResult,
  type DeleteTopic,
  type DeleteTopicResult,
  growthResultField,
  type PurgeTopic,
  type RestoreTopic,
  type RestoreTopicResult,
  startsResultField,
  TOPIC_COMMANDS,
  TOPIC_EFFECTS,
  type TopicCreated,
  type TopicDeleted,
  type TopicEffect,
  type TopicRestored,
  topicResultField
} from "./format.ts"
import {
  createPartitions,
  createTopic,
  deleteRecords,
  deleteTopic,
  purgeTopic,
  restoreInOverlay,
  restoreTopic
} from "./topic-rules.ts"
import { resultCodec, type Verdict, verdict } from "#core/log/format/kinds.ts"

/** A reservation has three topic names, a mirror's name and the restrictions (features/ownership/reserved-names.ts). */
const RESERVATION_BYTES_MAX = 1_536
/** The maximum size of a `log-start-moved` effect: the kind, the topic id in the dictionary, and four numbers. */
const LOG_START_BYTES_MAX = 1 + 16 + 4 * VARINT_BYTES_MAX

const isPartitionCount = (count: number): boolean =>
  Number.isSafeInteger(count) && count >= 1 && count <= limits.partitionsPerTopicMax

const assertPartitions = (partitions: number): void =>
  assert(isPartitionCount(partitions), `partitions must be 1 to ${limits.partitionsPerTopicMax}, got ${partitions}`)

const assertNamed = (command: CreateTopic | RestoreTopic): void => {
  assertTopicId(command)
  assert(command.name.length >= 1 && command.name.length <= limits.topicNameLengthMax, "a topic needs a name")
}

const assertNameIsFree = (overlay: SharedOverlay, { name }: TopicCreated | TopicRestored): void =>
  assert(overlay.topicColliding(name) === undefined, `topic name ${name} is taken`)

const mismatchOfGrowth = (
  command: CreatePartitions,
  { result, partitions }: CreatePartitionsResult
): string | undefined => {
  const isFitting =
    result === "created"
      ? partitions === command.partitions
      : result === "unknown"
        ? partitions === 0
        : partitions >= command.partitions === (result === "not-more")
  return isFitting ? undefined : `${partitions} partitions, but ${command.partitions} were requested: ${result}`
}

const mismatchOfStarts = (command: DeleteRecords, { starts }: DeleteRecordsResult): string | undefined => {
  if (starts.length !== command.starts.length)
    return `${starts.length} log starts, but the command has ${command.starts.length}`
  const wrong = starts.findIndex(({ result, logStartOffset }, index) => {
    const { offset } = command.starts[index]!
    if (result === "unknown") return logStartOffset !== -1
    return result === "deleted" ? logStartOffset < offset : logStartOffset < 0 || logStartOffset >= offset
  })
  return wrong < 0 ? undefined : `log start ${starts[wrong]!.logStartOffset}: ${starts[wrong]!.result}`
}

const committedOffsetsIn = (groups: Iterable<GroupRecord>, { topicId, partitions }: TopicState): KeptGroupOffsets[] => {
  const topicIds: ReadonlySet<Uuid> = new Set([topicId])
  const committedOffsets: Array<KeptGroupOffsets> = []
  for (const group of groups) {
    if (!group.offsets.hasAnyOf(topicIds)) continue
    const offsets = partitions.flatMap(({ partition }): ReadonlyArray<OffsetToCommit> => {
      const known = group.offsets.get(topicId, partition)
      if (known === undefined) return []
      const { offset, leaderEpoch, metadata } = known
      return [{ topicId, partition, offset, leaderEpoch, metadata, expiresAtMs: -1 }]
    })
    committedOffsets.push({ groupId: group.groupId, offsets })
  }
  return committedOffsets
}

const addTopic = (state: SharedState, topic: TopicLog): void => {
  noteUseOf(state, bucketSetOfTopic(topic.configs))
  state.addTopic(topic)
}

export const TOPICS: LogFeature<{
  commands:
    | Sent<CreateTopic, CreateTopicResult>
    | Sent<DeleteTopic, DeleteTopicResult>
    | Sent<CreatePartitions, CreatePartitionsResult>
    | Sent<DeleteRecords, DeleteRecordsResult>
    | Sent<RestoreTopic, RestoreTopicResult>
    | Sent<PurgeTopic, Verdict<"purged" | "unknown">>
  effects: TopicEffect
}> = {
  commands: {
    "create-topic": {
      number: 2,
      fields: TOPIC_COMMANDS["create-topic"],
      result: resultCodec(topicResultField, (command, { result, topicId }) =>
        result === "created" && topicId !== command.topicId
          ? `topic ${topicId} was created, not ${command.topicId}`
          : undefined
      ),
      check: (command) => {
        assertNamed(command)
        assertPartitions(command.partitions)
      },
      // A second effect may end the reservation of the name, whose restrictions the topic then inherits.
      bytesMax: ({ name, configs }) =>
        2 * (EFFECT_BYTES_MAX + stringBytesMax(name)) + configsBytesMax(configs) + RESERVATION_BYTES_MAX,
      decide: createTopic
    },
    "delete-topic": {
      number: 3,
      fields: TOPIC_COMMANDS["delete-topic"],
      result: verdict("deleted", "unknown", "in-snapshot", "full"),
      check: assertTopicId,
      bytesMax: () => EFFECT_BYTES_MAX + RESERVATION_BYTES_MAX,
      decide: deleteTopic
    },
    "create-partitions": {
      number: 4,
      fields: TOPIC_COMMANDS["create-partitions"],
      result: resultCodec(growthResultField, mismatchOfGrowth),
      check: (command) => {
        assertTopicId(command)
        assertPartitions(command.partitions)
      },
      bytesMax: smallEffect,
      decide: createPartitions
    },
    "delete-records": {
      number: 20,
      fields: TOPIC_COMMANDS["delete-records"],
      result: resultCodec(startsResultField, mismatchOfStarts),
      check: ({ starts }) => {
        const { length } = starts
        assert(
          length >= 1 && length <= limits.logStartsPerCommand,
          `invalid number of log starts in a command: ${length}`
        )
        for (const start of starts) {
          assertPartition(start)
          assertCount(start.offset, "offset")
          assertCount(start.position, "position")
        }
      },
      bytesMax: ({ starts }) => starts.length * LOG_START_BYTES_MAX,
      decide: deleteRecords
    },
    "restore-topic": {
      number: 23,
      fields: TOPIC_COMMANDS["restore-topic"],
      result: verdict("restored", "unknown", "exists", "full"),
      check: assertNamed,
      // A restore may write the topic's configs again. The configs that clients can set are far smaller than half an
      // entry.
      bytesMax: () => portLimits.entryBytesMax / 2,
      writesMarkers: true,
      decide: restoreTopic
    },
    "purge-topic": {
      number: 24,
      fields: TOPIC_COMMANDS["purge-topic"],
      result: verdict("purged", "unknown"),
      check: (command) => {
        assertCount(command.deletedAtMs, "deletedAtMs")
        assertTopicId(command)
      },
      bytesMax: smallEffect,
      decide: purgeTopic
    }
  },
  effects: {
    "topic-created": {
      number: 2,
      level: 1,
      fields: TOPIC_EFFECTS["topic-created"],
      check: (overlay, effect) => {
        assertNameIsFree(overlay, effect)
        assert(!overlay.isTopicIdUsed(effect.topicId), `topic id ${effect.topicId} is used again`)
        assert(isPartitionCount(effect.partitions), `invalid partition count ${effect.partitions}`)
        overlay.createTopic(effect)
      },
      apply: (state, effect) => addTopic(state, new TopicLog(effect, state.captures))
    },
    "topic-deleted": {
      number: 3,
      level: 1,
      fields: TOPIC_EFFECTS["topic-deleted"],
      check: (overlay, { topicId }) => {
        const deleted = overlay.topic(topicId)
        assert(deleted !== undefined, `deleted topic ${topicId} does not exist`)
        assert(!overlay.snapshots.includes(topicId), `deleted topic ${topicId} is in a snapshot`)
        overlay.deleteTopic(deleted)
      },
      apply: (state, { topicId }) => state.deleteTopic(topicId)
    },
    "partitions-created": {
      number: 4,
      level: 1,
      fields: TOPIC_EFFECTS["partitions-created"],
      check: (overlay, { topicId, partitions }) => {
        const grown = overlay.topic(topicId)
        assert(grown !== undefined, `grown topic ${topicId} does not exist`)
        assert(isPartitionCount(partitions) && partitions > grown.partitionCount, "invalid new partition count")
        grown.partitionCount = partitions
      },
      apply: (state, { topicId, partitions }) => state.growTopic(state.topicById(topicId)!, partitions)
    },
    "log-start-moved": {
      number: 20,
      level: 1,
      fields: TOPIC_EFFECTS["log-start-moved"],
      check: (overlay, { topicId, partition: index, logStartOffset }) => {
        const partition = overlay.topic(topicId)?.partition(index)
        assert(partition !== undefined, `log start of partition ${index} of topic ${topicId}, which does not exist`)
        assert(
          logStartOffset > partition.logStartOffset && logStartOffset <= partition.nextOffset,
          `log start ${logStartOffset} of partition ${index} of topic ${topicId}, after ${partition.logStartOffset}`
        )
        partition.logStartOffset = logStartOffset
      },
      apply: (state, { topicId, partition: index, logStartOffset, position }) => {
        const partition = state.topicById(topicId)!.partitions[index]!
        partition.moveLogStart(logStartOffset, position)
        state.moves.noteDeleted(partition)
      }
    },
    "topic-kept": {
      number: 21,
      level: FEATURE_LEVELS.storage,
      fields: TOPIC_EFFECTS["topic-kept"],
      check: (overlay, { topicId, deletedAtMs, untilMs }, next) => {
        assert(untilMs >= deletedAtMs, "a grace period ends before it starts")
        assert(overlay.topic(topicId) !== undefined, `kept topic ${topicId} does not exist`)
        const isDeleted = next?.kind === "topic-deleted" && (next as TopicDeleted).topicId === topicId
        assert(isDeleted, "a kept topic must be deleted by the next effect")
        overlay.keepTopic(topicId)
      },
      apply: (state, { topicId, deletedAtMs, untilMs }) => {
        const kept = state.topicById(topicId)!
        const committedOffsets = committedOffsetsIn(state.groups(), kept)
        state.keptTopics.set(topicId, { topic: kept, deletedAtMs, untilMs, committedOffsets })
      }
    },
    "topic-restored": {
      number: 22,
      level: FEATURE_LEVELS.storage,
      fields: TOPIC_EFFECTS["topic-restored"],
      check: (overlay, effect) => {
        assertNameIsFree(overlay, effect)
        const kept = overlay.keptTopic(effect.topicId)
        assert(kept !== undefined, `restored topic ${effect.topicId} is not kept`)
        assert(isTime(effect.restoredAtMs), "a topic's time is out of range")
        restoreInOverlay(overlay, kept, effect)
      },
      apply: (state, { topicId, name, restoredAtMs }) => {
        const { topic: restored, committedOffsets } = state.keptTopics.get(topicId)!
        restored.rename(name)
        if (!hasFeature(state, "transactions")) for (const each of restored.partitions) each.abortOpenTransactions()
        addTopic(state, restored)
        state.passTime(restoredAtMs)
        for (const group of committedOffsets) state.groupLogs.commit({ ...group, committedAtMs: restoredAtMs })
      }
    },
    "topic-purged": {
      number: 23,
      level: FEATURE_LEVELS.storage,
      fields: TOPIC_EFFECTS["topic-purged"],
      check: (overlay, { topicId }) => {
        assert(overlay.keptTopic(topicId) !== undefined, `purged topic ${topicId} is not kept`)
        overlay.purgeTopic(topicId)
      },
      apply: (state, { topicId }) => state.purgeTopic(state.keptTopics.get(topicId)!.topic)
    }
  }
}
