/**
 * Compares offset commits with a real Apache Kafka. Each of 1,000 groups commits ten partitions per second, at
 * staggered times. The benchmark reports the commit latency, the log entries (one INSERT each), and the CPU time.
 *
 * Each group has one member with one connection, and the groups are spread over three regions. The two sides take
 * turns. Meridian's CPU time covers all three agents and their network emulation, and Kafka's covers one broker. The
 * benchmarks `groups` and `offsets` measure a group's memory.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { type Benchmark, type Figures, printTable, quantile, rounded } from "../benchmark.ts"
import { type GroupMember, joinAlone, openAll } from "./group-member.ts"
import { type Side, withSides } from "./group-sides.ts"
import { cpuSeconds } from "../process-cost.ts"

const topic = "commits"
const partitions = 10
const intervalMs = 1_000

export const groupCommits: Benchmark = {
  name: "group-commits",
  needsKafka: false,
  run: ({ dir, quick }) =>
    withSides(dir, (sides) =>
      compare(sides, quick ? { groups: 200, seconds: 3, rounds: 1 } : { groups: 1_000, seconds: 10, rounds: 3 })
    )
}

interface Load {
  readonly groups: number
  readonly seconds: number
  readonly rounds: number
}

interface Round {
  readonly latenciesMs: ReadonlyArray<number>
  readonly elapsedMs: number
  readonly cpuSeconds: number
  readonly entries: number
}

async function compare(sides: ReadonlyArray<Side>, { groups, seconds, rounds }: Load): Promise<Figures> {
  const runs = []
  for (const side of sides) runs.push({ side, members: await join(side, groups), rounds: new Array<Round>() })
  // The first round warms up.
  for (let round = 0; round <= rounds; round += 1) {
    for (const run of runs) run.rounds.push(await commit(run.side, run.members, { seconds, offset: round * seconds }))
  }
  const figures: Record<string, Figures> = {}
  const rows = [[`${groups} groups x ${partitions}`, "commits/s", "p50 ms", "p99 ms", "% of a core", "INSERTs/s"]]
  for (const run of runs) {
    for (const { connection } of run.members) connection.close()
    const all = figuresOf(run.rounds.slice(1))
    figures[run.side.name] = all
    rows.push([run.side.name, ...Object.values(all).map(String)])
  }
  printTable(rows)
  return figures
}

async function join({ places }: Side, groups: number): Promise<ReadonlyArray<GroupMember>> {
  const connections = await openAll(places, groups)
  await connections[0]!.createTopic(topic, partitions)
  return await joinAlone(connections)
}

async function commit(
  side: Side,
  members: ReadonlyArray<GroupMember>,
  { seconds, offset }: { readonly seconds: number; readonly offset: number }
): Promise<Round> {
  const latenciesMs: Array<number> = []
  const [entries, cpu, startedAtMs] = [await side.entries(), cpuOf(side), performance.now()]
  await Promise.all(
    members.map(async (member, group) => {
      await sleep((intervalMs * group) / members.length)
      for (let second = 1; second <= seconds; second += 1) {
        const askedAtMs = performance.now()
        await member.connection.commit(member, topic, partitions, offset + second)
        const tookMs = performance.now() - askedAtMs
        latenciesMs.push(tookMs)
        if (second < seconds) await sleep(Math.max(0, intervalMs - tookMs))
      }
    })
  )
  const elapsedMs = performance.now() - startedAtMs
  return {
    latenciesMs,
    elapsedMs,
    cpuSeconds: cpuOf(side) - cpu,
    entries: (await side.entries()) - entries
  }
}

const cpuOf = ({ pids }: Side): number => pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0)

function figuresOf(rounds: ReadonlyArray<Round>): Record<string, number> {
  const sumOf = (name: "elapsedMs" | "cpuSeconds" | "entries"): number =>
    rounds.reduce((sum, round) => sum + round[name], 0)
  const latenciesMs = rounds.flatMap((round) => round.latenciesMs)
  const elapsedSeconds = sumOf("elapsedMs") / 1_000
  const entries = sumOf("entries")
  return {
    commitsPerSecond: rounded(latenciesMs.length / elapsedSeconds, 0),
    p50Ms: rounded(quantile(latenciesMs, 0.5), 0),
    p99Ms: rounded(quantile(latenciesMs, 0.99), 0),
    cpuPercent: rounded((100 * sumOf("cpuSeconds")) / elapsedSeconds, 0),
    ...(Number.isNaN(entries) ? {} : { insertsPerSecond: rounded(entries / elapsedSeconds, 1) })
  }
}
