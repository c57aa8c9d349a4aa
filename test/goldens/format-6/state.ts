/** What clients can read of the features of format 6. The writer and the test share this. */
import { strict as assert } from "node:assert"
import { ShareFetch } from "#core/protocol/api/78-share-fetch.ts"
import { DescribeShareGroupOffsets } from "#core/protocol/api/90-describe-share-group-offsets.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type KafkaClient } from "../../integration/kafka-client.ts"
import { type Expected as ExpectedOfFormat5, type Run, RUNS } from "../format-5/state.ts"

export interface Expected extends ExpectedOfFormat5 {
  readonly shares: unknown
}

export const JOBS = "jobs"

/** What each run's share group does with the job at each offset. */
export const OUTCOMES = ["accept", "release", "reject", "accept", "release"] as const

/** The next worker gets the released jobs, as their second delivery. */
export const UNFINISHED_JOBS = [1, 4].map((offset) => ({ firstOffset: offset, lastOffset: offset, deliveryCount: 2 }))

export const shareGroupOf = (run: Run): string => `${run} workers`

export async function readJobsTopicId(client: KafkaClient): Promise<string> {
  const { topics } = await client.request(Metadata, 12, { topics: [{ name: JOBS }], allowAutoTopicCreation: false })
  return topics[0]!.topicId
}

export async function readShareOffsets(client: KafkaClient): Promise<unknown> {
  const request = { groups: RUNS.map((run) => ({ groupId: shareGroupOf(run), topics: null })) }
  return (await client.request(DescribeShareGroupOffsets, 1, request)).groups
}

/** Opens a share session, and returns the offset ranges that its first fetch has locked. */
export async function acquireJobs(client: KafkaClient, run: Run, memberId: string): Promise<unknown> {
  const { errorCode, responses } = await client.request(ShareFetch, 2, {
    groupId: shareGroupOf(run),
    memberId,
    shareSessionEpoch: 0,
    maxWaitMs: 30_000,
    minBytes: 1,
    maxRecords: 100,
    batchSize: 100,
    topics: [
      { topicId: await readJobsTopicId(client), partitions: [{ partitionIndex: 0, acknowledgementBatches: [] }] }
    ],
    forgottenTopicsData: []
  })
  assert.equal(errorCode, errorCodes.NONE)
  return responses[0]!.partitions[0]!.acquiredRecords
}
