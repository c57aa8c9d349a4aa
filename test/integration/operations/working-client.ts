/**
 * Runs a kafkajs producer and consumer group, and records what they see. Consumed records are compared with
 * acknowledged ones by offset, because a consumer may read a record again after a rebalance.
 */
import { fork } from "node:child_process"
import { fileURLToPath } from "node:url"
import { assert } from "vitest"
import { Kafka, logLevel } from "kafkajs"
import type { ConsumerEvent } from "./consumer-process.ts"

const TOPIC = "orders"

/** Produces and consumes until `endProducer` and `endConsumer` are called. */
export const work = async (bootstrap: ReadonlyArray<string>) => {
  const kafka = new Kafka({ clientId: "test", brokers: [...bootstrap], logLevel: logLevel.NOTHING })
  const producer = kafka.producer({ idempotent: true, maxInFlightRequests: 1 })
  const acknowledged: Array<string> = []
  const errors: Array<string> = []
  const read = new Map<string, string>()
  let longestMs = 0
  let isOver = false
  await producer.connect()
  await producer.send({ topic: TOPIC, messages: [{ value: "first", partition: 0 }] })
  const endConsumer = await startConsumer(bootstrap, (event) => {
    if (event.kind === "read") read.set(`${event.partition} ${event.offset}`, event.value)
    if (event.kind === "crashed") errors.push(`the consumer gave up: ${event.why}`)
  })
  const producing = (async () => {
    for (let number = 0; !isOver; number++) {
      const startedAtMs = performance.now()
      const value = `${number % 4} ${number}`
      try {
        await producer.send({ topic: TOPIC, messages: [{ value, partition: number % 4 }] })
        acknowledged.push(value)
      } catch (error) {
        errors.push(String(error))
      }
      longestMs = Math.max(longestMs, performance.now() - startedAtMs)
      await new Promise((resolve) => setTimeout(resolve, 5))
    }
  })()
  return {
    acknowledged,
    errors,
    read,
    longestMs: () => longestMs,
    endProducer: async () => {
      isOver = true
      await producing
      await producer.disconnect()
    },
    endConsumer
  }
}

/** Starts consumer-process.ts and waits until the consumer is running. Returns a function that stops it. */
const startConsumer = async (
  brokers: ReadonlyArray<string>,
  onEvent: (event: ConsumerEvent) => void
): Promise<() => Promise<void>> => {
  const program = fileURLToPath(new URL("consumer-process.ts", import.meta.url))
  const child = fork(program, [JSON.stringify({ brokers, topic: TOPIC })], { execArgv: [] })
  const ended = new Promise<void>((resolve) => void child.once("exit", () => resolve()))
  child.on("message", (event) => onEvent(event as ConsumerEvent))
  const started = new Promise<void>((resolve) => {
    child.on("message", (event) => (event as ConsumerEvent).kind === "started" && resolve())
  })
  await Promise.race([started, ended.then(() => assert.fail("the consumer has ended"))])
  return async () => {
    if (child.connected) child.send("stop")
    const late = setTimeout(() => child.kill("SIGKILL"), LEAVE_MS)
    await ended
    clearTimeout(late)
  }
}

const LEAVE_MS = 5_000

/**
 * Asserts that each acknowledged record is in the log once, in order within its partition. Call it after the consumer
 * has read all records.
 */
export const assertReadOnce = ({
  acknowledged,
  read
}: Pick<Awaited<ReturnType<typeof work>>, "acknowledged" | "read">): void => {
  const inLog = [...read].filter(([, value]) => value !== "first")
  assert.sameMembers(
    inLog.map(([, value]) => value),
    acknowledged,
    "each is there once"
  )
  for (let partition = 0; partition < 4; partition++) {
    const numbers = inLog
      .map(([place, value]) => ({ of: place.split(" ").map(Number), number: Number(value.split(" ")[1]) }))
      .filter(({ of }) => of[0] === partition)
      .toSorted((left, right) => left.of[1]! - right.of[1]!)
      .map(({ number }) => number)
    assert.deepStrictEqual(
      numbers,
      numbers.toSorted((left, right) => left - right),
      "in their order"
    )
  }
}
