/**
 * How fast a Java consumer reads a partition with 100,000 aborted transactions, at both isolation levels.
 *
 * The partition is written in waves. In each wave, 500 producers each write a record of 1 KiB in a transaction, a plain
 * producer writes as many records, and all transactions abort. The two isolation levels then take turns at reading the
 * whole partition.
 */
import { strict as assert } from "node:assert"
import { loadavg } from "node:os"
import { join } from "node:path"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { EndTxn } from "#core/protocol/api/26-end-txn.ts"
import { errorName } from "#core/protocol/error-codes.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { startPlayground } from "../../system/harness.ts"
import { type Benchmark, median, printTable, randomBatch, recordBytes, rounded } from "../benchmark.ts"
import { cpuSeconds } from "../process-cost.ts"
import { startTransactionLoad } from "./transaction-load.ts"

const TOPIC = "aborts"
const PRODUCERS = 500
const LEVELS = ["read_uncommitted", "read_committed"] as const

export const abortedReads: Benchmark = {
  name: "aborted-reads",
  needsKafka: true,
  run: async ({ dir, quick }) => {
    const { waves, rounds } = quick ? { waves: 2, rounds: 1 } : { waves: 200, rounds: 15 }
    const cluster = await startPlayground(join(dir, "meridian"))
    const bootstrap = cluster.bootstrap[0]!
    await cluster.createTopic(TOPIC, 1)
    await writeAborts(Number(bootstrap.split(":")[1]), waves)
    const load = await startTransactionLoad(dir)
    const pid = cluster.agents[0]!.pid()
    const passes = LEVELS.map(() => ({ ms: [] as number[], cpuMs: [] as number[] }))
    // The rounds below 0 are the warm-up.
    for (let round = quick ? 0 : -3; round < rounds; round++) {
      for (const [index, level] of LEVELS.entries()) {
        const before = cpuSeconds(pid)
        const [ms] = await load.run("read", bootstrap, TOPIC, level)
        if (round < 0) continue
        passes[index]!.ms.push(ms!)
        passes[index]!.cpuMs.push((cpuSeconds(pid) - before) * 1_000)
      }
    }
    const medians = passes.map(({ ms, cpuMs }) => ({
      ms: Math.round(median(ms)),
      agentCpuMs: Math.round(median(cpuMs))
    }))
    const ratio = rounded(median(passes[0]!.ms.map((ms, round) => ms / passes[1]!.ms[round]!)))
    printTable([
      [`${waves * PRODUCERS} aborted transactions`, "ms per pass", "agent's CPU ms"],
      ...LEVELS.map((level, index) => [level, ...Object.values(medians[index]!).map(String)])
    ])
    console.log(`  read_committed is ${ratio} times as fast; load average: ${loadavg()[1]!.toFixed(1)}`)
    return { readUncommitted: medians[0]!, readCommitted: medians[1]!, ratio }
  }
}

async function writeAborts(port: number, waves: number): Promise<void> {
  const connect = () => KafkaClient.connect(port)
  const plain = await connect()
  const producers = []
  for (let index = 0; index < PRODUCERS; index++)
    producers.push({ client: await connect(), transactionalId: `id-${index}` })
  let identities = await Promise.all(
    producers.map(({ client, transactionalId }) =>
      checked(client.request(InitProducerId, 4, { transactionalId, transactionTimeoutMs: 60_000 }))
    )
  )
  const records = [{ key: null, value: Buffer.alloc(recordBytes) }]
  const committed = randomBatch(PRODUCERS)
  for (let wave = 0; wave < waves; wave++) {
    const writes = producers.map(({ client, transactionalId }, index) => {
      const header = { ...identities[index]!, baseSequence: 0, isTransactional: true, timestampMs: Date.now() }
      return produce(client, transactionalId, buildBatch({ ...header, records }))
    })
    await Promise.all([...writes, produce(plain, null, committed)])
    identities = await Promise.all(
      producers.map(({ client, transactionalId }, index) =>
        checked(client.request(EndTxn, 5, { ...identities[index]!, transactionalId, committed: false }))
      )
    )
  }
  for (const { client } of [...producers, { client: plain }]) client.close()
}

async function produce(client: KafkaClient, transactionalId: string | null, records: Buffer): Promise<void> {
  const topicData = [{ name: TOPIC, partitionData: [{ index: 0, records }] }]
  const sending = client.request(Produce, 12, { transactionalId, acks: -1, timeoutMs: 60_000, topicData })
  await checked(sending.then(({ responses }) => responses[0]!.partitionResponses[0]!))
}

async function checked<Response extends { readonly errorCode: number }>(sending: Promise<Response>): Promise<Response> {
  const response = await sending
  assert.equal(errorName(response.errorCode), "NONE")
  return response
}
