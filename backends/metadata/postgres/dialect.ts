/**
 * A table of the differences between PostgreSQL and CockroachDB [pure]. Everything else is the same for both.
 *
 * The adapter detects the dialect from the server's `version()`.
 */
import { type OrProblem } from "#core/model/problem.ts"
import { DURABLE_SESSION, session, type Statement } from "./statements.ts"

export type DialectName = "postgres" | "cockroachdb"

export interface Dialect {
  readonly name: DialectName
  /** The product name, as shown in messages. */
  readonly title: string
  /** The oldest major version that has all the features that the adapter uses. */
  readonly versionMin: number
  /** Matches the major version in the text that `version()` returns. */
  readonly versionOf: RegExp
  /** The statements that run on each new connection, unless it goes through a pooler. */
  readonly setUp: ReadonlyArray<Statement>
  /** The query for whether the server is a standby, and for its region. CockroachDB has none. */
  readonly role: ReadonlyArray<Statement>
  /**
   * A query for the server's system id and timeline number. For one system id, the timeline number only increases. So
   * if a server reports a lower number than the adapter has already seen, that server is a former primary that was
   * replaced without noticing. With a new system id, for example after `pg_upgrade`, the numbers may start again. Some
   * servers, such as Amazon Aurora, refuse the query.
   */
  readonly timeline: Statement | undefined
}

export const DIALECTS: Readonly<Record<DialectName, Dialect>> = {
  postgres: {
    name: "postgres",
    title: "PostgreSQL",
    versionMin: 15,
    versionOf: /^PostgreSQL (\d+)/,
    // Each append also sets `synchronous_commit` itself, so appends are durable behind a pooler too.
    setUp: [session(`SELECT ${DURABLE_SESSION}`, "set-up-durability")],
    role: [
      session(
        `SELECT pg_is_in_recovery() AS "isStandby", nullif(current_setting('meridian.region', true), '') AS region`,
        "role"
      )
    ],
    timeline: session(
      `SELECT system_identifier::TEXT AS "systemId", substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8) AS "number"
       FROM pg_control_system()`,
      "timeline"
    )
  },
  cockroachdb: {
    name: "cockroachdb",
    title: "CockroachDB",
    versionMin: 23,
    versionOf: /^CockroachDB .*?v(\d+)\./,
    setUp: [],
    role: [],
    timeline: undefined
  }
}

/** Returns the dialect for a server's `version()` text, or a message that explains why the server is not supported. */
export const dialectOf = (version: string): OrProblem<Dialect> => {
  const dialect = version.startsWith("CockroachDB") ? DIALECTS.cockroachdb : DIALECTS.postgres
  const major = Number(dialect.versionOf.exec(version)?.[1])
  const shown = version.slice(0, 80)
  if (!Number.isSafeInteger(major)) return `reports the version "${shown}", which is neither PostgreSQL nor CockroachDB`
  return major >= dialect.versionMin
    ? dialect
    : `runs "${shown}": Meridian needs ${dialect.title} ${dialect.versionMin} or newer`
}

export const sqlOf = (statement: Statement, dialect: DialectName): string =>
  (dialect === "postgres" ? statement.postgresSql : undefined) ?? statement.sql
