/**
 * Runs Debian's PgBouncer in front of a PostgreSQL server, with its own folder and port. It uses transaction pooling:
 * each transaction gets any of a few sessions, so clients cannot rely on session state.
 */
import { spawnSync } from "node:child_process"
import { chmodSync, chownSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { start } from "../child-process.ts"
import { freePort } from "../../support/free-ports.ts"
import { until } from "../../support/until.ts"
import { POSTGRES_PASSWORD, POSTGRES_USER, serverUser, sql } from "./postgres.ts"

const program = "/usr/sbin/pgbouncer"
const startDeadlineMs = 30_000

export interface PgBouncer {
  /** Rewrites a database URL to connect through PgBouncer. */
  readonly through: (url: string) => string
  readonly stop: () => Promise<void>
}

export const isPgBouncerInstalled = (): boolean => spawnSync(program, ["--version"]).status === 0

/** `sessions` is the size of the server connection pool for each database. */
export async function startPgBouncer(options: {
  readonly serverPort: number
  readonly sessions: number
  readonly logFile: string
}): Promise<PgBouncer> {
  const { serverPort, sessions, logFile } = options
  const user = serverUser()
  const folder = mkdtempSync(join(tmpdir(), "meridian-pgbouncer-"))
  const port = await freePort()
  const files = {
    "users.txt": `"${POSTGRES_USER}" "${POSTGRES_PASSWORD}"\n`,
    "pgbouncer.ini": [
      "[databases]",
      `* = host=127.0.0.1 port=${serverPort}`,
      "[pgbouncer]",
      "listen_addr = 127.0.0.1",
      `listen_port = ${port}`,
      "unix_socket_dir =",
      "auth_type = scram-sha-256",
      `auth_file = ${join(folder, "users.txt")}`,
      "pool_mode = transaction",
      `default_pool_size = ${sessions}`,
      ""
    ].join("\n")
  }
  chmodSync(folder, 0o755)
  for (const [name, text] of Object.entries(files)) {
    writeFileSync(join(folder, name), text, { mode: 0o600 })
    if (typeof user === "object") chownSync(join(folder, name), user.uid, user.gid)
  }
  const running = start(program, [join(folder, "pgbouncer.ini")], {
    logFile,
    cwd: folder,
    ...(typeof user === "object" ? { user } : {})
  })
  const through = (url: string): string => {
    const changed = new URL(url)
    changed.port = String(port)
    return changed.href
  }
  const stop = async (): Promise<void> => {
    running.kill("SIGKILL")
    await running.exited
    rmSync(folder, { recursive: true, force: true })
  }
  const base = through(`postgres://${POSTGRES_USER}:${POSTGRES_PASSWORD}@127.0.0.1:${serverPort}/postgres`)
  try {
    await until("PgBouncer takes connections", startDeadlineMs, async () => {
      if (!running.isRunning()) throw new Error(`PgBouncer ended: see ${logFile}`)
      return await sql(base, "SELECT 1").then(
        () => true,
        () => false
      )
    })
  } catch (error) {
    await stop()
    throw error
  }
  return { through, stop }
}
