/**
 * Recognizes a source topic by its records, if its id is unknown. Brokers before Kafka 2.8 have no topic ids.
 *
 * A recreated topic has other records at the offsets that were copied from the original. Both clusters delete and compact
 * records independently, so only an offset at which both have a record is evidence.
 */
import { Effect } from "effect"
import { constTrue } from "effect/Function"
import { offsetAt } from "#core/client/topics.ts"
import { type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { lastPromotionOf, linkOf, termStartOf } from "#core/log/state/topic-ownership.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { digestOfRecord } from "#core/records/compare-records.ts"
import { type RecordCursor } from "#core/records/record-cursor.ts"
import { type PromotedPartition } from "./carry-over/late-ranges.ts"
import { mirrorLimits } from "./limits.ts"
import { type Failure, MirrorError } from "./mirror-error.ts"
import { foreignReadProblem } from "./mirror-placement.ts"
import { type OpenMirror } from "./mirror-services.ts"
import { divergedText, sourceNameOf } from "./mirrored-topic.ts"
import { toLocalOffset } from "./offsets/translation.ts"
import { eachCommittedRecord, readTranslated } from "./ownership/translated-ranges.ts"
import { confirmSourceTopic } from "./source-identity.ts"
import { mirrorStartOf, readMirrorPartition, readSourcePartition } from "./verify.ts"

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
  const sourceStart = yield* toLocalOffset(
    mirror,
    state,
    yield* offsetAt(mirror.source, place, "earliest", mirrorQueryMs)
  )
  // The source may have given its own timestamps to the records that were fed back.
  const mayBeFed = termStartOf(state) > 0 || (lastPromotionOf(mirror.log.state, state.topic.topicId)?.term ?? 0) > 0
  const digestOf = (record: RecordCursor): string => digestOfRecord(record, mayBeFed ? 0 : record.timestamp)
  let offset = Math.max(mirrorStartOf(state), sourceStart)
  for (let sample = 0; sample < mirrorHistorySamples && offset < endOffset; sample++) {
    const there = yield* readTranslated(mirror, state, { offset, bytesMax }, sourceTopic)
    const digests = new Map<number, string>()
    yield* visitRecords(there.batches, (record) => {
      const local = there.localOffsetOf(record.offset) ?? Infinity
      if (local < endOffset) digests.set(local, digestOf(record))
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

const visitRecords = (batches: Buffer, visit: (record: RecordCursor) => void): Effect.Effect<void, MirrorError> =>
  Effect.try({
    try: () => eachCommittedRecord(batches, constTrue, visit),
    catch: (cause) => new MirrorError({ message: `the records cannot be compared with the source's: ${String(cause)}` })
  })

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
export const checkHistories = (
  mirror: OpenMirror,
  topics: ReadonlyArray<TopicState>
): Effect.Effect<ReadonlyArray<string>, Failure> =>
  Effect.forEach(topics.filter(lacksSourceId), (topic) => checkTopic(mirror, topic), {
    concurrency: mirrorLimits.mirrorCommandsAtOnce
  }).pipe(Effect.map((refusals) => refusals.flat()))

const checkTopic = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  topic: TopicState
): Effect.fn.Return<ReadonlyArray<string>, Failure> {
  const problem = foreignReadProblem(topic, mirror.directory.self.region)
  if (problem !== undefined) return [problem]
  for (const state of topic.partitions) {
    const verdict = yield* compareOldest(mirror, state)
    if (verdict === "same") break
    if (verdict === "other") return [`topic ${topic.name}: ${divergedText(mirror.document.name, topic.name)}`]
  }
  return []
})
