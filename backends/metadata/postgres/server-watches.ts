/** Watches the state of a PostgreSQL server. Each watch returns a function that reports the last result without I/O. */
import { Effect, type Scope } from "effect"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { type PostgresDatabase } from "./database.ts"
import { readConnections, readStandbyNames } from "./statements.ts"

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

/**
 * Watches whether commits wait for a synchronous standby, and reads the setting once before it returns. While
 * `synchronous_standby_names` is set, no commit completes without a standby. The result is unknown after a failed query,
 * because a failover may have changed it.
 */
export const watchStandby = Effect.fnUntraced(function* (
  database: PostgresDatabase
): Effect.fn.Return<() => boolean | undefined, never, Scope.Scope> {
  let hasStandby: boolean | undefined
  const query = database.call({ operation: "standby", kind: "read" }, async (run) => {
    const [row] = (await run(readStandbyNames)).rows
    return row?.["has_standby"] === true
  })
  const refresh = Effect.map(
    Effect.orElseSucceed(query, () => undefined),
    (result) => (hasStandby = result)
  )
  yield* refresh
  yield* startBackgroundTask({ work: refresh, pauseMs: metadataStoreLimits.postgresStandbyReadMs, pausesFirst: true })
  return () => hasStandby
})
