/**
 * One connection to a database server. It is opened, checked, and then used for one statement at a time.
 *
 * Invariants:
 * - A connection belongs to one caller until it is released, so `run` sends its statement immediately.
 * - Every statement has a timeout. A timeout destroys the connection, because the connection's state is then unknown.
 */
import { type Socket } from "node:net"
import { omit } from "effect/Struct"
import type pg from "pg"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { type Dialect, dialectOf, sqlOf } from "./dialect.ts"
import {
  addressOf,
  connectFailure,
  isRefusal,
  isUnconfirmed,
  lostFailure,
  type PostgresFailure,
  refusal,
  statementFailure,
  unconfirmedFailure,
  UNDEFINED_TABLE,
  timeoutFailure
} from "./failure.ts"
import { logIn, type Opening, type PostgresServer, type RawConnection } from "./login.ts"
import { sessionStatements, type Statement, withServerKey } from "./statements.ts"
import { errnoOf } from "#backends/errno.ts"

export interface StatementResult {
  readonly rows: ReadonlyArray<Record<string, unknown>>
  /** The number of rows that a write changed. */
  readonly count: number
  /** The time from sending the statement to its response. It excludes the wait for a connection. */
  readonly durationMs: number
  /**
   * Identifies the PostgreSQL server that ran the statement, if its commits wait for a standby. All prepared reads report
   * it. A write may report it only if it has changed or locked a row, with `synchronous_commit` on (primary-lease.ts).
   */
  readonly serverKey: string | undefined
}

/** See Dialect.timeline. */
export interface Timeline {
  readonly systemId: string
  readonly number: string
}

export interface OpenOptions {
  /** The id that the database must have. If it is undefined, no table is read. */
  readonly databaseId: string | undefined
  /** Whether to query the server's timeline. It is false if the server has refused that query before. */
  readonly queriesTimeline: boolean
  /** The statement that sets the server-side statement timeout. */
  readonly timeout: Statement
  readonly timeoutMs: number
  /** The timeout for establishing the TCP connection. */
  readonly reachMs: number
  /** Ends the attempt when the store is closed. */
  readonly signal: AbortSignal
}

/** The facts about a server that were learned while connecting. */
export interface ServerFacts {
  readonly dialect: Dialect
  readonly version: string
  /** A `read-only` server refuses writes although it is not a standby. */
  readonly role: "writable" | "standby" | "read-only"
  /** The server's setting `meridian.region`. */
  readonly region: string | undefined
  /** Undefined if the server is not writable, has no timeline, or refuses to report it. */
  readonly timeline: Timeline | undefined
  /**
   * True if the connection goes through a pooler such as PgBouncer. A pooler may run each statement in a different
   * session, so the adapter sets no session variables and prepares no named statements. Variables and prepared
   * statements would be missing from the next session, and would leak to the pooler's other clients.
   */
  readonly isPooled: boolean
  readonly isEncrypted: boolean
}

export class PostgresConnection {
  readonly server: PostgresServer
  facts: ServerFacts
  /** The time at which the connection was last released. */
  idleSinceMs = 0
  /** The time at which the pending statement was sent. Undefined if no statement is pending. */
  sentAtMs: number | undefined
  isUsable = true
  private readonly client: pg.Client
  private readonly socket: Socket
  /**
   * True if the server has sent a notice that it committed the current statement without a standby's confirmation. The
   * notice arrives before the statement's response.
   */
  private wasUnconfirmed = false
  private cut: ((cause: unknown) => void) | undefined

  constructor(server: PostgresServer, raw: RawConnection, facts: ServerFacts) {
    this.server = server
    this.client = raw.client
    this.socket = raw.socket
    this.facts = facts
    raw.client.on("notice", (notice) => {
      if (isUnconfirmed(notice)) this.wasUnconfirmed = true
    })
    raw.onLost((cause) => {
      this.isUsable = false
      this.cut?.(cause)
    })
  }

