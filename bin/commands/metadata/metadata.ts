/**
 * `meridian metadata migrate | status | sql`.
 *
 * A problem that an operator can fix (address, password, permissions, missing tables) is reported in one line, with
 * exit code 2. Only `migrate` changes the database.
 */
import { existsSync } from "node:fs"
import { dirname } from "node:path"
import { Effect, type Scope } from "effect"
import { type DialectName } from "#backends/metadata/postgres/dialect.ts"
import { LOG_TTL_SQL, type RegionConfig, regionConfigText } from "#backends/metadata/postgres/region-config.ts"
import * as SqliteMetadata from "#backends/metadata/sqlite/store.ts"
import { causeText } from "#core/model/text/cause-text.ts"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { databaseRegions, type MetadataLocation } from "#regions/topology/metadata.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { type CommandFailed, explainMetadata, invalid } from "../../process/command-failed.ts"
import { readTopology } from "../../process/topology-file.ts"
import { type TopologySource } from "../../process/topology-source.ts"
import { openPostgres } from "../../stores/metadata-database.ts"
import { threadProgram } from "../../stores/thread-program.ts"
import { PLAYGROUND_REGIONS } from "../playground/plan.ts"
import { dryRunNote, type Lines, linesText, quietly, report } from "../shared/output.ts"
import { readStatus, statusText } from "./status-text.ts"

export const migrate = Effect.fnUntraced(function* (config: TopologySource, isDryRun: boolean) {
  const topology = yield* readTopology(config)
  const { metadata } = topology
  const reportSteps = (steps: Lines, problem?: string) =>
    report({ isDryRun, steps }, () => linesText(steps) + dryRunNote(isDryRun), problem)
  if (metadata.kind === "memory") return yield* invalid("metadata.url is memory: there is nothing to migrate")
  if (metadata.kind === "sqlite") {
    // Opening the file migrates it, so a dry run cannot read its version.
    const plan = existsSync(metadata.file) ? "would be upgraded if they are outdated" : "would be created"
    if (!isDryRun) yield* openFile(metadata)
    return yield* reportSteps([`the tables of ${metadata.file} ${isDryRun ? plan : "are up to date"}`])
  }
  const postgres = yield* openPostgres(topology, topology.home)
  if (isDryRun) {
    const { version, versionKnown, lacksRing } = yield* Effect.mapError(postgres.schema, explainServer)
    const otherwise = lacksRing ? "would get the table log_bodies" : "needs no migration"
    const plan = version < versionKnown ? `would be migrated to ${versionKnown}` : otherwise
    return yield* reportSteps([
      `schema version ${version} ${plan}`,
      "on CockroachDB, the tables would also be placed in the topology's regions"
    ])
  }
  const { applied } = yield* Effect.mapError(postgres.prepare({ migrate: "auto" }), explainServer)
  const { regionConfig, logTtl } = (yield* Effect.mapError(postgres.configure, explainServer)) ?? {}
  const lines = applied.map((name) => `applied migration ${name}`)
  if (regionConfig?.kind === "applied") lines.push(`placed the tables: ${regionConfigText(databaseRegions(topology))}`)
  if (logTtl?.kind === "applied") lines.push("shortened gc.ttlseconds of commit_log and checkpoints")
  if (logTtl && "why" in logTtl) lines.push(`could not apply the optional \`${LOG_TTL_SQL}\`: ${logTtl.why}`)
  const { version } = yield* Effect.mapError(postgres.schema, explainServer)
  lines.push(lines.length === 0 ? `nothing to do: schema version ${version}` : `schema version ${version}`)
  const why = regionConfig && "why" in regionConfig ? regionConfig.why : undefined
  return yield* reportSteps(lines, why && `the tables were not placed in regions: ${why}`)
}, quietly)

export const status = Effect.fnUntraced(function* (config: TopologySource) {
  const topology = yield* readTopology(config)
  const store = yield* openToRead(topology, "report")
  return yield* report(yield* Effect.mapError(readStatus(store, topology), explainMetadata), statusText)
}, quietly)

/** Prints every statement that Meridian can send. Each ends with `;` at the end of a line. */
export const sql = Effect.fnUntraced(function* (dialect: DialectName, topologyFile: string | undefined) {
  const { everyStatement } = yield* Effect.promise(() => import("#backends/metadata/postgres/catalog.ts"))
  const { database, regionConfig } =
    topologyFile === undefined ? EXAMPLE : databaseOf(yield* readTopology(topologyFile))
  const statements = new Set(everyStatement({ dialect, database, regionConfig }).map((statement) => statement.sql))
  return yield* report([...statements], (all) => all.map((text) => `${text};\n`).join(""))
}, quietly)

