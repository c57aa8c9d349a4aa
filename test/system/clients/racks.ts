/**
 * A Java consumer with `client.rack` (KIP-392) must read every record, and only from the agent in its zone. The agents'
 * own metrics show which agent served the bytes.
 */
import { strict as assert } from "node:assert"
import { consoleProduce } from "../../peers/apache-kafka/console-clients.ts"
import { kafkaTool } from "../../peers/apache-kafka/kafka.ts"
import { until } from "../../support/until.ts"
import { type Agent, agentAt } from "../cluster-agent.ts"
import { createTopic } from "../harness.ts"
import { type SystemTest } from "../system-test.ts"

const topic = "racks"
const partitions = 8
const count = 200
/** The zones of the first region, which has one agent in each. */
const zones = ["us-east-1a", "us-east-1b"]
const stepDeadlineMs = 60_000

export const racks: SystemTest = {
  name: "racks: a Java consumer reads from the agent in its zone",
  needs: ["kafka", "meridian"],
  deadlineMs: 180_000,
  run: async ({ startCluster }) => {
    const cluster = await startCluster({ agentsPerRegion: zones.length })
    const bootstrap = cluster.bootstrap[0]!
    const agents = zones.map((name, index) =>
      agentAt({ name, region: 0, httpPort: cluster.httpPort + index, pid: () => cluster.pidsOf(0)[index]! })
    )
    // As in Kafka, a consumer can choose only among the replicas.
    await createTopic(bootstrap, topic, partitions, zones.length)
    const numbers = Array.from({ length: count }, (_, number) => String(number))
    const records = numbers.map((number) => ({ key: Buffer.from(number), value: Buffer.from(number) }))
    await consoleProduce({ bootstrap, topic, records, deadlineMs: stepDeadlineMs })
    for (const [own, rack] of zones.entries()) {
      const before = await Promise.all(agents.map(bytesOf))
      const args = ["--bootstrap-server", bootstrap, "--topic", topic, "--from-beginning"]
      args.push("--max-messages", String(count), "--timeout-ms", String(stepDeadlineMs / 2))
      args.push("--command-property", `client.rack=${rack}`)
      const { stdout } = await kafkaTool("console-consumer", args, { deadlineMs: stepDeadlineMs })
      assert.deepEqual(stdout.toString().trim().split("\n").sort(), numbers.toSorted(), `what is read in ${rack}`)
      const given = (await Promise.all(agents.map(bytesOf))).map((bytes, index) => bytes - before[index]!)
      assert(given[own]! > 0, `the agent in ${rack} gave nothing`)
      assert.equal(given[1 - own], 0, `a consumer in ${rack} was given bytes by the agent in ${zones[1 - own]}`)
    }
  }
}

async function bytesOf(agent: Agent): Promise<number> {
  let bytes = 0
  await until(`${agent.name} tells its metrics`, stepDeadlineMs, async () => {
    const metrics = await agent.metrics()
    bytes = metrics?.sum("meridian_fetch_bytes_total") ?? 0
    return metrics !== undefined
  })
  return bytes
}
