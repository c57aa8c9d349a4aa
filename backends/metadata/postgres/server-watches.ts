/** Watches the state of a PostgreSQL server. Each watch returns a function that reports the last result without I/O. */
import { Effect, type Scope } from "effect"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { type ServerDurability } from "#core/ports/database-survival.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type AppendGuard } from "./append-guard.ts"
import { type PostgresDatabase } from "./database.ts"
import { readConnections } from "./statements.ts"

/**
 * Watches which part of the server's connections is in use, by all of its clients.
 *
 * The usage is unknown on CockroachDB, which has no limit by default, and behind a pooler, whose own limit applies to
 * the agents. It is also unknown after a failed query, because an old value could hide a server that is full.
 */
export const watchConnections = Effect.fnUntraced(function* (
  database: PostgresDatabase
): Effect.fn.Return<() => number | undefined, never, Scope.Scope> {
  let usage: number | undefined
  const query = database.call({ operation: "connections", kind: "read" }, async (run) => {
    const [row] = (await run(readConnections)).rows
    return Number(row?.["used"]) / Number(row?.["allowed"])
  })
  const refresh = Effect.gen(function* () {
    const { facts } = database.servers
    const isKnown = facts?.dialect.name === "postgres" && !facts.isPooled
    usage = isKnown ? yield* Effect.orElseSucceed(query, () => undefined) : undefined
  })
  yield* startBackgroundTask({ work: refresh, pauseMs: metadataStoreLimits.postgresConnectionsReadMs })
  return () => usage
})

/** Judges the synchronous standbys periodically. It fails, and starts nothing, if the first query fails. */
export const watchStandbys = Effect.fnUntraced(function* (
  database: PostgresDatabase,
  guard: AppendGuard
): Effect.fn.Return<() => ServerDurability, MetadataError, Scope.Scope> {
  const query = database.call({ operation: "standby", kind: "read" }, guard.judgeStandbys)
  let durability = yield* query
  let wasRefused = guard.refusal() !== undefined
  const refresh = Effect.gen(function* () {
    durability = yield* Effect.orElseSucceed(query, () => UNKNOWN)
    const why = guard.refusal()
    if (wasRefused === (why !== undefined)) return
    wasRefused = !wasRefused
    yield* wasRefused ? logEvent("database.not_region_tolerant", { why }) : logEvent("database.region_tolerant")
  })
  yield* startBackgroundTask({ work: refresh, pauseMs: metadataStoreLimits.postgresStandbyReadMs, pausesFirst: true })
  return () => durability
})

const UNKNOWN: ServerDurability = {
  kind: "postgres",
  survives: "unknown",
  why: "the agent could not read synchronous_standby_names: make sure that it can reach PostgreSQL"
}
