/** The consumers of group-readers.ts. They report their records to the parent, and leave the group on its "stop". */
import { type Consumer } from "kafkajs"
import "../../peers/idle-kafkajs.ts"
import { kafkaAt, type ReaderEvent } from "./group-readers.ts"

const { bootstrap, topics } = JSON.parse(process.argv[2] ?? "") as { bootstrap: string[]; topics: string[] }
const tell = (event: ReaderEvent): void => void process.send?.(event)
const consumers: Consumer[] = []

process.on("disconnect", () => process.exit())
process.on("message", () => {
  void Promise.allSettled(consumers.map((consumer) => consumer.disconnect())).then(() => process.exit())
})

try {
  for (const address of bootstrap) {
    const consumer = kafkaAt(address).consumer({ groupId: "readers", sessionTimeout: 10_000, heartbeatInterval: 500 })
    consumers.push(consumer)
    consumer.on("consumer.group_join", () => tell({ kind: "joined" }))
    consumer.on("consumer.crash", ({ payload }) => tell({ kind: "crashed", why: String(payload.error) }))
    await consumer.connect()
    await consumer.subscribe({ topics, fromBeginning: true })
    await consumer.run({
      eachBatch: async (turn) => {
        for (const { offset } of turn.batch.messages) turn.resolveOffset(offset)
        tell({ kind: "read", values: turn.batch.messages.map(({ value }) => String(value)) })
        await turn.heartbeat()
      }
    })
  }
  tell({ kind: "started" })
} catch (error) {
  tell({ kind: "failed", why: String(error) })
}
