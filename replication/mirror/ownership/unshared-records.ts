/**
 * Finds the records of a recovered partition that its source is not shown to have.
 *
 * The log shows how far the partition was copied or fed at the time of the backup. A recovery can change the offsets and
 * the order of the later records, so they are matched by content with the source's records after that position.
 *
 * Invariant: a record that could not be compared counts as unshared.
 */
import { Effect } from "effect"
import { constTrue } from "effect/Function"
import { fetchOnce } from "#core/client/reading/fetch-once.ts"
import { offsetAt } from "#core/client/admin/topics.ts"
import { effectiveTopicConfig } from "#core/config/topic-config.ts"
import { abortSearchOf } from "#core/fetch/aborted-transactions.ts"
import { type OffsetPair, progressSince } from "#core/log/features/feeds/feed-progress.ts"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { promotionOf } from "#core/log/features/ownership/topic-ownership.ts"
import { tryInSlices } from "#core/runtime/slices.ts"
import { digestOfRecord } from "#core/records/compare-records.ts"
import { type RecordCursor } from "#core/records/record-cursor.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { type OffsetRange } from "../verify/compare-batches.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure, MirrorError } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { toLocalOffset } from "../offsets/translation.ts"
import { type PromotedTopic } from "../promotion/promoted-topics.ts"
import { loadCommitted, readMirrorPartition } from "../verify/verify.ts"
import { eachCommittedRecord } from "./translated-ranges.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"

/** One range that contains all unshared records of a partition. It is empty if there are none. */
export interface Unshared extends OffsetRange {
  /** Why the records were not compared, or not all of them. */
  readonly doubt?: string | undefined
}

const UNFINISHED = "the comparison has reached its limit of time or memory"

export const allRecordsOf = ({ logStartOffset, highWatermark }: PartitionState, doubt: string): Unshared => ({
  offset: logStartOffset,
  endOffset: highWatermark,
  doubt
})

export const findUnshared = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  state: PartitionState,
  promoted: PromotedTopic,
  untilMs: number
): Effect.fn.Return<Unshared, Failure> {
  if ((yield* monotonicMs) >= untilMs) return allRecordsOf(state, UNFINISHED)
  const place = { topic: promoted.sourceTopic, partition: state.partition }
  const sourceStart = yield* offsetAt(mirror.source, place, "earliest", mirrorLimits.mirrorQueryMs)
  const sourceEnd = yield* offsetAt(mirror.source, place, "latest", mirrorLimits.mirrorQueryMs)
  const shared = sharedPositionOf(mirror.log.state, state, promoted)
  if (sourceEnd < shared.sourceOffset) return allRecordsOf(state, "the source has truncated a partition")
  const later = yield* compareFrom(mirror, state, shared, { place, sourceStart, sourceEnd, untilMs })
  const deletedEnd = Math.min(shared.offset, yield* findDeletedEnd(mirror, state, sourceStart))
  if (deletedEnd <= state.logStartOffset) return later
  return { ...later, offset: state.logStartOffset, endOffset: Math.max(deletedEnd, later.endOffset) }
})

const sharedPositionOf = (
  state: LogState,
  { topic, partition }: PartitionState,
  { copiedOffsets }: PromotedTopic
): OffsetPair => {
  const [promotion, offset = 0] = [promotionOf(state, topic), copiedOffsets[partition]]
  return promotion === undefined ? { offset, sourceOffset: offset } : progressSince(state, promotion, partition)
}

/** Returns this cluster's offset after the last record that the source has deleted, which may be a carried one. */
const findDeletedEnd = Effect.fnUntraced(function* (mirror: OpenMirror, state: PartitionState, sourceStart: number) {
  if (sourceStart === 0) return 0
  const { detours } = mirror.log.state.offsetMaps.get(state.topic.topicId, state.partition)
  const carriedEnd = detours.findLast(({ sourceOffset }) => sourceOffset < sourceStart)?.offset ?? 0
  return Math.max(carriedEnd, yield* toLocalOffset(mirror, state, sourceStart))
})

interface Search {
  readonly place: { readonly topic: string; readonly partition: number }
  readonly sourceStart: number
  readonly sourceEnd: number
  readonly untilMs: number
}

