/**
 * Withholds the acknowledgement of a transactional batch that directly follows a failed one on its connection.
 *
 * When librdkafka aborts, it discards the batches that wait for a retry, and uses their sequences for the next
 * transaction. If such a batch was stored, the log is ahead of the client:
 *
 *     the aborted transaction     sequence 7    is stored
 *     the next transaction        sequence 7    fails with a retriable error, before the sequencer can refuse it
 *                                 sequence 8    is accepted
 *
 * The client treats the response to batch 8 as acknowledging batch 7 too, and would commit without its records. After a
 * retriable error, it resends batch 7 instead, which the sequencer then refuses.
 *
 * The check sees the final responses in the client's order, so it does not depend on why a batch has failed. A batch's
 * retry gets its own result, unless its predecessor has failed again. implied-acks.ts has the rule for copies at risk.
 */
import { Deferred, Effect } from "effect"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { limits } from "#core/model/limits.ts"
import { type Produce } from "#core/protocol/api/00-produce.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type RequestOf } from "#core/protocol/schema.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type ConnectionHistory } from "#core/server/connection-history.ts"
import { produceLimits } from "../limits.ts"
import { isAppended, type PartitionResponse, refused, type TopicResponses } from "../produce-response.ts"

type Request = Pick<RequestOf<typeof Produce>, "topicData">

/** The keys of a batch, and of the batch that would directly follow it. */
interface Position {
  readonly own: string
  readonly next: string
}

/** Waits until the connection's earlier requests have been screened, and returns the responses that the client may see. */
export type Screen = (responses: TopicResponses) => Effect.Effect<TopicResponses>

const BEHIND_FAILED = "the batch before this one has failed: send both again"

export class TransactionalAcks {
  readonly #behindFailed = new BoundedMap<string, true>(produceLimits.failuresPerConnection)
  #lastScreened: Effect.Effect<void> = Effect.void

  /**
   * Requests must enter in the connection's order, while their bytes are still valid. Each must then be screened, unless
   * the connection ends.
   */
  enter(request: Request): Screen {
    const positions = request.topicData.map(({ name, partitionData }) =>
      partitionData.map(({ index, records }) => positionOf(name, index, records))
    )
    const previous = this.#lastScreened
    const screened = Deferred.makeUnsafe<void>()
    this.#lastScreened = Deferred.await(screened)
    const screenAll = (responses: TopicResponses): TopicResponses =>
      responses.map((topic, at) => ({
        ...topic,
        partitionResponses: topic.partitionResponses.map((each, slot) => this.#screen(positions[at]![slot], each))
      }))
    return (responses) =>
      previous.pipe(
        Effect.map(() => screenAll(responses)),
        Effect.tap(() => Deferred.succeed(screened, undefined))
      )
  }

  #screen(position: Position | undefined, response: PartitionResponse): PartitionResponse {
    if (position === undefined) return response
    const isWithheld = this.#behindFailed.delete(position.own) && isAppended(response)
    if (isWithheld || !isAppended(response)) this.#behindFailed.set(position.next, true)
    else this.#behindFailed.delete(position.next)
    return isWithheld ? refused(response.index, errorCodes.NOT_ENOUGH_REPLICAS_AFTER_APPEND, BEHIND_FAILED) : response
  }
}

const instances = new WeakMap<ConnectionHistory, TransactionalAcks>()

/** Each connection has its own instance, which ends with it. */
export const transactionalAcksOf = (connection: ConnectionHistory): TransactionalAcks => {
  if (!instances.has(connection)) instances.set(connection, new TransactionalAcks())
  return instances.get(connection)!
}

/** The batch has not been validated. One that cannot be a transactional batch of any topic has no position. */
const positionOf = (topic: string, partition: number, records: Buffer | null): Position | undefined => {
  if (!batchHeader.startsWithTransactional(records) || topic.length > limits.topicNameLengthMax) return undefined
  const writer = `${topic}/${partition}/${batchHeader.producerId(records, 0)}/${batchHeader.producerEpoch(records, 0)}`
  const sequence = batchHeader.baseSequence(records, 0)
  const next = (sequence + batchHeader.offsetCount(records, 0)) % batchHeader.SEQUENCES
  return { own: `${writer}/${sequence}`, next: `${writer}/${next}` }
}
