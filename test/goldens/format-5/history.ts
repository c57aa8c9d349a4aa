/** What format 5 adds to the history of format 4. */
import { logLimits } from "#core/log/limits.ts"
import { type NewBatch } from "#core/records/build-batch.ts"
import { type KafkaClient } from "../../integration/kafka-client.ts"
import {
  beginTransaction,
  clusterCommand,
  configureTopic,
  endTransaction,
  produce,
  stageOffset,
  type Transaction
} from "../../integration/requests.ts"
import { until } from "../../support/until.ts"
import { createTopic } from "../format-1/history.ts"
import { type GoldenAgent, mirrorCommand } from "../format-4/agent.ts"
import { type Additions, START_MS } from "../format-4/writer.ts"
import { findMissingAdditions } from "./features.ts"
import {
  readAddedState,
  readCommitted,
  readFeed,
  type Run,
  STAGED_OFFSETS,
  TWO_WAY,
  twoWayDocumentOf
} from "./state.ts"

const HOUR_MS = 3_600_000
const PINNED = { "meridian.placement": "local:us-east-1" }
const TOPICS = {
  ledger: {},
  inline: { "meridian.inline": "true" },
  async: { "meridian.placement": "async" },
  pinned: PINNED
}

const batchOf = (value: string): NewBatch => ({
  records: [{ key: null, value: Buffer.from(value) }],
  timestampMs: START_MS
})

/** Uses every placement, moves a topic, runs transactions and takes a snapshot. Returns the transaction that stays open. */
async function writeRun(client: KafkaClient, run: Run): Promise<Transaction> {
  const moved = `moved-${run}`
  await createTopic(client, moved)
  for (const topic of ["inline", "async", "pinned", moved]) await produce(client, topic, batchOf(run))
  const begin = async (outcome: keyof typeof STAGED_OFFSETS, topics: ReadonlyArray<string>): Promise<Transaction> => {
    const name = `${run} ${outcome}`
    const transaction = await beginTransaction(client, name, run === "first" ? 1 : 2, topics)
    for (const topic of topics) await produce(client, topic, { ...batchOf(name), baseSequence: 0 }, transaction)
    await stageOffset(client, transaction, { groupId: run, topic: "bulk", offset: STAGED_OFFSETS[outcome] })
    return transaction
  }
  for (const outcome of ["committed", "aborted"] as const) {
    await endTransaction(client, await begin(outcome, ["ledger", "inline"]), outcome)
  }
  await clusterCommand(client, "snapshot", { action: "create", name: run, topics: ["inline", "async"] })
  await configureTopic(client, moved, PINNED)
  return await begin("open", ["ledger"])
}

async function fillAbortPage(client: KafkaClient): Promise<void> {
  for (let count = 0; count < logLimits.abortsSealedMin; count++) {
    const transaction = await beginTransaction(client, "often aborted", 2, ["ledger"])
    await produce(client, "ledger", { ...batchOf("aborted"), baseSequence: 0 }, transaction)
    await endTransaction(client, transaction, "aborted")
  }
}

/** Leaves a paused mirror with one topic whose writes are forwarded, and one that is promoted and fed back. */
async function mirrorBothWays(client: KafkaClient, source: GoldenAgent, fields?: object): Promise<void> {
  const topics = ["forwarded", "fed-back"]
  for (const topic of topics) await createTopic(source.client, topic)
  await mirrorCommand(client, "apply", { ...TWO_WAY, document: { ...twoWayDocumentOf(source), ...fields } })
  await until("writes are forwarded", async () => (await mirrorCommand(client, "plan", TWO_WAY)).stages.forwarded === 2)
  for (const topic of topics) {
    await produce(client, topic, batchOf("forwarded"))
    await until("the record is mirrored", async () => (await readCommitted(client, topic)).length === 1)
  }
  await until("the topic is promoted", async () => {
    await mirrorCommand(client, "promote", { ...TWO_WAY, topics: ["fed-back"], allowsActiveClients: true })
    return (await mirrorCommand(client, "status", TWO_WAY)).promoted.length > 0
  })
  // The feed omits an aborted transaction, so the offsets of the two clusters differ from here on.
  const transaction = await beginTransaction(client, "not fed", 2, ["fed-back"])
  await produce(client, "fed-back", { ...batchOf("aborted"), baseSequence: 0 }, transaction)
  await endTransaction(client, transaction, "aborted")
  await produce(client, "fed-back", batchOf("fed"))
  await until("the record is fed back", async () => (await readFeed(client)).lagRecords === 0)
  await mirrorCommand(client, "pause", TWO_WAY)
}

let first: Transaction
export const ADDITIONS: Additions = {
  writeFirst: async (client, source, mirrorFields) => {
    await mirrorBothWays(client, source, mirrorFields)
    for (const [name, configs] of Object.entries(TOPICS)) await createTopic(client, name, configs)
    await fillAbortPage(client)
    first = await writeRun(client, "first")
  },
  findMissing: async (dir, client) => {
    // The next checkpoint waits for an index flush, which needs a new run.
    await produce(client, "async", batchOf("filler"))
    return (await findMissingAdditions(dir)).inCheckpoint
  },
  // The last inline runs stay in the log, which also keeps the second move from finishing.
  secondLimits: { packIntervalMs: HOUR_MS, recordPackIntervalMs: HOUR_MS },
  writeSecond: async (client) => {
    await produce(client, "fed-back", batchOf("not fed yet"))
    const second = await writeRun(client, "second")
    return { open: { first, second }, added: await readAddedState(client) }
  }
}