  /** Opens and checks a connection within `timeoutMs`. Rejects with a definite PostgresFailure. */
  static async open(server: PostgresServer, options: OpenOptions): Promise<PostgresConnection> {
    const opening: Opening = { isOver: options.signal.aborted, socket: undefined, reachMs: options.reachMs }
    const abandon = (): void => {
      opening.isOver = true
      opening.socket?.destroy()
    }
    options.signal.addEventListener("abort", abandon)
    const connect = async (): Promise<PostgresConnection> => {
      const raw = await logIn(server, opening)
      return new PostgresConnection(server, raw, await setUpSession(raw, server, options))
    }
    const late = `${addressOf(server)} did not respond within ${options.timeoutMs} ms (${server.field}): check that it is reachable from this machine`
    try {
      return await withinMs(options.timeoutMs, connect(), () => refusal("Unavailable", late))
    } catch (error) {
      abandon()
      throw connectFailure(error, server)
    } finally {
      options.signal.removeEventListener("abort", abandon)
    }
  }

  /** Reads the facts that a promotion changes. If that fails, it destroys the connection and returns false. */
  async refreshFacts(timeoutMs: number): Promise<boolean> {
    const { client, facts } = this
    const read = async (): Promise<ServerFacts> => {
      const found = roleOf(await sendBatch(client, roleStatements(facts.dialect)))
      const hasRefused = facts.role === "writable" && facts.timeline === undefined
      const timeline = found.role === "writable" && !hasRefused ? await queryTimeline(client, facts.dialect) : undefined
      return { ...facts, ...found, timeline }
    }
    try {
      this.facts = await withinMs(timeoutMs, read(), () => new Error("the probe timed out"))
    } catch {
      this.destroy()
    }
    return this.isUsable
  }

  /** Sends the statement and waits up to `timeoutMs` for its result. Rejects with a PostgresFailure. */
  run(statement: Statement, values: ReadonlyArray<unknown>, timeoutMs: number): Promise<StatementResult> {
    if (!this.isUsable)
      return Promise.reject(refusal("Unavailable", `the connection to ${addressOf(this.server)} is closed`))
    return new Promise((resolve, reject) => {
      const end = (): void => {
        clearTimeout(timer)
        this.sentAtMs = undefined
        this.cut = undefined
      }
      const fail = (failure: PostgresFailure): void => {
        end()
        if (failure.scope !== "statement") this.destroy()
        reject(failure)
      }
      const timer = setTimeout(() => fail(timeoutFailure(statement.name, this.server, timeoutMs)), timeoutMs)
      this.cut = (cause) => fail(lostFailure(statement.name, this.server, cause))
      this.sentAtMs = performance.now()
      this.wasUnconfirmed = false
      query(this.client, this.facts, statement, values).then(
        (response) => {
          if (this.wasUnconfirmed) return fail(unconfirmedFailure(statement.name, this.server))
          end()
          resolve(response)
        },
        // The driver also reports a lost connection as a failed query. The `cut` callback handles that case and reports
        // the connection as lost.
        (error: unknown) =>
          this.isUsable ? fail(statementFailure(error, statement.name, this.server)) : this.cut?.(error)
      )
    })
  }

  /** Closes the connection: cleanly if it is idle, and by force otherwise. Resolves when the socket is closed. */
  async close(): Promise<void> {
    if (!this.isUsable) return
    const closed = new Promise<void>((resolve) => void this.socket.once("close", () => resolve()))
    this.isUsable = false
    if (this.sentAtMs === undefined) void this.client.end().catch(() => undefined)
    else this.cutOff(new Error("the store was closed"))
    const timer = setTimeout(() => this.socket.destroy(), metadataStoreLimits.postgresCloseMs)
    await closed
    clearTimeout(timer)
  }

  /** Destroys the connection and fails its pending statement. */
  cutOff(cause: unknown): void {
    const { cut } = this
    this.destroy()
    cut?.(cause)
  }

  private destroy(): void {
    this.isUsable = false
    this.socket.destroy()
  }
}

/** Sets up the session and returns the facts about the server. Rejects if the server is unsuitable. */
const setUpSession = async (raw: RawConnection, server: PostgresServer, options: OpenOptions): Promise<ServerFacts> => {
  const [session] = await sendBatch(raw.client, [sessionStatements.version])
  const version = String(session?.["version"])
  const dialect = dialectOf(version)
  if (typeof dialect === "string") throw refusal("Misconfigured", `${addressOf(server)} ${dialect} (${server.field})`)
  const isPooled = dialect.name === "postgres" && session?.["processId"] !== raw.processId
  const statements = [...roleStatements(dialect), ...(isPooled ? [] : [options.timeout, ...dialect.setUp])]
  const { role, region } = roleOf(await sendToDatabase(raw.client, server, options.databaseId, statements))
  const timeline = role === "writable" && options.queriesTimeline ? await queryTimeline(raw.client, dialect) : undefined
  return { dialect, version, role, region, timeline, isPooled, isEncrypted: raw.isEncrypted }
}

