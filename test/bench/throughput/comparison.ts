/**
 * Compares playgrounds with Kafka. A turn produces to a new topic, consumes it, and deletes it. No side syncs its
 * files.
 *
 * The playgrounds and one Kafka node run at the same time, and take turns. Kafka runs through all cases, because its
 * JIT compiler needs long to warm up. Each case has new playgrounds, because agents keep the files of a deleted topic
 * for hours. Three Kafka nodes run afterwards and alone, because their JIT compilers would disturb the other sides.
 */
import { mkdtempSync, readFileSync, rmSync } from "node:fs"
import { availableParallelism } from "node:os"
import { join } from "node:path"
import { MiB } from "#core/model/byte-units.ts"
import { startKafka } from "../../peers/apache-kafka/kafka.ts"
import { run } from "../../peers/child-process.ts"
import { runLoad } from "../../peers/load/load.ts"
import { freePorts, startPlayground } from "../../system/harness.ts"
import { type Build } from "./builds.ts"
import { type ComparisonCase, type Plan, SMALL_BATCH_CASE } from "./cases.ts"
import { measureStep, runRounds, type Sample } from "./measure.ts"
import { profiledEnvironment } from "./profile.ts"
import { kafkaSide, printComparison } from "./report.ts"

interface Side extends AsyncDisposable {
  readonly name: string
  readonly brokers: string
  readonly pids: readonly number[]
  readonly replicas: number
}

/** Each side gets the case's load for this long before it is measured. */
const CASE_WARM_UP_MS = 5_000
/**
 * Kafka first warms up with small batches, which make the most requests. On two cores, it then compiles very little.
 */
const KAFKA_WARM_UP_MS = { fast: 20_000, quick: 9_000 }
/** Three nodes would need more than a minute for a whole turn of small batches, so their turns have a time limit. */
const SHORT_TURN = { duration: "3s" } as const
const DIRTY_KIB_MAX = 1024 * 1024

export async function measureComparisons(plan: Plan, endMs: number): Promise<Sample[]> {
  if (plan.comparisons.length === 0) return []
  await using kafka = plan.kafkaNodes.includes(1) ? await startKafkaSide(plan, 1) : undefined
  const samples: Sample[] = []
  for (const [index, each] of plan.comparisons.entries()) {
    const caseEndMs = shareOf(endMs, plan.comparisons.length - index)
    await using playgrounds = new AsyncDisposableStack()
    const sides = kafka === undefined ? [] : [kafka]
    for (const build of plan.builds) sides.push(playgrounds.use(await startPlaygroundSide(plan, build)))
    for (const side of sides) await warmUp(plan, each, side, CASE_WARM_UP_MS)
    await runRounds(plan, caseEndMs, async (round) => {
      for (const side of sides) samples.push(...(await takeTurn(plan, each, side, round)))
    })
    printComparison(samples, (row) => row.case === each.name)
  }
  return samples
}

/** Measures producing to three Kafka nodes with three replicas. The printed ratios refer to the earlier samples. */
export async function measureThreeNodes(plan: Plan, earlier: readonly Sample[], endMs: number): Promise<Sample[]> {
  if (plan.comparisons.length === 0 || !plan.kafkaNodes.includes(3)) return []
  await using kafka = await startKafkaSide(plan, 3)
  const samples: Sample[] = []
  for (const [index, given] of plan.comparisons.entries()) {
    const caseEndMs = shareOf(endMs, plan.comparisons.length - index)
    const each = shortened(given)
    await takeTurn(plan, each, kafka, 0)
    await runRounds(plan, caseEndMs, async (round) => void samples.push(...(await takeTurn(plan, each, kafka, round))))
    printComparison([...earlier, ...samples], (row) => row.case === each.name && row.side === kafka.name)
  }
  return samples
}

/** Returns the time at which the first of several cases should end. */
const shareOf = (endMs: number, cases: number): number => performance.now() + (endMs - performance.now()) / cases

/** A smaller buffer lets a producer of small batches finish soon after its time is up. */
const shortened = (each: ComparisonCase): ComparisonCase =>
  each.batches === "defaults" ? { ...each, producer: { ...each.producer, ...SHORT_TURN, bufferedBytes: MiB } } : each

async function warmUp(plan: Plan, each: ComparisonCase, side: Side, durationMs: number): Promise<void> {
  const endMs = performance.now() + (plan.quick ? 0 : durationMs)
  do await takeTurn(plan, shortened(each), side, 0)
  while (performance.now() < endMs)
}

let topics = 0

async function takeTurn(plan: Plan, each: ComparisonCase, side: Side, round: number): Promise<Sample[]> {
  if (round > 0) await writeBackDirtyPages(plan.dir)
  const target = { brokers: side.brokers, topic: `bench-${topics++}` }
  const records = round === 0 ? Math.min(plan.records, 100_000) : plan.records
  const turn = { case: each, side: side.name, target, pids: side.pids, records, round }
  await runLoad("create", { ...target, partitions: each.partitions, replicas: side.replicas })
  const samples = [await measureStep(plan, turn, "produce")]
  if (side.replicas === 1)
    samples.push(await measureStep(plan, { ...turn, records: samples[0]!.load.records }, "consume"))
  await runLoad("delete", target)
  return samples
}

/** Otherwise the kernel would start to write the files of earlier turns to disk in the middle of this one. */
async function writeBackDirtyPages(dir: string): Promise<void> {
  const dirtyKiB = Number(/^Dirty:\s+(\d+)/m.exec(readFileSync("/proc/meminfo", "utf8"))![1])
  if (dirtyKiB > DIRTY_KIB_MAX) await run("sync", ["--file-system", dir], { deadlineMs: 120_000 })
}

async function startKafkaSide(plan: Plan, nodes: number): Promise<Side> {
  // With less than two cores for each JVM, the optimizing compiler takes most of the CPU for minutes. On two cores,
  // three nodes are twice as fast without it.
  const compiled = availableParallelism() >= 2 * nodes ? "fast" : "quick"
  const dir = join(plan.dir, `kafka-${nodes}`)
  // The files of deleted topics are removed before the kernel writes them to disk.
  const properties = { "log.segment.delete.delay.ms": "500", "log.initial.task.delay.ms": "0" }
  const kafka = await startKafka({ dir, port: await freePorts(), nodes, heapMiB: 1_024, compiled, properties })
  const side = {
    name: kafkaSide(nodes),
    brokers: kafka.bootstrap.join(","),
    pids: kafka.pids,
    replicas: nodes,
    [Symbol.asyncDispose]: async () => {
      // In a graceful shutdown, the last nodes would wait for the controller quorum that they have lost.
      for (let node = 0; node < nodes; node++) kafka.kill(node, "SIGKILL")
      await kafka.stop()
    }
  }
  await warmUp(plan, SMALL_BATCH_CASE, side, KAFKA_WARM_UP_MS[compiled])
  return side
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
    [Symbol.asyncDispose]: async () => {
      await cluster.stop()
      rmSync(join(dir, "buckets"), { recursive: true })
    }
  }
}
