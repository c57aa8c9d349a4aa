/**
 * Measures how a reconnect storm affects the clients that are already connected. 2,000 consumers (200 in quick mode)
 * connect to one agent within a second, as they would after a network partition or the restart of another agent.
 *
 * Meanwhile, a few established clients send heartbeats or produce single records. Their latency before the storm is
 * compared with two phases: `during` lasts until the last consumer has connected, and `after` follows with all of them
 * connected.
 *
 * Everything shares one machine, so a storm raises latency whichever agent serves it. As a control, the same storm
 * first hits another cluster (`elsewhere`). Only the latency of `during` beyond that is attributed to the agent. The
 * table also shows the agent's CPU use, and the share of time in which it waited for a CPU. Running the storm at a low
 * priority would not help, because delayed clients then arrive all at once.
 */
import { fork } from "node:child_process"
import { fileURLToPath } from "node:url"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { type Cluster, startPlayground } from "../../system/harness.ts"
import { type Benchmark, type Figures, isMet, printTable, quantile, randomBatch, rounded } from "../benchmark.ts"
import { type GroupConnection, joinAlone, openAll } from "../groups/group-member.ts"
import { cpuSeconds, processorWaitSeconds } from "../process-cost.ts"
import { checkProduced, produceFrame } from "../raw-connection.ts"
import { type Returned, type ReturningClients } from "./returning-clients-process.ts"

const servedCount = 10
/**
 * The pause between a client's requests. Segments are expensive, so more produce requests would make the agent busy
 * even before the storm.
 */
const pausesMs = { heartbeat: 20, produce: 100 }
const backBarMs = 10_000

export const returningClients: Benchmark = {
  name: "returning-clients",
  needsKafka: false,
  run: async ({ dir, quick }) => {
    const settings = { "group.initial.rebalance.delay.ms": "0" }
    const cluster = await startPlayground(join(dir, "here"), { settings })
    const other = await startPlayground(join(dir, "elsewhere"), { settings })
    try {
      const coming = ({ bootstrap }: Cluster) => ({
        address: bootstrap[0] ?? "",
        count: quick ? 200 : 2_000,
        withinMs: 1_000,
        topic: "orders"
      })
      return await measureStorm({ cluster, other, coming, quick, latencyBar: 1.3 })
    } finally {
      await Promise.all([cluster.stop(), other.stop()])
    }
  }
}

/** Runs the storm and prints its tables. It creates the topic `orders` in both clusters. */
export async function measureStorm<C extends Cluster>(options: {
  readonly cluster: C
  readonly other: C
  readonly coming: (to: C) => ReturningClients
  readonly quick: boolean
  readonly latencyBar: number
}): Promise<Figures> {
  const { cluster, other, coming, quick, latencyBar } = options
  let served: ReadonlyArray<GroupConnection> = []
  try {
    for (const { createTopic } of [cluster, other]) await createTopic("orders", 10)
    const address = cluster.bootstrap[0] ?? ""
    const [pid = 0] = cluster.pidsOf(0)
    served = await openAll([{ address, oneWayMs: 0 }], 2 * servedCount)
    const members = await joinAlone(served.slice(0, servedCount))
    const record = produceFrame("orders", [{ partition: 0, batch: randomBatch(1) }])
    const asks: Asks = {
      heartbeat: members.map((member) => async () => void (await member.beat())),
      produce: served.slice(servedCount).map(
        ({ raw }) =>
          async () =>
            checkProduced(await raw.request(record))
      )
    }
    const peaceMs = quick ? 1_000 : 10_000
    // This phase is a warm-up, in which code is compiled and connections to the buckets are opened.
    await observed(pid, asks, sleep(peaceMs))
    const before = await observed(pid, asks, sleep(peaceMs))
    const stormElsewhere = comeBack(coming(other))
    const elsewhere = await observed(pid, asks, stormElsewhere.returned)
    stormElsewhere.end()
    const storm = comeBack(coming(cluster))
    const during = await observed(pid, asks, storm.returned)
    const after = await observed(pid, asks, sleep(peaceMs))
    storm.end()
    return report({ before, elsewhere, during, after }, await storm.returned, latencyBar)
  } finally {
    for (const connection of served) connection.close()
  }
}

type Asked = "heartbeat" | "produce"
type Asks = Readonly<Record<Asked, ReadonlyArray<() => Promise<void>>>>
type Latencies = Readonly<Record<Asked, ReadonlyArray<number>>>

