/**
 * Watches how many of a PostgreSQL server's connections are in use, by all of its clients.
 *
 * The usage is unknown on CockroachDB, which has no limit by default, and behind a pooler, whose own limit applies to
 * the agents. It is also unknown after a failed query, because an old value could hide a server that is full.
 */
import { Effect, type Scope } from "effect"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { type PostgresDatabase } from "./database.ts"
import { readConnections } from "./statements.ts"

/** Returns a function that reports the used part of the limit without doing I/O. */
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
