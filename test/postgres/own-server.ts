/** Starts a PostgreSQL server that belongs to one test, for tests that kill or reconfigure their server. */
import { join } from "node:path"
import { Effect } from "effect"
import { temporaryDirectory } from "../contract/metadata-store/files.ts"
import { type PostgresOptions, startPostgres } from "../peers/postgres/postgres.ts"
import { scopedServer } from "../support/local-server.ts"

export const startOwnServer = Effect.fnUntraced(function* (options: Partial<PostgresOptions> = {}) {
  const logFile = join(yield* temporaryDirectory, "postgresql.log")
  return yield* scopedServer(() => startPostgres({ logFile, ...options }))
})
