/**
 * Commits an offset for a group without members, with one request. The `setOffsets` of kafkajs joins the group instead,
 * which takes seconds, and it succeeds without a commit if its consumer restarts.
 */
import { strict as assert } from "node:assert"
import { COORDINATOR_ERRORS } from "#core/client/admin/commit-offsets.ts"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { until } from "../support/until.ts"
import { KafkaClient } from "./kafka-client.ts"

export interface Commit {
  readonly groupId: string
  readonly topic: string
  readonly partition?: number
  readonly offset: number
}

/** `agent` is the port or the address of any agent on this machine. */
export async function commitOffset(agent: number | string, commit: Commit): Promise<void> {
  const { groupId, topic, partition = 0, offset } = commit
  const client = await KafkaClient.connect(Number(String(agent).split(":").at(-1)))
  const partitions = [{ partitionIndex: partition, committedOffset: offset, committedMetadata: "" }]
  const topics = [{ name: topic, partitions }]
  const { errorCode } = await until(`${groupId} has a coordinator`, async () => {
    const response = await client.request(OffsetCommit, 8, { groupId, memberId: "", topics })
    const result = response.topics[0]!.partitions[0]!
    return !COORDINATOR_ERRORS.has(result.errorCode) && result
  }).finally(() => client.close())
  assert.equal(errorCode, errorCodes.NONE)
}
