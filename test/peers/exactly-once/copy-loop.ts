/**
 * The read-process-write loop of applications.ts for kafkajs. Usage: copy-loop.ts BOOTSTRAP INPUT OUTPUT ID.
 *
 * kafkajs does not look for another transaction coordinator when its connection fails. After an error, the loop
 * therefore creates a new producer, which aborts the open transaction, and uses the committed offset to find out
 * whether the batch was copied.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { type Admin, type Batch, Kafka, logLevel, Partitioners, type Producer } from "kafkajs"

const ABORT_EVERY = 5
const WORK_MS = 50

const [bootstrap = "", input = "", output = "", id = ""] = process.argv.slice(2)
const retry = { initialRetryTime: 100, maxRetryTime: 1_000, retries: 3 }
const kafka = new Kafka({ brokers: bootstrap.split(","), logLevel: logLevel.WARN, retry })
let clients: { readonly producer: Producer; readonly admin: Admin } | undefined
let count = 0

/** Copies the batch's records from the committed offset on. Returns whether the transaction was committed. */
async function tryToCopy(batch: Batch): Promise<boolean> {
  const { partition } = batch
  if (clients === undefined) {
    const createPartitioner = Partitioners.DefaultPartitioner
    const producer = kafka.producer({ transactionalId: id, maxInFlightRequests: 1, createPartitioner, retry })
    clients = { producer, admin: kafka.admin() }
    await Promise.all([producer.connect(), clients.admin.connect()])
  }
  const transaction = await clients.producer.transaction()
  const [topic] = await clients.admin.fetchOffsets({ groupId: id, topics: [input] })
  const committed = Number(topic!.partitions.find((each) => each.partition === partition)!.offset)

  const shouldCommit = count++ % ABORT_EVERY !== 0
  const messages = batch.messages
    .filter(({ offset }) => Number(offset) >= committed)
    .map(({ key, value }) => ({ partition, key, value: shouldCommit ? value : "aborted" }))
  if (messages.length > 0) await transaction.send({ topic: output, messages })
  const offset = String(Math.max(committed, Number(batch.lastOffset()) + 1))
  const topics = [{ topic: input, partitions: [{ partition, offset }] }]
  await transaction.sendOffsets({ consumerGroupId: id, topics })
  await sleep(WORK_MS)
  await (shouldCommit ? transaction.commit() : transaction.abort())
  return shouldCommit
}

async function discardClients(error: unknown): Promise<false> {
  console.error(`creating a new producer after ${String(error)}`)
  await Promise.all([clients?.producer.disconnect(), clients?.admin.disconnect()])
  clients = undefined
  return false
}

const consumer = kafka.consumer({
  groupId: id,
  sessionTimeout: 6_000,
  heartbeatInterval: 1_000,
  maxWaitTimeInMs: 1_000,
  retry: { retries: 30 }
})
await consumer.connect()
await consumer.subscribe({ topics: [input], fromBeginning: true })
await consumer.run({
  autoCommit: false,
  eachBatch: async ({ batch }) => {
    for (let isCopied = false; !isCopied;) isCopied = await tryToCopy(batch).catch(discardClients)
  }
})
