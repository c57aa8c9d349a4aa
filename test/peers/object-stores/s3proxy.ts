/**
 * Runs S3Proxy, a real S3 server that stores objects as files. Its jars come from Maven Central.
 *
 * It verifies signatures and checksums, and exactly one of several racing conditional writes wins. A stopped server
 * keeps its data, and can be restarted in the same folder.
 */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { cached, copyDependencies, hash, javaMissing } from "../apache-kafka/installation.ts"
import { type Running, start, stop } from "../child-process.ts"
import { freePort } from "../../support/free-ports.ts"
import { until } from "../../support/until.ts"

const pom = join(import.meta.dirname, "s3proxy-pom.xml")
const logging = join(import.meta.dirname, "s3proxy-logback.xml")
const startDeadlineMs = 60_000
const heapMiB = 384

export interface S3Proxy {
  readonly endpoint: string
  readonly accessKeyId: string
  readonly secretAccessKey: string
  readonly kill: (signal: NodeJS.Signals) => void
  readonly stop: () => Promise<void>
}

/** Returns the reason why S3Proxy cannot run on this machine, or undefined if it can. */
export async function s3ProxyMissing(): Promise<string | undefined> {
  return await javaMissing("java")
}

/** Starts a server, and downloads the jars if they are not cached. */
export async function startS3Proxy(options: {
  readonly dir: string
  readonly port?: number
  /** The secret of the server's only access key. */
  readonly secretAccessKey?: string
}): Promise<S3Proxy> {
  const jars = await cached(`s3proxy-${hash([pom])}`, (target) => copyDependencies(pom, target))
  const port = options.port ?? (await freePort())
  const accessKeyId = "AKTEST"
  const { secretAccessKey = "secret-of-the-test" } = options
  const data = join(options.dir, "data")
  mkdirSync(data, { recursive: true })
  const properties = {
    "s3proxy.endpoint": `http://127.0.0.1:${port}`,
    "s3proxy.authorization": "aws-v2-or-v4",
    "s3proxy.identity": accessKeyId,
    "s3proxy.credential": secretAccessKey,
    // Placeholder credentials for the file system backend, which does not check them.
    "jclouds.identity": "none",
    "jclouds.credential": "none",
    "jclouds.provider": "filesystem-nio2",
    "jclouds.filesystem.basedir": data
  }
  const file = join(options.dir, "s3proxy.conf")
  writeFileSync(
    file,
    Object.entries(properties)
      .map(([name, value]) => `${name}=${value}\n`)
      .join("")
  )
  const logFile = join(options.dir, "s3proxy.log")
  const java = [`-Xmx${heapMiB}m`, "-XX:+UseSerialGC", `-Dlogback.configurationFile=${logging}`, "-cp", `${jars}/*`]
  const running = start("java", [...java, "org.gaul.s3proxy.Main", "--properties", file], { logFile })
  try {
    await until(`S3Proxy answers (see ${logFile})`, startDeadlineMs, () => answers(port, running, logFile))
  } catch (error) {
    await stop(running)
    throw error
  }
  return {
    endpoint: `http://127.0.0.1:${port}`,
    accessKeyId,
    secretAccessKey,
    kill: running.kill,
    stop: () => stop(running)
  }
}

async function answers(port: number, running: Running, logFile: string): Promise<boolean> {
  if (!running.isRunning()) throw new Error(`S3Proxy ended:\n${readFileSync(logFile, "utf8").slice(-2_000)}`)
  try {
    // Any response shows that the server is up. It rejects this request, which is unsigned.
    await (await fetch(`http://127.0.0.1:${port}/`)).arrayBuffer()
    return true
  } catch {
    return false
  }
}
