/** Reads the records that a retry claims to repeat, and compares them with it. */
import { Effect } from "effect"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { runRecordJob } from "#core/runtime/record-jobs.ts"
import { copyChunks } from "#core/model/memory/copy-bytes.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type Match, matchJob, type Retry } from "#core/records/compare-records.ts"
import { sliceRun } from "#core/fetch/run-bytes.ts"
import { loadRunAt } from "#core/fetch/run-lookup.ts"
import { type SearchServices } from "#core/fetch/timestamp-search.ts"

type Unreadable = { readonly message: string }

/** The result is `absent` only if the log has removed the records. Abandoned or unwritten offsets are `different`. */
export const compareWithStored = Effect.fnUntraced(function* (
  { log, pages, runs }: SearchServices,
  partition: PartitionState,
  offset: number,
  retry: Retry
): Effect.fn.Return<Match, Unreadable> {
  const fromOffset = Math.max(offset, partition.logStartOffset)
  if (fromOffset >= offset + batchHeader.offsetCount(retry.batch, 0)) return "absent"
  if (fromOffset >= partition.highWatermark) return "different"
  const run = yield* loadRunAt(pages, partition, fromOffset)
  if (log.state.abandoned.has(run.segment)) return "different"
  const firstBatch = { fromOffset, bytesMax: 1, minOneBatch: true }
  const read = runs.read(run, (bytes) => copyChunks(sliceRun(bytes, run, firstBatch).chunks))
  return yield* compareWithBatch(Effect.isEffect(read) ? yield* read : read, offset, retry)
})

export const compareWithBatch = Effect.fnUntraced(function* (
  stored: Buffer,
  offset: number,
  { batch, comparesTimestamps }: Retry
): Effect.fn.Return<Match, Unreadable> {
  const input = { stored, offset, retry: { batch, comparesTimestamps } }
  const found = yield* runRecordJob(matchJob, input, stored.length + batch.length)
  if (typeof found !== "string") return found.match
  return yield* Effect.fail({ message: `offset ${offset} cannot be decoded: ${found}` })
})
