/**
 * Measures what idle clients cost an agent, with 2,000 connections (200 in quick mode). The connections are first
 * silent. Then each one long-polls an empty partition while another topic receives records. Finally, each one is a
 * group member that sends a heartbeat every three seconds.
 *
 * The agent's resident memory and CPU time come from /proc.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { startPlayground } from "../../system/harness.ts"
import { type Benchmark, type Figures, printTable, randomBatch, rounded } from "../benchmark.ts"
import { type GroupConnection, type GroupMember, joinAlone, openAll } from "../groups/group-member.ts"
import { cpuSeconds, residentMiB } from "../process-cost.ts"
import { RawConnection, checkProduced, fetchFrame, produceFrame } from "../raw-connection.ts"

const partitionCount = 100
const heartbeatMs = 3_000
const pollMs = 500
/** The rate of produce requests to a topic that no waiting consumer reads. */
const otherRecordsPerSecond = 20

export const idleConnections: Benchmark = {
  name: "idle-connections",
  needsKafka: false,
  run: async ({ dir, quick }) => {
    const cluster = await startPlayground(dir, { settings: { "group.initial.rebalance.delay.ms": "0" } })
    let connections: ReadonlyArray<GroupConnection> = []
    try {
      await cluster.createTopic("idle", partitionCount)
      await cluster.createTopic("busy", 1)
      const address = cluster.bootstrap[0] ?? ""
      const [pid = 0] = cluster.pidsOf(0)
      const durationMs = quick ? 1_000 : 20_000
      const connectionCount = quick ? 200 : 2_000
      const phases: Array<readonly [name: string, Phase]> = [["no connections", await measure(pid, durationMs)]]
      connections = await openAll([{ address, oneWayMs: 0 }], connectionCount)
      phases.push(["silent", await measure(pid, durationMs)])
      const polling = poll(connections, durationMs)
      const producing = produce(address, durationMs)
      phases.push(["waiting for records", await measure(pid, durationMs)])
      await Promise.all([polling, producing])
      const beating = beat(await joinAlone(connections), durationMs)
      phases.push(["a heartbeat every 3 s", await measure(pid, durationMs)])
      await beating
      return report(phases, connectionCount)
    } finally {
      for (const connection of connections) connection.close()
      await cluster.stop()
    }
  }
}

interface Phase {
  readonly rssMiB: number
  readonly cpuPercent: number
}

function report(phases: ReadonlyArray<readonly [name: string, Phase]>, connectionCount: number): Figures {
  const [, before] = phases[0]!
  const figures: Record<string, Figures> = {}
  const rows = [[`${connectionCount} connections`, "MiB resident", "KiB each", "% of a core"]]
  for (const [name, { rssMiB, cpuPercent }] of phases) {
    const eachKiB = ((rssMiB - before.rssMiB) * 1_024) / connectionCount
    figures[name] = { rssMiB: rounded(rssMiB, 0), eachKiB: rounded(eachKiB, 1), cpuPercent: rounded(cpuPercent, 1) }
    rows.push([name, rssMiB.toFixed(0), eachKiB.toFixed(1), cpuPercent.toFixed(1)])
  }
  printTable(rows)
  return figures
}

async function measure(pid: number, durationMs: number): Promise<Phase> {
  // Skip the start of the phase, to measure only its steady state.
  await sleep(durationMs / 4)
  const startedAtMs = performance.now()
  const before = cpuSeconds(pid)
  await sleep(durationMs / 2)
  const cpuPercent = ((cpuSeconds(pid) - before) * 100_000) / (performance.now() - startedAtMs)
  return { rssMiB: residentMiB(pid), cpuPercent }
}

async function beat(members: ReadonlyArray<GroupMember>, durationMs: number): Promise<void> {
  const endMs = performance.now() + durationMs
  await Promise.all(
    members.map(async (member, index) => {
      await sleep((heartbeatMs * index) / members.length)
      while (performance.now() < endMs) {
        if (!(await member.beat())) throw new Error("a member that is alone in its group is to join again")
        await sleep(heartbeatMs)
      }
    })
  )
}

async function poll(connections: ReadonlyArray<GroupConnection>, durationMs: number): Promise<void> {
  const endMs = performance.now() + durationMs
  await Promise.all(
    connections.map(async ({ raw }, index) => {
      const partition = index % partitionCount
      const frame = fetchFrame({ topic: "idle", partition, offset: 0, bytesMax: 1_048_576, waitMs: pollMs })
      while (performance.now() < endMs) await raw.request(frame)
    })
  )
}

async function produce(address: string, durationMs: number): Promise<void> {
  const connection = await RawConnection.open(address)
  const frame = produceFrame("busy", [{ partition: 0, batch: randomBatch(1) }])
  const endMs = performance.now() + durationMs
  while (performance.now() < endMs) {
    checkProduced(await connection.request(frame))
    await sleep(1_000 / otherRecordsPerSecond)
  }
  connection.close()
}
