/**
 * Compares the offset ranges of a partition that are not plain copies of the source's batches: all ranges of a promoted
 * topic, and those before a rollback.
 *
 * The reverse feed writes only committed records, in its own batches and possibly at other offsets. These ranges are
 * therefore compared record by record, as a `read_committed` consumer sees them, through the partition's offset map.
 */
import { Effect } from "effect"
import { constTrue } from "effect/Function"
import { type PartitionState } from "#core/log/state/log-state.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { isCarriedBatch } from "#core/records/carried-batch.ts"
import { digestOfRecord } from "#core/records/compare-records.ts"
import { type RecordCursor } from "#core/records/record-cursor.ts"
import { eachRecordInSlices } from "#core/records/record-slices.ts"
import { type Comparison, type OffsetRange } from "../verify/compare-batches.ts"
import { type Failure, MirrorError } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { findPage, HERE, SOURCE, translateIn } from "../offsets/translation.ts"
import { sourceTopicOf } from "../offsets/two-way-topics.ts"
import { effectiveConfigOf } from "../mirrored-topic.ts"
import { fetchAt } from "../source/source-cluster.ts"

/** Batches of the source, which contain its records for this cluster's offsets up to `nextOffset`. */
export interface SourceRead {
  readonly batches: Buffer
  readonly nextOffset: number
  /** Translates the offset of a record in `batches`. Returns undefined for a late record, which has no such offset. */
  readonly localOffsetOf: (offset: number) => number | undefined
}

/** Reads the source's committed records that correspond to this cluster's records from `offset` on. */
export const readTranslated = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  { topic, partition }: PartitionState,
  { offset, bytesMax }: { readonly offset: number; readonly bytesMax: number },
  sourceTopic: string = sourceTopicOf(mirror.log.state, topic)
): Effect.fn.Return<SourceRead, Failure> {
  const { source, log } = mirror
  const map = log.state.offsetMaps.get(topic.topicId, partition)
  const isResident = offset >= map.jumps[HERE]!
  const jumps = isResident ? map.jumps : (yield* findPage(mirror, map, HERE, offset))?.jumps
  if (jumps === undefined) return yield* new MirrorError({ message: `offset ${offset} has been deleted: try again` })
  const start = { topic: sourceTopic, partition, offset: translateIn(jumps, HERE, offset) }
  const fetched = yield* fetchAt(source, start, bytesMax, { isReadCommitted: true })
  return {
    batches: fetched.batches,
    nextOffset: Math.min(translateIn(jumps, SOURCE, fetched.nextOffset), isResident ? Infinity : jumps.at(-2)!),
    localOffsetOf: (sourceOffset) => {
      if (sourceOffset < start.offset) return undefined
      const local = translateIn(jumps, SOURCE, sourceOffset)
      return translateIn(jumps, HERE, local) === sourceOffset ? local : undefined
    }
  }
})

export type IsCommitted = (producerId: number, offset: number) => boolean

/** Calls `visit` for each record that is not a marker and belongs to no aborted or open transaction. */
export function* eachCommittedRecord(
  batches: Buffer,
  isCommitted: IsCommitted,
  visit: (record: RecordCursor, isCarried: boolean) => void
): Generator<void, void> {
  const ofRecords = batchHeader.splitBatches(batches).filter((batch) => !batchHeader.isControl(batch, 0))
  yield* eachRecordInSlices(ofRecords, (record, batch) => {
    if (!batchHeader.isTransactional(batch, 0) || isCommitted(batchHeader.producerId(batch, 0), record.offset))
      visit(record, isCarriedBatch(batch, 0))
  })
}

/**
 * Both clusters have compacted these ranges independently, so in a compacted topic only the records that both still
 * have must be equal. A record that was carried over is not compared. Throws RecordError if a batch cannot be decoded.
 */
export function* compareTranslated(
  { log }: Pick<OpenMirror, "log">,
  { topic, partition }: PartitionState,
  { here, there }: { readonly here: { batches: Buffer; isCommitted: IsCommitted }; readonly there: SourceRead },
  { offset, endOffset }: OffsetRange
): Generator<void, Comparison> {
  const { isCompacted, timestampType } = effectiveConfigOf(log.state, topic)
  // With LogAppendTime, each cluster gives a record its own timestamp.
  const digestOf = (record: RecordCursor): string =>
    digestOfRecord(record, timestampType === "append" ? 0 : record.timestamp)
  const isWithin = (local: number): boolean => local >= offset && local < endOffset
  const unmatched = new Map<number, string>()
  let carried = 0
  yield* eachCommittedRecord(here.batches, here.isCommitted, (record, isCarried) => {
    if (!isWithin(record.offset)) return
    if (isCarried) carried += 1
    else unmatched.set(record.offset, digestOf(record))
  })
  const mayBeCompacted = (local: number): boolean =>
    isCompacted &&
    log.state.abandoned.lastRangeIn({ topicId: topic.topicId, partition, baseOffset: local, nextOffset: local + 1 }) ===
      undefined
  let [records, differsAt] = [0, Infinity]
  yield* eachCommittedRecord(there.batches, constTrue, (record) => {
    const local = there.localOffsetOf(record.offset)
    if (local === undefined || !isWithin(local) || (!unmatched.has(local) && mayBeCompacted(local))) return
    if (unmatched.get(local) === digestOf(record)) records += 1
    else differsAt = Math.min(differsAt, local)
    unmatched.delete(local)
  })
  if (!isCompacted) differsAt = Math.min(differsAt, unmatched.keys().next().value ?? Infinity)
  return {
    records,
    carried,
    markers: 0,
    bytes: there.batches.length,
    goneAtSource: isCompacted ? unmatched.size : 0,
    differsAt: differsAt === Infinity ? undefined : differsAt
  }
}
