/** What clients can read of the features of format 5. The writer and the test share this. */
import { strict as assert } from "node:assert"
import { committedBatches } from "#core/client/reading/fetch-once.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { DescribeTransactions } from "#core/protocol/api/65-describe-transactions.ts"
import { ListTransactions } from "#core/protocol/api/66-list-transactions.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { recordsIn } from "../../integration/cluster-contents.ts"
import { type KafkaClient } from "../../integration/kafka-client.ts"
import { clusterCommand, type Transaction } from "../../integration/requests.ts"
import { type Expected as ExpectedOfFormat4, type GoldenAgent, mirrorCommand } from "../format-4/agent.ts"

/** What the first run wrote is in the checkpoints, and what the second run wrote is only in the log. */
export const RUNS = ["first", "second"] as const
export type Run = (typeof RUNS)[number]

export interface Expected extends ExpectedOfFormat4 {
  readonly added: unknown
  /** The transaction that each run has left open. It has one record in `ledger`, and a staged offset. */
  readonly open: Readonly<Record<Run, Transaction>>
}

/** The offsets that each run's transactions stage for the group that is named after the run. */
export const STAGED_OFFSETS = { committed: 1, aborted: 2, open: 3 } as const

export const TWO_WAY = { name: "two-way" }

export const twoWayDocumentOf = ({ port }: GoldenAgent): object => ({
  ...TWO_WAY,
  source: { bootstrap: `127.0.0.1:${port}` },
  topics: { include: ["forwarded", "fed-back"] },
  forward: true,
  reverse: true
})

export async function readAddedState(client: KafkaClient): Promise<unknown> {
  const listed = await client.request(ListTransactions, 0, { stateFilters: [], producerIdFilters: [] })
  const transactionalIds = listed.transactionStates.map(({ transactionalId }) => transactionalId).toSorted()
  const { topics } = await mirrorCommand(client, "plan", TWO_WAY)
  return {
    transactions: (await client.request(DescribeTransactions, 0, { transactionalIds })).transactionStates,
    committed: { ledger: await readCommitted(client, "ledger"), inline: await readCommitted(client, "inline") },
    snapshots: await Promise.all(RUNS.map((name) => clusterCommand(client, "snapshot", { action: "show", name }))),
    stages: Object.fromEntries(topics.shown.map(({ topic, stage }) => [topic, stage])),
    feed: await readFeed(client)
  }
}

/** Returns the progress of the reverse feed in partition 0. */
export async function readFeed(client: KafkaClient): Promise<Record<"offset" | "sourceOffset" | "lagRecords", number>> {
  const { fedBack } = await mirrorCommand(client, "status", TWO_WAY)
  const { offset, sourceOffset, lagRecords } = fedBack![0]!.partitions[0]!
  return { offset, sourceOffset, lagRecords }
}

/** Returns the values that a `read_committed` consumer gets from partition 0. */
export async function readCommitted(client: KafkaClient, topic: string): Promise<ReadonlyArray<string | null>> {
  const values: Array<string | null> = []
  for (let fetchOffset = 0; ;) {
    const topics = [{ topic, partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 1_000_000 }] }]
    const request = { replicaId: -1, maxWaitMs: 0, minBytes: 1, isolationLevel: 1, topics, forgottenTopicsData: [] }
    const fetched = (await client.request(Fetch, 12, request)).responses[0]!.partitions[0]!
    assert.equal(fetched.errorCode, errorCodes.NONE, topic)
    if (fetchOffset === fetched.lastStableOffset) return values
    const committed = recordsIn(committedBatches(fetched.records!, fetched.abortedTransactions ?? []))
    values.push(...committed.map(([, , , value]) => value))
    fetchOffset = recordsIn(fetched.records).at(-1)![0] + 1
  }
}
