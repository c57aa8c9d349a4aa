/**
 * An operator who runs `meridian metadata recover --without-archive` as the runbook describes: first as a dry run, and
 * then with the flags that it suggests. `swarm` has its own runbooks, which use the archive too.
 */
import { Effect, Exit } from "effect"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { custodyIn } from "#replication/archive/key-shares.ts"
import { recoverFromArchive } from "../../../bin/commands/metadata/from-archive.ts"
import { type RecoverFlags } from "../../../bin/commands/metadata/recover-text.ts"
import { type CommandFailed } from "../../../bin/process/command-failed.ts"
import { INDEX_PAGE_RUNS } from "../cluster/agent.ts"
import { topologyOf } from "../cluster/bucket-plan.ts"
import { type Cluster } from "../cluster/cluster.ts"
import { Process } from "../engine/process.ts"
import { streamOf } from "../engine/prng.ts"
import { type Simulation } from "../simulation.ts"

const COMMAND_MS_MAX = 1_800_000
/** The statements of a killed command have ended after this time. */
const AGAIN_MS = 2_000

type Parts = Pick<Simulation, "world" | "cluster">

interface Circumstances {
  /** A bucket that is unavailable to the command. */
  readonly away?: string | undefined
  /** The command is killed after this time, or as soon as `isDone` returns true. */
  readonly killAfterMs?: number
  readonly isDone?: () => boolean
}

export interface Command extends Omit<RecoverFlags, "config">, Circumstances {
  /** Replaces the cluster's database. */
  readonly store?: MetadataStore["Service"]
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
    const failure = runRecovery(simulation, { ...command, withoutArchive: true }, (text) => (printed += text))
    all += printed
    return { failure, printed }
  }
  const seq = tailSeq()
  const [dryRunStartMs, { freeDelayMs }] = [world.nowMs, cluster.settings]
  const dryRun = run({ accept: false, acceptGaps: false, away }).printed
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
    // A run measures the backup's age at its start. The garbage collection delay can pass during or after the dry run.
    const hasAged = dryRunStartMs < freeDelayMs && freeDelayMs < world.nowMs && printed.includes(AGED)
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
export const runRecovery = (parts: Parts, command: Command, hear: (text: string) => void): string | undefined =>
  runOffline(parts, { ...command, name: command.command ?? "recover" }, (cluster, trace) => {
    const report = (text: string) =>
      Effect.sync(() => {
        if (text !== "") trace(text.trimEnd())
        hear(text)
      })
    const { store = cluster.store, ...flags } = command
    trace(JSON.stringify(flags))
    const database = { existing: store, create: Effect.succeed(store) }
    return Effect.as(
      recoverFromArchive({ ...cluster, ...database }, { ...flags, config: undefined }, report),
      undefined
    )
  })

/** Runs a command that opens the database and the buckets itself. Returns its problem, if it has one. */
export const runOffline = (
  { world, cluster }: Parts,
  { name, away, killAfterMs = COMMAND_MS_MAX, isDone }: Circumstances & { readonly name: string },
  run: (
    opened: ReturnType<typeof openCluster>,
    trace: (text: string) => void
  ) => Effect.Effect<string | undefined, CommandFailed>
): string | undefined => {
  const { region } = cluster.agents[0]!
  const process = new Process(world, { name: `${name}-${Math.round(world.nowMs)}`, region, generation: 1 })
  const command = run(openCluster(cluster, process, away), (text) => world.trace.add(process.name, () => text))
  const fiber = process.fork(Effect.catch(command, ({ message }) => Effect.succeed(message)))
  world.runUntil(world.nowMs + killAfterMs, () => fiber.pollUnsafe() !== undefined || isDone?.() === true)
  const exit = fiber.pollUnsafe()
  process.kill()
  if (exit === undefined) return "it was killed"
  if (Exit.isSuccess(exit)) return exit.value
  world.fail("healthy", `metadata ${name} ends with a defect`, { why: String(exit.cause) })
  return "a defect"
}

const openCluster = (cluster: Cluster, process: Process, away: string | undefined) => {
  const declared = topologyOf(cluster.agents[0]!.plan)
  return {
    declared,
    store: cluster.database.storeOf(process),
    buckets: cluster.buckets
      .map((bucket) => ({
        name: bucket.truth.bucket,
        region: bucket.region,
        zone: bucket.zone,
        store: bucket.storeOf(process)
      }))
      .filter((bucket) => bucket.name !== away && bucket.region !== cluster.lostRegion),
    entropy: process.entropy,
    region: process.region,
    custody: custodyIn(declared.bucketSets, () => []),
    freeDelayMs: cluster.settings.freeDelayMs,
    pageRuns: INDEX_PAGE_RUNS
  }
}
