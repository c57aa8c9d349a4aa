/**
 * Classifies the failures of a database server [pure]. Each failure gets a reason, an outcome, and a message that names
 * the topology field and the fix. The outcome is `definite` if the statement certainly had no effect, and `indefinite`
 * otherwise.
 *
 * Rules:
 * - A failure is definite if the statement was never sent.
 * - If a write was sent and then failed, the failure is indefinite, unless its SQLSTATE guarantees that nothing was
 *   committed. An unknown SQLSTATE guarantees nothing.
 * - The classification never depends on the text of a message, and no message contains a password.
 */
import { causeText } from "#core/model/text/cause-text.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { errnoOf } from "#backends/errno.ts"

/** What a failure affects: the statement, its connection or the whole server. */
type FailureScope =
  /** Only the statement failed. The connection can still be used. */
  | "statement"
  /** The connection can no longer be used. */
  | "connection"
  /** The server cannot be used at present, but other servers may work. */
  | "server"

export class PostgresFailure extends Error {
  override readonly name = "PostgresFailure"
  readonly reason: MetadataError["reason"]
  /**
   * Whether the statement certainly had no effect (`definite`). The outcome matters only for writes. A failed read is
   * always definite.
   */
  readonly outcome: MetadataError["outcome"]
  readonly scope: FailureScope
  /** The SQLSTATE, if the error came from the server. */
  readonly code: string | undefined

  constructor(options: Pick<PostgresFailure, "reason" | "outcome" | "scope" | "message"> & { code?: string }) {
    super(options.message)
    this.reason = options.reason
    this.outcome = options.outcome
    this.scope = options.scope
    this.code = options.code
  }

  /** True if the database rolled the statement back and expects the client to retry it. */
  get shouldRetry(): boolean {
    return this.code === SERIALIZATION_FAILURE || this.code === DEADLOCK_DETECTED
  }
}

/** The server has no TLS or no trusted certificate, although `sslmode` requires that. */
export class UnverifiedServer extends PostgresFailure {
  constructor(message: string) {
    super({ reason: "Misconfigured", outcome: "definite", scope: "server", message })
  }
}

/** The fields that identify a server in messages. */
export interface ServerName {
  /** The topology field that configures the server, for example `metadata.url`. */
  readonly field: string
  readonly host: string
  readonly port: number
  readonly database: string
  readonly user: string
}

const SERIALIZATION_FAILURE = "40001"
const DEADLOCK_DETECTED = "40P01"
export const UNIQUE_VIOLATION = "23505"
export const UNDEFINED_TABLE = "42P01"
const READ_ONLY = "25006"
export const INVALID_AUTHORIZATION = "28000"
export const TOO_MANY_CONNECTIONS = "53300"
const DISK_FULL = "53100"

/** Classifies a failure that occurred while connecting, before any statement was sent. */
export const connectFailure = (error: unknown, server: ServerName): PostgresFailure => {
  if (error instanceof PostgresFailure) return error
  const code = errnoOf(error)
  const [at, field, text] = [addressOf(server), `(${server.field})`, textOf(error)]
  const known = connectMessages(server, text)[code]
  if (known !== undefined || isSqlState(code)) {
    const message = known ?? `${at} refused the connection ${field}: ${text}`
    const reason = isSqlState(code) ? reasonOf(code) : "Unavailable"
    return new PostgresFailure({ reason, outcome: "definite", scope: "server", message, code })
  }
  if (!isTlsCode(code)) return refusal("Unavailable", `cannot connect to ${at} ${field}: ${text}`)
  const fix = code === "ERR_TLS_CERT_ALTNAME_INVALID" ? WRONG_HOST_FIX : UNKNOWN_CA_FIX
  return new UnverifiedServer(`the certificate of ${at} is not trusted ${field}: ${text}; ${fix}`)
}

const WRONG_HOST_FIX = "use a host name that the certificate lists, or verify only its CA with sslmode=verify-ca"
const UNKNOWN_CA_FIX = "specify its CA certificate with sslrootcert=FILE, or accept any server with sslmode=require"