interface Phase {
  readonly took: Latencies
  /** `busy` is the cores that the agent used. `waited` is the share of time in which its main thread waited for one. */
  readonly busy: number
  readonly waited: number
}

async function observed(pid: number, asks: Asks, until: Promise<unknown>): Promise<Phase> {
  const startedAtMs = performance.now()
  const [cpu, waited] = [cpuSeconds(pid), processorWaitSeconds(pid)]
  const took = await latencies(asks, until)
  const seconds = (performance.now() - startedAtMs) / 1_000
  return { took, busy: (cpuSeconds(pid) - cpu) / seconds, waited: (processorWaitSeconds(pid) - waited) / seconds }
}

async function latencies(asks: Asks, until: Promise<unknown>): Promise<Latencies> {
  let isOver = false
  const end = (): void => {
    isOver = true
  }
  until.then(end, end)
  const took = { heartbeat: new Array<number>(), produce: new Array<number>() }
  await Promise.all(
    (["heartbeat", "produce"] as const).flatMap((what) =>
      asks[what].map(async (ask) => {
        while (!isOver) {
          const startedAtMs = performance.now()
          await ask()
          took[what].push(performance.now() - startedAtMs)
          await sleep(pausesMs[what])
        }
      })
    )
  )
  await until
  return took
}

export function comeBack(clients: ReturningClients): {
  readonly returned: Promise<Returned>
  readonly end: () => void
} {
  const program = fileURLToPath(new URL("returning-clients-process.ts", import.meta.url))
  const child = fork(program, [JSON.stringify(clients)], {
    detached: true,
    stdio: ["ignore", "inherit", "inherit", "ipc"]
  })
  const returned = new Promise<Returned>((resolve, reject) => {
    child.once("message", (message) => resolve(message as Returned))
    child.once("close", (code) => reject(new Error(`the clients that come back ended with ${code}`)))
  })
  return { returned, end: () => void (child.connected && child.disconnect()) }
}

const phases = ["before", "elsewhere", "during", "after"] as const

function report(
  seen: Readonly<Record<(typeof phases)[number], Phase>>,
  { backMs, retries }: Returned,
  latencyBar: number
): Figures {
  const figures: Record<string, Figures | number> = {}
  const rows = [["milliseconds", "median", "p99", "p99 to before", "to elsewhere", `at most ${latencyBar}`]]
  for (const what of ["heartbeat", "produce"] as const) {
    const [p99Before, p99Elsewhere] = [seen.before, seen.elsewhere].map(({ took }) => quantile(took[what], 0.99)) as [
      number,
      number
    ]
    for (const phase of phases) {
      const took = seen[phase].took[what]
      const p99 = quantile(took, 0.99)
      const ratio = p99 / p99Before
      const ownRatio = p99 / Math.max(p99Before, p99Elsewhere)
      figures[`${what}, ${phase}`] = {
        medianMs: rounded(quantile(took, 0.5)),
        p99Ms: rounded(p99),
        ratio: rounded(ratio),
        ownRatio: rounded(ownRatio)
      }
      const cells = [quantile(took, 0.5).toFixed(1), p99.toFixed(1), ratio.toFixed(2), ownRatio.toFixed(2)]
      cells.push(isMet(ownRatio, latencyBar))
      rows.push([`${what}, ${phase}`, ...cells])
    }
  }
  printTable(rows)
  printTable([
    ["of the time", ...phases],
    ["processors used by the agent", ...phases.map((phase) => seen[phase].busy.toFixed(2))],
    ["agent waited for a processor", ...phases.map((phase) => seen[phase].waited.toFixed(2))]
  ])
  const all = Math.max(...backMs)
  console.log(`  ${backMs.length} clients are back after ${(all / 1_000).toFixed(1)} s, half of them after`)
  console.log(
    `  ${(quantile(backMs, 0.5) / 1_000).toFixed(1)} s; at most ${backBarMs / 1_000} s: ${isMet(all, backBarMs)}; ${retries} attempts failed`
  )
  for (const phase of phases) {
    figures[`agent, ${phase}`] = { processors: rounded(seen[phase].busy), waited: rounded(seen[phase].waited) }
  }
  return { ...figures, allBackMs: rounded(all, 0), retries }
}
