/**
 * Checks the database server of a playground that was started with `--metadata`.
 *
 * The topology file in the playground's directory records the server. A flag that contradicts the file is rejected,
 * because the playground's buckets are usable only with the commit log in that database. The server is tested before
 * any agent starts, so that a mistake produces one error line.
 */
import { Effect, Logger, Redacted } from "effect"
import { causeText } from "#core/model/text/cause-text.ts"
import { isPostgresUrl, parsePostgresUrl, type PostgresLocation } from "#regions/topology/postgres-url.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { type CommandFailed, invalid } from "../../process/command-failed.ts"
import { openPostgres } from "../../stores/metadata-database.ts"

/** Returns an error message if the URL of `--metadata` is invalid. */
export const flagProblem = (url: string): string | undefined => {
  if (!isPostgresUrl(url))
    return "--metadata: is not the URL of a database server: write postgres://USER:PASSWORD@HOST:5432/DATABASE"
  const location = parsePostgresUrl(url, process.cwd())
  return typeof location === "string" ? `--metadata: ${location}` : undefined
}

/** Returns an error message if `--metadata` contradicts the topology in the playground's directory. */
export const conflictProblem = (
  { metadata }: Pick<Topology, "metadata">,
  url: string,
  file: string
): string | undefined => {
  const requested = parsePostgresUrl(url, process.cwd())
  if (typeof requested === "string") return `--metadata: ${requested}`
  const fix = "omit --metadata to keep using that database, or give another directory with --dir"
  if (metadata.kind !== "postgres") {
    const kept = metadata.kind === "sqlite" ? metadata.file : "memory"
    return `--metadata names ${shown(requested)}, but this playground keeps its metadata in ${kept} (${file}): ${fix}`
  }
  const kept = metadata.endpoints
  if (requested.every((server) => kept.some((other) => isSame(server, other)))) return undefined
  const named =
    shown(kept) === shown(requested) ? "with another password or other parameters" : `and not in ${shown(requested)}`
  return `this playground keeps its metadata in ${shown(kept)} (${file}), ${named}: ${fix}`
}

/** Fails if agents could not use the database, and otherwise returns whether its log is empty. It changes nothing. */
export const requireUsable = (topology: Topology): Effect.Effect<boolean, CommandFailed> =>
  Effect.gen(function* () {
    const { schema, store } = yield* openPostgres(topology, "")
    return (yield* schema).version === 0 || (yield* store.tail(SHARD)).seq === 0
  }).pipe(
    Effect.mapError(({ cause }) => invalid(`the metadata database: ${causeText(cause)}`)),
    Effect.scoped,
    Effect.provide(Logger.layer([]))
  )

const SHARD = 0

const shown = (servers: ReadonlyArray<PostgresLocation>): string =>
  `postgres://${servers[0]?.user}@${servers.map(({ host, port }) => `${host}:${port}`).join()}/${servers[0]?.database}`

const isSame = (left: PostgresLocation, right: PostgresLocation): boolean =>
  shown([left]) === shown([right]) &&
  passwordOf(left) === passwordOf(right) &&
  left.tls === right.tls &&
  left.applicationName === right.applicationName

const passwordOf = ({ password }: PostgresLocation): string | undefined =>
  password === undefined ? undefined : Redacted.value(password)
