/**
 * The metadata store on PostgreSQL and CockroachDB.
 *
 * `open` does not connect. Each call to the store finds a server itself, and fails within its deadline if no server is
 * available. `prepare` runs at startup: it creates missing tables and reports anything that an operator must fix.
 * `open` and `prepare` can both be repeated, so while the database is unavailable, an agent keeps running and reports
 * why it is not ready.
 *
 * operations.ts defines the statements of each call, database.ts runs them with a deadline and retries, and servers.ts
 * chooses the server.
 */
import { randomBytes } from "node:crypto"
import { Clock, Effect, type Scope } from "effect"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { uuidFromRandom } from "#core/model/uuid.ts"
import { type DatabaseServer } from "#core/ports/database-servers.ts"
import { type DatabaseSurvival, type ServerDurability } from "#core/ports/database-survival.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type PostgresServer } from "./login.ts"
import { AppendGuard } from "./append-guard.ts"
import { readRingState } from "./body-ring.ts"
import { type DurabilityPolicy, goalDurability } from "./durability-rule.ts"
import { watchConnections, watchStandbys } from "./server-watches.ts"
import { PostgresDatabase } from "./database.ts"
import { refusal } from "./failure.ts"
import { SchemaChanger, type SchemaSession } from "./migration-guard.ts"
import { migrate, type Migrated, type SchemaState, readSchemaState } from "./migrator.ts"
import { makeStore } from "./operations.ts"
import { PrimaryLease } from "./primary-lease.ts"
import { type RegionConfig } from "./region-config.ts"
import { RegionConfigWatch } from "./region-config-watch.ts"
import { configure, type Configured, readDatabaseRegions } from "./configure-regions.ts"
import { makeServerPin } from "./server-pin.ts"
import { openServers, type PostgresServers } from "./servers.ts"

export interface PostgresOptions {
  /** At least one server, in order of preference. */
  readonly servers: ReadonlyArray<PostgresServer>
  readonly cluster: string
  readonly regionConfig: RegionConfig
}

export interface PrepareOptions {
  /** With `manual`, a missing or outdated schema is an error. */
  readonly migrate: "auto" | "manual"
  /**
   * Called before the first table is created. `isStillNew` checks the database again, because another agent may have
   * created the tables in the meantime.
   */
  readonly onNew?: (isStillNew: Effect.Effect<boolean, MetadataError>) => Effect.Effect<void, MetadataError>
}

/** Each function reports the last known state, without doing I/O. */
export interface DurabilityWatch {
  readonly durability: () => ServerDurability
  /** Returns why appends are refused, with the fix. */
  readonly refusal: () => string | undefined
  /** Returns undefined unless the database is CockroachDB. */
  readonly survival: () => DatabaseSurvival | undefined
}

export interface Postgres {
  readonly store: MetadataStore["Service"]
  /** The store for commands that change nothing. It may return rows that no standby has, or outdated ones. */
  readonly reportStore: MetadataStore["Service"]
  /** Makes all calls after a failover fail. See server-pin.ts. */
  readonly stopAtFailover: Effect.Effect<void>
  /** Completes when the database is ready for use. It is idempotent. */
  readonly prepare: (options: PrepareOptions) => Effect.Effect<Migrated, MetadataError>
  /** Agents also work without the ring (body-ring.ts), so only an automatic migration insists on it. */
  readonly schema: Effect.Effect<SchemaState & { readonly lacksRing: boolean }, MetadataError>
  /**
   * Applies the topology's region configuration once. Call it after `prepare`. Returns undefined if the database is not
   * CockroachDB.
   */
  readonly configure: Effect.Effect<Configured | undefined, MetadataError>
  /**
   * Watches what the database survives until the scope closes, and refuses appends while that violates the policy. With
   * `auto`, it also finishes CockroachDB's region configuration. Call it after `prepare`, and repeat it after a failure.
   * If it returns with a refusal, the agent must not start.
   */
  readonly watchDurability: (
    policy: DurabilityPolicy,
    migrate: PrepareOptions["migrate"]
  ) => Effect.Effect<DurabilityWatch, MetadataError, Scope.Scope>
  /** Watches the usage of the server's connections until the scope closes. See server-watches.ts. */
  readonly watchConnections: Effect.Effect<() => number | undefined, never, Scope.Scope>
  /** Returns the failure message of each server that is unreachable or replaced, without doing I/O. */
  readonly outOfUse: () => ReadonlyArray<string>
  /** Returns the host and port of the server in use, or undefined until a server has been reached. */
  readonly inUse: () => string | undefined
  /** Returns the last known state of each server, without doing I/O. */
  readonly servers: () => ReadonlyArray<DatabaseServer>
  /** Returns the region of the PostgreSQL primary in use. It is undefined if unknown, and for other databases. */
  readonly primaryRegion: () => string | undefined
}

