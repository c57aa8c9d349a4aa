/**
 * Runs fake-gcs-server, a Google Cloud Storage emulator in Go (github.com/fsouza/fake-gcs-server, BSD license). It is
 * built once into the peer cache, which takes one to two minutes. Each server has its own port and folder.
 *
 * Only the `filesystem` backend keeps its data after a SIGKILL. That backend rejects keys below other keys, and path
 * segments of more than 255 bytes. While an object is replaced, it can also send the new body with the old length.
 */
import { existsSync, mkdirSync } from "node:fs"
import { join } from "node:path"
import { peerCache } from "../apache-kafka/installation.ts"
import { run, type Running, start, stop } from "../child-process.ts"
import { goMissing } from "../go.ts"
import { freePort } from "../../support/free-ports.ts"
import { until } from "../../support/until.ts"

const MODULE = "github.com/fsouza/fake-gcs-server"
const VERSION = "1.56.1"
const buildDeadlineMs = 600_000
const startDeadlineMs = 30_000

export async function fakeGcsServerMissing(): Promise<string | undefined> {
  return existsSync(program()) ? undefined : await goMissing()
}

export interface GcsEmulator {
  readonly endpoint: string
  readonly running: Running
  readonly stop: () => Promise<void>
}

/** Starts a server with one bucket. With `filesystem`, it has the objects of an earlier server in the same folder. */
export async function startFakeGcsServer(options: {
  readonly folder: string
  readonly bucket: string
  readonly backend: "filesystem" | "memory"
  readonly port?: number
}): Promise<GcsEmulator> {
  const { folder, bucket, backend } = options
  await install()
  const data = join(folder, "gcs-data")
  mkdirSync(join(data, bucket), { recursive: true })
  const port = options.port ?? (await freePort())
  const host = `127.0.0.1:${port}`
  const dataFlag = backend === "memory" ? "-data" : "-filesystem-root"
  const args = ["-backend", backend, dataFlag, data, "-scheme", "http", "-host", "127.0.0.1"]
  args.push("-port", String(port), "-public-host", host, "-external-url", `http://${host}`, "-log-level", "warn")
  const running = start(program(), args, { logFile: join(folder, "fake-gcs-server.log") })
  const endpoint = `http://${host}`
  try {
    await until("fake-gcs-server answers", startDeadlineMs, async () => {
      if (!running.isRunning()) throw new Error("fake-gcs-server ended: see its log")
      const answer = await fetch(`${endpoint}/storage/v1/b/${bucket}`).catch(() => undefined)
      return answer?.status === 200
    })
  } catch (error) {
    await stop(running)
    throw error
  }
  return { endpoint, running, stop: () => stop(running) }
}

/** The Go tool moves the finished program into place atomically, so a partial build is never run. */
async function install(): Promise<void> {
  if (existsSync(program())) return
  await run("go", ["install", `${MODULE}@v${VERSION}`], {
    deadlineMs: buildDeadlineMs,
    env: { CGO_ENABLED: "0", GOBIN: folderOf() }
  })
}

const folderOf = (): string => join(peerCache(), `fake-gcs-server-${VERSION}`)
const program = (): string => join(folderOf(), "fake-gcs-server")
