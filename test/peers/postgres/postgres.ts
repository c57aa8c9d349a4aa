/**
 * Runs a real PostgreSQL server from Debian's packages, with its own folder and port.
 *
 * The server runs in the foreground, so its pid is known, and a test can SIGKILL it and restart it on the same data. It
 * runs as a non-root user, because PostgreSQL refuses root. fsync is off, which loses data on a power failure but not
 * on a kill. A standby replicates from a primary, and accepts no writes until it is promoted.
 */
import { execFileSync } from "node:child_process"
import {
  chmodSync,
  chownSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync
} from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import pg from "pg"
import { freePort } from "../../support/free-ports.ts"
import { until } from "../../support/until.ts"
import { delay, type Host, run, type Running, start, type User } from "../child-process.ts"

const loopback = "127.0.0.1"
const packages = "/usr/lib/postgresql"
const versionMin = 15
const startDeadlineMs = 30_000
const startAttemptsMax = 40

export const POSTGRES_USER = "postgres"
/** This password must never appear in a log or an error message. */
export const POSTGRES_PASSWORD = "Pa55-of-the-test"

export interface PostgresOptions {
  /** Where the server's log goes. */
  readonly logFile: string
  /** Settings by name, as in postgresql.conf. */
  readonly settings?: Readonly<Record<string, string>>
  /** Enables TLS with a self-signed certificate for "localhost" (see `certificateFile`). It needs openssl. */
  readonly tls?: "self-signed"
  /** Makes the server a standby of this primary. */
  readonly primary?: PostgresServerProcess
  /** The `application_name` of a standby. */
  readonly name?: string
  /** The parent of the server's folder. The default is the system's temporary directory. */
  readonly parent?: string
  /** The default is loopback. */
  readonly host?: Host
  /** The default is any free port. */
  readonly port?: number
}

export interface PostgresServerProcess {
  readonly port: number
  readonly folder: string
  /** Returns the URL of a database on this server, including the user and password. */
  readonly url: (database?: string) => string
  readonly certificateFile: string
  /** The main process of a running server. */
  readonly pid: () => number
  readonly isRunning: () => boolean
  /**
   * Signals all of the server's processes. Otherwise the backends would keep running briefly after the main process is
   * killed, and indefinitely while it is stopped.
   */
  readonly signalAll: (signal: "SIGSTOP" | "SIGCONT" | "SIGKILL") => void
  /** Signals the server's main process, and waits until it exits. The other processes exit after it. */
  readonly kill: (signal: NodeJS.Signals) => Promise<void>
  /** Restarts a server that has exited, with the same data and port. */
  readonly startAgain: () => Promise<void>
  /** Promotes a standby, so that it accepts writes. */
  readonly promote: () => Promise<void>
  /** Stops the server and deletes its data. */
  readonly stop: () => Promise<void>
}

/** Returns the reason why PostgreSQL cannot run on this machine, or undefined if it can. */
export function postgresMissing(): string | undefined {
  if (postgresBinaries() === undefined) {
    return `PostgreSQL ${versionMin} or newer is missing (${packages}/*/bin): apt-get install postgresql`
  }
  return serverUser() === "missing" ? 'this is root and there is no user "postgres" to run PostgreSQL as' : undefined
}

export async function startPostgres(options: PostgresOptions): Promise<PostgresServerProcess> {
  const missing = postgresMissing()
  const bin = postgresBinaries()
  if (missing !== undefined || bin === undefined) throw new Error(missing)
  const user = serverUser()
  const folder = mkdtempSync(join(options.parent ?? tmpdir(), "meridian-postgres-"))
  chmodSync(folder, 0o755)
  const data = join(folder, "data")
  const owned = (path: string): void => {
    if (typeof user === "object") chownSync(path, user.uid, user.gid)
  }
  mkdirSync(data, { mode: 0o700 })
  owned(data)
  const server: Server = { bin, data, user, port: options.port ?? (await freePort()), options, running: undefined }
  try {
    await (options.primary === undefined ? initialize(server, folder, owned) : copy(server, options.primary))
    if (options.tls !== undefined) await makeCertificate(server, folder)
    await launch(server)
  } catch (error) {
    await end(server, "SIGKILL")
    rmSync(folder, { recursive: true, force: true })
    throw error
  }
  return {
    port: server.port,
    folder,
    url: (database = "postgres") => urlOf(server, database),
    certificateFile: join(folder, certificateName),
    pid: () => server.running!.pid,
    isRunning: () => server.running?.isRunning() ?? false,
    signalAll: (signal) => signalAll(server, signal),
    kill: (signal) => end(server, signal),
    startAgain: () => launch(server),
    promote: async () => {
      await run(join(bin, "pg_ctl"), ["promote", "-D", data, "-w"], { deadlineMs: startDeadlineMs, ...asUser(user) })
    },
    stop: async () => {
      await end(server, "SIGINT")
      rmSync(folder, { recursive: true, force: true })
    }
  }
}

