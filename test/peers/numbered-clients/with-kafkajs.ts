/** kafkajs: `write BOOTSTRAP TOPIC PARTITIONS TIMEOUT_MS` or `read BOOTSTRAP TOPIC GROUP TIMEOUT_MS`. */
import { Kafka, type KafkaConfig, logLevel } from "kafkajs"
import { failoverSockets } from "../kafkajs-sockets.ts"

const pauseMs = 40
const [role, bootstrap = "", topic = "", last = "", timeoutMs] = process.argv.slice(2)
const isDefault = timeoutMs === "default"
const advised: Partial<KafkaConfig> = {
  // By default, the retry backoff grows to 30 s.
  retry: { maxRetryTime: 1_000 },
  socketFactory: failoverSockets(Number(timeoutMs))
}
const kafka = new Kafka({
  brokers: bootstrap.split(","),
  logLevel: logLevel.INFO,
  logCreator: () => (entry) => void process.stderr.write(`${JSON.stringify(entry)}\n`),
  ...(isDefault ? {} : advised)
})

function say(...words: ReadonlyArray<string | number | undefined>): void {
  process.stdout.write(`${words.join(" ")}\n`)
}

/** Sends one record at a time, because kafkajs can reorder concurrent sends if one of them fails. */
async function write(partitions: number): Promise<void> {
  let isEnding = false
  process.stdin.resume().on("end", () => void (isEnding = true))
  const producer = kafka.producer({ idempotent: true, maxInFlightRequests: 1 })
  await producer.connect()
  let number = 0
  for (; !isEnding; number++) {
    const partition = number % partitions
    // A producer that has lost all connections tries only its bootstrap servers, and then gives up. The next send tries
    // the other brokers. It does not duplicate the record, because it has the same sequence number.
    for (let isSent = false; !isSent;) {
      try {
        const [answer] = await producer.send({ topic, acks: -1, messages: [{ value: String(number), partition }] })
        say("ACK", number, partition, answer?.baseOffset, Date.now())
        isSent = true
      } catch (error) {
        process.stderr.write(`number ${number} is sent again: ${String(error)}\n`)
      }
    }
    await new Promise((resolve) => setTimeout(resolve, pauseMs))
  }
  await producer.disconnect()
  say("END", number)
}

async function read(groupId: string): Promise<void> {
  // These timeouts speed up failover. kafkajs looks up its coordinator again only after several failed fetches, each of
  // which can take `maxWaitTimeInMs`. It then joins as a new member, and waits for the old member's session to expire.
  const short = { maxWaitTimeInMs: 1_000, sessionTimeout: 6_000, heartbeatInterval: 1_000 }
  const consumer = kafka.consumer({ groupId, ...(isDefault ? {} : short) })
  await consumer.connect()
  await consumer.subscribe({ topics: [topic], fromBeginning: true })
  await consumer.run({
    eachMessage: async ({ partition, message }) =>
      say("READ", String(message.value), partition, message.offset, Date.now())
  })
}

await (role === "write" ? write(Number(last)) : read(last))
