/**
 * The transactional producers of one sequence on one cluster: the ids, epochs and sequence numbers that later steps
 * refer to. Each cluster assigns its own producer ids, so responses are compared by the names that this class gives
 * them.
 */
import { Produce } from "#core/protocol/api/00-produce.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { EndTxn } from "#core/protocol/api/26-end-txn.ts"
import { type ResponseOf } from "#core/protocol/schema.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { type Body, type ProducerBatch, type Slot, type Step } from "./step.ts"

/** Neither cluster assigns this id during a test. */
export const UNKNOWN_PRODUCER_ID = 2 ** 40

interface Identity {
  readonly producerId: number
  readonly producerEpoch: number
}

type ProduceBody = { readonly topicData: ReadonlyArray<{ readonly partitionData: ReadonlyArray<Body> }> }

export class Producers {
  /** The name of each producer id that a response has returned. */
  readonly names = new Map<number, string>()
  readonly #identities = new Map<Slot, Identity>()
  readonly #nextSequences = new Map<string, number>()

  identityOf(slot: Slot): Identity {
    return this.#identities.get(slot) ?? { producerId: UNKNOWN_PRODUCER_ID, producerEpoch: 0 }
  }

  /** Builds a batch of one record. Unless the reference says otherwise, the batch continues the producer's sequence. */
  buildBatch(batch: ProducerBatch, timestampMs: number): Buffer {
    const { producerId, producerEpoch } = this.identityOf(batch.slot)
    return buildBatch({
      records: [{ key: Buffer.from("key"), value: Buffer.from(`from ${batch.slot}`) }],
      timestampMs,
      producerId,
      producerEpoch: Math.max(0, producerEpoch + batch.epochPlus),
      baseSequence: Math.max(0, (this.#nextSequences.get(this.#sequenceKey(batch)) ?? 0) + batch.sequencePlus),
      isTransactional: batch.isTransactional
    })
  }

  learn({ api, body }: Step, response: Body): void {
    const slot = body["slot"] as Slot | undefined
    if (slot === undefined) return
    if (api === Produce) return this.#learnSequence(body as ProduceBody, response as ResponseOf<typeof Produce>)
    if (api !== InitProducerId && api !== EndTxn) return
    const { errorCode, producerId, producerEpoch } = response as ResponseOf<typeof EndTxn>
    if (errorCode !== 0 || producerId < 0) return
    this.#identities.set(slot, { producerId, producerEpoch })
    if (!this.names.has(producerId)) this.names.set(producerId, `producer ${this.names.size}`)
  }

  #learnSequence({ topicData }: ProduceBody, { responses }: ResponseOf<typeof Produce>): void {
    const batch = topicData[0]!.partitionData[0]!["records"] as ProducerBatch
    if (responses[0]?.partitionResponses[0]?.errorCode !== 0 || batch.sequencePlus < 0) return
    const key = this.#sequenceKey(batch)
    this.#nextSequences.set(key, (this.#nextSequences.get(key) ?? 0) + batch.sequencePlus + 1)
  }

  #sequenceKey({ slot, epochPlus, partition }: ProducerBatch): string {
    const { producerId, producerEpoch } = this.identityOf(slot)
    return `${producerId} ${Math.max(0, producerEpoch + epochPlus)} ${partition}`
  }
}
