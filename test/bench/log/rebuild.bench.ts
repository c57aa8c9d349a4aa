/**
 * Measures the time and memory of `meridian metadata rebuild`, and measures them again at ten times the size.
 *
 * Method: a history is written to a database, without merging, so its index is as large as it can be. A real agent
 * archives it, and then commits ten more minutes' worth of segments, which is the longest log that a rebuild has to
 * replay. The agent is killed, the database and one bucket are deleted, and the command runs. An agent finally serves the
 * oldest and the newest record.
 *
 * With `--case`, it runs the cases of rebuild-standby.ts instead.
 *
 * npm run bench -- rebuild [--backup-minutes 1440] [--segment-rate 4]
 */
import { mkdirSync, readdirSync, rmSync } from "node:fs"
import { join } from "node:path"
import { Effect } from "effect"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { archiveLimits } from "#replication/archive/limits.ts"
import { build } from "../../system/harness.ts"
import { TOPIC } from "../../unit/log/log-builders.ts"
import { type BenchmarkOptions, type Figures, isMet, printTable, randomBatch, rounded } from "../benchmark.ts"
import { peakResidentMiB } from "../process-cost.ts"
import { checkProduced, produceFrame } from "../raw-connection.ts"
import { openHistory, startOnce, withAgent, writeRecord, writeTopology } from "./aged-start.bench.ts"
import { measureWithStandby, STANDBY_CASES } from "./rebuild-standby.ts"
import { type CommandCost, measureCommand, PARTITIONS } from "./recovery.bench.ts"
import { BUCKETS, MINUTE_MS, TOPIC_NAME } from "./written-history.ts"

const TARGETS = { memoryMiB: 512, growth: 10 }
const SEGMENTS_PER_SECOND = 4
const SEGMENTS_PER_ENTRY = 20
const SEGMENTS_AFTER_BASE = 200
const SETTINGS = { "merge.delay.ms": 0, "flush.interval.ms": 0 }

interface Size {
  readonly minutes: number
  readonly rate: number
}

/** Returns the number of offsets in partition 0. */
const writeHistory = Effect.fnUntraced(function* (dir: string, { minutes, rate }: Size) {
  const endMs = Date.now()
  const { history, stores } = yield* openHistory(dir, endMs - minutes * MINUTE_MS)
  yield* writeRecord(history, stores)
  const flusher = history.flusher()
  for (let entries = 1; history.nowMs + (SEGMENTS_PER_ENTRY * 1_000) / rate < endMs; entries++) {
    const commits = Array.from({ length: SEGMENTS_PER_ENTRY }, () => {
      history.nowMs += 1_000 / rate
      return history.segment()
    })
    yield* history.submitAll(commits)
    yield* history.onItsClock(flusher.runOnce)
    if (entries % 5_000 === 0) console.log(`  ${entries * SEGMENTS_PER_ENTRY} segments are committed`)
  }
  yield* history.submit({ kind: "raise-format", level: FORMAT_LEVEL })
  return history.state.topicById(TOPIC)!.partitions[0]!.highWatermark
})

/** Lets an agent write the first base and then the given number of segments, and kills it. */
const archive = (dir: string, segments: number) =>
  withAgent(dir, async ({ agent, connection, awaitEvent }) => {
    const beganMs = performance.now()
    await awaitEvent("archive.base_written")
    const baseSeconds = (performance.now() - beganMs) / 1_000
    const batches = Array.from({ length: PARTITIONS }, (_, partition) => ({ partition, batch: randomBatch(1) }))
    const frame = produceFrame(TOPIC_NAME, batches, "bench")
    for (let sent = 0; sent < segments; sent++) checkProduced(await connection.request(frame))
    const agentMiB = peakResidentMiB(agent.pid)
    agent.child.kill("SIGKILL")
    return { baseSeconds, agentMiB }
  })

