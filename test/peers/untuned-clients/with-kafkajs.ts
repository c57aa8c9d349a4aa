/**
 * kafkajs with its default settings (see untuned-clients.ts). In its only workload, `senders`, 100 tasks share a producer,
 * as the request handlers of a web service do. Each task waits for its record before it sends the next one.
 */
import { Kafka } from "kafkajs"
import { valueOf } from "./untuned-clients.ts"

const SENDERS = 100

const [, bootstrap = "", topic = "", seconds, recordsMax] = process.argv.slice(2)
const producer = new Kafka({ brokers: bootstrap.split(",") }).producer()
await producer.connect()
const endMs = performance.now() + Number(seconds) * 1_000
const timings: string[] = []
let sent = 0

async function keepSending(): Promise<void> {
  while (sent < Number(recordsMax) && performance.now() < endMs) {
    const sentMs = performance.now()
    await producer.send({ topic, messages: [{ value: valueOf(sent++) }] })
    timings.push(`${sentMs.toFixed(3)} ${performance.now().toFixed(3)}`)
  }
}

await Promise.all(Array.from({ length: SENDERS }, keepSending))
await producer.disconnect()
console.log(timings.join("\n"))
