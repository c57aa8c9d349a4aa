/**
 * Measures the speed of a salvage, and whether its memory, or that of the agent after it, grows with the age of the backup.
 *
 * Method: since the backup, three agents have each written four segments per second. Every segment has an idempotent
 * batch of one record for each of 100 partitions. The bundle salvages them in its own process, on SQLite and three
 * directories. An agent then starts, and serves the oldest and the newest record. Memory is the kernel's peak RSS. The
 * copies of a segment are hard links, so a day takes 28 GB of disk.
 *
 * npm run bench -- recovery [--backup-minutes 1440] [--segment-rate 12]
 */
import assert from "node:assert/strict"
import { linkSync, mkdirSync, rmSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { Effect } from "effect"
import { buildBatch } from "#core/records/build-batch.ts"
import { SegmentBuilder } from "#core/segment/segment-builder.ts"
import { type SegmentAddress, segmentKey } from "#core/segment/segment-key.ts"
import { ENVIRONMENT, NODE_FLAGS } from "../../../bin/launcher/process-settings.mjs"
import { start } from "../../peers/child-process.ts"
import { skippedOffsetsOf } from "../../system/database/rebuild-steps.ts"
import { build, bundle } from "../../system/harness.ts"
import { TOPIC } from "../../unit/log/log-builders.ts"
import { openHistory, startOnce, writeRecord, writeTopology } from "./aged-start.bench.ts"
import { type BenchmarkOptions, type Figures, isMet, printTable, rounded } from "../benchmark.ts"
import { cpuSeconds, peakResidentMiB } from "../process-cost.ts"
import { BUCKETS, MINUTE_MS, newId } from "./written-history.ts"

export const PARTITIONS = 100
const AGENTS = 3
const SEGMENTS_PER_SECOND = AGENTS * 4
const MEMORY_MIB_MAX = 1_024
const SAMPLE_MS = 50
const PROGRESS_MS = 30_000

function encodeSegment(number: number, address: SegmentAddress): Buffer {
  const { createdAtMs } = address
  const producer = { producerId: number % AGENTS, producerEpoch: 0, baseSequence: Math.floor(number / AGENTS) }
  const batch = buildBatch({ records: [{ key: null, value: Buffer.from("x") }], timestampMs: createdAtMs, ...producer })
  const summary = { offsetCount: 1, maxTimestampMs: createdAtMs, ...producer }
  const builder = new SegmentBuilder()
  for (let partition = 0; partition < PARTITIONS; partition++) {
    builder.add({ topicId: TOPIC, partition, timestampType: "create", batch, summary })
  }
  return Buffer.concat(builder.seal(address).chunks)
}

function writeSegments(dir: string, backupMs: number, segments: number, rate: number): void {
  const directories = new Set<string>()
  for (let number = 0; number < segments; number++) {
    const createdAtMs = backupMs + Math.floor((number * 1_000) / rate)
    const address = { segmentId: newId(), createdAtMs, bucketSet: "quorum" }
    const key = segmentKey(address)
    if (!directories.has(dirname(key))) {
      directories.add(dirname(key))
      console.log(`  ${number} of ${segments} segments are written`)
      for (const bucket of BUCKETS) mkdirSync(join(dir, bucket, dirname(key)), { recursive: true })
    }
    const [first, ...copies] = BUCKETS.map((bucket) => `${dir}/${bucket}/${key}`)
    writeFileSync(first!, encodeSegment(number, address))
    for (const path of copies) linkSync(first!, path)
  }
}

export type CommandCost = Readonly<Record<"seconds" | "cpuSeconds" | "peakMiB", number>>

/** Runs the command on an incomplete log, which is its slowest case. */
export async function measureCommand(dir: string, name: "recover" | "rebuild") {
  const beganMs = performance.now()
  const command = ["metadata", name, "--config", join(dir, "topology.json"), "--accept", "--accept-gaps"]
  const logFile = join(dir, `${name}.log`)
  const recovery = start(process.execPath, [...NODE_FLAGS, bundle, ...command], { logFile, env: ENVIRONMENT })
  let printed = ""
  recovery.child.stdout!.on("data", (piece: Buffer) => (printed += piece.toString()))
  const cost = { peakMiB: 0, cpuSeconds: 0 }
  const sampler = setInterval(() => {
    // A process that has just exited has no memory to report.
    const peakMiB = recovery.child.exitCode === null ? peakResidentMiB(recovery.pid) : Number.NaN
    if (peakMiB > 0) Object.assign(cost, { peakMiB, cpuSeconds: cpuSeconds(recovery.pid) })
  }, SAMPLE_MS)
  const reporter = setInterval(() => {
    const progress = printed.trimEnd().split("\n").at(-1)
    console.log(`  ${Math.round(cost.cpuSeconds)} s of CPU, peak ${Math.round(cost.peakMiB)} MiB: ${progress}`)
  }, PROGRESS_MS)
  await recovery.exited
  clearInterval(reporter)
  clearInterval(sampler)
  assert.match(printed, /^agents can start now$/m)
  const seconds = (performance.now() - beganMs) / 1_000
  return {
    cost: { ...cost, seconds },
    restored: Number(/^restored: (\d+) record/m.exec(printed)![1]),
    /** The offsets that each partition skips before its restored records. */
    skipped: skippedOffsetsOf(printed)
  }
}

async function measureRecovery(dir: string, minutes: number, rate: number) {
  mkdirSync(dir)
  writeTopology(dir)
  const backupMs = Date.now() - minutes * MINUTE_MS
  const writeBackup = Effect.flatMap(openHistory(dir, backupMs), ({ history, stores }) => writeRecord(history, stores))
  await Effect.runPromise(Effect.scoped(writeBackup))
  const segments = minutes * 60 * rate
  writeSegments(dir, backupMs, segments, rate)
  const { restored, skipped, cost: recovery } = await measureCommand(dir, "recover")
  assert.equal(restored, segments * PARTITIONS)
  const agent = await startOnce(dir, skipped + segments)
  rmSync(dir, { recursive: true })
  return { segments, recovery, agent }
}

export const run = async (options: BenchmarkOptions): Promise<Figures> => {
  const { quick, dir: parent, backupMinutes, segmentRate: rate = SEGMENTS_PER_SECOND } = options
  await build()
  const all: Record<string, Record<string, number>> = {}
  for (const minutes of backupMinutes === undefined ? (quick ? [1] : [10, 30]) : [backupMinutes]) {
    const { segments, recovery, agent } = await measureRecovery(join(parent, String(minutes)), minutes, rate)
    all[minutes] = {
      segments,
      seconds: rounded(recovery.seconds, 0),
      segmentsPerSecond: rounded(segments / recovery.seconds, 0),
      cpuSeconds: rounded(recovery.cpuSeconds, 0),
      recoveryMiB: rounded(recovery.peakMiB, 0),
      agentReadyMs: rounded(agent.readyMs, 0),
      agentMiB: rounded(agent.peakMiB, 0)
    }
  }
  printTable([
    [
      "minutes",
      "segments",
      "recovery, s",
      "segments/s",
      "CPU, s",
      "peak MiB",
      "agent ready, ms",
      "agent peak MiB",
      "within 1 GiB"
    ],
    ...Object.entries(all).map(([minutes, figures]) => [
      minutes,
      ...Object.values(figures).map(String),
      isMet(Math.max(figures["recoveryMiB"]!, figures["agentMiB"]!), MEMORY_MIB_MAX)
    ])
  ])
  return all
}
