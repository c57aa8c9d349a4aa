/**
 * Compares builds at rest: the start time of a playground, the memory of an idle agent, and the latency of one record.
 * Work that speeds up a busy agent must not make these worse. The builds take turns, and `--commit` adds builds.
 */
import { join } from "node:path"
import { setTimeout as delay } from "node:timers/promises"
import { startPlayground } from "../../system/harness.ts"
import { type Benchmark, median, printTable, quantile, rounded } from "../benchmark.ts"
import { measureLatencies } from "../latency/latency.ts"
import { residentMiB } from "../process-cost.ts"
import { RawConnection } from "../raw-connection.ts"
import { type Build, prepareBuilds } from "../throughput/builds.ts"

const IDLE_MS = 3_000

export const lightLoad: Benchmark = {
  name: "light-load",
  needsKafka: false,
  run: async ({ dir, quick, throughput = {} }) => {
    const builds = await prepareBuilds(throughput.commits ?? [], throughput.settings ?? [])
    const turns = new Map(builds.map(({ name }) => [name, [] as Turn[]]))
    for (let round = 0; round < (throughput.rounds ?? (quick ? 1 : 3)); round++) {
      for (const build of builds)
        turns.get(build.name)!.push(await takeTurn(join(dir, `${build.name}-${round}`), build))
    }
    const rows = [...turns].map(([name, own]) => [name, summarize(own)] as const)
    printTable([
      ["build", "start, s", "idle agent, MiB", "spaced p50, ms", "p99", "back-to-back p50, ms", "p99"],
      ...rows.map(([name, figures]) => [name, ...Object.values(figures).map(String)])
    ])
    return Object.fromEntries(rows)
  }
}

type Turn = Awaited<ReturnType<typeof takeTurn>>

async function takeTurn(dir: string, { root, flags }: Build) {
  const cluster = await startPlayground(dir, { program: join(root, "dist", "meridian.mjs"), flags })
  try {
    await cluster.createTopic("latency", 1)
    await delay(IDLE_MS)
    const idleMiB = median(cluster.agents.map((agent) => residentMiB(agent.pid())))
    const connection = await RawConnection.open(cluster.bootstrap[0]!)
    await measureLatencies(connection, 200, 0)
    const spacedMs = await measureLatencies(connection, 60, 40)
    const backToBackMs = await measureLatencies(connection, 500, 0)
    connection.close()
    return { readyMs: cluster.readyMs, idleMiB, spacedMs, backToBackMs }
  } finally {
    await cluster.stop()
  }
}

function summarize(turns: readonly Turn[]) {
  const spacedMs = turns.flatMap((turn) => turn.spacedMs)
  const backToBackMs = turns.flatMap((turn) => turn.backToBackMs)
  return {
    startSeconds: rounded(median(turns.map((turn) => turn.readyMs)) / 1_000),
    idleMiB: Math.round(median(turns.map((turn) => turn.idleMiB))),
    spacedP50Ms: rounded(median(spacedMs)),
    spacedP99Ms: rounded(quantile(spacedMs, 0.99)),
    backToBackP50Ms: rounded(median(backToBackMs)),
    backToBackP99Ms: rounded(quantile(backToBackMs, 0.99))
  }
}
