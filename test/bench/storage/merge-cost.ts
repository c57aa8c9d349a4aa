/**
 * Measures what merging costs a real agent: its CPU time for each MiB, and the latency of a producer meanwhile.
 *
 * The agent merges three topics, one after the other. The first warms it up. The second gives the CPU time, without any
 * client. During the third, a producer writes single records, as it does before and after it for comparison.
 */
import { rmSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { MiB } from "#core/model/byte-units.ts"
import { rewriteLimits } from "#replication/rewrite/limits.ts"
import { run } from "../../peers/child-process.ts"
import { runLoad } from "../../peers/load/load.ts"
import { until } from "../../support/until.ts"
import { type BenchmarkOptions, type Figures, quantile, randomBatch, rounded } from "../benchmark.ts"
import { peakResidentMiB, startUsageMeter } from "../process-cost.ts"
import { checkProduced, produceFrame, RawConnection } from "../raw-connection.ts"
import {
  type BucketKind,
  createTopic,
  replaceConfigs,
  type RewritingAgent,
  startRewritingAgent
} from "./rewriting-agent.ts"
import { type Build, prepareBuilds, WORKING_TREE } from "../throughput/builds.ts"
import { printProfile, profiledEnvironment, profilerCommand } from "../throughput/profile.ts"

interface Case {
  readonly name: string
  readonly bucket: BucketKind
  /** The producer's buffer, which limits the size of the input segments. */
  readonly bufferedBytes?: number
}

export const COST_CASES: readonly Case[] = [
  { name: "directory", bucket: { kind: "directory" } },
  { name: "small-segments", bucket: { kind: "directory" }, bufferedBytes: 128 * 1024 },
  { name: "https", bucket: { kind: "https", delayMs: 0 } },
  { name: "30-ms-https", bucket: { kind: "https", delayMs: 30 } }
]

const PARTITIONS = 16
const TOPIC_MIB = { "warm-up": 128, cpu: 320, latency: 320 }
const MERGE_DELAY_MS = 900_000
/** A topic with this retention is not merged. */
const BRIEF = { "retention.ms": String(MERGE_DELAY_MS) }
const PROBE = { topic: "probe", connections: 4, pauseMs: 20, idleMs: 2_500 }
/** A profile covers the start of the second topic, and the CPU time is measured for the rest. */
const PROFILE_SECONDS = 2
const POLL_MS = 500
const DEADLINE_MS = 120_000
const READ_BYTES = "meridian_rewrite_read_bytes_total"
const BACKLOG_BYTES = "meridian_merge_backlog_bytes"

export async function measureCosts(
  options: BenchmarkOptions,
  cases: readonly Case[]
): Promise<Record<string, Figures>> {
  if (cases.length === 0) return {}
  const { commits = [], settings = [], profileDir } = options.throughput ?? {}
  const builds = await prepareBuilds(commits, [`merge.delay.ms=${MERGE_DELAY_MS}`, ...settings])
  const figures: Record<string, Figures> = {}
  for (const each of cases) {
    for (const build of builds) {
      const dir = join(options.dir, `${each.name}-${build.name}`)
      figures[build.name === WORKING_TREE ? each.name : `${each.name}, ${build.name}`] = await measure(
        dir,
        each,
        build,
        build.name === WORKING_TREE ? profileDir : undefined
      )
      rmSync(dir, { recursive: true })
    }
  }
  return figures
}

async function measure(
  dir: string,
  { name, bucket, bufferedBytes }: Case,
  build: Build,
  profileDir: string | undefined
): Promise<Figures> {
  await using agent = await startRewritingAgent(dir, bucket)
  await createTopic(agent.address, PROBE.topic, 1, BRIEF)
  for (const [topic, mebibytes] of Object.entries(TOPIC_MIB)) {
    await createTopic(agent.address, topic, PARTITIONS, BRIEF)
    const records = mebibytes * 1_024
    await runLoad("produce", { brokers: agent.address, topic, records, ...(bufferedBytes && { bufferedBytes }) })
  }
  await agent.switchTo(build, profiledEnvironment({ profileDir }, build.name))
  await probeDuring(agent, () => startMerge(agent, "warm-up").then(() => finishMerge(agent)))

  await startMerge(agent, "cpu")
  if (profileDir !== undefined) await profileMerge(agent, join(profileDir, `merge-${name}`))
  const [readBefore, startedMs] = [await agent.readMetric(READ_BYTES), performance.now()]
  const readUsage = startUsageMeter([agent.pid()])
  await finishMerge(agent)
  const [busy, seconds] = [readUsage(), (performance.now() - startedMs) / 1_000]
  const mebibytes = ((await agent.readMetric(READ_BYTES)) - readBefore) / MiB
  const readIdleUsage = startUsageMeter([agent.pid()])
  await idle(agent, seconds * 1_000)
  const base = readIdleUsage()

  const idleMs = await probeDuring(agent, () => idle(agent, PROBE.idleMs))
  await startMerge(agent, "latency")
  const mergingMs = await probeDuring(agent, () => finishMerge(agent))
  idleMs.push(...(await probeDuring(agent, () => idle(agent, PROBE.idleMs))))
  return {
    "merged, MiB/s": rounded(mebibytes / seconds, 0),
    "CPU, ms per MiB": rounded((busy.cpuMs - base.cpuMs) / mebibytes),
    "main thread, ms per MiB": rounded((busy.mainThreadMs - base.mainThreadMs) / mebibytes),
    "produce p50, ms, idle": rounded(quantile(idleMs, 0.5), 1),
    "produce p50, ms, merging": rounded(quantile(mergingMs, 0.5), 1),
    "produce p99, ms, idle": rounded(quantile(idleMs, 0.99), 1),
    "produce p99, ms, merging": rounded(quantile(mergingMs, 0.99), 1),
    "produce p99, merging / idle": rounded(quantile(mergingMs, 0.99) / quantile(idleMs, 0.99)),
    "peak resident memory, MiB": rounded(peakResidentMiB(agent.pid()), 0)
  }
}

/** Lets the topic be merged, and returns when the agent has started. The planner looks for work every few seconds. */
async function startMerge(agent: RewritingAgent, topic: string): Promise<void> {
  const before = await agent.readMetric(READ_BYTES)
  await replaceConfigs(agent.address, topic, { "retention.ms": "-1" })
  await until(`${topic} is being merged`, DEADLINE_MS, async () => {
    await sleep(POLL_MS / 5)
    return (await agent.readMetric(READ_BYTES)) > before
  })
}

/** Waits until the rest of the topic is too small for a plan. */
const finishMerge = (agent: RewritingAgent): Promise<unknown> =>
  until("the topic is merged", DEADLINE_MS, async () => {
    await sleep(POLL_MS)
    return (await agent.readMetric(BACKLOG_BYTES)) < rewriteLimits.mergePlanBytes
  })

async function profileMerge(agent: RewritingAgent, name: string): Promise<void> {
  const before = await agent.readMetric(READ_BYTES)
  const [program, ...args] = profilerCommand(name, [agent.pid()])
  await run(program!, [...args, "sleep", String(PROFILE_SECONDS)], { deadlineMs: DEADLINE_MS })
  await printProfile(name, (await agent.readMetric(READ_BYTES)) - before)
}

/** Polls the metrics as `finishMerge` does, so that their cost is the same with and without merging. */
async function idle(agent: RewritingAgent, durationMs: number): Promise<void> {
  for (let waitedMs = 0; waitedMs < durationMs; waitedMs += POLL_MS) {
    await sleep(POLL_MS)
    await agent.readMetric(BACKLOG_BYTES)
  }
}

/** Produces single records until `during` ends, and returns their latencies. */
async function probeDuring({ address }: RewritingAgent, during: () => Promise<unknown>): Promise<number[]> {
  const frame = produceFrame(PROBE.topic, [{ partition: 0, batch: randomBatch(1) }])
  const timesMs: number[] = []
  const end = new AbortController()
  const probe = async (): Promise<void> => {
    const connection = await RawConnection.open(address)
    while (!end.signal.aborted) {
      const startedMs = performance.now()
      checkProduced(await connection.request(frame))
      timesMs.push(performance.now() - startedMs)
      await sleep(2 * Math.random() * PROBE.pauseMs)
    }
    connection.close()
  }
  await Promise.all([during().finally(() => end.abort()), ...Array.from({ length: PROBE.connections }, probe)])
  return timesMs
}
