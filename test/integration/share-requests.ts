/** The requests of a share consumer in the group `workers`, for partition 0 of one topic. */
import { strict as assert } from "node:assert"
import { ShareFetch } from "#core/protocol/api/78-share-fetch.ts"
import { AlterShareGroupOffsets } from "#core/protocol/api/91-alter-share-group-offsets.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type ResponseOf } from "#core/protocol/schema.ts"
import { until } from "../support/until.ts"
import { type KafkaClient } from "./kafka-client.ts"

const groupId = "workers"

/** Creates the group with the start offset 0, as soon as the format level allows it. Returns the topic's id. */
export const startShareGroup = async (client: KafkaClient, topicName: string): Promise<string> => {
  const topics = [{ topicName, partitions: [{ partitionIndex: 0, startOffset: 0 }] }]
  const { topicId, partitions } = await until("the share group exists", async () => {
    return (await client.request(AlterShareGroupOffsets, 0, { groupId, topics })).responses[0]
  })
  assert.equal(partitions[0]!.errorCode, errorCodes.NONE)
  return topicId
}

export const fetchShare = (
  client: KafkaClient,
  topicId: string,
  shareSessionEpoch = 0,
  maxWaitMs = 30_000
): Promise<ResponseOf<typeof ShareFetch>> =>
  client.request(ShareFetch, 2, {
    groupId,
    memberId: "worker",
    shareSessionEpoch,
    maxWaitMs,
    minBytes: 1,
    maxRecords: 100,
    batchSize: 100,
    topics: [{ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches: [] }] }],
    forgottenTopicsData: []
  })
