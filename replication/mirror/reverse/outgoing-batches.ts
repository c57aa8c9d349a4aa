/**
 * Turns committed batches into the batches that the feed sends [pure].
 *
 * A batch is sent as it is, with a new header. Its records are encoded again only if the batch has gaps, is too large
 * for the source, or is one of many small batches. A Produce request holds one batch for each partition, so a feed that
 * did not join small batches would never catch up with their producers.
 *
 * Invariant: a record's sequence number is the number of records that were fed before it, however the batches are cut.
 * The source therefore accepts each record once and in order, from any number of agents.
 */
import * as batchHeader from "#core/records/batch-header.ts"
import { BatchJoiner } from "#core/records/batch-joiner.ts"
import { CODEC_NONE } from "#core/records/codec-id.ts"
import { type Job } from "#core/model/job.ts"
import { recordLimits } from "#core/records/limits.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { type ProducerFields, setProducer, unstampBatch } from "#core/records/stamp-batch.ts"
import type { CommittedRead } from "./committed-reads.ts"
import { feedLimits } from "./limits.ts"
import { PositionWalk, type Step } from "./position-walk.ts"
import type { FeedPosition } from "#core/log/features/feeds/feed-progress.ts"

/** A step without `bytes` only skips offsets. */
export interface Outgoing extends Step {
  readonly bytes?: Buffer
}

interface Destination {
  readonly producerId: number
  /** Larger batches are split, down to single records. */
  readonly batchBytesMax: number
}

/** All partitions share the joiner's buffer, because a read is converted synchronously. */
const joiner = new BatchJoiner()

/** Throws RecordError if a batch that has to be encoded again is malformed. */
export const buildOutgoing = (
  { batches, nextOffset }: Pick<CommittedRead, "batches" | "nextOffset">,
  from: FeedPosition,
  { producerId, batchBytesMax }: Destination
): ReadonlyArray<Outgoing> => {
  const [walk, cursor] = [new PositionWalk(from), new RecordCursor("scratch")]
  const joinedBytesMax = Math.min(feedLimits.joinedBytes, batchBytesMax)
  const isBacklog = batches.length > feedLimits.batchesInFlight
  const outgoing: Array<Outgoing> = []
  const producerOfLast = (count: number): ProducerFields => {
    return { producerId, producerEpoch: 0, baseSequence: (walk.records - count) % batchHeader.SEQUENCES }
  }
  let codec = CODEC_NONE
  const finishJoined = (): void => {
    if (joiner.recordCount === 0) return
    outgoing.push({ bytes: joiner.finish(codec, producerOfLast(joiner.recordCount)), ...walk.takeStep() })
  }
  joiner.clear()
  let decodedBytes = 0
  for (const batch of batches) {
    if (decodedBytes >= recordLimits.conversionBytesMax && walk.offset > from.offset) {
      // The next read starts at this batch.
      nextOffset = walk.offset
      break
    }
    const [baseOffset, count] = [batchHeader.baseOffset(batch, 0), batchHeader.recordCount(batch, 0)]
    const fits = batch.length <= batchBytesMax || count === 1
    if (baseOffset >= walk.offset && isPlain(batch) && fits && !(isBacklog && isSmall(batch))) {
      finishJoined()
      walk.passRecords(baseOffset, count)
      const bytes = Buffer.from(batch)
      unstampBatch(bytes, 0)
      setProducer(bytes, 0, producerOfLast(count))
      outgoing.push({ bytes, ...walk.takeStep() })
      continue
    }
    if (batchHeader.codec(batch, 0) !== codec) finishJoined()
    codec = batchHeader.codec(batch, 0)
    for (cursor.open(batch, 0, { timestamps: "own" }); cursor.next();) {
      if (cursor.offset < walk.offset) continue
      if (joiner.bytesWith(cursor) > joinedBytesMax) finishJoined()
      walk.passRecords(cursor.offset, 1)
      joiner.add(cursor)
    }
    decodedBytes += cursor.bytes.length
  }
  finishJoined()
  if (nextOffset === walk.offset) return outgoing
  walk.skipTo(nextOffset)
  return [...outgoing, walk.takeStep()]
}

export const outgoingJob: Job<Parameters<typeof buildOutgoing>, ReadonlyArray<Outgoing>> = {
  name: "build outgoing batches",
  run: (input) => buildOutgoing(...input)
}

/** Returns whether the batch is as its producer built it. Brokers reject a batch that compaction has changed. */
const isPlain = (batch: Buffer): boolean =>
  batchHeader.recordCount(batch, 0) === batchHeader.offsetCount(batch, 0) &&
  (batchHeader.attributes(batch, 0) & batchHeader.DELETE_HORIZON_BIT) === 0

const isSmall = (batch: Buffer): boolean =>
  batch.length <
  (batchHeader.codec(batch, 0) === CODEC_NONE ? feedLimits.uncompressedJoinBytes : feedLimits.compressedJoinBytes)
