/**
 * An idempotent producer for any Kafka cluster. Acknowledged batches are in their partition exactly once and in call
 * order, even if connections, brokers or regions fail.
 *
 * Each partition has one batch in flight at a time. The producer resends the batch with the same sequence number until
 * a broker responds. If the producer gives up without a response, the batch may still be on its way to a broker. The
 * next batch therefore starts a new producer epoch, so that a broker cannot append the abandoned batch after the new
 * one.
 */
import { Effect, Semaphore } from "effect"
import { assert } from "#core/model/assert.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { SEQUENCES } from "#core/records/batch-header.ts"
import { buildBatch, type NewRecord } from "#core/records/build-batch.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { changedError, type Cluster, ClusterError, type View } from "./cluster.ts"
import { checkErrorCode, leaderIn, noLeader, refusalIn, retrying, retryPause, toClusterError } from "./leaders.ts"
import { clientLimits } from "./limits.ts"
import { buildProduceRequest, PRODUCE_BY_NAME } from "./produce-request.ts"

export interface ProducerBatch {
  readonly topic: string
  readonly partition: number
  /** Must contain at least one record. */
  readonly records: ReadonlyArray<NewRecord>
  /** The timestamp of records that have none. */
  readonly timestampMs: number
  /** See records/codec-id.ts. The default is no compression. */
  readonly codec?: number
}

export interface Producer {
  /**
   * Completes when the batch is acknowledged, and returns its first offset. The offset is -1 if the batch was a
   * duplicate whose offset the broker no longer knows. Batches of a partition keep their call order.
   */
  readonly produce: (batch: ProducerBatch) => Effect.Effect<number, ClusterError>
}

export interface ProducerOptions {
  /** How long a batch is retried before the producer gives up. The default is `producerDeliveryMs`. */
  readonly deliveryTimeoutMs?: number
  /** Called for each failure that will be retried, so that it can be reported to the user. */
  readonly onRetry?: (error: ClusterError) => void
}

const EPOCH_MAX = 32_767

class PartitionState {
  readonly oneAtATime = Semaphore.makeUnsafe(1)
  waiting = 0
  producerId = -1
  epoch = 0
  sequence = 0
}

export const makeProducer = (cluster: Cluster, options: ProducerOptions = {}): Producer => {
  const deliveryTimeoutMs = options.deliveryTimeoutMs ?? clientLimits.producerDeliveryMs
  const states = new Map<string, PartitionState>()

  const deliver = Effect.fnUntraced(function* (state: PartitionState, batch: ProducerBatch, deadlineMs: number) {
    const operation = `Produce to ${batch.topic}/${batch.partition}`
    if (state.producerId < 0) yield* begin(cluster, state, deadlineMs)
    const { producerId, epoch: producerEpoch, sequence: baseSequence } = state
    const records = buildBatch({ ...batch, producerId, producerEpoch, baseSequence })
    let outcome: ClusterError["outcome"] = "definite"
    let staleNumber = 0
    for (let failures = 1; ; failures++) {
      const timeLeftMs = deadlineMs - (yield* monotonicMs)
      const attempt = Effect.flatMap(cluster.viewAfter(staleNumber, batch.topic), (view) =>
        sendBatch({ cluster, view, batch, records, operation, timeoutMs: timeLeftMs })
      )
      const result = yield* Effect.result(attempt)
      if (result._tag === "Success") return result.success
      const { failure } = result
      if (failure.outcome === "indefinite") outcome = "indefinite"
      const pauseMs = retryPause(failures)
      if (!failure.isRetryable) return yield* changedError(failure, { outcome })
      if (timeLeftMs <= pauseMs)
        return yield* new ClusterError({ reason: "GivenUp", outcome, operation, cause: failure })
      options.onRetry?.(failure)
      staleNumber = cluster.view()?.number ?? 0
      yield* Effect.sleep(pauseMs)
    }
  })

  const produce = Effect.fnUntraced(function* (batch: ProducerBatch) {
    assert(batch.records.length > 0, "a batch has at least one record")
    const state = states.getOrInsertComputed(`${batch.topic}/${batch.partition}`, () => new PartitionState())
    const deadlineMs = (yield* monotonicMs) + deliveryTimeoutMs
    if (state.waiting >= clientLimits.producerBatchesWaiting) {
      const operation = `Produce to ${batch.topic}/${batch.partition}`
      const cause = `${state.waiting} batches are already queued`
      return yield* new ClusterError({ reason: "Overloaded", outcome: "definite", operation, cause })
    }
    state.waiting += 1
    const settled = Effect.onExit(deliver(state, batch, deadlineMs), (exit) =>
      Effect.sync(() => {
        if (exit._tag === "Success") state.sequence = (state.sequence + batch.records.length) % SEQUENCES
        else beginEpoch(state)
      })
    )
    return yield* Effect.ensuring(
      state.oneAtATime.withPermits(1)(settled),
      Effect.sync(() => (state.waiting -= 1))
    )
  })
  return { produce }
}

/** Requests a producer id. Each partition has its own id, so that an epoch bump affects no other partition. */
const begin = Effect.fnUntraced(function* (cluster: Cluster, state: PartitionState, deadlineMs: number) {
  const operation = "InitProducerId"
  const timeoutMs = deadlineMs - (yield* monotonicMs)
  const body = { transactionalId: null, transactionTimeoutMs: 0 }
  state.producerId = yield* retrying(cluster, { operation, timeoutMs }, (view) =>
    Effect.flatMap(cluster.request(view.from, { api: InitProducerId, body }), ({ errorCode, producerId }) =>
      Effect.as(checkErrorCode(errorCode, operation), producerId)
    )
  )
  state.epoch = 0
  state.sequence = 0
})

/** Bumps the epoch, as Kafka's own non-transactional producers do (KIP-360). */
const beginEpoch = (state: PartitionState): void => {
  if (state.epoch === EPOCH_MAX) state.producerId = -1
  else state.epoch += 1
  state.sequence = 0
}

/**
 * Sends a batch once. A retriable error gets the outcome `indefinite`, because the broker may have written the batch
 * despite the error.
 */
export const sendBatch = Effect.fnUntraced(function* (attempt: {
  readonly cluster: Cluster
  readonly view: View
  readonly batch: ProducerBatch
  readonly records: Buffer
  readonly operation: string
  readonly timeoutMs: number
  readonly transactionalId?: string
}): Effect.fn.Return<number, ClusterError> {
  const { cluster, view, operation, records } = attempt
  const { topic, partition } = attempt.batch
  const leader = leaderIn(view, topic, partition)
  if (leader === undefined) return yield* noLeader(view, topic, operation)
  const timeoutMs = Math.max(1, Math.min(attempt.timeoutMs, cluster.requestTimeoutMs))
  const body = buildProduceRequest([{ topic, partition, records }], timeoutMs, attempt.transactionalId)
  const { responses } = yield* Effect.mapError(
    cluster.request(leader, { api: Produce, versionMax: PRODUCE_BY_NAME, body }),
    (error) => toClusterError(operation, error)
  )
  const response = responses[0]?.partitionResponses[0]
  const code = response?.errorCode ?? errorCodes.UNKNOWN_SERVER_ERROR
  // An earlier attempt wrote the batch, so long ago that the broker has forgotten its offset.
  if (code === errorCodes.DUPLICATE_SEQUENCE_NUMBER) return -1
  const refusal = refusalIn({ ...response, errorCode: code }, operation)
  if (refusal === undefined) return response!.baseOffset
  return yield* refusal.isRetryable ? changedError(refusal, { outcome: "indefinite" }) : refusal
})
