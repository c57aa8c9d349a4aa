/**
 * Prepares the buckets and the database of a playground, in its directory or wherever its topology file puts them.
 *
 * Missing directories are created only if the playground has never written any data. A bucket directory that disappears
 * later is treated as an outage, and must not be recreated empty.
 *
 * With `--metadata`, the topology file records the database server. A flag that contradicts the file is rejected, because
 * the playground's buckets are usable only with the commit log in that database. The server is tested before any agent
 * starts, so that a mistake produces one error line.
 */
import { randomBytes } from "node:crypto"
import { chmodSync, existsSync, readdirSync } from "node:fs"
import { dirname, join, resolve, sep } from "node:path"
import { Effect, Logger, Redacted } from "effect"
import { logEvent } from "#core/telemetry/log-events.ts"
import { agentRegions } from "#regions/topology/agent-regions.ts"
import { exposureProblem, tokenExposure } from "#regions/topology/exposure.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { causeText } from "#core/model/text/cause-text.ts"
import { isPostgresUrl, parsePostgresUrl, type PostgresLocation } from "#regions/topology/postgres-url.ts"
import { type CommandFailed, invalid } from "../../process/command-failed.ts"
import { createFile, explainFileError, makeDirectories, readTextFile, replaceFile } from "../../process/files.ts"
import { parseTopologyText } from "../../process/topology-file.ts"
import { openPostgres } from "../../stores/metadata-database.ts"
import { SHARD } from "../shared/offline-log.ts"
import { LOOPBACK, topologyText } from "./plan.ts"
import {
  hasOwnToken,
  PLAYGROUND_TOKEN_FILE,
  type TopologyFlags,
  withAccess,
  withCertificate,
  withFlags
} from "./topology-flags.ts"

interface PlaygroundTopology {
  readonly file: string
  readonly topology: Topology
  readonly isNew: boolean
  /** The text of the topology file, if it still has to be written. */
  readonly newText: string | undefined
}

/** Reads the topology and applies the flags to it, without writing anything. */
export const findTopology = Effect.fnUntraced(function* (
  dir: string,
  flags: TopologyFlags & { readonly metadata: string | undefined },
  host: string = LOOPBACK
): Effect.fn.Return<PlaygroundTopology, CommandFailed> {
  const file = join(dir, "topology.yaml")
  const isNew = !existsSync(file)
  const text = isNew ? topologyText(flags.metadata) : yield* readTextFile(file, "the topology file")
  const written = yield* parseTopologyText(file, text)
  const parseEdited = (edited: string, cause: string): Effect.Effect<Topology, CommandFailed> =>
    edited === text
      ? Effect.succeed(written)
      : Effect.mapError(parseTopologyText(file, edited), ({ message }) => invalid(`${cause}: ${message}`))
  const keepsEmulation =
    (flags.realistic === true) === (written.emulation !== undefined) && flags.emulatedDatabase === undefined
  const hasNoFlags = flags.listeners.length + flags.settings.length === 0 && keepsEmulation
  const edited = hasNoFlags ? { text } : withFlags(text, flags, agentRegions(written.regions))
  if ("problem" in edited) return yield* invalid(edited.problem)
  const conflict = `${flags.realistic === true ? "--realistic, " : ""}--listener and --setting conflict with the topology; change them, or edit the file instead`
  const flagged = yield* parseEdited(edited.text, conflict)
  const [guarded, cause] = [withAccess(edited.text, flagged, host), exposureProblem(flagged, host, host) ?? conflict]
  const final =
    tokenExposure(yield* parseEdited(guarded, cause), host) === undefined ? guarded : withCertificate(guarded)
  const topology = yield* parseEdited(final, cause)
  return { file, topology, isNew, newText: isNew || final !== text ? final : undefined }
})

/** Creates the missing directories and token, and writes the topology file. Fails if agents could not use the database. */
export const makeMissing = Effect.fnUntraced(function* (
  found: PlaygroundTopology
): Effect.fn.Return<void, CommandFailed> {
  const { file, topology, isNew, newText } = found
  const { metadata } = topology
  const isDatabaseEmpty =
    metadata.kind === "postgres"
      ? yield* requireUsable(topology)
      : metadata.kind === "memory" || !existsSync(metadata.file)
  const buckets = topology.buckets.flatMap(({ location }) => (location.kind === "file" ? [location.directory] : []))
  if (isNew || (isDatabaseEmpty && buckets.every(isEmpty))) {
    const directories = metadata.kind === "sqlite" ? [...buckets, dirname(metadata.file)] : buckets
    for (const directory of directories) yield* making(directory, () => makeDirectories(directory))
  }
  const tokenFile = join(dirname(file), PLAYGROUND_TOKEN_FILE)
  if (hasOwnToken(topology) && !existsSync(tokenFile))
    yield* making(tokenFile, () => createFile(tokenFile, `${randomBytes(32).toString("hex")}\n`, 0o600))
  if (newText === undefined) return
  // The file may contain a password.
  yield* making(file, () => replaceFile(file, newText, 0o600))
})

/**
 * Makes the playground's own database readable only by its owner, because it contains the users' SCRAM keys. The agents
 * create the file, so this function runs after they have started. SQLite gives new `-wal` and `-shm` files the same
 * permissions as the database file.
 */
export const restrictDatabase = ({ file, topology: { metadata } }: PlaygroundTopology): Effect.Effect<void> => {
  // A database in another directory may be shared with other users on purpose.
  if (metadata.kind !== "sqlite" || !metadata.file.startsWith(resolve(dirname(file)) + sep)) return Effect.void
  const restrict = (): void => {
    const files = ["", "-wal", "-shm"].map((suffix) => metadata.file + suffix)
    for (const each of files.filter(existsSync)) chmodSync(each, 0o600)
  }
  const warn = (why: string) => logEvent("playground.database_unprotected", { file: metadata.file, why })
  return Effect.catch(Effect.try({ try: restrict, catch: explainFileError }), warn)
}

const making = (path: string, make: () => void): Effect.Effect<void, CommandFailed> =>
  Effect.try({
    try: make,
    catch: (error) => invalid(`cannot create ${path}: ${explainFileError(error)}; choose another directory with --dir`)
  })

/**
 * Returns true for an empty or missing directory. Returns false for a directory that cannot be read, because it may
 * contain data.
 */
const isEmpty = (directory: string): boolean => {
  try {
    return readdirSync(directory).length === 0
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "ENOENT"
  }
}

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
const requireUsable = (topology: Topology): Effect.Effect<boolean, CommandFailed> =>
  Effect.gen(function* () {
    const { schema, store } = yield* openPostgres(topology, "")
    return (yield* schema).version === 0 || (yield* store.tail(SHARD)).seq === 0
  }).pipe(
    Effect.mapError(({ cause }) => invalid(`the metadata database: ${causeText(cause)}`)),
    Effect.scoped,
    Effect.provide(Logger.layer([]))
  )

const shown = (servers: ReadonlyArray<PostgresLocation>): string =>
  `postgres://${servers[0]?.user}@${servers.map(({ host, port }) => `${host}:${port}`).join()}/${servers[0]?.database}`

const isSame = (left: PostgresLocation, right: PostgresLocation): boolean =>
  shown([left]) === shown([right]) &&
  passwordOf(left) === passwordOf(right) &&
  left.tls === right.tls &&
  left.applicationName === right.applicationName

const passwordOf = ({ password }: PostgresLocation): string | undefined => password && Redacted.value(password)
