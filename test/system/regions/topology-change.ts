/**
 * The topology file changes while clients write and read, and all agents apply it by themselves. Clients must not
 * notice.
 *
 * Each region has one agent, so its clients fail over to another region and then fail back. In each region, an
 * idempotent librdkafka producer and a kafkajs consumer bootstrap only from that region. No record may fail, or be
 * lost, duplicated or reordered. No consumer may crash, and two agents may never be unavailable at the same time. The
 * test prints each producer's longest pause.
 */
import { strict as assert } from "node:assert"
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { PLAYGROUND_REGIONS } from "../../../bin/commands/playground/plan.ts"
import { until } from "../../support/until.ts"
import { type Agent, allReady } from "../cluster-agent.ts"
import { startReaders } from "../workload/group-readers.ts"
import { type Cluster } from "../harness.ts"
import { longestPauseMs } from "../workload/numbered-records.ts"
import { decide, flowing, startStreams } from "../workload/numbered-streams.ts"
import { type SystemTest } from "../system-test.ts"

const recordsPerSecond = 100
/** How many acknowledgements each stream must get before and after the change. */
const enough = 300
const takenDeadlineMs = 120_000
const readDeadlineMs = 60_000
const partitionsThen = 9

export const topologyChange: SystemTest = {
  name: "topology change: clients do not notice that all agents take another topology file",
  needs: ["kcat", "confluent-kafka", "meridian"],
  deadlineMs: 400_000,
  run: async (context) => {
    const cluster = await context.startCluster({ by: "program" })
    const { agents } = cluster
    await allReady(agents)
    const pids = agents.map((agent) => agent.pid())
    const plans = PLAYGROUND_REGIONS.map((_, region) => ({ kind: "confluent-kafka", region }) as const)
    const streams = await startStreams(context, cluster, { plans, recordsPerSecond, enough })
    const topics = streams.map(({ topic }) => topic)
    const readers = await startReaders(cluster.bootstrap, topics, context.onEnd)
    await until("the group reads", readDeadlineMs, () => readers.read.size > 0)
    const changedAtMs = Date.now()
    changeTopology(cluster)
    await allTaken(cluster, agents)
    context.say(`all agents took the file within ${((Date.now() - changedAtMs) / 1_000).toFixed(1)} s`)
    await flowing(streams, enough)
    assert.deepEqual(
      agents.map((agent) => agent.pid()),
      pids,
      "the processes are the same"
    )
    const pausesMs = streams.map(({ producer: { acknowledged } }) =>
      longestPauseMs(acknowledged.filter(({ atMs }) => atMs >= changedAtMs))
    )
    context.say(`pauses of the regions' producers: ${pausesMs.map((ms) => (ms / 1_000).toFixed(2)).join(", ")} s`)
    await decide(context, cluster, streams, [0, 1, 2])
    const acknowledged = streams.flatMap(({ producer }) => producer.acknowledged)
    await until("the group has read all", readDeadlineMs, () =>
      acknowledged.every(({ number }) => readers.read.has(String(number)))
    )
    assert.deepEqual(readers.crashes, [], "consumers that gave up")
  }
}

function changeTopology({ dir }: Cluster): void {
  const file = join(dir, "topology.yaml")
  writeFileSync(file, readFileSync(file, "utf8").replace("# num.partitions: 3", `num.partitions: ${partitionsThen}`))
}

/** Waits until every agent is ready with the new settings. At most one agent may be unavailable at a time. */
async function allTaken({ dir }: Cluster, agents: readonly Agent[]): Promise<void> {
  const hasTaken = (log: string, { name }: Agent): boolean => {
    const own = log.split("\n").filter((line) => line.startsWith(`${name} |`))
    const at = own.findIndex(
      (line) => line.includes("agent.starting") && line.includes(`num.partitions\\":${partitionsThen}`)
    )
    return at !== -1 && own.slice(at).some((line) => line.includes("agent.ready"))
  }
  await until("all agents have taken the file", takenDeadlineMs, async () => {
    const answers = await Promise.all(agents.map((agent) => agent.http("/ready")))
    const away = agents.filter((_, index) => answers[index]?.status !== 200)
    assert(away.length <= 1, `away at the same time: ${away.map(({ name }) => name).join(", ")}`)
    const log = readFileSync(join(dir, "playground-output.log"), "utf8")
    return agents.every((agent) => hasTaken(log, agent))
  })
}
