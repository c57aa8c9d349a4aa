/**
 * Runs a playground with a read-only agent group. A kafkajs consumer group reads through the agent group. Then one of its
 * agents stops, and finally the agent group is left without any production agent.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { Kafka, logLevel } from "kafkajs"
import { assert, describe, it, onTestFinished } from "vitest"
import { type ClusterStatus } from "#reports/status/cluster-status.ts"
import { PLAYGROUND_REGIONS } from "../../../bin/commands/playground/plan.ts"
import { runMeridian } from "../../unit/bin/meridian-process.ts"
import { temporaryDirectory } from "../../unit/bin/temporary-directory.ts"
import { until } from "../../support/until.ts"
import { KafkaClient } from "../kafka-client.ts"
import { recordsOf } from "../connected-clients.ts"
import { HOST, start } from "../started-playground.ts"

const TOPIC = "orders"

const clientOf = (port: number) => new Kafka({ brokers: [`${HOST}:${port}`], logLevel: logLevel.NOTHING })

describe("a read-only agent group", () => {
  it("serves its consumers within the agent group, and never takes over from production", async () => {
    const { dir, kafka, http, meridian } = await start(
      temporaryDirectory(),
      "--group=analytics:read-only",
      "--no-restart"
    )
    const stop = (name: string) =>
      process.kill(Number(readFileSync(join(dir, "agents", `${name}.pid`), "utf8")), "SIGTERM")
    // In each region, the agent group's agent has the ports after those of the production agent.
    const [eastPort, westPort, westHttp] = [kafka + 1, kafka + 101, http + 101]
    const status = async (): Promise<ClusterStatus> => (await fetch(`http://${HOST}:${westHttp}/status`)).json()
    assert.include(meridian.output().stdout, `us-east-1, agent group analytics (read-only)   Kafka ${HOST}:${eastPort}`)

    const producer = clientOf(kafka).producer()
    await producer.connect()
    onTestFinished(() => producer.disconnect())
    const produce = (value: string) => producer.send({ topic: TOPIC, messages: [{ value, partition: 0 }] })
    await produce("first")

    const read = new Set<string>()
    const consumer = clientOf(eastPort).consumer({ groupId: "report", maxWaitTimeInMs: 100, heartbeatInterval: 200 })
    onTestFinished(() => consumer.disconnect())
    await consumer.subscribe({ topic: TOPIC, fromBeginning: true })
    await consumer.run({ eachMessage: async ({ message }) => void read.add(String(message.value)) })
    await until("the agent group's consumer has committed its offset", async () => {
      const { groups, agentGroups } = await status()
      return groups.shown[0]?.lag === 0 && agentGroups![0]!.connections > 0
    })
    await consumer.disconnect()
    assert.deepStrictEqual([...read], ["first"])

    const { stdout } = await runMeridian("status", `--bootstrap-server=${HOST}:${kafka}`)
    assert.match(stdout, /^analytics \(read-only\) +3 /m)
    const drain = await runMeridian("region", "drain", "us-east-1", `--bootstrap-server=${HOST}:${eastPort}`)
    assert.include(drain.stderr, "agent group analytics is read-only")
    const metrics = await (await fetch(`http://${HOST}:${westHttp}/metrics`)).text()
    assert.match(metrics, /^meridian_agent_group_info\{.*agent_group="analytics".*read_only="true".*\} 1$/m)

    // A client of us-east-1 now uses the guest listener of an agent of the agent group, although production is near.
    stop("us-east-1-analytics")
    await produce("second")
    const guest = await KafkaClient.connect(westPort + 16)
    onTestFinished(() => guest.close())
    const isServed = async () => recordsOf((await guest.fetch(TOPIC)).records).length === 2
    await until("the guest reads both records", isServed)

    await producer.disconnect()
    for (const region of PLAYGROUND_REGIONS) stop(`${region}-1`)
    await until("only the agent group is running", async () =>
      (await status()).problems.some(({ text }) => text === "only agent groups are running")
    )
    assert.isTrue(await isServed())
    assert.strictEqual((await guest.listOffset(TOPIC, -1)).offset, 2)
    assert.notMatch(meridian.output().stderr, /^(?=.*-analytics).*(sequencer\.elected|ERROR|"level":"error")/m)
  })
})
