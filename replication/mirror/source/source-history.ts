/**
 * Recognizes a source topic by its records, if its id is unknown. Brokers before Kafka 2.8 have no topic ids.
 *
 * A recreated topic has other records at the offsets that were copied from the original. Both clusters delete and compact
 * records independently, so only an offset at which both have a record can be compared. Without such an offset, the only
 * evidence is a log start offset that has decreased.
 */
import { Effect } from "effect"
import { constTrue } from "effect/Function"
import { fetchLeaderEpoch, offsetsSince, type PartitionPlace } from "#core/client/admin/list-offsets.ts"
import { offsetAt } from "#core/client/admin/topics.ts"
import { type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { foreignReadProblem } from "#core/model/topic-placement.ts"
import { lastPromotionOf, linkOf, shiftOf, termOf, termStartOf } from "#core/log/features/ownership/topic-ownership.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { tryInSlices } from "#core/runtime/slices.ts"
import { digestOfRecord } from "#core/records/compare-records.ts"
import { type RecordCursor } from "#core/records/record-cursor.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type PromotedPartition } from "../carry-over/late-ranges.ts"
import { mirrorLimits } from "../limits.ts"
import { DataUnreadable, type Failure, MirrorError } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { divergedText, sourceNameOf, sourcePlaceOf, startOffsetsOf } from "../mirrored-topic.ts"
import { toLocalOffset } from "../offsets/translation.ts"
import { eachCommittedRecord, readTranslated } from "../ownership/translated-ranges.ts"
import { confirmSourceTopic } from "./source-identity.ts"
import { mirrorStartOf, readMirrorPartition, readSourcePartition } from "../verify/verify.ts"

export const lacksSourceId = (topic: TopicState): boolean => linkOf(topic)?.sourceTopicId === undefined

/** Identifies a batch of a mirror partition. */
export interface BatchMark {
  readonly offset: number
  readonly crc: number
}

export const markOfLast = (batches: Buffer): BatchMark => {
  let last = 0
  batchHeader.walkBatches(batches, (at) => void (last = at))
  return { offset: batchHeader.baseOffset(batches, last), crc: batchHeader.crc(batches, last) }
}

/** Returns whether the source still has the batch. Unlike a comparison of records, this need not wait for its commit. */
export const isStillAtSource = (
  mirror: OpenMirror,
  state: PartitionState,
  { offset, crc }: BatchMark
): Effect.Effect<boolean, Failure> =>
  Effect.map(
    readSourcePartition(mirror, state, { offset, bytesMax: 1 }),
    ({ batches }) => batches.length > 0 && batchHeader.crc(batches, 0) === crc
  )

type Verdict = "same" | "other" | "unknown"

/** Compares the oldest records below `endOffset` that both clusters have. The defaults apply to a mirror topic. */
export const compareOldest = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  state: PartitionState,
  { sourceTopic, endOffset } = { sourceTopic: sourceNameOf(state.topic), endOffset: state.highWatermark }
): Effect.fn.Return<Verdict, Failure> {
  const { mirrorHistorySamples, mirrorSampleBytes: bytesMax, mirrorQueryMs } = mirrorLimits
  if (mirrorStartOf(state) >= endOffset) return "unknown"
  const place = { topic: sourceTopic, partition: state.partition }
  const earliest = yield* offsetAt(mirror.source, place, "earliest", mirrorQueryMs)
  const sourceStart = yield* toLocalOffset(mirror, state, earliest)
  // The source may have given its own timestamps to the records that were fed back.
  const promotion = lastPromotionOf(mirror.log.state, state.topic.topicId)
  const wasRolledBack = termStartOf(state) > 0 || (promotion?.term ?? 0) > 0
  const fedOffset = wasRolledBack ? 0 : promotion === undefined ? Infinity : (promotion.offsets[state.partition] ?? 0)
  const digestOf = (record: RecordCursor, local = record.offset): string =>
    digestOfRecord(record, local >= fedOffset ? 0 : record.timestamp)
  let offset = Math.max(mirrorStartOf(state), sourceStart)
  for (let sample = 0; sample < mirrorHistorySamples && offset < endOffset; sample++) {
    const there = yield* readTranslated(mirror, state, { offset, bytesMax }, sourceTopic)
    const digests = new Map<number, string>()
    yield* visitRecords(there.batches, (record) => {
      const local = there.localOffsetOf(record.offset) ?? Infinity
      if (local < endOffset) digests.set(local, digestOf(record, local))
    })
    const [first] = digests.keys()
    offset = Math.max(offset, there.nextOffset)
    if (first === undefined || first < state.logStartOffset) continue
    const here = yield* readMirrorPartition(mirror, state, { offset: first, endOffset, bytesMax: 1 })
    const matches = new Set<boolean>()
    yield* visitRecords(here.batches, (record) => {
      if (digests.has(record.offset)) matches.add(digests.get(record.offset) === digestOf(record))
    })
    if (matches.size > 0) return matches.has(false) ? "other" : "same"
    offset = here.nextOffset
  }
  return "unknown"
})