/** Runs statements in order on a new connection, and returns the rows of the last one. */
export async function sql(url: string, ...statements: readonly string[]): Promise<readonly Record<string, unknown>[]> {
  const client = new pg.Client({ connectionString: url })
  // If the server exits, the running statement already fails with the error.
  client.on("error", () => undefined)
  await client.connect()
  try {
    let rows: readonly Record<string, unknown>[] = []
    for (const statement of statements) rows = (await client.query<Record<string, unknown>>(statement)).rows
    return rows
  } finally {
    await client.end().catch(() => undefined)
  }
}

let databasesMade = 0

/**
 * Creates a database on the PostgreSQL or CockroachDB server at `url`, and returns the database's URL. It then runs
 * `statements`, with DATABASE_NAME replaced by the new name.
 */
export async function makeDatabase(url: string, ...statements: readonly string[]): Promise<string> {
  const name = `test_${process.pid}_${++databasesMade}`
  await sql(
    url,
    `CREATE DATABASE ${name}`,
    ...statements.map((statement) => statement.replaceAll("DATABASE_NAME", name))
  )
  return databaseUrl(url, name)
}

/** `url` is the URL that was passed to makeDatabase, and `database` is the URL that it returned. */
export async function dropDatabase(url: string, database: string): Promise<void> {
  const name = new URL(database).pathname.slice(1)
  const [row] = await sql(url, "SELECT version() LIKE 'CockroachDB%' AS is_cockroachdb")
  await sql(url, `DROP DATABASE IF EXISTS ${name} ${row?.["is_cockroachdb"] === true ? "CASCADE" : "WITH (FORCE)"}`)
}

export function databaseUrl(url: string, database: string): string {
  const changed = new URL(url)
  changed.pathname = `/${database}`
  return changed.href
}

interface Server {
  readonly bin: string
  readonly data: string
  readonly user: User | "self" | "missing"
  readonly port: number
  readonly options: PostgresOptions
  running: Running | undefined
}

export function postgresBinaries(): string | undefined {
  if (!existsSync(packages)) return undefined
  const versions = readdirSync(packages)
    .map(Number)
    .filter((version) => version >= versionMin && existsSync(join(packages, String(version), "bin", "postgres")))
  return versions.length === 0 ? undefined : join(packages, String(Math.max(...versions)), "bin")
}

/** Returns the major version of `postgresBinaries`. */
export function postgresVersion(): string {
  return postgresBinaries()!.split("/").at(-2)!
}

/** Returns the user that runs the server: `postgres` if this process is root, and otherwise the current user. */
export function serverUser(): User | "self" | "missing" {
  if (process.getuid?.() !== 0) return "self"
  try {
    const id = (flag: string): number => Number(execFileSync("id", [flag, "postgres"], { encoding: "utf8" }))
    return { uid: id("-u"), gid: id("-g") }
  } catch {
    return "missing"
  }
}

function asUser(user: Server["user"]): { readonly user?: User } {
  return typeof user === "object" ? { user } : {}
}

const urlOf = ({ port, options }: Server, database: string): string =>
  `postgres://${POSTGRES_USER}:${POSTGRES_PASSWORD}@${options.host?.address ?? loopback}:${port}/${database}` +
  // Beyond loopback, agents would require a certificate.
  (options.host === undefined ? "" : "?sslmode=disable")

