/**
 * Connects and authenticates to a database server: address, TLS, user and password.
 *
 * `sslmode` has the same meaning as in PostgreSQL's own clients, with one difference: without `sslrootcert`, Node's
 * default CAs are trusted.
 */
import { readFileSync } from "node:fs"
import { Socket } from "node:net"
import { type ConnectionOptions, createSecureContext, getCACertificates } from "node:tls"
import { Redacted } from "effect"
import pg from "pg"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { causeText } from "#core/model/text/cause-text.ts"
import {
  addressOf,
  INVALID_AUTHORIZATION,
  type PostgresFailure,
  refusal,
  type ServerName,
  UnverifiedServer
} from "./failure.ts"
import { type PemSource, type PostgresSessionOptions } from "#core/ports/store-location.ts"
import { parserOf } from "./types.ts"
import { definedFields } from "#core/model/json.ts"
import { errnoOf } from "#backends/errno.ts"

/** A database server, as configured in the topology. */
export interface PostgresServer extends ServerName, PostgresSessionOptions {
  readonly region?: string | undefined
  /** If this is undefined, the environment variable PGPASSWORD is used. */
  readonly password: Redacted.Redacted<string> | PasswordSource | undefined
}

/**
 * Called for each connection that needs a password, so that a rotated password takes effect immediately. Rejects with
 * the reason if the password cannot be obtained.
 */
export type PasswordSource = () => Promise<Redacted.Redacted<string> | undefined>

export interface RawConnection {
  readonly client: pg.Client
  readonly socket: Socket
  readonly isEncrypted: boolean
  /** The session's process id, which is used to cancel statements. A pooler reports a made-up id. */
  readonly processId: number | undefined
  /** The listener is called once. If the connection is already lost, it is called immediately. */
  readonly onLost: (listener: (cause: unknown) => void) => void
}

/** A connection attempt that can be abandoned while it is in progress. */
export interface Opening {
  isOver: boolean
  socket: Socket | undefined
  /** The attempt fails if the server does not accept the TCP connection within this time. */
  readonly reachMs: number
}

/** The driver's message for a server without TLS; the error has no code. */
const NO_TLS_MESSAGE = "The server does not support SSL connections"

export const logIn = async (server: PostgresServer, opening: Opening): Promise<RawConnection> => {
  const { tls } = server
  const plain = (): Promise<RawConnection> => connect(server, opening, false)
  const encrypted = (): Promise<RawConnection> => connect(server, opening, loadTlsOptions(server))
  if (tls === "disable") return await plain()
  if (tls === "allow")
    return await plain().catch((error: unknown) => (isRefused(error) ? encrypted() : Promise.reject(error as Error)))
  try {
    return await encrypted()
  } catch (error) {
    const hasNoTls = error instanceof Error && error.message === NO_TLS_MESSAGE
    if (tls === "prefer" && (hasNoTls || isRefused(error))) return await plain()
    if (!hasNoTls) throw error
    throw new UnverifiedServer(
      `${addressOf(server)} does not support TLS, which sslmode=${tls} requires (${server.field}): ` +
        "enable TLS on the server, or add sslmode=disable to the URL to send passwords and records unencrypted"
    )
  }
}

/** Depending on `pg_hba.conf`, a server may accept a user only with TLS, or only without it. */
const isRefused = (error: unknown): boolean => errnoOf(error) === INVALID_AUTHORIZATION

const connect = async (server: PostgresServer, opening: Opening, ssl: ConnectionOptions | false) => {
  if (opening.isOver) throw new Error("the connection attempt was abandoned")
  const socket = new Socket()
  opening.socket = socket
  const reached = setTimeout(() => socket.destroy(notReached(server, opening)), opening.reachMs)
  for (const event of ["connect", "close"]) socket.once(event, () => clearTimeout(reached))
  const client = new pg.Client({
    host: server.host,
    port: server.port,
    database: server.database,
    user: server.user,
    // The driver calls this function only if the server requests a password.
    password: () => resolvePassword(server),
    ssl,
    application_name: server.applicationName,
    ...(server.options === undefined ? {} : { options: server.options }),
    keepAlive: true,
    keepAliveInitialDelayMillis: metadataStoreLimits.postgresProbeMs,
    stream: () => socket,
    types: { getTypeParser: parserOf as unknown as typeof pg.types.getTypeParser }
  })
  let lost: { readonly cause: unknown } | undefined
  const listeners: Array<(cause: unknown) => void> = []
  const lose = (cause: unknown): void => {
    if (lost !== undefined) return
    lost = { cause }
    for (const listener of listeners) listener(cause)
  }
  client.on("error", lose)
  client.on("end", () => lose(new Error("the server closed the connection")))
  await client.connect()
  const onLost = (listener: (cause: unknown) => void): void => {
    if (lost === undefined) listeners.push(listener)
    else listener(lost.cause)
  }
  const { processID: processId } = client as pg.Client & { readonly processID?: number }
  return { client, socket, isEncrypted: ssl !== false, processId, onLost }
}

const notReached = (server: PostgresServer, { reachMs }: Opening): PostgresFailure =>
  refusal(
    "Unavailable",
    `${addressOf(server)} did not accept a connection within ${reachMs} ms (${server.field}): check that it is reachable from this machine`
  )

const resolvePassword = async (server: PostgresServer): Promise<string> => {
  const given = typeof server.password === "function" ? await fetchPassword(server, server.password) : server.password
  const password = given === undefined ? process.env["PGPASSWORD"] : Redacted.value(given)
  if (password !== undefined) return password
  throw refusal(
    "Misconfigured",
    `${addressOf(server)} requires a password for user "${server.user}", but none is configured: ` +
      `add it to ${server.field}, or set PGPASSWORD`
  )
}

const fetchPassword = async (server: PostgresServer, source: PasswordSource): ReturnType<PasswordSource> => {
  try {
    return await source()
  } catch (error) {
    const whose = `user "${server.user}" at ${addressOf(server)} (${server.field})`
    // The reason is `Unavailable` because the next connection attempt may get the password.
    throw refusal("Unavailable", `cannot get the password for ${whose}: ${causeText(error)}`)
  }
}

const loadTlsOptions = (server: PostgresServer): ConnectionOptions => {
  const file = (path: PemSource | undefined, parameter: string): Buffer | undefined => {
    if (path === undefined) return undefined
    if (typeof path !== "string") return Buffer.from(Redacted.value(path))
    try {
      return readFileSync(path)
    } catch (error) {
      throw refusal("Misconfigured", `cannot read the ${parameter} file (${server.field}): ${causeText(error)}`)
    }
  }
  const cas =
    server.caFile === "system"
      ? [...getCACertificates("default"), ...getCACertificates("system")]
      : file(server.caFile, "sslrootcert")
  const [cert, key] = [file(server.certificateFile, "sslcert"), file(server.keyFile, "sslkey")]
  try {
    if (cert !== undefined) createSecureContext({ cert, key })
  } catch (error) {
    const why = `sslcert and sslkey (${server.field}) cannot be used (${(error as NodeJS.ErrnoException).code})`
    throw refusal("Misconfigured", `${why}: provide a certificate and its unencrypted key in PEM format`)
  }
  const isVerified = server.tls.startsWith("verify-") || (server.tls === "require" && cas !== undefined)
  return {
    rejectUnauthorized: isVerified,
    ...(server.tls === "verify-full" ? {} : { checkServerIdentity: () => undefined }),
    ...definedFields({ ca: cas, cert, key })
  }
}