async function measureRebuild(dir: string, size: Size) {
  mkdirSync(dir)
  writeTopology(dir, SETTINGS)
  const offsets = await Effect.runPromise(Effect.scoped(writeHistory(dir, size)))
  const newSegments = (Math.min(archiveLimits.baseIntervalMs, size.minutes * MINUTE_MS) / 1_000) * size.rate
  const archived = await archive(dir, newSegments)
  const lost = readdirSync(dir).filter((name) => name.startsWith("metadata.db") || name === BUCKETS[2])
  for (const name of lost) rmSync(join(dir, name), { recursive: true })
  const { cost, restored, skipped } = await measureCommand(dir, "rebuild")
  await startOnce(dir, offsets + newSegments - 1 + (restored === 0 ? 0 : skipped))
  rmSync(dir, { recursive: true })
  return { ...cost, ...archived }
}

async function runStandbyCases(cases: ReadonlyArray<string>, options: BenchmarkOptions): Promise<Figures> {
  const { quick, backupMinutes: minutes = quick ? 60 : 1_440 } = options
  const chosen = Object.entries(STANDBY_CASES).filter(([name]) => cases.some((prefix) => name.startsWith(prefix)))
  if (chosen.length === 0) console.log(`  the cases are ${Object.keys(STANDBY_CASES).join(", ")}`)
  const all: Record<string, Record<string, number>> = {}
  for (const [name, { partitions, secondsMax }] of chosen) {
    await build()
    const dir = join(options.dir, name)
    const figures = await measureWithStandby(dir, { partitions, minutes }, () => archive(dir, SEGMENTS_AFTER_BASE))
    rmSync(dir, { recursive: true })
    all[name] = figures
    const { pages, seconds, cpuSeconds, peakMiB } = figures
    const values = [partitions, pages, seconds, cpuSeconds, peakMiB, secondsMax].map((each) => String(rounded(each, 0)))
    printTable([
      ["partitions", "index pages", "seconds", "CPU, s", "peak MiB", "target, s", "met"],
      [...values, isMet(seconds, secondsMax)]
    ])
  }
  return all
}

export const run = async (options: BenchmarkOptions): Promise<Figures> => {
  if (options.cases !== undefined) return await runStandbyCases(options.cases, options)
  const { quick, dir, backupMinutes: minutes = quick ? 1 : 60, segmentRate: rate = SEGMENTS_PER_SECOND } = options
  await build()
  const rebuild = await measureRebuild(join(dir, "rebuild"), { minutes, rate })
  const larger = await measureRebuild(join(dir, "larger"), { minutes: 10 * minutes, rate })
  const rowOf = (name: string, { seconds, cpuSeconds, peakMiB }: CommandCost, ...more: ReadonlyArray<number>) => [
    name,
    ...[seconds, cpuSeconds, peakMiB, ...more].map((value) => String(rounded(value, 1)))
  ]
  printTable([
    ["", "seconds", "CPU, s", "peak MiB", "first base, s", "agent peak MiB"],
    rowOf(`rebuild of ${minutes} minutes`, rebuild, rebuild.baseSeconds, rebuild.agentMiB),
    rowOf(`rebuild of ${10 * minutes} minutes`, larger, larger.baseSeconds, larger.agentMiB)
  ])
  const growth = larger.seconds / rebuild.seconds
  printTable(
    [
      ["", "measured", "target", "met"],
      ["peak MiB", rounded(rebuild.peakMiB, 0), TARGETS.memoryMiB, isMet(rebuild.peakMiB, TARGETS.memoryMiB)],
      ["time at ten times the size", rounded(growth, 1), TARGETS.growth, isMet(growth, TARGETS.growth)],
      [
        "peak MiB at that size",
        rounded(larger.peakMiB, 0),
        rounded(larger.agentMiB, 0),
        isMet(larger.peakMiB, larger.agentMiB)
      ]
    ].map((row) => row.map(String))
  )
  return { rebuild, larger }
}
