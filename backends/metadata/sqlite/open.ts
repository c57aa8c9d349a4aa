/**
 * Opens the database file and brings its schema up to date, or reports what an operator must fix.
 *
 * Any number of processes may start at once, because the whole migration is one transaction that takes the write lock
 * first. The file is left unchanged if it is not a database, belongs to another program, or has a newer schema than
 * this program knows.
 */
import { accessSync, constants, statSync } from "node:fs"
import { dirname } from "node:path"
import { DatabaseSync, type StatementSync } from "node:sqlite"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { causeText } from "#core/model/text/cause-text.ts"
import { FORMAT_LEVEL_NOTE } from "#core/ports/format-note.ts"
import type { Failure, SqliteOptions } from "./messages.ts"
import { versionAt } from "#backends/metadata/schema-level.ts"
import { APPLICATION_ID, MIGRATIONS, MIGRATIONS_TABLE } from "./schema.ts"

export class SqliteFailure extends Error {
  readonly failure: Failure

  constructor(failure: Failure, cause?: unknown) {
    super(failure.message, { cause })
    this.failure = failure
  }
}

/** Throws SqliteFailure. The caller must run its statements with `whileBusy`, and must close the database. */
export const openDatabase = (options: SqliteOptions): DatabaseSync => {
  checkFile(options.file)
  let database: DatabaseSync | undefined
  try {
    database = new DatabaseSync(options.file, { timeout: 0 })
    checkOwner(database, options.file)
    whileBusy(() => database!.exec("PRAGMA journal_mode = WAL"))
    // With FULL, a commit is on disk before it is acknowledged. With NORMAL, the file always stays intact and commits
    // survive a killed process, but a crash of the machine may lose the last commits. OFF could corrupt the file.
    database.exec(`PRAGMA synchronous = ${options.fsync ? "FULL" : "NORMAL"}`)
    migrate(database, options.file)
    return database
  } catch (error) {
    database?.close()
    throw error instanceof SqliteFailure ? error : new SqliteFailure(openFailureOf(error, options.file), error)
  }
}

/**
 * SQLite's primary result codes. After a `definite` error, the statement has had no effect. After any other error, such
 * as a full disk or an I/O error, it may have been partly applied.
 */
const RESULT_CODES = {
  3: { name: "PERM", reason: "Misconfigured", outcome: "definite" },
  5: { name: "BUSY", reason: "Unavailable", outcome: "definite" },
  6: { name: "LOCKED", reason: "Unavailable", outcome: "definite" },
  8: { name: "READONLY", reason: "Misconfigured", outcome: "definite" },
  11: { name: "CORRUPT", reason: "Corrupt", outcome: "indefinite" },
  13: { name: "FULL", reason: "StorageFull", outcome: "indefinite" },
  14: { name: "CANTOPEN", reason: "Unavailable", outcome: "definite" },
  18: { name: "TOOBIG", reason: "Unavailable", outcome: "definite" },
  19: { name: "CONSTRAINT", reason: "Corrupt", outcome: "definite" },
  23: { name: "AUTH", reason: "Misconfigured", outcome: "definite" },
  26: { name: "NOTADB", reason: "Corrupt", outcome: "definite" },
  other: { name: "OTHER", reason: "Unavailable", outcome: "indefinite" }
} as const

const resultCodeOf = (error: unknown) => {
  const primary = Number((error as { readonly errcode?: unknown } | null)?.errcode ?? 0) & 0xff
  return RESULT_CODES[primary as keyof typeof RESULT_CODES] ?? RESULT_CODES.other
}

/**
 * Converts the error of a statement to a `Failure`. A failed read is always `definite`, which means that it had no
 * effect.
 */
export const failureOf = (error: unknown, kind: "read" | "write"): Failure => {
  if (error instanceof SqliteFailure) return error.failure
  const { name, reason, outcome } = resultCodeOf(error)
  return { reason, outcome: kind === "read" ? "definite" : outcome, message: explain(name, causeText(error)) }
}

const explain = (name: string, text: string): string => {
  if (name === "FULL") return `${FULL_DISK} (${text})`
  return name === "CORRUPT" ? `the file is damaged or incomplete (${text}). ${REPLACE_FILE}` : text
}

const REPLACE_FILE =
  "Stop all agents, move the file and its -wal and -shm files aside, and run `meridian metadata rebuild --config FILE`. " +
  "If the cluster has no archive, copy a complete backup to its place, and run `meridian metadata recover --config FILE`"

const FULL_DISK = "disk full: free up space on the disk of the metadata database, or move its file to a larger disk"

export const misconfigured = (message: string, cause?: unknown): SqliteFailure =>
  new SqliteFailure({ reason: "Misconfigured", outcome: "definite", message }, cause)

const checkFile = (file: string): void => {
  if (file === "" || file.startsWith(":"))
    throw misconfigured(`"${file}" is not a file name: specify the path of the database`)
  const directory = dirname(file)
  const directoryStat = statSync(directory, { throwIfNoEntry: false })
  if (directoryStat?.isDirectory() !== true)
    throw misconfigured(`${directory}, where the database ${file} should be, is not a directory: create it`)
  const fileStat = statSync(file, { throwIfNoEntry: false })
  if (fileStat !== undefined && !fileStat.isFile())
    throw misconfigured(`${file} is not a file: specify a different path for the database`)
  for (const path of fileStat === undefined ? [directory] : [directory, file]) {
    try {
      accessSync(path, constants.R_OK | constants.W_OK)
    } catch (cause) {
      throw misconfigured(`no permission to read and write ${path}: grant it to the user that Meridian runs as`, cause)
    }
  }
}

