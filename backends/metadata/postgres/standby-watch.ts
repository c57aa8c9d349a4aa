/**
 * Watches whether PostgreSQL's commits wait for a synchronous standby. While `synchronous_standby_names` is set, no
 * commit completes without one. The result is unknown after a failed query, because a failover may have changed it.
 */
import { Effect, type Scope } from "effect"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { type PostgresDatabase } from "./database.ts"
import { readStandbyNames } from "./statements.ts"

/** Reads the setting once before it returns. The returned function does no I/O. */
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
