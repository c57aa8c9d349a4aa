/**
 * Finds the original of a batch that looks like a retry, by comparing their records. Sequences alone prove nothing if
 * two producers may have the same id, or if compaction at the source removed the original before it was copied.
 */
import { Effect } from "effect"
import { type Cluster } from "#core/client/cluster.ts"
import { fetchOnce } from "#core/client/reading/fetch-once.ts"
import { type PartitionOffset } from "#core/client/admin/list-offsets.ts"
import { compareWithBatch, compareWithStored } from "#core/produce/retries/original-records.ts"
import { type SearchServices } from "#core/fetch/timestamp-search.ts"
import { isAmbiguousId, type Issuer } from "#core/log/state/producer-id-ranges.ts"
import { type PartitionState } from "#core/log/state/topic-state.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type Retry } from "#core/records/compare-records.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure } from "../mirror-error.ts"
import { untranslatedIdOf } from "../source/source-producer-ids.ts"
import { type Original, originalOf, OriginalScan, type ScanBudget } from "./original-scan.ts"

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

/** `offset` is where the original must be, or -1 if the log no longer knows that. `budget` then limits the scan. */
export const findOriginalHere = (
  services: SearchServices,
  state: PartitionState,
  offset: number,
  retry: Retry,
  budget: ScanBudget = {}
): Finding =>
  offset < 0
    ? Effect.map(new OriginalScan(services, state).find([retry], budget), (originals) => originals?.[0])
    : Effect.map(compareWithStored(services, state, offset, retry), (match) => originalOf(match, offset))
