/** Reports the progress of moves, and the topics that have records in a bucket set, from the log state alone [pure]. */
import { type LogState, type TopicState } from "#core/log/state/log-state.ts"
import { bytesOfRanges, isOnlyShared } from "#core/log/features/placement/misplaced-ranges.ts"
import { type TopicMove } from "#core/log/features/placement/topic-moves.ts"
import { bucketSetOfTopic, placementOf, placementText } from "#core/model/topic-placement.ts"
import { hasFeature } from "#core/log/format/format-level.ts"
import { ERASURE_FORMAT } from "../erasure/schedule.ts"

/**
 * `copying`: some records are not in the bucket set of the topic's placement yet.
 * `paused`: the same, but the topic is deleted. The move continues if the topic is restored.
 * `cleaning`: all records are in place, but the old bucket sets may still hold copies of them.
 */
export const MOVE_PHASES = ["copying", "paused", "cleaning"] as const

export type MoveProgress = Readonly<ReturnType<typeof progressOf>>

/** Returns the moves that have not ended, by topic name. It visits only the partitions that are being copied. */
export const movesOf = (state: LogState): ReadonlyArray<MoveProgress> =>
  [...state.moves.values()]
    .filter(({ sources }) => sources.length > 0)
    .map((move) => progressOf(state, move))
    .sort((left, right) => (left.topic < right.topic ? -1 : 1))

/** Returns the bytes that must be rewritten only because they share segments with dead bytes. */
export const sharedBytesOf = (state: LogState): number =>
  [...state.moves.values()]
    .filter(({ sources }) => sources.length === 0)
    .reduce((bytes, move) => bytes + progressOf(state, move).remainingBytes, 0)

/** The records of a deleted topic are rewritten only if they delay an erasure. */
export const isPaused = (state: LogState, { topicId, misplaced }: TopicMove): boolean =>
  state.keptTopics.has(topicId) && !(hasFeature(state, ERASURE_FORMAT) && misplaced.values().every(isOnlyShared))

const progressOf = (state: LogState, move: TopicMove) => {
  const { topicId, sources, startedAtMs, copiedBytes, misplaced } = move
  const topic = state.storedTopicById(topicId)!
  const remainingBytes = misplaced.values().reduce((bytes, ranges) => bytes + bytesOfRanges(ranges), 0)
  const isDeleted = state.keptTopics.has(topicId)
  const unfinished = isPaused(state, move) ? "paused" : "copying"
  const phase = misplaced.size === 0 ? "cleaning" : unfinished
  return {
    topic: topic.name,
    topicId,
    isDeleted,
    /** The topic's current placement, such as `local:eu-west-1`. */
    placement: placementText(placementOf(topic.configs)),
    /** The bucket sets that may hold records or old copies. */
    fromSets: sources,
    phase,
    startedAtMs,
    /** The bytes that are not in place yet. The total shrinks if records are deleted before they are moved. */
    remainingBytes,
    totalBytes: remainingBytes + copiedBytes
  } as const
}

/**
 * Returns the topics that may have readable records in the bucket set, including deleted topics that can be restored.
 * Garbage and old copies do not count.
 */
export const topicsStoredIn = (state: LogState, bucketSet: string): ReadonlyArray<TopicState> =>
  state.storedTopics().filter(({ configs, partitions }) => {
    const isTarget = bucketSetOfTopic(configs) === bucketSet
    return partitions.some((partition) =>
      isTarget
        ? partition.logStartOffset < partition.highWatermark
        : state.moves.misplacedOf(partition).some(({ bucketSets }) => bucketSets.includes(bucketSet))
    )
  })
