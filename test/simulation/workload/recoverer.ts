/** An operator who runs `meridian metadata rebuild` or `recover` as the runbook describes. */
import { Effect, Exit } from "effect"
import { isOpen, readLosses } from "#core/log/tail/log-history.ts"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { custodyIn } from "#replication/archive/key-shares.ts"
import { recoverFromArchive } from "../../../bin/commands/metadata/from-archive.ts"
import { type RecoverFlags } from "../../../bin/commands/metadata/recover-text.ts"
import { type CommandFailed } from "../../../bin/process/command-failed.ts"
import { INDEX_PAGE_RUNS } from "../cluster/agent.ts"
import { topologyOf } from "../cluster/bucket-plan.ts"
import { type Cluster } from "../cluster/cluster.ts"
import { CheckFailed } from "../engine/check-failed.ts"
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

/** The lines that a dry run must predict. The number of skipped offsets grows with the time. */
const REPORT =
  /^(complete|incomplete|can be missing|restored|created|extended|refused|skipped|held|aborted|restart)\b.*/gm

/** A backup can become older than the delay of garbage collection after the dry run. */
const AGED = "garbage collection may have deleted their segments since"

/** A command is killed within this time, or after one of this many rows. */
const [KILL_MS_MAX, KILL_ROWS_MAX] = [25_000, 24]

/**
 * Runs a dry run, and then the command that it suggests, which is sometimes killed and repeated. Throws `CheckFailed` if
 * something changes without the operator's consent, or if the dry run has predicted another result.
 */
export const recoverByHandbook = (
  parts: Parts,
  command: Omit<Command, "accept">,
  hear: (text: string) => void
): void => {
  const { world, cluster } = parts
  const { database } = cluster
  const random = streamOf(world.seed, `recoverer at ${world.nowMs}`)
  const run = (flags: Command) => {
    let printed = ""
    const failure = runRecovery(parts, { ...command, ...flags }, (text) => ((printed += text), hear(text)))
    if (world.failure !== undefined) throw world.failure
    return { failure, report: (printed.match(REPORT) ?? []).filter((line) => !line.includes(AGED)) }
  }
  const before = fingerprintOf(cluster)
  const dryRun = run({ accept: false })
  // An agent has begun an epoch on a standby before it noticed the loss. The operator keeps the archive's rows.
  if (dryRun.failure?.startsWith("the database has continued with other rows") === true) {
    database.drop()
    return recoverByHandbook(parts, { ...command, command: "rebuild" }, hear)
  }
  const acceptGaps = dryRun.report[0]?.startsWith("incomplete") === true
  if (acceptGaps && (dryRun.failure === undefined || run({ accept: true }).failure === undefined))
    throw new CheckFailed("verdict", "the command succeeds after a possible loss that the operator has not accepted")
  if (fingerprintOf(cluster) !== before) throw new CheckFailed("verdict", "something changes without consent")
  const joined = (): number => database.history.joinedAtMs.size
  const joinedBefore = joined()
  const hasFinished = (): boolean =>
    joined() > joinedBefore && !isOpen(database.readTruth(readLosses(database.truth, 0)))
  while (random.chance(0.4)) {
    const last = joined() + random.whole(1, KILL_ROWS_MAX)
    const kill = random.chance(0.5)
      ? { killAfterMs: random.between(0, KILL_MS_MAX) }
      : { isDone: () => joined() >= last }
    run({ accept: true, acceptGaps, ...kill })
    world.runUntil(world.nowMs + AGAIN_MS)
    if (hasFinished()) return
  }
  const isFirst = fingerprintOf(cluster) === before
  const { failure, report } = run({ accept: true, acceptGaps })
  if (failure !== undefined) throw new CheckFailed("restored", "the recovery fails", { failure })
  if (isFirst && report.join("\n") !== dryRun.report.join("\n"))
    throw new CheckFailed("verdict", "the dry run differs from the recovery", { dryRun: dryRun.report, report })
}

const fingerprintOf = ({ database, buckets }: Cluster): string =>
  JSON.stringify([
    database.readTruth(Effect.all([database.truth.tail(0), readLosses(database.truth, 0)])),
    buckets.map((bucket) => bucket.keys(""))
  ])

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
