/** Starts a PostgreSQL primary, and a synchronous standby that reaches it through a proxy which delays both directions. */
import { join } from "node:path"
import { makeDatabase, sql, startPostgres } from "../peers/postgres/postgres.ts"
import { until } from "../support/until.ts"
import { startDelayProxy } from "./delay-proxy.ts"

const ROUND_TRIP_MS = 65
const SYNC_DEADLINE_MS = 60_000

interface StandbyOptions {
  /** Settings of both servers. */
  readonly settings?: Readonly<Record<string, string>>
  /** The standby's `application_name`. */
  readonly name?: string
  /** The most bytes that may be unacknowledged, as with a TCP window. */
  readonly windowBytes?: number
}

/** Returns the URL of an empty database. Its servers run until the stack is disposed. */
export async function startWithDistantStandby(
  dir: string,
  stack: AsyncDisposableStack,
  { settings = {}, name = "standby", windowBytes = Infinity }: StandbyOptions = {}
): Promise<string> {
  const primary = await startPostgres({ logFile: join(dir, "primary.log"), settings })
  stack.defer(primary.stop)
  const url = await makeDatabase(primary.url())
  let delayMs = 0
  const port = await startDelayProxy(primary.port, () => delayMs, stack, windowBytes)
  const distantUrl = primary.url().replace(`:${primary.port}/`, `:${port}/`)
  const distant = { ...primary, url: () => distantUrl }
  stack.defer((await startPostgres({ logFile: join(dir, "standby.log"), primary: distant, name, settings })).stop)
  await sql(url, `ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 ("${name}")'`, "SELECT pg_reload_conf()")
  await until("the standby is synchronous", SYNC_DEADLINE_MS, async () => {
    return (await sql(url, "SELECT 1 FROM pg_stat_replication WHERE sync_state = 'quorum'")).length > 0
  })
  delayMs = ROUND_TRIP_MS / 2
  return url
}
