/** What format 6 adds to the history of format 5. */
import { strict as assert } from "node:assert"
import { ShareAcknowledge } from "#core/protocol/api/79-share-acknowledge.ts"
import { AlterShareGroupOffsets } from "#core/protocol/api/91-alter-share-group-offsets.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type KafkaClient } from "../../integration/kafka-client.ts"
import { produce } from "../../integration/requests.ts"
import { createTopic } from "../format-1/history.ts"
import { type Additions, START_MS } from "../format-4/writer.ts"
import { ADDITIONS as FORMAT_5 } from "../format-5/history.ts"
import { type Run } from "../format-5/state.ts"
import { acquireJobs, JOBS, OUTCOMES, readJobsTopicId, readShareOffsets, shareGroupOf } from "./state.ts"

const HOUR_MS = 3_600_000
const ACKNOWLEDGE_TYPES = { accept: 1, release: 2, reject: 3 }

/** Starts the run's share group at the first job, and settles every job. */
async function workOnJobs(client: KafkaClient, run: Run): Promise<void> {
  const groupId = shareGroupOf(run)
  const starts = [{ topicName: JOBS, partitions: [{ partitionIndex: 0, startOffset: 0 }] }]
  await client.request(AlterShareGroupOffsets, 0, { groupId, topics: starts })
  const range = { firstOffset: 0, lastOffset: OUTCOMES.length - 1 }
  assert.deepEqual(await acquireJobs(client, run, "worker"), [{ ...range, deliveryCount: 1 }])
  const acknowledgementBatches = [{ ...range, acknowledgeTypes: OUTCOMES.map((name) => ACKNOWLEDGE_TYPES[name]) }]
  const { responses } = await client.request(ShareAcknowledge, 2, {
    groupId,
    memberId: "worker",
    shareSessionEpoch: -1,
    topics: [{ topicId: await readJobsTopicId(client), partitions: [{ partitionIndex: 0, acknowledgementBatches }] }]
  })
  assert.equal(responses[0]!.partitions[0]!.errorCode, errorCodes.NONE)
}

export const ADDITIONS: Additions = {
  ...FORMAT_5,
  writeFirst: async (client, source, mirrorFields) => {
    await createTopic(client, JOBS, { "meridian.inline": "false" })
    const records = OUTCOMES.map((outcome) => ({ key: null, value: Buffer.from(outcome) }))
    await produce(client, JOBS, { records, timestampMs: START_MS })
    await workOnJobs(client, "first")
    await FORMAT_5.writeFirst(client, source, mirrorFields)
  },
  // No index flush moves the second run out of the log.
  secondLimits: { ...FORMAT_5.secondLimits, earlyFlushIntervalMs: HOUR_MS },
  writeSecond: async (client) => {
    await workOnJobs(client, "second")
    return { ...(await FORMAT_5.writeSecond(client)), shares: await readShareOffsets(client) }
  }
}
