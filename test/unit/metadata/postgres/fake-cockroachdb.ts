/**
 * A model of the parts of CockroachDB that migrations and region configuration use: regions, the survival goal, schema
 * locks and zone configurations. It enforces the documented preconditions of each statement, and does not execute SQL.
 */
import { type StatementResult } from "#backends/metadata/postgres/connection.ts"
import { DIALECTS } from "#backends/metadata/postgres/dialect.ts"
import { PostgresFailure, statementFailure } from "#backends/metadata/postgres/failure.ts"
import {
  SchemaChanger,
  type SchemaConnection,
  type SchemaSession
} from "#backends/metadata/postgres/migration-guard.ts"
import { type Statement } from "#backends/metadata/postgres/statements.ts"

export const REGION_CONFIG = { regions: ["us-east-1", "us-west-2", "eu-west-1"], home: "us-east-1" }

const SERVER = { field: "metadata.url", host: "db.example", port: 26_257, database: "orders", user: "app" }

type Rows = StatementResult["rows"]

interface Table {
  /** The statements that have shaped it. */
  definition: string
  isLocked: boolean
  isGlobal: boolean
}

const sqlError = (code: string, message: string): Error => Object.assign(new Error(message), { code })

export class FakeCockroachDb {
  clusterRegions: ReadonlyArray<string> = REGION_CONFIG.regions
  /** As in 26.1 and later. Older versions do not know the session variable. */
  locksNewTables = false
  /** Statements that match fail with this SQLSTATE. */
  fault: { readonly sql: RegExp; readonly code: string } | undefined
  regions: Array<string> = []
  primary: string | undefined
  secondary: string | undefined
  goal: "zone" | "region" | undefined
  /** The tables that have their own `gc.ttlseconds`. */
  readonly ttlSeconds: Record<string, number> = {}
  recordedConfig = ""
  readonly tables = new Map<string, Table>()
  /** The schema changes that had an effect. */
  readonly changes: Array<string> = []
  private version = 0

  session(): SchemaSession {
    return {
      dialect: "cockroachdb",
      database: SERVER.database,
      run: (statement, ...values) => this.send(statement, () => this.query(statement, values)),
      changer: new SchemaChanger(() => Promise.resolve(this.connect())),
      uuid: () => "0001e240000040008000000000000001",
      signal: new AbortController().signal
    }
  }

  private connect(): SchemaConnection {
    const variables = { locksNewTables: this.locksNewTables }
    const connection = {
      isUsable: true,
      facts: { dialect: DIALECTS.cockroachdb, version: "", timeline: undefined, isPooled: false, isEncrypted: true },
      close: () => Promise.resolve(),
      run: async (statement: Statement): Promise<StatementResult> => {
        if (!connection.isUsable) throw new Error("a closed connection was used")
        try {
          return await this.send(statement, () => this.change(statement.sql, variables))
        } catch (error) {
          if (error instanceof PostgresFailure && error.scope !== "statement") connection.isUsable = false
          throw error
        }
      }
    }
    return connection
  }

  private send({ name, sql }: Statement, execute: () => Rows | void): Promise<StatementResult> {
    try {
      if (this.fault?.sql.test(sql) === true) throw sqlError(this.fault.code, "planned fault")
      return Promise.resolve({ rows: execute() ?? [], count: 1 })
    } catch (error) {
      return Promise.reject(statementFailure(error, name, SERVER))
    }
  }

  private query({ name, sql }: Statement, values: ReadonlyArray<unknown>): Rows {
    if (/^(?:ALTER|CREATE)/.test(sql)) throw sqlError("57014", "a schema change needs the long statement timeout")
    if (name === "record-migration") this.version = Number(values[0])
    if (name === "record-placement") this.recordedConfig = String(values[0])
    const { goal = null, primary: primaryRegion = null, secondary: secondaryRegion = null } = this
    const rows: Readonly<Record<string, Rows>> = {
      "schema-version": [{ version: this.version }],
      identity: [{ placement: this.recordedConfig }],
      "cluster-regions": this.clusterRegions.map((region) => ({ region })),
      "database-regions": [{ goal, primaryRegion, secondaryRegion, regions: this.regions.join(",") }],
      "log-zone": [{ target: "commit_log" in this.ttlSeconds ? "TABLE commit_log" : "DATABASE orders" }],
      "checkpoints-zone": [{ target: "checkpoints" in this.ttlSeconds ? "TABLE checkpoints" : "DATABASE orders" }]
    }
    return rows[name] ?? []
  }

  private change(sql: string, variables: { locksNewTables: boolean }): void {
    if (sql.startsWith("SET create_table_with_schema_locked")) {
      if (!this.locksNewTables) throw sqlError("42704", "unrecognized configuration parameter")
      variables.locksNewTables = false
      return
    }
    if (sql.startsWith("ALTER DATABASE")) this.alterDatabase(sql)
    else if (!this.changeTable(sql, variables.locksNewTables)) return
    this.changes.push(sql)
  }

  private alterDatabase(sql: string): void {
    const [, clause, region = ""] = /^ALTER DATABASE "orders" ([A-Z ]+?)(?: "(.*)")?$/.exec(sql) ?? []
    const require = (condition: boolean): void => {
      if (!condition) throw sqlError("42P12", `not allowed now: ${sql}`)
    }
    require(region === "" || this.clusterRegions.includes(region))
    if (clause === "PRIMARY REGION" && this.primary === undefined) {
      Object.assign(this, { regions: [region], primary: region, goal: "zone" })
      return
    }
    require(this.primary !== undefined)
    if (clause === "ADD REGION IF NOT EXISTS") this.regions = [...new Set([...this.regions, region])]
    else if (clause === "DROP SECONDARY REGION IF EXISTS") this.secondary = undefined
    else if (clause === "SURVIVE REGION FAILURE") {
      require(this.regions.length >= 3)
      this.goal = "region"
    } else if (clause === "PRIMARY REGION") {
      require(this.regions.includes(region) && region !== this.secondary)
      this.primary = region
    } else {
      require(clause === "SET SECONDARY REGION" && this.regions.includes(region) && region !== this.primary)
      this.secondary = region
    }
  }

  /** Returns whether the statement had an effect. */
  private changeTable(sql: string, isLocked: boolean): boolean {
    const name = /(?:TABLE IF NOT EXISTS|ALTER TABLE| ON) (\w+)/.exec(sql)![1]!
    const table = this.tables.get(name)
    if (table === undefined) return Boolean(this.tables.set(name, { definition: sql, isLocked, isGlobal: false }))
    if (sql.startsWith("CREATE TABLE")) return false
    const ttl = /gc\.ttlseconds = (\d+)/.exec(sql)?.[1]
    const added = /(?:INDEX|COLUMN) IF NOT EXISTS (\w+)/.exec(sql)?.[1]
    if (sql.includes("schema_locked = false")) table.isLocked = false
    else if (table.isLocked) throw sqlError("57000", `the schema of ${name} is locked`)
    else if (ttl !== undefined) this.ttlSeconds[name] = Number(ttl)
    else if (added === undefined) {
      if (this.primary === undefined) throw sqlError("42P16", "the database has no regions")
      table.isGlobal = sql.endsWith("GLOBAL")
    } else if (table.definition.includes(added)) return false
    else table.definition += sql
    return true
  }
}
