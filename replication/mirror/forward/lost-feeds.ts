/**
 * Finds the stale writes of a promotion that an incomplete rebuild has lost.
 *
 * A forwarded write can reach the source after a promotion, before or after the feed has written its producer's retry
 * there. If the promotion is lost, the mirror copies that part of the source, and no term marks the write as stale. The
 * feed's producer id does, because it contains the term and the offset of the promotion.
 *
 * Invariant: a batch is omitted only if it and its producer are older than the rebuild, it follows the promotion of its
 * own term, and the source has each of its records in a fed batch too. The timestamp alone does not prove the age,
 * because an application can replay records with their old timestamps.
 */
import { Effect } from "effect"
import { shiftOf, termOf, termStartOf } from "#core/log/features/ownership/topic-ownership.ts"
import { type PartitionState } from "#core/log/state/topic-state.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { digestOfRecord } from "#core/records/compare-records.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { lastSalvageOf } from "../../recovery/salvage-times.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure, MirrorError } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import {
  feedStartOf,
  feedTermOf,
  forwardedTermOf,
  isFedBatch,
  untranslatedIdOf
} from "../source/source-producer-ids.ts"
import { type OffsetRange } from "../verify/compare-batches.ts"
import { readSourceOffset, readSourcePartition } from "../verify/verify.ts"
import { findEarliestOffset, withPinCheck } from "./originals.ts"

/** What one follower has found out about the lost feeds of its partition. */
export class LostFeeds {
  /** The offsets of the lost feeds, by term. They are complete from `searchedOffset` on, because those feeds have ended. */
  readonly byTerm = new Map<number, OffsetRange>()
  searchedOffset = Infinity
}

/** Returns the offsets of the stale writes among batches that are about to be copied. */
export const findStaleOfLostTerms = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  state: PartitionState,
  feeds: LostFeeds,
  batches: Buffer
): Effect.fn.Return<ReadonlyArray<OffsetRange>, Failure> {
  const [log, rebuild] = [mirror.log.state, lastSalvageOf(mirror.log.state)]
  if (rebuild === undefined) return []
  const termOfBatch = (batch: Buffer): number | undefined => forwardedTermOf(log, batchHeader.producerId(batch, 0))
  const older = batchHeader
    .splitBatches(batches)
    .filter((batch) => batchHeader.maxTimestamp(batch, 0) <= rebuild.ms && termOfBatch(batch) !== undefined)
    .filter((batch) => untranslatedIdOf(log, batchHeader.producerId(batch, 0)) < rebuild.nextProducerId)
  if (older.length === 0) return []
  const fromOffset = yield* searchFeeds(mirror, state, feeds, older)
  const stale: Array<OffsetRange> = []
  for (const [term, feed] of feeds.byTerm) {
    const late = older.filter((batch) => termOfBatch(batch) === term && rangeOf(batch).offset >= feed.offset)
    if (late.length === 0) continue
    const digests = yield* Effect.forEach(late, digestsOf)
    const unfed = new Set(digests.flat())
    for (let offset = Math.max(fromOffset, feed.offset); offset < feed.endOffset && unfed.size > 0;) {
      const read = yield* readFed(mirror, state, offset)
      for (const batch of read.batches) for (const digest of yield* digestsOf(batch)) unfed.delete(digest)
      offset = read.nextOffset
    }
    stale.push(...late.filter((_, index) => !digests[index]!.some((digest) => unfed.has(digest))).map(rangeOf))
  }
  return stale
})

/** Searches the source from the first offset at which the retries of these batches can be, and returns that offset. */
const searchFeeds = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  state: PartitionState,
  feeds: LostFeeds,
  batches: ReadonlyArray<Buffer>
) {
  const scope = { clusterId: mirror.log.state.clusterId!, term: termOf(state.topic) }
  const retries = batches.map((batch) => ({ batch, comparesTimestamps: false }))
  const fromOffset = Math.max(
    yield* findEarliestOffset(withPinCheck(mirror, state, mirror.directory.self.region), state, retries),
    yield* readSourceOffset(mirror, state, "earliest"),
    termStartOf(state)
  )
  const endOffset = Math.min(feeds.searchedOffset, yield* readSourceOffset(mirror, state, "latest"))
  for (let offset = fromOffset; offset < endOffset;) {
    const read = yield* readFed(mirror, state, offset)
    for (const batch of read.batches) {
      const producerId = batchHeader.producerId(batch, 0)
      const term = feedTermOf(scope, producerId)
      feeds.byTerm.set(term, {
        offset: feedStartOf(scope, producerId) + shiftOf(state),
        endOffset: Math.max(rangeOf(batch).endOffset, feeds.byTerm.get(term)?.endOffset ?? 0)
      })
    }
    offset = read.nextOffset
  }
  feeds.searchedOffset = Math.min(feeds.searchedOffset, fromOffset)
  return fromOffset
})

/** Reads the source once, and returns the batches that this cluster has fed in the topic's term or in a lost one. */
const readFed = Effect.fnUntraced(function* (mirror: OpenMirror, state: PartitionState, offset: number) {
  const scope = { clusterId: mirror.log.state.clusterId!, term: termOf(state.topic) }
  const read = yield* readSourcePartition(mirror, state, { offset, bytesMax: mirrorLimits.mirrorVerifyBytes })
  if (read.nextOffset <= offset)
    return yield* new MirrorError({ message: `the source has not returned offset ${offset}` })
  const isFed = (batch: Buffer): boolean =>
    isFedBatch(scope, batchHeader.producerId(batch, 0), rangeOf(batch).offset - shiftOf(state))
  return { batches: batchHeader.splitBatches(read.batches).filter(isFed), nextOffset: read.nextOffset }
})

const rangeOf = (batch: Buffer): OffsetRange => ({
  offset: batchHeader.baseOffset(batch, 0),
  endOffset: batchHeader.nextOffset(batch, 0)
})

/** A timestamp that the source has assigned differs between a write and its retry. */
const digestsOf = (batch: Buffer): Effect.Effect<ReadonlyArray<string>, Failure> =>
  Effect.try({
    try: () => {
      const [cursor, digests] = [new RecordCursor(), new Array<string>()]
      const hasOwnTimes = batchHeader.timestampType(batch, 0) === "create"
      for (cursor.open(batch); cursor.next();) digests.push(digestOfRecord(cursor, hasOwnTimes ? cursor.timestamp : 0))
      return digests
    },
    catch: (error) =>
      new MirrorError({ message: `offset ${rangeOf(batch).offset} cannot be decoded: ${String(error)}` })
  })
