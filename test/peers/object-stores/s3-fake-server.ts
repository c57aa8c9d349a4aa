/**
 * Runs the S3 fake (s3-fake.ts) as a separate process, so that a test can kill it. The objects are stored in a folder,
 * and survive a restart.
 *
 * As a program, it serves until it is killed: `node s3-fake-server.ts ADDRESS PORT FOLDER BUCKET REGION [PUT_MS]`.
 */
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { type Host, type Running, start, stop } from "../child-process.ts"
import { freePort } from "../../support/free-ports.ts"
import { until } from "../../support/until.ts"
import { ACCESS_KEY_ID, SECRET_ACCESS_KEY, startS3Fake } from "./s3-fake.ts"

const startDeadlineMs = 30_000

export interface S3FakeServer {
  readonly endpoint: string
  readonly accessKeyId: string
  readonly secretAccessKey: string
  readonly running: Running
  readonly stop: () => Promise<void>
}

export async function startS3FakeServer(options: {
  readonly folder: string
  readonly bucket: string
  readonly region: string
  readonly port?: number
  /** The default is loopback. */
  readonly host?: Host
  /** The delay of every PUT. The default is 0. */
  readonly putMs?: number
}): Promise<S3FakeServer> {
  const { folder, bucket, region, host, putMs = 0 } = options
  const address = host?.address ?? "127.0.0.1"
  const port = options.port ?? (await freePort())
  const endpoint = `http://${address}:${port}`
  const args = [
    fileURLToPath(import.meta.url),
    address,
    String(port),
    join(folder, "data"),
    bucket,
    region,
    String(putMs)
  ]
  const running = start(process.execPath, args, {
    logFile: join(folder, "s3-fake.log"),
    ...(host === undefined ? {} : { network: host.network })
  })
  try {
    await until("the S3 fake answers", startDeadlineMs, async () => {
      if (!running.isRunning()) throw new Error(`the S3 fake ended: see ${folder}`)
      return (await fetch(endpoint).catch(() => undefined)) !== undefined
    })
  } catch (error) {
    await stop(running)
    throw error
  }
  return {
    endpoint,
    accessKeyId: ACCESS_KEY_ID,
    secretAccessKey: SECRET_ACCESS_KEY,
    running,
    stop: () => stop(running)
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [address = "", port = "", dir = "", bucket = "", region = "", putMs = "0"] = process.argv.slice(2)
  const { http } = await startS3Fake({ address, port: Number(port), dir, buckets: [bucket], region })
  if (Number(putMs) > 0) http.add({ operation: "put", fault: { kind: "delay", ms: Number(putMs) } })
}
