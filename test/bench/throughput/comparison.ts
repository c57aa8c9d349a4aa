/**
 * Compares playgrounds with Kafka clusters. All sides of a case run at the same time, and take turns with the load.
 *
 * A turn produces to a new topic, consumes it, and deletes it. Kafka runs through all cases, because its JIT compiler
 * needs the longest to warm up. Each case has new playgrounds, because agents keep the files of a deleted topic for hours.
 * Neither side syncs its files.
 */
import { mkdtempSync, readFileSync, rmSync } from "node:fs"
import { join } from "node:path"
import { startKafka } from "../../peers/apache-kafka/kafka.ts"
import { run } from "../../peers/child-process.ts"
import { runLoad } from "../../peers/load/load.ts"
import { freePorts, startPlayground } from "../../system/harness.ts"
import { type Build } from "./builds.ts"
import { type ComparisonCase, type Plan } from "./cases.ts"
import { measureStep, runRounds, type Sample } from "./measure.ts"
import { profiledEnvironment } from "./profile.ts"
import { kafkaSide, printComparison } from "./report.ts"

interface Side extends AsyncDisposable {
  readonly name: string
  readonly brokers: string
  readonly pids: readonly number[]
  readonly replicas: number
  isWarm: boolean
}

/** A side that has just started gets the case's load for this long. A new log also reaches its newest format in that time. */
const WARM_UP_MS = 6_000
const DIRTY_KIB_MAX = 1024 * 1024

export async function measureComparisons(plan: Plan, endMs: number): Promise<Sample[]> {
  if (plan.comparisons.length === 0) return []
  await using clusters = new AsyncDisposableStack()
  const kafkas: Side[] = []
  for (const nodes of plan.kafkaNodes) kafkas.push(clusters.use(await startKafkaSide(plan, nodes)))
  const samples: Sample[] = []
  for (const [index, each] of plan.comparisons.entries()) {
    const caseEndMs = performance.now() + (endMs - performance.now()) / (plan.comparisons.length - index)
    await using playgrounds = new AsyncDisposableStack()
    const sides = [...kafkas]
    for (const build of plan.builds) sides.push(playgrounds.use(await startPlaygroundSide(plan, build)))
    for (const side of sides) await warmUp(plan, each, side)
    await runRounds(plan, caseEndMs, async (round) => {
      for (const side of sides) samples.push(...(await takeTurn(plan, each, side, round)))
    })
    printComparison(samples, each.name)
  }
  return samples
}

async function warmUp(plan: Plan, each: ComparisonCase, side: Side): Promise<void> {
  const endMs = performance.now() + (side.isWarm || plan.quick ? 0 : WARM_UP_MS)
  do await takeTurn(plan, each, side, 0)
  while (performance.now() < endMs)
  side.isWarm = true
}

let topics = 0

async function takeTurn(plan: Plan, each: ComparisonCase, side: Side, round: number): Promise<Sample[]> {
  if (round > 0) await writeBackDirtyPages(plan.dir)
  const target = { brokers: side.brokers, topic: `bench-${topics++}` }
  const records = round === 0 ? Math.min(plan.records, 100_000) : plan.records
  const turn = { case: each, side: side.name, target, pids: side.pids, records, round }
  await runLoad("create", { ...target, partitions: each.partitions, replicas: side.replicas })
  const samples = [await measureStep(plan, turn, "produce"), await measureStep(plan, turn, "consume")]
  await runLoad("delete", target)
  return samples
}

/** Otherwise the kernel would start to write the files of earlier turns to disk in the middle of this one. */
async function writeBackDirtyPages(dir: string): Promise<void> {
  const dirtyKiB = Number(/^Dirty:\s+(\d+)/m.exec(readFileSync("/proc/meminfo", "utf8"))![1])
  if (dirtyKiB > DIRTY_KIB_MAX) await run("sync", ["--file-system", dir], { deadlineMs: 120_000 })
}

async function startKafkaSide(plan: Plan, nodes: number): Promise<Side> {
  const kafka = await startKafka({
    dir: join(plan.dir, `kafka-${nodes}`),
    port: await freePorts(),
    nodes,
    heapMiB: 1_024,
    compiled: "fast",
    properties: { "log.segment.delete.delay.ms": "0", "log.initial.task.delay.ms": "0" }
  })
  const { bootstrap, pids, stop } = kafka
  const brokers = bootstrap.join(",")
  return { name: kafkaSide(nodes), brokers, pids, replicas: nodes, isWarm: false, [Symbol.asyncDispose]: stop }
}

async function startPlaygroundSide(plan: Plan, { name, root, flags }: Build): Promise<Side> {
  const dir = mkdtempSync(join(plan.dir, `${name}-`))
  const program = join(root, "dist", "meridian.mjs")
  // A profiled agent leaves V8's log files in its working directory.
  const options = { program, flags, cwd: dir, env: profiledEnvironment(plan, name) }
  const cluster = await startPlayground(dir, { ...options, restart: "never" })
  return {
    name,
    brokers: cluster.bootstrap[0]!,
    pids: cluster.agents.map((agent) => agent.pid()),
    replicas: 1,
    isWarm: false,
    [Symbol.asyncDispose]: async () => {
      await cluster.stop()
      rmSync(join(dir, "buckets"), { recursive: true })
    }
  }
}
