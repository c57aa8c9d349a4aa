/**
 * Scenarios for Kafka Streams (StreamsApp.java). They cover repartition and changelog topics, and restoring state after
 * a restart.
 */
import { join } from "node:path"
import { installProgram, javaArguments } from "../peers/apache-kafka/installation.ts"
import { type Running, start, stop } from "../peers/child-process.ts"
import { platformaticConsume, platformaticProduce } from "../peers/javascript-clients.ts"
import { createTopic } from "../system/harness.ts"
import { type Need } from "../system/requirements.ts"
import { until } from "../support/until.ts"
import { type Place, type Scenario, stepDeadlineMs } from "./scenario.ts"

const needs: readonly Need[] = ["kafka"]
const heapMiB = 256
const partitions = 3
const instances = 2

async function startApp(place: Place, app: "words" | "sales", instance: number): Promise<Running> {
  // Each instance gets a new state directory, so it must restore all state from the cluster.
  const state = join(place.dir, `state-${instance}`)
  const args = [app, place.bootstrap(instance), place.named("app"), state, place.named("s")]
  return start("java", [...javaArguments(await installProgram("StreamsApp"), heapMiB), "StreamsApp", ...args], {
    logFile: join(place.dir, `app-${instance}.log`),
    stdin: "pipe"
  })
}

/** Shuts an application down cleanly, so that it commits its progress. */
async function end(running: Running): Promise<void> {
  running.child.stdin?.end()
  await until("the application has ended", stepDeadlineMs, () => !running.isRunning())
  const code = await running.exited
  if (code !== 0) throw new Error(`the application ended with ${code}`)
}

async function produce(place: Place, topic: string, records: ReadonlyArray<readonly [string, string]>): Promise<void> {
  const pairs = records.map(([key, value]) => ({ key: Buffer.from(key), value: Buffer.from(value) }))
  await platformaticProduce({ bootstrap: place.bootstrap(2), topic: place.named(topic), records: pairs })
}

/** Waits until the latest value of each key is the expected one. */
async function expect(place: Place, topic: string, due: Readonly<Record<string, number>>): Promise<void> {
  let last = new Map<string, string>()
  const isDue = async (): Promise<boolean> => {
    const read = await platformaticConsume({ bootstrap: place.bootstrap(1), topic: place.named(topic) })
    last = new Map(read.map(({ key, value }) => [key.toString(), value.toString()]))
    return Object.entries(due).every(([key, value]) => last.get(key) === String(value))
  }
  await until(`the right values in ${topic}`, stepDeadlineMs, isDue).catch((error: unknown) => {
    throw new Error(`${String(error)}: ${JSON.stringify(due)}, there are ${JSON.stringify([...last])}`)
  })
}

async function createTopics(place: Place, ...topics: readonly string[]): Promise<void> {
  for (const topic of topics) await createTopic(place.bootstrap(), place.named(topic), partitions, 1)
}

const line = "to be or not to be"

export const streamsScenarios: readonly Scenario[] = [
  {
    client: "streams",
    name: "two instances count words together",
    needs,
    isBrief: true,
    run: async (place) => {
      await createTopics(place, "s-lines", "s-counts")
      const records = Array.from({ length: 300 }, (_, index) => [`k${index}`, line] as const)
      const running = await Promise.all(Array.from({ length: instances }, (_, n) => startApp(place, "words", n)))
      try {
        await produce(place, "s-lines", records)
        await expect(place, "s-counts", { to: 600, be: 600, or: 300, not: 300 })
        for (const each of running) await end(each)
      } finally {
        await Promise.all(running.map(stop))
      }
    }
  },
  {
    client: "streams",
    name: "joins and sums go on after a restart without local state",
    needs,
    run: async (place) => {
      await createTopics(place, "s-shops", "s-sales", "s-sums")
      const shops = ["a", "b", "c", "d"].map((shop, index) => [shop, index % 2 === 0 ? "oslo" : "rome"] as const)
      await produce(place, "s-shops", shops)
      const sales = (amount: number) =>
        Array.from({ length: 100 }, (_, index) => [shops[index % shops.length]![0], String(amount)] as const)
      for (const [instance, amount, sum] of [
        [0, 1, 50],
        [1, 10, 550]
      ] as const) {
        const running = await startApp(place, "sales", instance)
        try {
          // Streams reads the table's older records before the stream's, so the join finds every shop.
          await produce(place, "s-sales", sales(amount))
          await expect(place, "s-sums", { oslo: sum, rome: sum })
          await end(running)
        } finally {
          await stop(running)
        }
      }
    }
  }
]
