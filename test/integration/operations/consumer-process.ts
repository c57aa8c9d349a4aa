/**
 * The consumer of working-client.ts. It reports each record to its parent, and leaves the group on the parent's
 * request.
 *
 * It runs in a separate process because of a kafkajs problem. A consumer that is stopped while its broker list changes
 * can retry forever, and starve everything else in its process.
 */
import { Kafka, logLevel } from "kafkajs"
import "../../peers/idle-kafkajs.ts"

export type ConsumerEvent =
  | { readonly kind: "started" }
  | { readonly kind: "read"; readonly partition: number; readonly offset: string; readonly value: string }
  | { readonly kind: "crashed"; readonly why: string }

const { brokers, topic } = JSON.parse(process.argv[2] ?? "") as { brokers: string[]; topic: string }
const tell = (event: ConsumerEvent): void => void process.send?.(event)

const kafka = new Kafka({ clientId: "test", brokers, logLevel: logLevel.NOTHING })
const consumer = kafka.consumer({ groupId: "shipping", heartbeatInterval: 200, maxWaitTimeInMs: 200 })
process.on("disconnect", () => process.exit())
process.on("message", () => void consumer.disconnect().finally(() => process.exit()))
consumer.on("consumer.crash", ({ payload }) => tell({ kind: "crashed", why: String(payload.error) }))

await consumer.connect()
await consumer.subscribe({ topic, fromBeginning: true })
await consumer.run({
  eachMessage: async ({ partition, message: { offset, value } }) =>
    tell({ kind: "read", partition, offset, value: String(value) })
})
tell({ kind: "started" })
