/**
 * Finds the original of a batch that looks like a retry, by comparing their records. Sequences alone prove nothing if
 * two producers may have the same id, or if compaction at the source removed the original before it was copied.
 */
import { Effect } from "effect"
import { type Cluster } from "#core/client/cluster.ts"
import { fetchOnce } from "#core/client/fetch-once.ts"
import { type PartitionOffset } from "#core/client/list-offsets.ts"
import { NOT_FOUND, type SearchServices, searchSince } from "#core/fetch/timestamp-search.ts"
import { type PartitionState } from "#core/log/state/topic-state.ts"
import { causeText } from "#core/model/cause-text.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { isCarriedBatch } from "#core/records/carried-batch.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { ORIGIN_HEADERS } from "../carry-over/late-records.ts"
import { digestOfRecord } from "../compare-batches.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure, MirrorError } from "../mirror-error.ts"
import { untranslatedIdOf } from "../source-producer-ids.ts"
import { readMirrorPartition } from "../verify.ts"

export interface Original {
  readonly offset: number
  /** False if it has only some of the retry's records, as after a compaction. */
  readonly isWhole: boolean
}

type Finding = Effect.Effect<Original | undefined, Failure>

export const findOriginalAtSource = (source: Cluster, place: PartitionOffset, retry: Buffer): Finding =>
  Effect.flatMap(
    fetchOnce(source, [place], { partitionBytes: retry.length, timeoutMs: mirrorLimits.mirrorQueryMs }),
    ([fetched]) => compareFirst(fetched!.batches, place.offset, retry)
  )

/** `offset` is where the original must be, or -1 if the log no longer knows that. */
export const findOriginalHere = (
  services: SearchServices,
  state: PartitionState,
  offset: number,
  retry: Buffer
): Finding => {
  if (offset < 0) return searchByTime(services, state, retry)
  if (offset < state.logStartOffset || offset >= state.highWatermark) return Effect.undefined
  const read = readMirrorPartition(services, state, { offset, endOffset: offset + 1, bytesMax: retry.length })
  return Effect.flatMap(read, ({ batches }) => compareFirst(batches, offset, retry))
}

/** The search starts at the retry's first timestamp, and ends at a later batch with its producer id. */
const searchByTime = (services: SearchServices, state: PartitionState, retry: Buffer): Finding => {
  const clientIdOf = (batches: Buffer, at: number): number =>
    untranslatedIdOf(services.log.state, batchHeader.producerId(batches, at))
  let original: Original | undefined
  const search = searchSince(services, state, batchHeader.baseTimestamp(retry, 0), (stored, at) => {
    if (clientIdOf(stored, at) !== clientIdOf(retry, 0)) return undefined
    if (batchHeader.producerEpoch(stored, at) !== batchHeader.producerEpoch(retry, 0)) return undefined
    const index = batchHeader.baseSequence(retry, 0) - batchHeader.baseSequence(stored, at)
    if (index < 0 && batchHeader.producerId(stored, at) === batchHeader.producerId(retry, 0)) return NOT_FOUND
    if (index < 0 || index >= batchHeader.offsetCount(stored, at)) return undefined
    original = compare(stored.subarray(at), batchHeader.baseOffset(stored, at) + index, retry)
    return original && { offset: original.offset, timestampMs: -1 }
  })
  return Effect.matchEffect(search, {
    onSuccess: () => Effect.succeed(original),
    // A search that exceeds its limits reports a damaged index.
    onFailure: (error) =>
      error._tag === "IndexPageUnreadable" && error.reason === "Damaged" ? Effect.undefined : Effect.fail(error)
  })
}

const compareFirst = (batches: Buffer, offset: number, retry: Buffer): Finding =>
  Effect.try({
    try: () => (batches.length === 0 ? undefined : compare(batches, offset, retry)),
    catch: (cause) => new MirrorError({ message: `offset ${offset} cannot be decoded: ${causeText(cause)}` })
  })

/** Returns undefined unless the first stored batch has records of the retry at `offset`, and no others. Throws RecordError. */
const compare = (stored: Buffer, offset: number, retry: Buffer): Original | undefined => {
  // A carried batch does not show whether its timestamps were the producer's.
  const isCarried = isCarriedBatch(stored, 0)
  const hasOwnTimes = !isCarried && [stored, retry].every((batch) => batchHeader.timestampType(batch, 0) === "create")
  const cursor = new RecordCursor()
  const digestOf = (headerCount: number): string =>
    digestOfRecord(cursor, hasOwnTimes ? cursor.timestamp : 0, headerCount)
  const expected = new Map<number, string>()
  for (cursor.open(retry); cursor.next();) expected.set(offset + cursor.offsetDelta, digestOf(cursor.headerCount))
  let equal = 0
  for (cursor.open(stored); cursor.next();) {
    if (!expected.has(cursor.offset)) continue
    if (expected.get(cursor.offset) !== digestOf(cursor.headerCount - (isCarried ? ORIGIN_HEADERS : 0)))
      return undefined
    equal += 1
  }
  return equal === 0 ? undefined : { offset, isWhole: equal === expected.size }
}