/** Returns the message for each errno and SQLSTATE whose fix is known. */
const connectMessages = (server: ServerName, text: string): Readonly<Record<string, string>> => {
  const { host, user, database } = server
  const [address, field] = [addressOf(server), `(${server.field})`]
  const at = `${address} ${field}`
  const unknownHost = `the host name "${host}" cannot be resolved ${field}: correct the name`
  const noRoute = `there is no network route to ${at}: correct the host and port, or check the network`
  return {
    ECONNREFUSED: `nothing is listening at ${at}: start the database, or correct the host and port`,
    ENOTFOUND: unknownHost,
    EAI_AGAIN: unknownHost,
    EHOSTUNREACH: noRoute,
    ENETUNREACH: noRoute,
    "28P01": `${address} rejected the password of user "${user}" ${field}: correct the user name or the password`,
    // The server's message gives the cause: an unknown user, no matching entry in `pg_hba.conf` (for example, no entry
    // for connections without TLS), or a rejected certificate or token.
    [INVALID_AUTHORIZATION]: `${address} denied access to user "${user}" ${field}: ${text}`,
    "3D000": `the database "${database}" does not exist at ${at}: create it (CREATE DATABASE ${quoteName(database)}), or correct the name`,
    [TOO_MANY_CONNECTIONS]: `${address} has reached its connection limit ${field}: raise max_connections, or run fewer agents`,
    "57P03": `${address} is starting up or shutting down ${field}: the connection will be retried`,
    "42501":
      `user "${user}" may not connect to the database "${database}" at ${at}: ` +
      `GRANT CONNECT ON DATABASE ${quoteName(database)} TO ${quoteName(user)}`
  }
}

/** Classifies an error that the server returned for a statement. */
export const statementFailure = (error: unknown, statement: string, server: ServerName): PostgresFailure => {
  const code = errnoOf(error)
  if (!isSqlState(code)) {
    // A response arrived but could not be parsed, for example because a number was too large. The statement has been
    // executed.
    const message = `the response from ${addressOf(server)} to ${statement} cannot be parsed: ${textOf(error)}`
    return new PostgresFailure({ reason: "Corrupt", outcome: "indefinite", scope: "connection", message })
  }
  return new PostgresFailure({
    reason: reasonOf(code),
    outcome: isDefinite(code) && !mayHaveCrashed(code, error) ? "definite" : "indefinite",
    scope: scopeOf(code),
    message: statementMessage(code, error, statement, server),
    code
  })
}

const statementMessage = (code: string, error: unknown, statement: string, server: ServerName): string => {
  const at = addressOf(server)
  const reason = `${textOf(error)} (${code})`
  switch (code) {
    case READ_ONLY:
      return readOnlyMessage(server)
    case UNDEFINED_TABLE:
    case "42703":
      return `some of Meridian's tables or columns are missing from database "${server.database}" at ${at} (${server.field}): ${reason}; run \`meridian metadata migrate --config FILE\``
    case "42501":
      if (statement.startsWith("migration-")) {
        return (
          `user "${server.user}" may not create tables in database "${server.database}" at ${at} (${server.field}): ${reason}; ` +
          `GRANT CREATE ON SCHEMA public TO ${quoteName(server.user)}, or run \`meridian metadata migrate --config FILE\` as a user with that permission`
        )
      }
      return `user "${server.user}" lacks a permission in database "${server.database}" at ${at} (${server.field}): ${reason}; grant it`
    case DISK_FULL:
      return `disk full: the database server ${at} is out of disk space (${server.field}): ${reason}; free up space, or enlarge the disk`
    default:
      return `${at}: ${statement}: ${reason}`
  }
}

export const readOnlyMessage = (server: ServerName): string =>
  `${addressOf(server)} is read-only (${server.field}): it is a standby, or its transactions are read-only by default; ` +
  "specify the primary server"

export const standbyMessage = (server: ServerName): string =>
  `${addressOf(server)} is a standby (${server.field}): wait for a promotion, or also specify the primary server`

export const replacedMessage = (server: ServerName): string =>
  `${addressOf(server)} is a former primary that was replaced by another server (${server.field}): ` +
  "its data is out of date; make it a standby of the new primary. " +
  "If you have restored it on purpose, or the promotion was a mistake, stop the other primary and restart the agents"

/** The failure for a statement that was sent, and whose connection was then lost. */
export const lostFailure = (statement: string, server: ServerName, cause: unknown): PostgresFailure => {
  const message = `the connection to ${addressOf(server)} was lost during ${statement}: ${textOf(cause)}`
  return new PostgresFailure({ reason: "Unavailable", outcome: "indefinite", scope: "connection", message })
}

