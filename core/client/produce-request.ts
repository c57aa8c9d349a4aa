/**
 * Builds Produce requests, and finds a batch's result in the response [pure]. Each sender has its own retry rule:
 *
 *     sender                                  after a failure
 *     producer.ts                             resends the batch with the same sequence, until its deadline
 *     replication/mirror/forward/channel.ts   never resends, because only the client may retry a forwarded write
 *     replication/mirror/reverse/sender.ts    checks what the source has, and continues the feed from there
 */
import { type Uuid, UUID_ZERO } from "#core/model/uuid.ts"
import { type Produce } from "#core/protocol/api/00-produce.ts"
import { type RequestInput, type ResponseOf } from "#core/protocol/schema.ts"

/** Versions from 13 on identify topics by id, so their batches cannot reach a topic that has been recreated. */
export const PRODUCE_BY_NAME = 12
const ACKS_ALL = -1

export interface OutgoingBatch {
  readonly topic: string
  readonly topicId?: Uuid
  readonly partition: number
  readonly records: Buffer
}

export type PartitionResult = ResponseOf<typeof Produce>["responses"][number]["partitionResponses"][number]

/** A request can have only one batch for each partition. */
export const buildProduceRequest = (
  batches: Iterable<OutgoingBatch>,
  timeoutMs: number,
  transactionalId: string | null = null
): RequestInput<typeof Produce> => {
  const byTopic = Map.groupBy(batches, ({ topic }) => topic)
  const topicData = Array.from(byTopic, ([name, own]) => ({
    name,
    topicId: own[0]!.topicId ?? UUID_ZERO,
    partitionData: own.map(({ partition, records }) => ({ index: partition, records }))
  }))
  return { transactionalId, acks: ACKS_ALL, timeoutMs, topicData }
}

/** Returns a lookup of the batches' results. A response that identifies topics by id has no names. */
export const indexResults = ({ responses }: ResponseOf<typeof Produce>) => {
  const results = new Map<string, PartitionResult>()
  for (const { name, topicId, partitionResponses } of responses) {
    for (const result of partitionResponses) results.set(`${name === "" ? topicId : name}/${result.index}`, result)
  }
  return ({ topic, topicId, partition }: OutgoingBatch): PartitionResult | undefined =>
    results.get(`${topic}/${partition}`) ?? results.get(`${topicId}/${partition}`)
}
