/**
 * Runs object stores as separate processes, for clusters that use them. Each store has one bucket at a fixed address.
 * Its data survives SIGKILL, so it restarts in the same state.
 *
 * Azurite is the exception: it keeps its data in memory, so the tests do not kill it.
 */
import { mkdirSync } from "node:fs"
import { join } from "node:path"
import { AZURITE_ACCOUNT, AZURITE_KEY, containerClient, startAzurite } from "../../peers/object-stores/azurite.ts"
import { startFakeGcsServer } from "../../peers/object-stores/fake-gcs-server.ts"
import { ACCESS_KEY_ID, SECRET_ACCESS_KEY } from "../../peers/object-stores/s3-fake.ts"
import { startS3FakeServer } from "../../peers/object-stores/s3-fake-server.ts"
import { startS3Proxy } from "../../peers/object-stores/s3proxy.ts"
import { freePort } from "../../support/free-ports.ts"
import { type Context } from "../system-test.ts"

/** The process of a store's server. */
interface Served {
  readonly kill: (signal: NodeJS.Signals) => void
  readonly stop: () => Promise<void>
}

export interface StoreServer {
  /** The bucket's URL, as a topology file specifies it. */
  readonly url: string
  /** The environment variables with the credentials that agents need. */
  readonly env: Readonly<Record<string, string>>
  readonly kill: () => Promise<void>
  /** Restarts the server after `kill`, with the same address and data. */
  readonly startAgain: () => Promise<void>
}

export interface S3Server extends StoreServer {
  /** Restarts the server after `kill`, so that it expects a different secret for the agents' access key. */
  readonly startWithSecret: (secretAccessKey: string) => Promise<void>
}

const bucket = "segments"
const prefix = "cluster"
const secret = "secret-of-the-test"

export async function startS3(context: Context, name: string): Promise<S3Server> {
  const dir = join(context.dir, name)
  const port = await freePort()
  mkdirSync(join(dir, "data", bucket), { recursive: true })
  const { served, server } = await kept(context, async (secretAccessKey = secret) => {
    return await startS3Proxy({ dir, port, secretAccessKey })
  })
  const first = served()
  return {
    ...server,
    startWithSecret: server.startAgain,
    url: `s3://${bucket}/${prefix}?endpoint=${first.endpoint}&region=us-east-1`,
    env: { AWS_ACCESS_KEY_ID: first.accessKeyId, AWS_SECRET_ACCESS_KEY: secret }
  }
}

export async function startGcs(context: Context, name: string): Promise<StoreServer> {
  const folder = join(context.dir, name)
  mkdirSync(folder)
  const port = await freePort()
  const { served, server } = await kept(context, async () => {
    const { endpoint, running, stop } = await startFakeGcsServer({ folder, bucket, port, backend: "filesystem" })
    return { endpoint, kill: running.kill, stop }
  })
  return { ...server, url: `gs://${bucket}/${prefix}?endpoint=${served().endpoint}`, env: {} }
}

/** This server has no `kill`, because Azurite would lose its data. */
export async function startAzure(context: Context, name: string): Promise<Pick<StoreServer, "url" | "env">> {
  const folder = join(context.dir, name)
  mkdirSync(folder)
  const { endpoint, stop } = await startAzurite({ folder })
  context.onEnd(stop)
  await containerClient(`${endpoint}/${bucket}`).create()
  return {
    url: `az://${AZURITE_ACCOUNT}/${bucket}/${prefix}?endpoint=${endpoint}`,
    env: { [`AZURE_STORAGE_KEY_${AZURITE_ACCOUNT.toUpperCase()}`]: AZURITE_KEY }
  }
}

/** Starts a server with a directory bucket in this zone. */
export async function startExpress(context: Context, zoneId: string, region: string): Promise<StoreServer> {
  const folder = join(context.dir, zoneId)
  mkdirSync(folder)
  const port = await freePort()
  const directoryBucket = `${bucket}--${zoneId}--x-s3`
  const { served, server } = await kept(context, async () => {
    const { endpoint, running, stop } = await startS3FakeServer({ folder, bucket: directoryBucket, region, port })
    return { endpoint, kill: running.kill, stop }
  })
  return {
    ...server,
    url: `s3://${directoryBucket}/${prefix}?endpoint=${served().endpoint}&region=${region}`,
    env: { AWS_ACCESS_KEY_ID: ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY: SECRET_ACCESS_KEY }
  }
}

/** Starts a server that can be killed and restarted, and that stops when the test ends. */
async function kept<A extends Served>(
  context: Context,
  begin: (secretAccessKey?: string) => Promise<A>
): Promise<{
  readonly served: () => A
  readonly server: { readonly kill: () => Promise<void>; readonly startAgain: (secret?: string) => Promise<void> }
}> {
  let running = await begin()
  context.onEnd(async () => await running.stop())
  return {
    served: () => running,
    server: {
      kill: async () => {
        running.kill("SIGKILL")
        await running.stop()
      },
      startAgain: async (secretAccessKey) => {
        running = await begin(secretAccessKey)
      }
    }
  }
}
