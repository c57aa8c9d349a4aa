/** Installs and starts Apicurio Registry, and calls the API with which it serves Confluent's serializers. */
import { mkdirSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { freePort } from "../support/free-ports.ts"
import { cached, copyArtifact } from "./apache-kafka/installation.ts"
import { run, type Running, start } from "./child-process.ts"

export const APICURIO_VERSION = "3.3.3"
const API = "/apis/ccompat/v7"
const installDeadlineMs = 300_000
const requestDeadlineMs = 120_000

export interface Apicurio {
  readonly process: Running
  readonly logFile: string
  /** The URL of the Confluent-compatible API. */
  readonly url: string
  /** Whether the instance has replayed its journal. Throws if the process has exited. */
  readonly isReady: () => Promise<boolean>
  /** By default, sends a GET, or a POST if there is a body. Throws unless the request succeeds. */
  readonly request: <Result>(path: string, body?: object, method?: string) => Promise<Result>
}

/** Starts an instance in `dir`. `properties` is the text of its configuration file. */
export type StartApicurio = (dir: string, properties: string) => Promise<Apicurio>

export async function installApicurio(): Promise<StartApicurio> {
  const home = await cached(`apicurio-${APICURIO_VERSION}`, async (target) => {
    const artifact = `io.apicurio:apicurio-registry-app:${APICURIO_VERSION}:tar.gz:all`
    await copyArtifact(artifact, target)
    const archive = join(target, `apicurio-registry-app-${APICURIO_VERSION}-all.tar.gz`)
    await run("tar", ["xzf", archive], { cwd: target, deadlineMs: installDeadlineMs })
    rmSync(archive)
  })
  return async (dir, properties) => await startInstance(join(home, "quarkus-run.jar"), dir, properties)
}

async function startInstance(jar: string, dir: string, properties: string): Promise<Apicurio> {
  mkdirSync(join(dir, "config"), { recursive: true })
  writeFileSync(join(dir, "config", "application.properties"), properties)
  const [port, healthPort] = [await freePort(), await freePort()]
  const local = Object.entries({
    "quarkus.http.host": "127.0.0.1",
    "quarkus.http.port": port,
    "quarkus.management.host": "127.0.0.1",
    "quarkus.management.port": healthPort,
    "quarkus.http.access-log.enabled": false,
    "quarkus.otel.sdk.disabled": true,
    "apicurio.usage.telemetry.enabled": false,
    "java.io.tmpdir": dir
  }).map(([name, value]) => `-D${name}=${value}`)
  const jvm = ["-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:+ExitOnOutOfMemoryError"]
  const logFile = join(dir, "apicurio.log")
  const process = start("java", [...jvm, ...local, "-jar", jar], { cwd: dir, logFile })
  return {
    process,
    logFile,
    url: `http://127.0.0.1:${port}${API}`,
    isReady: async () => {
      if (!process.isRunning()) throw new Error(`Apicurio has exited: see ${logFile}`)
      return (await requestJson(healthPort, "/health/ready").catch(() => undefined)) !== undefined
    },
    request: async (path, body, method) => await requestJson(port, API + path, body, method)
  }
}

async function requestJson<Result>(
  port: number,
  path: string,
  body?: object,
  method = body ? "POST" : "GET"
): Promise<Result> {
  const response = await fetch(`http://127.0.0.1:${port}${path}`, {
    signal: AbortSignal.timeout(requestDeadlineMs),
    method,
    ...(body && { headers: { "content-type": "application/json" }, body: JSON.stringify(body) })
  })
  const text = await response.text()
  if (!response.ok) throw new Error(`${path} returned ${response.status}: ${text}`)
  return JSON.parse(text) as Result
}
