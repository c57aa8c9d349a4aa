/**
 * Reads partitions of one topic until a permanent error occurs. This is a simple wrapper of reader.ts for callers that
 * only need the records.
 */
import { Deferred, Effect, type Scope } from "effect"
import * as batchHeader from "#core/records/batch-header.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { type Cluster, type ClusterError } from "../cluster.ts"
import { type Fetched } from "./fetched.ts"
import { makeReader } from "./reader.ts"

export interface ConsumeOptions {
  readonly topic: string
  /** The offset to start from, by partition. */
  readonly from: ReadonlyMap<number, number>
  /** Receives batches. The partition's next batches are delivered after this effect completes. */
  readonly onFetched: (fetched: Fetched) => Effect.Effect<void>
  /** Called for each failure that will be retried, so that it can be reported to the user. */
  readonly onRetry?: (error: ClusterError) => void
}

/** Runs until it is interrupted. It fails only on a permanent error, such as an offset that has been deleted. */
export const consume = Effect.fnUntraced(function* (
  cluster: Cluster,
  { topic, from, onFetched, onRetry }: ConsumeOptions
): Effect.fn.Return<never, ClusterError, Scope.Scope> {
  const broken = yield* Deferred.make<never, ClusterError>()
  const fail = (error: ClusterError): void => void Deferred.doneUnsafe(broken, Effect.fail(error))
  const reader = yield* makeReader(cluster, {
    onFetched,
    onProblem: ({ isRetried, error }) => (isRetried ? Effect.void : Effect.sync(() => fail(error))),
    onRetry: (error) => (error.isRetryable ? onRetry?.(error) : fail(error))
  })
  for (const [partition, fromOffset] of from) reader.read({ topic, partition, fromOffset })
  return yield* Effect.raceFirst(Deferred.await(broken), reader.ended)
})

/** Visits each record from `fromOffset` on, with a cursor that points at it. Transaction markers are skipped. */
export const eachRecord = (
  { batches, fromOffset }: Pick<Fetched, "batches" | "fromOffset">,
  visit: (record: RecordCursor) => void
): void => {
  const cursor = new RecordCursor()
  batchHeader.walkBatches(batches, (at) => {
    if (batchHeader.isControl(batches, at)) return
    cursor.open(batches, at)
    while (cursor.next()) if (cursor.offset >= fromOffset) visit(cursor)
  })
}
