/**
 * Real producers of librdkafka fill their windows on a realistic playground. Those from 2.10 on must spread over broker
 * aliases, also after an agent and then their region are killed, and an older one must keep one id for each agent. Every
 * record must be in the log once and in order.
 */
import { strict as assert } from "node:assert"
import { join } from "node:path"
import { type KeyedWriter, startKeyedWriter } from "../../peers/confluent-kafka/keyed-writer.ts"
import { kcatConsume, kcatMetadata } from "../../peers/kcat.ts"
import { until } from "../../support/until.ts"
import { type SystemTest } from "../system-test.ts"

const writers = [
  { version: "2.8.2", isSpread: false },
  { version: "2.10.1", isSpread: true },
  { version: "2.16.2", isSpread: true }
]
const agentsPerRegion = 2
const partitions = 64
/** This rate fills the windows of two agents even if a commit takes only one round trip. */
const recordsPerSecond = 200
const stepDeadlineMs = 60_000

export const brokerAliases: SystemTest = {
  name: "broker aliases: librdkafka spreads over several ids of each agent",
  needs: ["kcat", "pip", "meridian"],
  deadlineMs: 300_000,
  run: async ({ startCluster, dir, say, onEnd }) => {
    const cluster = await startCluster({ agentsPerRegion, restart: "never", flags: ["--realistic"] })
    const running = await Promise.all(
      writers.map(async ({ version, isSpread }) => {
        const [topic, logFile] = [`keyed-${version}`, join(dir, `${version}.log`)]
        await cluster.createTopic(topic, partitions)
        const writer = await startKeyedWriter({
          version,
          bootstrap: cluster.bootstrap[0]!,
          topic,
          recordsPerSecond,
          logFile
        })
        onEnd(writer.stop)
        return { version, isSpread, topic, writer }
      })
    )
    const untilAllWrite = async (when: string): Promise<void> => {
      const startedMs = performance.now()
      await Promise.all(
        running.map(async ({ version, isSpread, writer }) => {
          // The first reports can still describe the time before a kill.
          const from = writer.reports.length + 2
          await until(`${version} writes ${when}`, stepDeadlineMs, () =>
            writer.reports.slice(from).some(({ brokerIds }) => brokerIds.length > (isSpread ? 12 : 0))
          )
        })
      )
      say(`all producers write ${when}, after ${Math.round(performance.now() - startedMs)} ms`)
    }

    await untilAllWrite("at the start")
    assert.equal((await kcatMetadata(cluster.bootstrap[0]!)).brokers.length, agentsPerRegion * cluster.bootstrap.length)
    cluster.agents[1]!.signal("SIGKILL")
    await untilAllWrite("without one agent")
    await cluster.killRegion(0)
    await untilAllWrite("without their region")

    for (const { version, isSpread, topic, writer } of running) {
      const idsMax = Math.max(...writer.reports.map(({ brokerIds }) => brokerIds.length))
      assert(isSpread || idsMax <= agentsPerRegion, `${version} has used ${idsMax} broker ids at once`)
      await checkRecords(writer, cluster.bootstrap[1]!, topic)
    }
  }
}

async function checkRecords(writer: KeyedWriter, bootstrap: string, topic: string): Promise<void> {
  const { sent, acknowledged, errors } = (await writer.finish()) ?? assert.fail(`${topic} has no report`)
  assert.deepEqual({ acknowledged, errors }, { acknowledged: sent, errors: [] })
  const records = await kcatConsume({ bootstrap, topic, deadlineMs: stepDeadlineMs })
  assert.equal(records.length, sent)
  const lastOf = new Map<number, number>()
  for (const { partition, value } of records) {
    const number = Number(value.toString())
    assert(number > (lastOf.get(partition) ?? -1), `record ${number} of ${topic} is repeated or out of order`)
    lastOf.set(partition, number)
  }
}