const EXAMPLE: { readonly database: string; readonly regionConfig: RegionConfig } = {
  database: "meridian",
  regionConfig: { regions: PLAYGROUND_REGIONS, home: PLAYGROUND_REGIONS[0], secondary: PLAYGROUND_REGIONS[1] }
}

const databaseOf = (topology: Topology): typeof EXAMPLE => {
  const { metadata } = topology
  const database = metadata.kind === "postgres" ? metadata.endpoints[0]?.database : undefined
  return { database: database ?? EXAMPLE.database, regionConfig: databaseRegions(topology) }
}

/** These commands treat an unreachable server as a problem for the operator to fix, so they exit with code 2. */
const explainServer = ({ cause }: { readonly cause: unknown }): CommandFailed =>
  invalid(`the metadata database: ${causeText(cause)}`)

const openFile = ({ file, fsync }: Extract<MetadataLocation, { readonly kind: "sqlite" }>) =>
  Effect.mapError(SqliteMetadata.make({ file, fsync, ...threadProgram("sqlite-worker") }), explainMetadata)

/** A command that only prints a `report` does not wait for a standby. A `recovery` fails if a standby is promoted. */
type Use = "action" | "report" | "recovery"

/**
 * Opens the database without creating a file or tables. A SQLite file with an older schema is still migrated, as it is
 * whenever it is opened.
 */
export const openToRead = Effect.fnUntraced(function* (
  topology: Topology,
  use: Use = "action"
): Effect.fn.Return<MetadataStore["Service"], CommandFailed, Scope.Scope> {
  const { metadata } = topology
  if (metadata.kind === "memory") return yield* invalid(IN_MEMORY)
  if (metadata.kind === "postgres") return yield* requireUsable(yield* connect(topology, use), topology)
  if (existsSync(metadata.file)) return yield* openFile(metadata)
  return yield* invalid(
    `the metadata database ${metadata.file} does not exist: correct metadata.url, or run \`meridian metadata rebuild --config FILE\` if it is lost. ` +
      "For a new cluster, start an agent or run `meridian metadata migrate --config FILE`"
  )
})

const connect = Effect.fnUntraced(function* (topology: Topology, use: Use) {
  const postgres = yield* openPostgres(topology, topology.home)
  const schema = yield* Effect.mapError(postgres.schema, explainServer)
  if (use === "recovery") yield* postgres.stopAtFailover
  return { ...schema, store: use === "report" ? postgres.reportStore : postgres.store }
})

const requireUsable = (
  { version, versionKnown, identity, store }: Effect.Success<ReturnType<typeof connect>>,
  { cluster }: Topology
): Effect.Effect<MetadataStore["Service"], CommandFailed> => {
  if (version < versionKnown) {
    return invalid(
      `the metadata database has schema version ${version} of ${versionKnown}: run \`meridian metadata migrate --config FILE\``
    )
  }
  return identity === undefined || identity.cluster === cluster
    ? Effect.succeed(store)
    : invalid(`the metadata database: ${otherClusterText(identity.cluster, cluster)}`)
}

/** Like `openToRead`, but returns undefined if the file or the tables do not exist yet. */
export const openIfPresent = Effect.fnUntraced(function* (topology: Topology, use: Use) {
  const { metadata } = topology
  if (metadata.kind === "sqlite" && !existsSync(metadata.file)) {
    const directory = dirname(metadata.file)
    if (existsSync(directory)) return undefined
    return yield* invalid(`metadata.url refers to the directory ${directory}, which does not exist: create it`)
  }
  if (metadata.kind !== "postgres") return yield* openToRead(topology, use)
  const found = yield* connect(topology, use)
  // An interrupted rebuild may have created only some of the tables.
  if (found.version < found.versionKnown && found.identity === undefined) return undefined
  return yield* requireUsable(found, topology)
})

/** Creates the file or the tables for a rebuild, as `migrate` does. */
export const openOrCreate = Effect.fnUntraced(function* (topology: Topology) {
  if (topology.metadata.kind === "sqlite") return yield* openFile(topology.metadata)
  const postgres = yield* openPostgres(topology, topology.home)
  yield* Effect.mapError(Effect.andThen(postgres.prepare({ migrate: "auto" }), postgres.configure), explainServer)
  yield* postgres.stopAtFailover
  return postgres.store
})

export const IN_MEMORY = "metadata.url is memory: only the agent's own process can read it"

export const otherClusterText = (theirs: string, ours: string): string =>
  `it belongs to the cluster "${theirs}", but the topology describes "${ours}"`
