/** Reads the start offsets of one share group in both clusters, and translates each for the other cluster. */
import { Effect } from "effect"
import { listOffsetsAt } from "#core/client/admin/list-offsets.ts"
import { fetchStartOffsets, type StartOffset } from "#core/client/admin/share-offsets.ts"
import { type GroupPartition } from "#core/log/features/offset-writes/offset-writes.ts"
import { isInBothClusters, isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { rangesOutside } from "#core/log/features/shares/offset-ranges.ts"
import { type SharePartition, startOffsetOf } from "#core/log/features/shares/share-partition.ts"
import { type OffsetRange } from "#core/log/format/partition.ts"
import { type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure } from "../mirror-error.ts"
import { hasNewId, offsetsByPlace, placeText } from "../mirrored-topic.ts"
import { findRecreated } from "../offsets/source-checks.ts"
import { sharedEndOf, toLocalOffset, toSourceOffset } from "../offsets/translation.ts"
import { hasDiverged, recordedIdOf, syncedPlaceOf } from "../offsets/two-way-topics.ts"
import { CONTESTED } from "./group-note.ts"
import { type GroupRound } from "./group-round.ts"
import { type Comparison, type LocalStart } from "./offset-rules.ts"

export interface ComparedPartition extends Comparison {
  readonly state: PartitionState
  /** Whether the same offset may refer to different records in the two clusters. */
  readonly isDiverged: boolean
  /** An upper bound of the finished offsets above the source's start offset. It is undefined without a reported lag. */
  readonly finishedThere: number | undefined
}

export const placeOf = ({ groupId }: GroupRound, { topic, partition }: PartitionState): GroupPartition => ({
  groupId,
  topicId: topic.topicId,
  partition
})

export const shareOf = (round: GroupRound, state: PartitionState): SharePartition | undefined =>
  round.log.state.shares.partition(placeOf(round, state))

/** Retention in this cluster does not raise this offset, because the source may still have those jobs. */
export const storedStartOf = (share: SharePartition): number => startOffsetOf(share, { logStartOffset: 0 })

export const finishedFrom = ({ endOffset, pending }: SharePartition, baseOffset: number): ReadonlyArray<OffsetRange> =>
  baseOffset < endOffset ? rangesOutside([{ baseOffset, nextOffset: endOffset }], pending) : []

/** Returns all partitions of the topics that the group reads in either cluster. `topics` is keyed by source name. */
export const comparePartitions = Effect.fnUntraced(function* (
  round: GroupRound,
  topics: ReadonlyMap<string, TopicState>
): Effect.fn.Return<ReadonlyArray<ComparedPartition>, Failure> {
  const { log, source, groupId, note } = round
  const timeoutMs = mirrorLimits.mirrorRequestMs
  const found = yield* fetchStartOffsets(source, { groupId, timeoutMs }, topics)
  const idsThere = new Map(found.map(({ topic, topicId }) => [topics.get(topic)!, topicId]))
  const idsHere = new Set(log.state.shares.partitionsOf(groupId).map(({ topicId }) => topicId))
  const read = [...topics.values()].filter((topic) => idsThere.has(topic) || idsHere.has(topic.topicId))
  const started = found.filter(({ offset }) => offset >= 0)
  const { ends, logStarts } = yield* Effect.all(
    {
      ends: Effect.map(listOffsetsAt(source, started, "latest", timeoutMs), offsetsByPlace),
      logStarts: Effect.map(listOffsetsAt(source, found, "earliest", timeoutMs), offsetsByPlace)
    },
    { concurrency: 2 }
  )
  const recreated = new Set(yield* findRecreated(round, read))
  for (const [topic, topicId] of idsThere) if (hasNewId(recordedIdOf(log.state, topic), topicId)) recreated.add(topic)
  yield* log.ownBarrier
  const byPlace = new Map(found.map((each) => [placeText(each), each]))
  const compared: Array<ComparedPartition> = []
  for (const state of read.flatMap(({ partitions }) => partitions)) {
    const place = placeText(syncedPlaceOf(log.state, state))
    const start = byPlace.get(place)
    const end = ends.get(place)
    // The end is read before the translation, which is only an estimate beyond it.
    const sharedEnd = sharedEndOf(log.state, state)
    const there = yield* translateSource(round, state, start, logStarts.get(place))
    compared.push({
      state,
      sharedEnd,
      there,
      hasOlderJobs: yield* findOlderJobs(round, state, there, logStarts.get(place)),
      here: yield* translateLocal(round, state),
      noted: note.offsetsOf(state),
      logStartOffset: state.logStartOffset,
      hasRunHere: round.epoch > 0,
      isTopicReadThere: idsThere.has(state.topic),
      isDiverged: recreated.has(state.topic) || hasDiverged(log.state, state),
      finishedThere:
        start && end !== undefined && start.lag >= 0 ? Math.max(0, end - start.offset - start.lag) : undefined
    })
  }
  // After a promotion without a feed, the translation would take all new records for shared.
  return read.every((topic) => isInBothClusters(log.state, topic)) ? compared : yield* CONTESTED
})

const translateSource = Effect.fnUntraced(function* (
  round: GroupRound,
  state: PartitionState,
  start: StartOffset | undefined,
  logStartThere: number | undefined
): Effect.fn.Return<Comparison["there"], Failure> {
  if (start === undefined) return "absent"
  const { offset } = start
  if (offset < 0) return "unset"
  const mayBeTruncated = !isMirrored(state.topic) && offset <= (logStartThere ?? Infinity)
  const isSent = round.log.state.offsetWrites.has(placeOf(round, state), offset)
  return { offset, translated: yield* toLocalOffset(round, state, offset), mayBeTruncated, isSent }
})

/** Without a start offset at the source, any record there may be an unfinished job. */
const findOlderJobs = Effect.fnUntraced(function* (
  round: GroupRound,
  state: PartitionState,
  there: Comparison["there"],
  logStartThere = 0
): Effect.fn.Return<boolean, Failure> {
  const isInStep = round.epoch > 0 && round.note.offsetsOf(state) !== undefined
  if (there === "absent" || state.logStartOffset === 0 || isInStep) return false
  if (there !== "unset" && there.offset >= logStartThere) return there.translated < state.logStartOffset
  return (yield* toLocalOffset(round, state, logStartThere)) < state.logStartOffset
})

const translateLocal = Effect.fnUntraced(function* (
  round: GroupRound,
  state: PartitionState
): Effect.fn.Return<LocalStart | undefined, Failure> {
  const share = shareOf(round, state)
  if (share === undefined) return undefined
  const offset = storedStartOf(share)
  const { offset: translated, isFinal } = yield* toSourceOffset(round, state, offset)
  return { offset, translated, isFinal, finishedEnd: finishedFrom(share, offset).at(-1)?.nextOffset ?? offset }
})
