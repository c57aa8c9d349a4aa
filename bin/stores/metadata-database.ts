/**
 * Opens the topology's metadata database.
 *
 * A SQLite file is opened if it exists. A missing file is created only after a bucket confirms that it holds no
 * segments of an earlier cluster. Any problem with the file stops the agent from starting.
 *
 * A database server may be down, or may refuse connections until an operator has fixed something. The agent then keeps
 * running, retries, and reports why it is not ready. Each new reason is logged once. But the agent does not start if it can
 * verify none of the servers, or if the database must survive the loss of a region and does not.
 */
import { existsSync } from "node:fs"
import { Effect, Schedule, type Scope } from "effect"
import * as MemoryMetadata from "#backends/metadata/memory.ts"
import { type DurabilityPolicy } from "#backends/metadata/postgres/durability-rule.ts"
import { UnverifiedServer } from "#backends/metadata/postgres/failure.ts"
import { type DurabilityWatch, type Postgres } from "#backends/metadata/postgres/store.ts"
import * as SqliteMetadata from "#backends/metadata/sqlite/store.ts"
import { CommitLogError } from "#core/log/commit-log.ts"
import { pauseAfter } from "#core/model/backoff.ts"
import { causeText } from "#core/model/text/cause-text.ts"
import { type DatabaseDurability, LOCAL_DATABASE } from "#core/ports/database-survival.ts"
import { MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { databaseRegions, endpointsFor, type MetadataLocation } from "#regions/topology/metadata.ts"
import { APPLICATION_NAME } from "#regions/topology/postgres-url.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { type Buckets, checkNewDatabase, refuseNewDatabase } from "#replication/buckets/new-database.ts"
import { programLimits } from "../limits.ts"
import { type CommandFailed, explainMetadata, invalid } from "../process/command-failed.ts"
import { passwordOf } from "./database-password.ts"
import { threadProgram } from "./thread-program.ts"

const OPEN_BACKOFF = { firstMs: programLimits.metadataOpenMs, maxMs: programLimits.metadataOpenMaxMs }

type ServerFacts = Pick<Postgres, "store" | "outOfUse" | "inUse" | "servers" | "primaryRegion">

export interface OpenedMetadata extends ServerFacts, Omit<DurabilityWatch, "durability"> {
  /** Returns the last known facts about the copies of a row. */
  readonly durability: () => DatabaseDurability
  /** Returns the used part of the server's connections, or undefined if it is unknown. */
  readonly connectionUsage: () => number | undefined
}

interface OpenOptions {
  readonly topology: Topology
  /** The agent's region, whose servers are tried first. */
  readonly region: string
  /** The agent's name, which the server shows in its list of connections. */
  readonly name: string
  readonly buckets: Buckets
  /** Called while the database cannot be used, with the reason. */
  readonly onWaiting: (reason: string) => void
  /** Called after each failed attempt to use a server, with true if it is down, and false if an operator must act. */
  readonly onOutage?: (isDown: boolean) => Effect.Effect<void>
}

/** Completes when the database can be used. */
export const openMetadata = (options: OpenOptions): Effect.Effect<OpenedMetadata, CommandFailed, Scope.Scope> => {
  const { metadata } = options.topology
  switch (metadata.kind) {
    case "memory":
      return Effect.map(MemoryMetadata.make, fromMemory)
    case "sqlite":
      return openFile(metadata, options)
    case "postgres":
      return openServer(options, metadata.migrate)
  }
}

/**
 * Retries the start of an agent whose database server became unavailable after it was opened, and reports the reason as
 * `openMetadata` does. Any other failure stops the start.
 */
export const whileServerIsLost =
  ({ topology, onWaiting, onOutage }: Pick<OpenOptions, "topology" | "onWaiting" | "onOutage">) =>
  <A, E extends { readonly _tag: string }, R>(start: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> => {
    const isLost = (error: E): boolean =>
      error._tag === "MetadataError" ||
      (error._tag === "CommitLogError" && (error as { isRetryable?: boolean }).isRetryable === true)
    const report = Effect.fnUntraced(function* (error: E) {
      if (!isLost(error)) return
      onWaiting(`the metadata database cannot be used: ${rootText(error)}`)
      yield* logEvent("database.lost_during_start", { why: rootText(error) })
      yield* onOutage?.(!needsOperator(error)) ?? Effect.void
    })
    if (topology.metadata.kind !== "postgres") return start
    return Effect.tapError(start, report).pipe(
      Effect.retry({ while: isLost, schedule: Schedule.spaced(programLimits.metadataOpenMaxMs) })
    )
  }

const needsOperator = (error: unknown): boolean =>
  error instanceof CommitLogError ? needsOperator(error.cause) : error instanceof MetadataError && !error.isRetryable

const rootText = (error: unknown): string => {
  let root = error
  while (root instanceof Error && root.cause instanceof Error) root = root.cause
  return causeText(root)
}

/**
 * Opens the store without connecting. The PostgreSQL driver is loaded only here, so that it does not slow down the
 * start with other kinds of database.
 */
export const openPostgres = Effect.fnUntraced(function* (
  topology: Topology,
  region: string,
  agent?: string
): Effect.fn.Return<Postgres, never, Scope.Scope> {
  const { metadata, cluster } = topology
  const servers = metadata.kind === "postgres" ? endpointsFor(metadata.endpoints, region) : []
  const passwordCommand = metadata.kind === "postgres" ? metadata.passwordCommand : undefined
  const own = agent === undefined ? APPLICATION_NAME : `${APPLICATION_NAME} ${agent}`
  const named = servers.map((server) => ({
    ...server,
    password: passwordOf(server, passwordCommand),
    applicationName: server.applicationName === APPLICATION_NAME ? own : server.applicationName
  }))
  const { open } = yield* Effect.promise(() => import("#backends/metadata/postgres/store.ts"))
  return yield* open({ servers: named, cluster, regionConfig: databaseRegions(topology) })
})

export const durabilityPolicyOf = ({ regions, settings }: Topology): DurabilityPolicy => ({
  regions: regions.map(({ name }) => name),
  isRequired: settings.isStandbyRequired && regions.length > 1,
  areStandbysRemote: settings.areStandbysRemote
})

const fromMemory = (store: MetadataStore["Service"]): OpenedMetadata => ({
  store,
  outOfUse: () => [],
  inUse: () => undefined,
  servers: () => [],
  primaryRegion: () => undefined,
  survival: () => undefined,
  durability: () => LOCAL_DATABASE,
  refusal: () => undefined,
  connectionUsage: () => undefined
})

const openFile = Effect.fnUntraced(function* (
  { file, fsync }: Extract<MetadataLocation, { readonly kind: "sqlite" }>,
  { buckets, onWaiting }: OpenOptions
): Effect.fn.Return<OpenedMetadata, CommandFailed, Scope.Scope> {
  yield* refuseMissingDatabase(file, buckets, onWaiting)
  const opened = SqliteMetadata.make({ file, fsync, ...threadProgram("sqlite-worker") })
  return fromMemory(yield* Effect.mapError(opened, explainMetadata))
})

const openServer = Effect.fnUntraced(function* (
  { topology, region, name, buckets, onWaiting, onOutage }: OpenOptions,
  migrate: "auto" | "manual"
): Effect.fn.Return<OpenedMetadata, CommandFailed, Scope.Scope> {
  const postgres = yield* openPostgres(topology, region, name)
  const prepare = Effect.gen(function* () {
    const { applied } = yield* postgres.prepare({
      migrate,
      onNew: (isStillNew) => refuseNewDatabase(buckets, isStillNew)
    })
    if (applied.length > 0) yield* logEvent("database.migrated", { migrations: applied })
    return yield* postgres.watchDurability(durabilityPolicyOf(topology), migrate)
  })
  let logged: string | undefined
  for (let attempts = 1; ; attempts++) {
    const outcome = yield* Effect.result(prepare)
    if (outcome._tag === "Success") {
      const refusal = outcome.success.refusal()
      if (refusal !== undefined) return yield* invalid(`the metadata database: ${refusal}`)
      if (logged !== undefined) yield* logEvent("database.available")
      const connectionUsage = yield* postgres.watchConnections
      const { store, outOfUse, inUse, servers, primaryRegion } = postgres
      return { store, outOfUse, inUse, servers, primaryRegion, connectionUsage, ...outcome.success }
    }
    const why = causeText(outcome.failure.cause)
    if (outcome.failure.cause instanceof UnverifiedServer) return yield* invalid(`the metadata database: ${why}`)
    const isDown = !needsOperator(outcome.failure)
    onWaiting(`the metadata database cannot be used: ${why}`)
    if (why !== logged) yield* logEvent(isDown ? "database.unavailable" : "database.unusable", { why })
    logged = why
    yield* onOutage?.(isDown) ?? Effect.void
    yield* Effect.sleep(pauseAfter(attempts, OPEN_BACKOFF))
  }
})

/**
 * Must be called before the database file is opened. Fails if the file is missing although a bucket belongs to a cluster.
 * While most buckets do not respond, it waits and reports why.
 */
export const refuseMissingDatabase = Effect.fnUntraced(function* (
  file: string,
  buckets: Buckets,
  onWaiting: (reason: string) => void
): Effect.fn.Return<void, CommandFailed> {
  const isStillNew = Effect.sync(() => !existsSync(file))
  for (let attempts = 1; yield* isStillNew; attempts++) {
    const verdict = yield* checkNewDatabase(file, buckets, isStillNew)
    if (verdict.kind === "allowed") return
    if (verdict.kind === "existing-cluster") {
      return yield* invalid(`the metadata database ${file} does not exist, but ${verdict.problem}`)
    }
    const why = `the metadata database ${file} does not exist, and too few buckets can be checked for segments: are their volumes mounted?`
    onWaiting(why)
    if (attempts === 1) yield* logEvent("database.creation_delayed", { why })
    yield* Effect.sleep(pauseAfter(attempts, OPEN_BACKOFF))
  }
})
