/**
 * Finds the original of a batch that looks like a retry, by comparing their records. Sequences alone prove nothing if
 * two producers may have the same id, or if compaction at the source removed the original before it was copied.
 */
import { Effect } from "effect"
import { type Cluster } from "#core/client/cluster.ts"
import { fetchOnce } from "#core/client/fetch-once.ts"
import { type PartitionOffset } from "#core/client/list-offsets.ts"
import { compareWithBatch, compareWithStored } from "#core/fetch/original-records.ts"
import { NOT_FOUND, type SearchServices, searchSince } from "#core/fetch/timestamp-search.ts"
import { isAmbiguousId, type Issuer } from "#core/log/state/producer-id-ranges.ts"
import { type PartitionState } from "#core/log/state/topic-state.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type Match, matchOf, type Retry } from "#core/records/compare-records.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure } from "../mirror-error.ts"
import { untranslatedIdOf } from "../source-producer-ids.ts"

export interface Original {
  readonly offset: number
  /** False if it has only some of the retry's records, as after a compaction. */
  readonly isWhole: boolean
}

type Finding = Effect.Effect<Original | undefined, Failure>

/**
 * Describes a batch that was read from the source. Its client is unknown, and may give each attempt new timestamps, so
 * these count only where they must distinguish two producers.
 */
export const retryOf = (issuer: Issuer, batch: Buffer): Retry => ({
  batch,
  comparesTimestamps: isAmbiguousId(issuer, untranslatedIdOf(issuer, batchHeader.producerId(batch, 0)))
})

export const findOriginalAtSource = (source: Cluster, place: PartitionOffset, retry: Retry): Finding =>
  fetchOnce(source, [place], { partitionBytes: retry.batch.length, timeoutMs: mirrorLimits.mirrorQueryMs }).pipe(
    Effect.flatMap(([fetched]) => compareWithBatch(fetched!.batches, place.offset, retry)),
    Effect.map((match) => originalOf(match, place.offset))
  )

/** `offset` is where the original must be, or -1 if the log no longer knows that. */
export const findOriginalHere = (
  services: SearchServices,
  state: PartitionState,
  offset: number,
  retry: Retry
): Finding =>
  offset < 0
    ? searchByTime(services, state, retry)
    : Effect.map(compareWithStored(services, state, offset, retry), (match) => originalOf(match, offset))

/** The search starts at the retry's first timestamp, and ends at a later batch with its producer id. */
const searchByTime = (services: SearchServices, state: PartitionState, retry: Retry): Finding => {
  const { batch } = retry
  const clientIdOf = (batches: Buffer, at: number): number =>
    untranslatedIdOf(services.log.state, batchHeader.producerId(batches, at))
  let original: Original | undefined
  const search = searchSince(services, state, batchHeader.baseTimestamp(batch, 0), (stored, at) => {
    if (clientIdOf(stored, at) !== clientIdOf(batch, 0)) return undefined
    if (batchHeader.producerEpoch(stored, at) !== batchHeader.producerEpoch(batch, 0)) return undefined
    const index = batchHeader.baseSequence(batch, 0) - batchHeader.baseSequence(stored, at)
    if (index < 0 && batchHeader.producerId(stored, at) === batchHeader.producerId(batch, 0)) return NOT_FOUND
    if (index < 0 || index >= batchHeader.offsetCount(stored, at)) return undefined
    const offset = batchHeader.baseOffset(stored, at) + index
    original = originalOf(matchOf(stored.subarray(at), offset, retry), offset)
    return original && { offset, timestampMs: -1 }
  })
  return Effect.matchEffect(search, {
    onSuccess: () => Effect.succeed(original),
    // A search that exceeds its limits reports a damaged index.
    onFailure: (error) =>
      error._tag === "IndexPageUnreadable" && error.reason === "Damaged" ? Effect.undefined : Effect.fail(error)
  })
}

const originalOf = (match: Match, offset: number): Original | undefined =>
  match === "whole" || match === "partial" ? { offset, isWhole: match === "whole" } : undefined
