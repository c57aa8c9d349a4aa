/** Checks that the archive in the buckets stands for the database. */
import { Effect } from "effect"
import * as MemoryMetadata from "#backends/metadata/memory.ts"
import { applyRow, createLogState } from "#core/log/state/log-state.ts"
import { localSetOf, QUORUM_SET } from "#core/model/topic-placement.ts"
import { type LogRow, type MetadataStore } from "#core/ports/metadata-store.ts"
import { compareDatabases } from "#replication/archive/compare.ts"
import { proveArchive } from "../../../bin/commands/metadata/archive-proof.ts"
import { openLog } from "../../../bin/commands/shared/offline-log.ts"
import { REGIONS } from "../cluster/regions.ts"
import { type Simulation } from "../simulation.ts"
import { runOffline, runRecovery } from "../workload/recoverer.ts"

type Parts = Pick<Simulation, "world" | "cluster">

/** A bucket that has failed can delay the archive for as long as its calls hang. */
const CATCH_UP_MS_MAX = 90_000

/** Waits until the archive has the current rows. Returns false if the simulation has failed. */
const awaitArchive = ({ world, cluster }: Parts): boolean => {
  const states = cluster.agents.flatMap(({ running }) => running?.log.state ?? [])
  const seq = Math.max(...states.map((state) => state.seq))
  const isArchived = () => cluster.agents.some(({ running }) => (running?.archive.progress.archivedSeq ?? 0) >= seq)
  world.runUntil(world.nowMs + CATCH_UP_MS_MAX, isArchived)
  if (!isArchived()) world.fail("archived", "the archive does not reach the end of the log", { seq })
  return world.failure === undefined
}

/** Runs `meridian metadata check --archive` beside the agents. */
export const checkArchive = (parts: Parts): void => {
  if (!awaitArchive(parts)) return
  const failure = runOffline(parts, { name: "check" }, (cluster) =>
    Effect.map(proveArchive(cluster), ({ differences }) => differences[0])
  )
  if (failure !== undefined) parts.world.fail("archived", "the check of the archive fails", { failure })
}

/**
 * Rebuilds the cluster in a second database, without the bucket `away`. Right before the command appends its first row,
 * that database must equal the live one. Agents that are still running must have stopped by then.
 */
export const checkRebuild = (parts: Parts, rows: ReadonlyArray<LogRow>, away: string | undefined): void => {
  const { world, cluster } = parts
  if (!awaitArchive(parts)) return
  const seqBefore = Math.max(...cluster.agents.map(({ running }) => running?.archive.progress.archivedSeq ?? 0))
  cluster.hasLostRows = true
  const rebuilt = Effect.runSync(MemoryMetadata.make)
  const compare = Effect.gen(function* () {
    const { state } = (yield* openLog(rebuilt, "up to a hole")).tail
    const live = { store: cluster.database.truth, state: createLogState(0) }
    for (const row of rows.slice(0, state.seq)) applyRow(live.state, row)
    if (state.seq < seqBefore || state.seq !== live.state.seq) return `it ends at row ${state.seq}, not ${seqBefore}`
    const serving = cluster.agents.find(({ running }) => running?.sequencer.isActing() === true)
    if (serving !== undefined) return `${serving.name} still writes to the old database`
    const sets = [QUORUM_SET, ...REGIONS.map(localSetOf)]
    return (yield* compareDatabases(live, { store: rebuilt, state }, sets)).differences[0]
  })
  let outcome: { readonly difference: string | undefined } | undefined
  const append: MetadataStore["Service"]["append"] = () =>
    Effect.flatMap(Effect.orDie(compare), (difference) => ((outcome = { difference }), Effect.never))
  const command = { command: "rebuild", accept: true, acceptGaps: true, away } as const
  const target = { store: { ...rebuilt, append }, isDone: () => outcome !== undefined }
  const rebuild = () => runRecovery(parts, { ...command, ...target }, () => {})
  let failure = rebuild()
  // The old agents may have written a base meanwhile. They have stopped then, so one repetition must be enough.
  if (failure?.endsWith("run the command again") === true) failure = rebuild()
  const difference = outcome === undefined ? failure : outcome.difference
  if (difference !== undefined) world.fail("archived", "a rebuild differs from the database", { difference })
}