const roleStatements = ({ role }: Dialect): ReadonlyArray<Statement> => [sessionStatements.readOnly, ...role]

/** Interprets the results of a batch that starts with `roleStatements`. */
const roleOf = ([readOnly, role]: FirstRows): Pick<ServerFacts, "role" | "region"> => {
  const region = typeof role?.["region"] === "string" ? role["region"] : undefined
  if (role?.["isStandby"] === true) return { role: "standby", region }
  return { role: readOnly?.["transaction_read_only"] === "off" ? "writable" : "read-only", region }
}

/**
 * The timeline query is sent on its own. If it were batched with the session settings, an error would roll those
 * settings back.
 */
const queryTimeline = async (client: pg.Client, { timeline }: Dialect): Promise<Timeline | undefined> => {
  if (timeline === undefined) return undefined
  try {
    const [found] = await sendBatch(client, [timeline])
    return found as unknown as Timeline
  } catch (error) {
    if (isRefusal(error)) return undefined
    throw error
  }
}

/**
 * Sends a batch. In the same round trip, it checks that the server has the database that the agent started with, which
 * matters after a failover.
 */
const sendToDatabase = async (
  client: pg.Client,
  server: PostgresServer,
  databaseId: string | undefined,
  statements: ReadonlyArray<Statement>
): Promise<FirstRows> => {
  const identityQuery = databaseId === undefined ? [] : [sessionStatements.identity]
  const firstRows = await sendBatch(client, [...statements, ...identityQuery]).catch((error: unknown) => {
    if (errnoOf(error) === UNDEFINED_TABLE) return []
    throw error
  })
  if (databaseId === undefined || firstRows.at(-1)?.["databaseId"] === databaseId) return firstRows
  throw refusal(
    "Misconfigured",
    `"${server.database}" at ${addressOf(server)} is not the database that this agent has been using (${server.field}): ` +
      "all endpoints must lead to the same database"
  )
}

type FirstRows = ReadonlyArray<Record<string, unknown> | undefined>

/** Sends session statements as one batch, in one round trip. Returns the first row of each result. */
const sendBatch = async (client: pg.Client, statements: ReadonlyArray<Statement>): Promise<FirstRows> => {
  const response = await client.query<Record<string, unknown>>(statements.map(({ sql }) => sql).join("; "))
  return [response].flat().map(({ rows }) => rows[0])
}

const query = async (
  client: pg.Client,
  { dialect, isPooled }: ServerFacts,
  statement: Statement,
  values: ReadonlyArray<unknown>
): Promise<StatementResult> => {
  const isKeyedRead = dialect.name === "postgres" && statement.kind === "read" && statement.isPrepared
  const sql = sqlOf(statement, dialect.name)
  const text = isKeyedRead ? withServerKey(sql) : sql
  const sentAtMs = performance.now()
  const response = await client.query<Record<string, unknown>>(
    statement.isPrepared ? { ...(isPooled ? {} : { name: statement.name }), text, values: [...values] } : text
  )
  // A text with several commands has one result for each.
  const { rows, rowCount } = [response].flat().at(-1)!
  const durationMs = performance.now() - sentAtMs
  const serverKey = (rows[0]?.["serverKey"] as string | null | undefined) ?? undefined
  if (!isKeyedRead) return { rows, count: rowCount ?? 0, durationMs, serverKey }
  const found = rows.filter((row) => row["isFound"] === true).map((row) => omit(row, ["serverKey", "isFound"]))
  return { rows: found, count: found.length, durationMs, serverKey }
}

const withinMs = <A>(durationMs: number, work: Promise<A>, late: () => Error): Promise<A> => {
  const { promise: timeout, reject } = Promise.withResolvers<never>()
  const timer = setTimeout(() => reject(late()), durationMs)
  return Promise.race([work, timeout]).finally(() => clearTimeout(timer))
}
