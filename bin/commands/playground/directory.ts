/**
 * Prepares the buckets and the database of a playground, in its directory or wherever its topology file puts them.
 *
 * Missing directories are created only if the playground has never written any data. A bucket directory that disappears
 * later is treated as an outage, and must not be recreated empty.
 */
import { chmodSync, existsSync, readdirSync, renameSync, writeFileSync } from "node:fs"
import { dirname, join, resolve, sep } from "node:path"
import { Effect } from "effect"
import { logEvent } from "#core/telemetry/log-events.ts"
import { agentRegions } from "#regions/topology/agent-regions.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { type CommandFailed, invalid } from "../../process/command-failed.ts"
import { explainFileError, makeDirectories, readTextFile } from "../../process/files.ts"
import { parseTopologyText } from "../../process/topology-file.ts"
import { requireUsable } from "./database.ts"
import { topologyText } from "./plan.ts"
import { type TopologyFlags, withFlags } from "./topology-flags.ts"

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
  flags: TopologyFlags & { readonly metadata: string | undefined }
): Effect.fn.Return<PlaygroundTopology, CommandFailed> {
  const file = join(dir, "topology.yaml")
  const isNew = !existsSync(file)
  const text = isNew ? topologyText(flags.metadata) : yield* readTextFile(file, "the topology file")
  const topology = yield* parseTopologyText(file, text)
  if (flags.listeners.length + flags.settings.length === 0)
    return { file, topology, isNew, newText: isNew ? text : undefined }
  const edited = withFlags(text, flags, agentRegions(topology.regions))
  if ("problem" in edited) return yield* invalid(edited.problem)
  const changed = yield* Effect.mapError(parseTopologyText(file, edited.text), ({ message }) =>
    invalid(`--listener and --setting conflict with the topology; change them, or edit the file instead: ${message}`)
  )
  return { file, topology: changed, isNew, newText: edited.text }
})

/** Creates the missing directories and writes the topology file. Fails if agents could not use the database. */
export const makeMissing = Effect.fnUntraced(function* ({
  file,
  topology,
  isNew,
  newText
}: PlaygroundTopology): Effect.fn.Return<void, CommandFailed> {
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
  if (newText === undefined) return
  yield* making(file, () => {
    // The file may contain a password.
    writeFileSync(`${file}.new`, newText, { mode: 0o600 })
    renameSync(`${file}.new`, file)
  })
})

/**
 * Makes the playground's own database readable only by its owner, because it contains the users' SCRAM keys. The agents
 * create the file, so this function runs after they have started. SQLite gives new `-wal` and `-shm` files the same
 * permissions as the database file.
 */
export const restrictDatabase = ({ file, topology: { metadata } }: PlaygroundTopology): Effect.Effect<void> => {
  // A database in another directory may be shared with other users on purpose.
  if (metadata.kind !== "sqlite" || !metadata.file.startsWith(resolve(dirname(file)) + sep)) return Effect.void
  return Effect.try({
    try: () => {
      for (const suffix of ["", "-wal", "-shm"])
        if (existsSync(metadata.file + suffix)) chmodSync(metadata.file + suffix, 0o600)
    },
    catch: (error) => explainFileError(error)
  }).pipe(Effect.catch((why) => logEvent("playground.database_unprotected", { file: metadata.file, why })))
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