export const timeoutFailure = (statement: string, server: ServerName, waitedMs: number): PostgresFailure => {
  const message = `${addressOf(server)} did not respond to ${statement} within ${waitedMs} ms`
  return new PostgresFailure({ reason: "TimedOut", outcome: "indefinite", scope: "connection", message })
}

/**
 * Returns whether the notice reports that a commit's wait for its synchronous standby was cancelled. Only the name of
 * the reporting function (`routine`) identifies this notice: its code (01000) is shared by all warnings, and its text
 * depends on the server's language.
 */
export const isUnconfirmed = ({ routine }: { readonly routine?: string | undefined }): boolean =>
  routine === "SyncRepWaitForLSN"

/** The failure for a statement that was committed only on this server, and would be lost in a failover. */
export const unconfirmedFailure = (statement: string, server: ServerName): PostgresFailure =>
  new PostgresFailure({
    reason: "Unavailable",
    outcome: "indefinite",
    scope: "statement",
    message:
      `${addressOf(server)}: ${statement}: the wait for its synchronous standby was cancelled (${server.field}): ` +
      "the write may exist only on this server"
  })

/**
 * Returns the failure for a statement that was never sent, for example because too many calls are waiting, the deadline
 * has passed, or the store is closed.
 */
export const refusal = (
  reason: "Unavailable" | "TimedOut" | "Misconfigured",
  message: string,
  scope: FailureScope = "server"
): PostgresFailure => new PostgresFailure({ reason, outcome: "definite", scope, message })

export const addressOf = ({ host, port }: Pick<ServerName, "host" | "port">): string =>
  host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`

export const quoteName = (name: string): string => `"${name.replaceAll('"', '""')}"`

const textOf = (error: unknown): string => {
  const first = error instanceof AggregateError ? error.errors[0] : error
  const text = causeText(first)
  return text === "" ? errnoOf(error) || "no reason given" : text
}

const isSqlState = (code: string): boolean => /^[0-9A-Z]{5}$/.test(code)

/** Returns whether the error is an error response from the server. */
export const isRefusal = (error: unknown): boolean => isSqlState(errnoOf(error))

const isTlsCode = (code: string): boolean =>
  code.startsWith("ERR_TLS_") || code.includes("CERT") || code.startsWith("UNABLE_TO_")

/**
 * The SQLSTATE codes and classes (the first two characters) that guarantee that the statement was rolled back or never
 * ran. These are deliberately not included:
 * - 40003, 08…, 57P01 and 57P02: the commit may have succeeded.
 * - 57014: the statement may have been cancelled while its commit was waiting for other servers.
 * - XX…, and any code that a newer server may add.
 */
const DEFINITE_CODES = ["40001", "40002", "40P01", "25006", "57P03"]
const DEFINITE_CLASSES = ["0A", "21", "22", "23", "26", "28", "3D", "3F", "42", "53", "54", "55"]

const isDefinite = (code: string): boolean => DEFINITE_CODES.includes(code) || isInClass(code, DEFINITE_CLASSES)

const isInClass = (code: string, classes: ReadonlyArray<string>): boolean => classes.includes(code.slice(0, 2))

/**
 * A server that runs out of space for its write-ahead log crashes immediately. The commit that it was writing may
 * already be in the write-ahead log, and then reappears after recovery. So a "disk full" error guarantees a rollback
 * only if its severity is `ERROR`. If the server reports the severity in another language, the error is treated as a
 * possible crash.
 */
const mayHaveCrashed = (code: string, error: unknown): boolean =>
  code === DISK_FULL && (error as { readonly severity?: string }).severity !== "ERROR"

const reasonOf = (code: string): MetadataError["reason"] => {
  if (code === DISK_FULL) return "StorageFull"
  if (code === "XX001" || code === "XX002") return "Corrupt"
  // These classes report a violated constraint or an invalid value. No correct call can cause either.
  if (isInClass(code, ["22", "23"])) return "Corrupt"
  if (isInClass(code, ["0A", "28", "3D", "3F", "42"])) return "Misconfigured"
  return code === "57014" ? "TimedOut" : "Unavailable"
}

const scopeOf = (code: string): FailureScope => {
  if (code === READ_ONLY) return "server"
  // 0A and 26 report a prepared statement that no longer exists, or whose result type was changed by a migration.
  return isInClass(code, ["08", "57", "0A", "26", "XX"]) ? "connection" : "statement"
}