const openFailureOf = (error: unknown, file: string): Failure => {
  const { name } = resultCodeOf(error)
  if (name === "NOTADB") return misconfigured(`${file} is not a SQLite database: specify a different file`).failure
  if (name === "CANTOPEN") return misconfigured(`${file}: ${causeText(error)}`).failure
  const failure = failureOf(error, "read")
  return { ...failure, message: `${file}: ${failure.message}` }
}

const checkOwner = (database: DatabaseSync, file: string): void => {
  const readOwner = () => whileBusy(() => database.prepare("PRAGMA application_id").get())?.["application_id"]
  const owner = readOwner()
  if (owner === APPLICATION_ID) return
  const tables = whileBusy(() => database.prepare("SELECT count(*) AS count FROM sqlite_schema").get())?.["count"]
  // Another process may have initialised the database between the two queries.
  if ((owner !== 0 || tables !== 0) && readOwner() !== APPLICATION_ID)
    throw misconfigured(`${file} is the database of another program: specify a different file`)
}

const migrate = (database: DatabaseSync, file: string): void => {
  if (whileBusy(() => readSchemaVersion(database, file) >= versionAt(MIGRATIONS, readFormatLevel(database)))) return
  const apply = (): void => {
    database.exec(`PRAGMA application_id = ${APPLICATION_ID}`)
    database.exec(MIGRATIONS_TABLE)
    const version = readSchemaVersion(database, file)
    const record = database.prepare("INSERT INTO migrations (version, name) VALUES (?, ?)")
    for (const migration of MIGRATIONS.slice(version, versionAt(MIGRATIONS, readFormatLevel(database)))) {
      database.exec(migration.sql)
      record.run(migration.version, migration.name)
    }
  }
  whileBusy(() => inTransaction(database, apply))
}

const hasTable = (database: DatabaseSync, name: string): boolean =>
  database.prepare("SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name = ?").get(name) !== undefined

const readFormatLevel = (database: DatabaseSync): number => {
  if (!hasTable(database, "progress")) return 1
  return Number(database.prepare("SELECT value FROM progress WHERE name = ?").get(FORMAT_LEVEL_NOTE)?.["value"] ?? 1)
}

/** Returns the schema version, which is 0 for a new database. Throws if the schema is newer than this program knows. */
const readSchemaVersion = (database: DatabaseSync, file: string): number => {
  if (!hasTable(database, "migrations")) return 0
  const row = database.prepare("SELECT coalesce(max(version), 0) AS version FROM migrations").get()
  const version = Number(row?.["version"])
  if (version > MIGRATIONS.length)
    throw misconfigured(
      `${file} has schema version ${version}, newer than the ${MIGRATIONS.length} that this release supports: ` +
        `run a newer release of Meridian`
    )
  return version
}

const sleepFlag = new Int32Array(new SharedArrayBuffer(4))
const BUSY_PAUSE_MS = 1

/**
 * Retries the statement for up to `metadataStoreLimits.sqliteBusyMs` while another process holds the lock.
 *
 * SQLite's own busy timeout is unsuitable for two reasons. It pauses for up to 100 ms between attempts, so one of
 * several writers would get the lock again and again while the other writers sleep. And it does not wait at all if
 * waiting could deadlock, for example when several processes turn on WAL mode at once.
 */
export const whileBusy = <A>(statement: () => A): A => {
  const deadlineMs = performance.now() + metadataStoreLimits.sqliteBusyMs
  for (;;) {
    try {
      return statement()
    } catch (error) {
      const { name } = resultCodeOf(error)
      const isBusy = name === "BUSY" || name === "LOCKED"
      if (!isBusy || performance.now() >= deadlineMs) throw error
      Atomics.wait(sleepFlag, 0, 0, BUSY_PAUSE_MS)
    }
  }
}

/** Takes the write lock first, so that the transaction cannot fail on a lock halfway through. */
export const inTransaction = <A>(database: DatabaseSync, body: () => A): A => {
  database.exec("BEGIN IMMEDIATE")
  try {
    const result = body()
    database.exec("COMMIT")
    return result
  } catch (error) {
    if (database.isTransaction) database.exec("ROLLBACK")
    throw error
  }
}

/** Prepares all statements of a table, so that a damaged schema is found when the database is opened. */
export const prepareAll = <Key extends string>(database: DatabaseSync, table: Readonly<Record<Key, string>>) => {
  const prepared = Object.entries<string>(table).map(([key, sql]) => [key, database.prepare(sql)])
  return Object.fromEntries(prepared) as Record<Key, StatementSync>
}

/** Converts a row into an ordinary object, because SQLite's rows have no prototype. */
export const rowOf = <Row>(row: object | undefined): Row | undefined => row && ({ ...row } as Row)

export const rowsOf = <Row>(rows: ReadonlyArray<object>): Array<Row> => rows.map((row) => rowOf<Row>(row)!)
