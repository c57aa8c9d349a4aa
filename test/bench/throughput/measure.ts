/** Measures one step of a turn: what the client reports, and what the servers' processes used in the meantime. */
import { setTimeout as sleep } from "node:timers/promises"
import { type LoadReport, type LoadTarget, runLoad } from "../../peers/load/load.ts"
import { exactMedian } from "../benchmark.ts"
import { peakResidentMiB, resetPeakResident, startUsageMeter, type Usage } from "../process-cost.ts"
import { WORKING_TREE } from "./builds.ts"
import { type Case, type Plan } from "./cases.ts"
import { printProfile, profilerCommand } from "./profile.ts"

export type Step = "produce" | "consume" | "consume-cold" | "consume-warm"

export interface Sample extends Usage {
  readonly case: string
  readonly side: string
  readonly step: Step
  readonly load: LoadReport
  /** The highest peak of any one process during the step. */
  readonly peakRssMiB: number
  /** The bytes that were written to the buckets or read from them, if the buckets count them. */
  readonly bucketBytes?: number
}

export interface Turn {
  readonly case: Case
  readonly side: string
  readonly target: LoadTarget
  readonly pids: readonly number[]
  readonly records: number
  /** Measured rounds count from 1. The rounds of the warm-up have lower numbers. */
  readonly round: number
}

/** Work that follows the last response, such as the PUT to the third bucket, belongs to the step. */
const SETTLE_MS = 100
const ROUNDS = 3

export async function measureStep(plan: Plan, turn: Turn, step: Step): Promise<Sample> {
  const { target, pids, records, side } = turn
  const isProfiled = plan.profileDir !== undefined && side === WORKING_TREE && turn.round === 1
  const profile = isProfiled ? `${plan.profileDir}/${turn.case.name}-${step}` : undefined
  const wrapper = profile === undefined ? [] : profilerCommand(profile, pids)
  for (const pid of pids) resetPeakResident(pid)
  const readUsage = startUsageMeter(pids)
  const load =
    step === "produce"
      ? await runLoad("produce", { ...target, ...turn.case.producer, records }, wrapper)
      : await runLoad("consume", { ...target, records }, wrapper)
  await sleep(SETTLE_MS)
  const usage = { ...readUsage(), peakRssMiB: Math.max(...pids.map(peakResidentMiB)) }
  if (profile !== undefined) await printProfile(profile, load.wireBytes)
  return { case: turn.case.name, side, step, load, ...usage }
}

/**
 * Runs the plan's rounds and returns their number. Unless the plan fixes it, a round starts only if it fits in the
 * time.
 */
export async function runRounds(plan: Plan, endMs: number, run: (round: number) => Promise<void>): Promise<number> {
  for (let round = 1; ; round++) {
    const startedMs = performance.now()
    await run(round)
    const nextEndMs = 2 * performance.now() - startedMs
    if (round === (plan.rounds ?? ROUNDS) || (plan.rounds === undefined && nextEndMs > endMs)) return round
  }
}

export type Figure = (sample: Sample) => number

export const megabytesPerSecond: Figure = ({ load }) => load.megabytesPerSecond
export const cpuMsPerMegabyte: Figure = ({ cpuMs, load }) => (cpuMs * 1e6) / load.bytes
export const cpuMsPerWireMegabyte: Figure = ({ cpuMs, load }) => (cpuMs * 1e6) / load.wireBytes
export const mainThreadPercent: Figure = ({ mainThreadMs, cpuMs }) => (100 * mainThreadMs) / cpuMs

export type Selection = Pick<Sample, "case" | "side" | "step">

export const select = (samples: readonly Sample[], wanted: Selection): Sample[] =>
  samples.filter((each) => each.case === wanted.case && each.side === wanted.side && each.step === wanted.step)

/** Returns the median over the rounds, or NaN if the selection was not measured. */
export const medianOf = (samples: readonly Sample[], wanted: Selection, figure: Figure): number =>
  exactMedian(select(samples, wanted).map(figure))
