/** Measures one turn: what the clients report, and what the servers' processes used in the meantime. */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { run } from "../../peers/child-process.ts"
import { type LoadReport, runLoad } from "../../peers/load/load.ts"
import { exactMedian } from "../benchmark.ts"
import { familyCpuSeconds, startUsageMeter, type Usage } from "../process-cost.ts"
import { WORKING_TREE } from "./builds.ts"
import { type Case, type Plan } from "./cases.ts"
import { printProfile, profilerCommand } from "./profile.ts"
import { type Side } from "./sides.ts"

/** The step `both` produces and consumes at the same time. */
export type Step = "produce" | "consume" | "both"

export interface Sample extends Usage {
  readonly case: string
  readonly side: string
  readonly step: Step
  /** The MB of the turn's Produce requests, after compression. They count once, however many groups read them. */
  readonly megabytes: number
  readonly seconds: number
  readonly clientMs: number
  readonly requests: number
  readonly bucketMs: number
  readonly databaseMs: number
}

/** Work that follows the last response, such as the write of the third copy, belongs to the step. */
const SETTLE_MS = 200
const DIRTY_KIB_MAX = 512 * 1024

let topics = 0

/** Writes a new topic, reads it, and deletes it. Measured rounds count from 1. */
export async function takeTurn(plan: Plan, each: Case, side: Side, round: number): Promise<Sample[]> {
  await writeBackDirtyPages(plan.dir)
  const topic = `bench-${topics++}`
  const targets = side.brokers.slice(0, each.regions).map((brokers) => ({ brokers, topic, caFile: side.caFile }))
  const share = Math.ceil(each.records / each.regions)
  const producer = { ...each.producer, records: share, rate: (each.rate ?? 0) / each.regions }
  let megabytes = 0

  const produce = async (wrapper: readonly string[]): Promise<LoadReport[]> => {
    const reports = await Promise.all(
      targets.map((to, at) => runLoad("produce", { ...to, ...producer }, at ? [] : wrapper))
    )
    megabytes = sumOf(reports, ({ wireBytes }) => wireBytes) / 1e6
    return reports
  }
  const consume = (wrapper: readonly string[]): Promise<LoadReport[]> =>
    Promise.all(
      targets.map((from, at) =>
        runLoad("consume", { ...from, group: `${topic}-${at}`, records: share * each.regions }, at ? [] : wrapper)
      )
    )
  const both: typeof consume = async (wrapper) => (await Promise.all([produce([]), consume(wrapper)])).flat()

  const measure = async (step: Step, runClients: typeof consume): Promise<Sample> => {
    const isProfiled = plan.profileDir !== undefined && side.name === WORKING_TREE && round === 1
    const profile = isProfiled ? join(plan.profileDir, `${each.name}-${step}`) : undefined
    const [readUsage, readBuckets, readDatabase] = [
      startUsageMeter(side.pids),
      startMeter(side.bucketPid),
      startMeter(side.databasePid)
    ]
    const reports = await runClients(profile === undefined ? [] : profilerCommand(profile, side.pids))
    await sleep(SETTLE_MS)
    const usage = { ...readUsage(), bucketMs: readBuckets(), databaseMs: readDatabase() }
    if (profile !== undefined) await printProfile(profile, megabytes * 1e6)
    const clients = {
      seconds: Math.max(...reports.map(({ seconds }) => seconds)),
      clientMs: sumOf(reports, ({ cpuSeconds }) => cpuSeconds * 1_000),
      requests: sumOf(reports, ({ requests }) => requests.count)
    }
    return { case: each.name, side: side.name, step, megabytes, ...usage, ...clients }
  }

  await runLoad("create", { ...targets[0]!, partitions: each.partitions })
  const samples =
    each.rate === undefined
      ? [await measure("produce", produce), await measure("consume", consume)]
      : [await measure("both", both)]
  await runLoad("delete", targets[0]!)
  return samples
}

/** Returns a function that reports the CPU time in ms that a server and its children have used since this call. */
function startMeter(pid: number | undefined): () => number {
  const readMs = (): number => (pid === undefined ? 0 : familyCpuSeconds(pid) * 1_000)
  const beforeMs = readMs()
  return () => readMs() - beforeMs
}

/** Otherwise the kernel would start to write the files of earlier turns to disk in the middle of this one. */
async function writeBackDirtyPages(dir: string): Promise<void> {
  const dirtyKiB = Number(/^Dirty:\s+(\d+)/m.exec(readFileSync("/proc/meminfo", "utf8"))![1])
  if (dirtyKiB > DIRTY_KIB_MAX) await run("sync", ["--file-system", dir], { deadlineMs: 120_000 })
}

export type Figure = (sample: Sample) => number

/** The JVM's compiler threads are left out, because they would be idle on a broker that has run for hours. */
export const cpuMsPerMegabyte: Figure = ({ cpuMs, compilerMs, megabytes }) => (cpuMs - compilerMs) / megabytes

export type Selection = Pick<Sample, "case" | "side" | "step">

/** Returns the median over the rounds, or NaN if the selection was not measured. */
export const medianOf = (samples: readonly Sample[], wanted: Selection, figure: Figure): number =>
  exactMedian(
    samples
      .filter((each) => each.case === wanted.case && each.side === wanted.side && each.step === wanted.step)
      .map(figure)
  )
