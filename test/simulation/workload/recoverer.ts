/**
 * An operator who runs `meridian metadata recover` as the runbook describes: first as a dry run, and then with the
 * flags that it suggests.
 */
import { Effect, Exit, Result } from "effect"
import { type RecoverFlags, recoverOpened } from "../../../bin/commands/metadata/recover.ts"
import { openLog } from "../../../bin/commands/shared/offline-log.ts"
import { INDEX_PAGE_RUNS } from "../cluster/agent.ts"
import { topologyOf } from "../cluster/bucket-plan.ts"
import { Process } from "../engine/process.ts"
import { streamOf } from "../engine/prng.ts"
import { type Simulation } from "../simulation.ts"

const COMMAND_MS_MAX = 1_800_000
/** The statements of a killed command have ended after this time. */
const AGAIN_MS = 2_000

interface Command extends Pick<RecoverFlags, "searchAgain" | "topicName"> {
  readonly accept: boolean
  readonly acceptGaps: boolean
  /** A bucket that is unavailable to the command. */
  readonly away?: string | undefined
  readonly killAfterMs?: number
}

/** What the commands have printed. */
export interface Transcript {
  /** The first dry run. */
  readonly dryRun: string
  readonly all: string
  /** The bucket that was unavailable until the last run. */
  readonly away: string | undefined
}

const AGED = "merged more than storage.free.delay.ms ago"

export const recoverByHandbook = (simulation: Simulation): Transcript => {
  const { world, cluster, plan } = simulation
  const random = streamOf(world.seed, "recoverer")
  const { database } = cluster
  // Together with a recreated bucket, an unavailable one hides acknowledged segments from the first run.
  const away = random.chance(plan.restore!.recreated === undefined ? 0.25 : 0.5)
    ? random.pick(cluster.bucketSet.buckets)
    : undefined
  const tailSeq = (): number => database.readTruth(database.truth.tail(0)).seq
  let all = ""
  const run = (command: Command): { readonly failure: string | undefined; readonly printed: string } => {
    let printed = ""
    const failure = runRecovery(simulation, command, (text) => (printed += text))
    all += printed
    return { failure, printed }
  }
  const seq = tailSeq()
  const dryRun = run({ accept: false, acceptGaps: false, away }).printed
  const [dryRunEndMs, { freeDelayMs }] = [world.nowMs, cluster.settings]
  if (tailSeq() !== seq) world.fail("accounted", "a dry run changes the log")
  const acceptGaps = dryRun.includes("--accept-gaps")
  if (acceptGaps && run({ accept: true, acceptGaps: false, away }).failure === undefined) {
    world.fail("accounted", "records are given up without the operator's consent")
  }
  while (random.chance(0.4)) {
    run({ accept: true, acceptGaps, away, killAfterMs: random.magnitude(1_000, 60_000) })
    world.runUntil(world.nowMs + AGAIN_MS)
  }
  // A bucket that was unavailable may have restore guards and segments that the others lack.
  for (const absent of new Set([away, undefined])) {
    const isFirst = tailSeq() === seq
    let { failure, printed } = run({ accept: true, acceptGaps, away: absent })
    // Killed runs can take so long that the backup becomes older than the garbage collection delay after the dry run.
    const hasAged = dryRunEndMs < freeDelayMs && freeDelayMs < world.nowMs && printed.includes(AGED)
    if (failure?.includes("--accept-gaps") === true && (!isFirst || (hasAged && !acceptGaps))) {
      ;({ failure, printed } = run({ accept: true, acceptGaps: true, away: absent }))
    }
    // With one bucket recreated and one unavailable, the only copy may be damaged. The recovery must wait for the
    // bucket then.
    if (absent !== undefined && failure?.includes("no available bucket has a valid copy of them") === true) continue
    if (failure !== undefined) world.fail("restored", "the recovery does not end well", { failure })
    const [promised, back] = [dryRun, printed].map((text) => /^(\d+) records (can come|are) back$/m.exec(text)?.[1])
    if (isFirst && promised !== back)
      world.fail("accounted", "the dry run differs from the recovery", { promised, back })
  }
  return { dryRun, all, away }
}

/** Runs the command once. Returns why it has failed, or undefined if it has succeeded. */
export const runRecovery = (
  { world, cluster }: Pick<Simulation, "world" | "cluster">,
  command: Command,
  hear: (text: string) => void
) => {
  const { region } = cluster.agents[0]!
  const process = new Process(world, { name: `recover-${Math.round(world.nowMs)}`, region, generation: 1 })
  const store = cluster.database.storeOf(process)
  const parts = {
    store,
    buckets: cluster.buckets
      .map((bucket) => ({
        name: bucket.truth.bucket,
        region: bucket.region,
        zone: bucket.zone,
        store: bucket.storeOf(process)
      }))
      .filter((bucket) => bucket.name !== command.away && bucket.region !== cluster.lostRegion),
    entropy: process.entropy,
    region,
    freeDelayMs: cluster.settings.freeDelayMs,
    pageRuns: INDEX_PAGE_RUNS
  }
  const say = (text: string) =>
    Effect.sync(() => {
      if (text !== "") world.trace.add(process.name, () => text.trimEnd())
      hear(text)
    })
  world.trace.add(process.name, () => JSON.stringify(command))
  const recovered = Effect.flatMap(openLog(store, "up to a hole"), (log) => {
    const declared = topologyOf(cluster.agents[0]!.plan)
    return recoverOpened({ ...parts, declared, log }, { ...command, config: undefined }, say)
  })
  const fiber = process.fork(Effect.result(recovered))
  world.runUntil(world.nowMs + (command.killAfterMs ?? COMMAND_MS_MAX), () => fiber.pollUnsafe() !== undefined)
  const exit = fiber.pollUnsafe()
  process.kill()
  if (exit === undefined) return "it was killed"
  if (Exit.isSuccess(exit)) return Result.isFailure(exit.value) ? exit.value.failure.message : undefined
  world.fail("healthy", "the recovery ends with a defect", { why: String(exit.cause) })
  return "a defect"
}