export const open = (options: PostgresOptions): Effect.Effect<Postgres, never, Scope.Scope> =>
  Effect.gen(function* () {
    const servers = yield* openServers(options.servers)
    const database = new PostgresDatabase(servers)
    const guard = new AppendGuard(servers)
    yield* watch(servers)
    const schema = database.call({ operation: "schema", kind: "read" }, async (run) => ({
      ...(await readSchemaState(run)),
      lacksRing: !database.is("cockroachdb") && !(await readRingState(run)).exists
    }))
    return {
      store: makeStore(database, guard, new PrimaryLease(database, yield* Clock.Clock)),
      reportStore: makeStore(database, guard, undefined),
      stopAtFailover: Effect.sync(() => void (database.pin = makeServerPin())),
      schema,
      prepare: (how) => prepare(database, schema, options, how),
      configure: Effect.suspend(() =>
        database.is("cockroachdb") ? configureNow(database, options, "always") : Effect.succeed(undefined)
      ),
      watchDurability: Effect.fnUntraced(function* (policy, how) {
        guard.policy = policy
        if (database.is("cockroachdb")) return yield* watchRegions(database, options, guard, how)
        return { durability: yield* watchStandbys(database, guard), refusal: guard.refusal, survival: () => undefined }
      }),
      watchConnections: watchConnections(database),
      outOfUse: () => servers.problems(),
      inUse: () => servers.inUse,
      servers: () => servers.describe(),
      primaryRegion: () => (database.is("cockroachdb") ? undefined : servers.primaryRegion)
    }
  })

export const make = (
  options: PostgresOptions,
  how: PrepareOptions = { migrate: "auto" }
): Effect.Effect<MetadataStore["Service"], MetadataError, Scope.Scope> =>
  Effect.flatMap(open(options), ({ prepare: prepared, store }) => Effect.as(prepared(how), store))

const prepare = Effect.fnUntraced(function* (
  database: PostgresDatabase,
  schema: Postgres["schema"],
  options: PostgresOptions,
  how: PrepareOptions
) {
  const fail = (message: string): Effect.Effect<never, MetadataError> =>
    database.call({ operation: "prepare", kind: "read" }, () =>
      Promise.reject(refusal("Misconfigured", message, "statement"))
    )
  const found = yield* schema
  if (found.identity !== undefined && found.identity.cluster !== options.cluster) {
    return yield* fail(
      `the database belongs to the cluster "${found.identity.cluster}", but this topology is for "${options.cluster}": ` +
        "specify a different database in metadata.url"
    )
  }
  if (found.identity !== undefined) database.servers.expectDatabase(found.identity.databaseId)
  let migrated: Migrated = { applied: [] }
  const createsRing = found.lacksRing && how.migrate === "auto"
  if (found.version < found.versionKnown || found.identity === undefined || createsRing) {
    if (how.migrate === "manual") {
      return yield* fail(
        `the database has schema version ${found.version} of ${found.versionKnown}: run \`meridian metadata migrate --config FILE\` ` +
          "(metadata.migrate is manual)"
      )
    }
    if (found.version === 0) yield* how.onNew?.(Effect.map(schema, ({ version }) => version === 0)) ?? Effect.void
    migrated = yield* changeSchema(database, options, (session) => migrate(session, options))
  }
  if (found.identity === undefined) {
    const after = yield* schema
    if (after.identity?.cluster !== options.cluster)
      return yield* fail("another cluster has just claimed this database")
    database.servers.expectDatabase(after.identity.databaseId)
  }
  return migrated
})

/** Must be called after a server has been reached. */
const changeSchema = <A>(
  database: PostgresDatabase,
  { servers }: PostgresOptions,
  work: (session: SchemaSession) => Promise<A>
): Effect.Effect<A, MetadataError> =>
  database.call(
    { operation: "migrate", kind: "write", timeoutMs: metadataStoreLimits.migrationMs },
    async (run, signal) => {
      const changer = new SchemaChanger(() => database.servers.openForMigration())
      // A schema change can take minutes. An agent that stops does not wait for it.
      const close = (): void => void changer.close()
      signal.addEventListener("abort", close)
      try {
        const dialect = database.is("cockroachdb") ? "cockroachdb" : "postgres"
        const uuid = (): string => uuidFromRandom(randomBytes(16))
        return await work({ dialect, database: servers[0]!.database, run, changer, uuid, signal })
      } finally {
        signal.removeEventListener("abort", close)
        close()
      }
    }
  )

const configureNow = (database: PostgresDatabase, options: PostgresOptions, when: "if-due" | "always") =>
  changeSchema(database, options, (session) => configure(session, options.regionConfig, when))

const watchRegions = Effect.fnUntraced(function* (
  database: PostgresDatabase,
  options: PostgresOptions,
  guard: AppendGuard,
  how: PrepareOptions["migrate"]
): Effect.fn.Return<DurabilityWatch, MetadataError, Scope.Scope> {
  const read = Effect.tap(database.call({ operation: "survival", kind: "read" }, readDatabaseRegions), ({ goal }) =>
    Effect.sync(() => guard.note(goalDurability(goal, undefined)))
  )
  const configure = how === "auto" ? configureNow(database, options, "if-due") : undefined
  const { run, survival, ensureGoal } = new RegionConfigWatch({ wanted: options.regionConfig, read, configure })
  if (guard.policy.isRequired) guard.note(yield* ensureGoal)
  if (guard.refusal() === undefined) yield* Effect.forkScoped(run)
  return { durability: () => goalDurability(survival().actual?.goal, survival().why), refusal: guard.refusal, survival }
})

/** Probes the servers, and logs what changed. */
const watch = Effect.fnUntraced(function* (servers: PostgresServers): Effect.fn.Return<void, never, Scope.Scope> {
  const probe = Effect.sync(() => servers.probe())
  const log = Effect.suspend(() => Effect.forEach(servers.takeEvents(), ({ event, fields }) => logEvent(event, fields)))
  yield* startBackgroundTask({ work: probe, pauseMs: metadataStoreLimits.postgresPromotionProbeMs, pausesFirst: true })
  yield* startBackgroundTask({ work: log, pauseMs: metadataStoreLimits.postgresProbeMs, pausesFirst: true })
})
