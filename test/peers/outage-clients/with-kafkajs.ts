/**
 * The program of outage-clients.ts for kafkajs. Like most applications, it has its own client id and sends to many
 * partitions at once.
 */
import { createInterface } from "node:readline"
import { Kafka, Partitioners, type Producer, type Transaction } from "kafkajs"
import { failoverSockets } from "../kafkajs-sockets.ts"

const SOCKET_TIMEOUT_MS = { producer: 4_000, consumer: 8_000 }
const SESSION = { sessionTimeout: 6_000, heartbeatInterval: 1_000, maxWaitTimeInMs: 1_000 }

const createClient = (bootstrap: string, timeoutMs: number): Kafka =>
  new Kafka({
    clientId: "billing-service",
    brokers: bootstrap.split(","),
    logCreator: () => (entry) => console.error(JSON.stringify({ ...entry.log, stack: undefined })),
    retry: { maxRetryTime: 1_000 },
    socketFactory: failoverSockets(timeoutMs)
  })

type Actor = Record<string, (...args: string[]) => Promise<unknown>>

function createActor(name: string): Actor {
  let producer: Producer | undefined
  let transaction: Transaction | undefined
  return {
    open: async (bootstrap, transactionalId) => {
      producer?.disconnect().catch(console.error)
      const createPartitioner = Partitioners.DefaultPartitioner
      producer = createClient(bootstrap, SOCKET_TIMEOUT_MS.producer).producer({
        idempotent: true,
        maxInFlightRequests: 1,
        transactionalId,
        createPartitioner
      })
      await producer.connect()
    },
    write: async (topic, value, partitions) => {
      const messages = partitions.split(",").map((partition) => ({ partition: Number(partition), value }))
      const results = await (transaction ?? producer!).send({ topic, messages })
      // A kafkajs retry skips the brokers that have responded, even if the failed partitions have moved to them.
      const omitted = messages.filter(({ partition }) => !results.some((result) => result.partition === partition))
      if (omitted.length > 0) throw new Error(`send() silently dropped ${omitted.length} records`)
    },
    flush: async () => undefined,
    begin: async () => (transaction = await producer!.transaction()),
    offset: (consumerGroupId, topic, partition, offset) =>
      transaction!.sendOffsets({
        consumerGroupId,
        topics: [{ topic, partitions: [{ partition: Number(partition), offset }] }]
      }),
    commit: () => transaction!.commit(),
    abort: () => transaction!.abort(),
    consume: async (bootstrap, groupId, topics) => {
      const consumer = createClient(bootstrap, SOCKET_TIMEOUT_MS.consumer).consumer({ groupId, ...SESSION })
      const crash = Promise.withResolvers<Error>()
      consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || crash.resolve(payload.error))
      await consumer.connect()
      await consumer.subscribe({ topics: topics.split(","), fromBeginning: true })
      await consumer.run({
        eachMessage: async ({ topic, partition, message }) =>
          console.log(`${name} read ${topic} ${partition} ${message.offset} ${String(message.value)}`)
      })
      throw await crash.promise
    }
  }
}

const actors: Record<string, Actor> = {}
for await (const line of createInterface({ input: process.stdin })) {
  const [name = "", command = "", ...args] = line.split(" ")
  const actor = (actors[name] ??= createActor(name))
  actor[command]!(...args).then(
    () => console.log(`${name} ok`),
    (error: unknown) => console.log(`${name} error ${String(error).replaceAll("\n", " ")}`)
  )
}