/** Compares a mirror partition with its source by their records, or else by their log start offsets. */
export const compareHistory = (mirror: OpenMirror, state: PartitionState): Effect.Effect<Verdict, Failure> =>
  Effect.flatMap(compareOldest(mirror, state), (verdict) =>
    verdict === "unknown" ? compareStarts(mirror, state) : Effect.succeed(verdict)
  )

/**
 * A leader never lowers its log start offset, but a new leader may still have records that its predecessor had deleted.
 * A lower start therefore proves a recreation only if the partition has its first leader. Otherwise it is only logged.
 */
const compareStarts = Effect.fnUntraced(function* (
  { source, document }: OpenMirror,
  state: PartitionState
): Effect.fn.Return<Verdict, Failure> {
  const { mirrorQueryMs } = mirrorLimits
  const [{ topic, partition }, place, start] = [state, sourcePlaceOf(state), mirrorStartOf(state)]
  const isInitial = start === startOffsetsOf(topic)[partition]
  // In these cases, the start may come from this cluster's retention, or from the source's end offset.
  if (start <= termStartOf(state) || (isInitial && (document.start === "latest" || termOf(topic) > 0))) return "unknown"
  const nextOffset = start - shiftOf(state)
  const fromOffset = yield* offsetAt(source, place, "earliest", mirrorQueryMs)
  if (fromOffset >= nextOffset) return "unknown"
  // An earlier mirror file may have had `start: latest`, which skips the records that are older than the mirror topic.
  const createdAtMs = isInitial ? linkOf(topic)?.createdAtMs : undefined
  const [newer] = createdAtMs === undefined ? [] : yield* offsetsSince(source, [place], createdAtMs, mirrorQueryMs)
  const mayBeSkipped = isInitial && newer?.offset !== fromOffset
  if (!mayBeSkipped && (yield* hasFirstLeader(source, place))) return "other"
  yield* logEvent("mirror.source_start_decreased", { mirror: document.name, ...place, fromOffset, nextOffset })
  return "unknown"
})

/** Only a new leader can truncate a partition or lower its start. Under the first leader, either proves a recreation. */
export const hasFirstLeader = (source: OpenMirror["source"], place: PartitionPlace): Effect.Effect<boolean, Failure> =>
  Effect.map(fetchLeaderEpoch(source, place, mirrorLimits.mirrorQueryMs), (epoch) => epoch === 0)

const visitRecords = (batches: Buffer, visit: (record: RecordCursor) => void): Effect.Effect<void, DataUnreadable> =>
  tryInSlices(
    eachCommittedRecord(batches, constTrue, visit),
    (cause) => new DataUnreadable({ message: `the records cannot be compared with the source's: ${String(cause)}` })
  )

/** Fails if the source no longer has the topic that was promoted. Call it after reading by name. */
export const confirmPromotedSource = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  { promoted: { sourceTopic, sourceTopicId, copiedOffsets }, state }: PromotedPartition
): Effect.fn.Return<void, Failure> {
  const { partition } = state
  if (sourceTopicId !== undefined)
    return yield* confirmSourceTopic(mirror, { topic: sourceTopic, partition }, sourceTopicId)
  if ((yield* compareOldest(mirror, state, { sourceTopic, endOffset: copiedOffsets[partition] ?? 0 })) !== "other")
    return
  return yield* new MirrorError({ message: `the source has deleted or recreated ${sourceTopic}` })
})

/**
 * Returns the reasons not to promote these mirror topics. A recreated topic that ends at the same offsets as the original
 * gives the mirror nothing to fetch, so no other check finds it.
 */
export const checkHistories = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  topics: ReadonlyArray<TopicState>
): Effect.fn.Return<ReadonlyArray<string>, Failure> {
  const doubtful = topics.filter(lacksSourceId)
  const refusals = new Map(doubtful.map((topic) => [topic, foreignReadProblem(topic, mirror.directory.self.region)]))
  // A topic that is loaded again can have the same records in some partitions, so each is compared if time allows.
  const groups = canCompareAll(doubtful)
    ? doubtful.flatMap(({ partitions }) => partitions.map((state) => [state]))
    : doubtful.map(({ partitions }) => partitions)
  const compareUntilKnown = Effect.fnUntraced(function* (group: ReadonlyArray<PartitionState>) {
    for (const state of group) {
      const { topic } = state
      if (refusals.get(topic) !== undefined) return
      const verdict = yield* compareHistory(mirror, state)
      if (verdict === "same") return
      if (verdict === "other")
        refusals.set(topic, `topic ${topic.name}: ${divergedText(mirror.document.name, topic.name)}`)
    }
  })
  yield* Effect.forEach(groups, compareUntilKnown, { concurrency: mirrorLimits.mirrorCommandsAtOnce, discard: true })
  return [...refusals.values()].filter((refusal) => refusal !== undefined)
})

export const canCompareAll = (topics: ReadonlyArray<TopicState>): boolean =>
  topics.filter(lacksSourceId).reduce((sum, { partitions }) => sum + partitions.length, 0) <=
  mirrorLimits.mirrorHistoryPartitionsMax