/** Each step reads the cluster with fewer unmatched records, so partitions in a similar order need little memory. */
const compareFrom = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  state: PartitionState,
  shared: OffsetPair,
  { place, sourceStart, sourceEnd, untilMs }: Search
): Effect.fn.Return<Unshared, Failure> {
  const { mirrorMatchBytes: bytesMax, mirrorUnmatchedMax, mirrorQueryMs: timeoutMs } = mirrorLimits
  const { timestampType } = effectiveTopicConfig(state.topic.configs, mirror.log.state.configsOf(ALL_BROKERS))
  const [here, there, endOffset] = [new Unmatched(), new Unmatched(), state.highWatermark]
  const match = (record: RecordCursor, own: Unmatched, other: Unmatched): void => {
    const digest = digestOfRecord(record, timestampType === "append" ? 0 : record.timestamp)
    if (!other.remove(digest)) own.add(digest, record.offset)
  }
  const readHere = Effect.fnUntraced(function* (offset: number) {
    const search = abortSearchOf(state, offset)
    const { batches, nextOffset } = yield* readMirrorPartition(mirror, state, { offset, endOffset, bytesMax })
    yield* visitRecords(batches, yield* loadCommitted(mirror, search, batches), (record, isCarried) => {
      // The last header of a carried record is its offset at the source.
      const isAtSource = isCarried && Number(String(record.headers().at(-1)?.value)) >= sourceStart
      if (record.offset >= offset && !isAtSource) match(record, here, there)
    })
    return nextOffset
  })
  const readThere = Effect.fnUntraced(function* (offset: number) {
    const bounds = { partitionBytes: bytesMax, timeoutMs, isReadCommitted: true }
    const { batches, nextOffset } = (yield* fetchOnce(mirror.source, [{ ...place, offset }], bounds))[0]!
    yield* visitRecords(batches, constTrue, (record) => {
      if (record.offset >= offset) match(record, there, here)
    })
    // An open transaction hides the remaining records.
    return nextOffset > offset ? nextOffset : sourceEnd
  })
  let [offset, sourceOffset] = [shared.offset, Math.max(shared.sourceOffset, sourceStart)]
  for (;;) {
    offset = Math.max(offset, state.logStartOffset)
    const [hasMoreHere, needsSource] = [offset < endOffset, here.size > 0 && sourceOffset < sourceEnd]
    if (!hasMoreHere && !needsSource) return here.range()
    if (here.size + there.size > mirrorUnmatchedMax || (yield* monotonicMs) >= untilMs)
      return { offset: Math.min(offset, here.range().offset), endOffset, doubt: UNFINISHED }
    if (needsSource && (!hasMoreHere || there.size < here.size)) sourceOffset = yield* readThere(sourceOffset)
    else offset = yield* readHere(offset)
  }
})

const visitRecords = (...args: Parameters<typeof eachCommittedRecord>): Effect.Effect<void, MirrorError> =>
  tryInSlices(
    eachCommittedRecord(...args),
    (cause) => new MirrorError({ message: `a batch cannot be read: ${String(cause)}` })
  )

/** The records of one cluster that have no counterpart yet. Each of several equal records needs its own. */
class Unmatched {
  size = 0
  readonly #offsetsByDigest = new Map<string, Array<number>>()

  add(digest: string, offset: number): void {
    const offsets = this.#offsetsByDigest.get(digest)
    if (offsets === undefined) this.#offsetsByDigest.set(digest, [offset])
    else offsets.push(offset)
    this.size += 1
  }

  remove(digest: string): boolean {
    const offsets = this.#offsetsByDigest.get(digest)
    if (offsets === undefined) return false
    offsets.shift()
    if (offsets.length === 0) this.#offsetsByDigest.delete(digest)
    this.size -= 1
    return true
  }

  range(): OffsetRange {
    let [offset, endOffset] = [Infinity, 0]
    for (const offsets of this.#offsetsByDigest.values()) {
      offset = Math.min(offset, offsets[0]!)
      endOffset = Math.max(endOffset, offsets.at(-1)! + 1)
    }
    return { offset, endOffset }
  }
}
