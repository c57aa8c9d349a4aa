/**
 * Restarts all agents of a cluster one at a time, as an upgrade does. Clients must not notice.
 *
 * In each region, an idempotent librdkafka producer and a kafkajs consumer know only that region's two agents. No
 * record may fail, or be lost, duplicated or reordered, and no consumer may crash. The test prints each producer's
 * longest pause.
 */
import { strict as assert } from "node:assert"
import { setTimeout as sleep } from "node:timers/promises"
import { PLAYGROUND_REGIONS } from "../../../bin/commands/playground/plan.ts"
import { programLimits } from "../../../bin/limits.ts"
import { until } from "../../support/until.ts"
import { type Agent, allReady } from "../cluster-agent.ts"
import { startReaders } from "../workload/group-readers.ts"
import { isAgent } from "../harness.ts"
import { longestPauseMs } from "../workload/numbered-records.ts"
import { decide, flowing, startStreams } from "../workload/numbered-streams.ts"
import { type SystemTest } from "../system-test.ts"

const agentsPerRegion = 2
const recordsPerSecond = 100
/** How many acknowledgements each stream must get after each restart. */
const enough = 100
const readDeadlineMs = 60_000
/** Agents read the member list once a second. Until they have, they send no client to the restarted agent. */
const settleMs = 1_500

export const rollingRestart: SystemTest = {
  name: "rolling restart: clients do not notice that all agents are exchanged",
  needs: ["kcat", "confluent-kafka", "meridian"],
  deadlineMs: 400_000,
  run: async (context) => {
    const cluster = await context.startCluster({ agentsPerRegion, by: "program" })
    const { agents } = cluster
    await allReady(agents)
    const plans = PLAYGROUND_REGIONS.map((_, region) => ({ kind: "confluent-kafka", region }) as const)
    const streams = await startStreams(context, cluster, { plans, recordsPerSecond, enough })
    const topics = streams.map(({ topic }) => topic)
    const readers = await startReaders(cluster.bootstrap, topics, context.onEnd)
    await until("the group reads", readDeadlineMs, () => readers.read.size > 0)
    for (const agent of agents) {
      const startedAtMs = Date.now()
      const tookMs = await restart(agent)
      assert(tookMs < programLimits.agentStopMs, `${agent.name} ended by itself, after ${tookMs} ms`)
      await allReady([agent])
      await sleep(settleMs)
      await flowing(streams, enough)
      const pausesMs = streams.map(({ producer: { acknowledged } }) =>
        longestPauseMs(acknowledged.filter(({ atMs }) => atMs >= startedAtMs))
      )
      const pauses = pausesMs.map((ms) => (ms / 1_000).toFixed(2)).join(", ")
      context.say(
        `${agent.name} ended after ${(tookMs / 1_000).toFixed(1)} s; pauses of the regions' producers: ${pauses} s`
      )
    }
    await decide(context, cluster, streams, [0])
    const acknowledged = streams.flatMap(({ producer }) => producer.acknowledged)
    await until("the group has read all", readDeadlineMs, () =>
      acknowledged.every(({ number }) => readers.read.has(String(number)))
    )
    assert.deepEqual(readers.crashes, [], "consumers that gave up")
  }
}

/** Stops the agent, and waits until its replacement has started. Returns how long the old process took to exit. */
async function restart(agent: Agent): Promise<number> {
  const pid = agent.pid()
  const askedAtMs = performance.now()
  agent.signal("SIGTERM")
  await until(`${agent.name} ends`, 2 * programLimits.agentStopMs, () => !isAgent(pid))
  const tookMs = performance.now() - askedAtMs
  await until(`${agent.name} is started again`, readDeadlineMs, () => {
    try {
      return agent.pid() !== pid
    } catch {
      return false
    }
  })
  return tookMs
}