async function initialize(
  { bin, data, user, options }: Server,
  folder: string,
  owned: (path: string) => void
): Promise<void> {
  const passwordFile = join(folder, "password")
  writeFileSync(passwordFile, POSTGRES_PASSWORD, { mode: 0o600 })
  owned(passwordFile)
  const flags = ["-D", data, "-U", POSTGRES_USER, "-A", "scram-sha-256", `--pwfile=${passwordFile}`]
  flags.push("-E", "UTF8", "--locale=C", "--no-sync")
  await run(join(bin, "initdb"), flags, { deadlineMs: startDeadlineMs, cwd: folder, ...asUser(user) })
  // Allowing every address is safe with `host`, because the server then listens only in the test's isolated network.
  const from = options.host === undefined ? `${loopback}/32` : "0.0.0.0/0"
  writeFileSync(join(data, "pg_hba.conf"), `host all,replication all ${from} scram-sha-256\n`, { flag: "a" })
}

const certificateName = "server.crt"

async function makeCertificate({ data, user }: Server, folder: string): Promise<void> {
  const [key, certificate] = [join(data, "server.key"), join(data, certificateName)]
  const flags = ["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=localhost"]
  flags.push("-addext", "subjectAltName=DNS:localhost", "-keyout", key, "-out", certificate)
  await run("openssl", flags, { deadlineMs: startDeadlineMs, cwd: folder, ...asUser(user) })
  chmodSync(key, 0o600)
  copyFileSync(certificate, join(folder, certificateName))
}

async function copy({ bin, data, user, options }: Server, primary: PostgresServerProcess): Promise<void> {
  const flags = ["-D", data, "-d", primary.url(), "-R", "--no-sync", "--checkpoint=fast"]
  await run(join(bin, "pg_basebackup"), flags, {
    deadlineMs: startDeadlineMs,
    cwd: "/",
    ...asUser(user),
    ...inNetwork(options)
  })
}

const inNetwork = ({ host }: PostgresOptions): { readonly network?: string } =>
  host === undefined ? {} : { network: host.network }

async function launch(server: Server): Promise<void> {
  const { bin, data, port, user, options } = server
  const settings = {
    port: String(port),
    listen_addresses: options.host?.address ?? loopback,
    unix_socket_directories: "",
    fsync: "off",
    log_line_prefix: "%m [%p] ",
    ...(options.tls === undefined ? {} : { ssl: "on" }),
    ...(options.name === undefined ? {} : { cluster_name: options.name }),
    ...options.settings
  }
  const flags = Object.entries(settings).flatMap(([name, value]) => ["-c", `${name}=${value}`])
  const base = urlOf(server, "postgres")
  for (let attempt = 1; ; attempt++) {
    const running = start(join(bin, "postgres"), ["-D", data, ...flags], {
      logFile: options.logFile,
      cwd: data,
      ...asUser(user),
      ...inNetwork(options)
    })
    server.running = running
    try {
      await until("PostgreSQL takes connections", startDeadlineMs, async () => {
        if (!running.isRunning()) throw new Error(`PostgreSQL ended: see ${options.logFile}`)
        return await sql(base, "SELECT 1").then(
          () => true,
          () => false
        )
      })
      return
    } catch (error) {
      // The processes of a killed server hold its shared memory for a moment longer.
      if (running.isRunning() || attempt === startAttemptsMax) throw error
      await new Promise((resolve) => setTimeout(resolve, 250))
    }
  }
}

function signalAll({ running }: Server, signal: NodeJS.Signals): void {
  if (running === undefined || !running.isRunning()) return
  // Stop the main process first, so that it starts no new children. Each child has its own process group.
  running.kill("SIGSTOP")
  const children = readFileSync(`/proc/${running.pid}/task/${running.pid}/children`, "utf8").trim().split(" ")
  for (const pid of children.map(Number)) if (pid > 0) process.kill(pid, signal)
  running.kill(signal)
}

async function end(server: Server, signal: NodeJS.Signals): Promise<void> {
  const { running } = server
  if (running === undefined || !running.isRunning()) return
  running.kill(signal)
  const ended = await Promise.race([running.exited.then(() => true), delay(startDeadlineMs).then(() => false)])
  if (!ended) {
    running.kill("SIGKILL")
    await running.exited
  }
}
