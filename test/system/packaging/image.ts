/**
 * Tests the container image as users get it: built from its Dockerfile, and run as its own user on a read-only root
 * file system (test/peers/container-image.ts).
 *
 * Four containers form a cluster on PostgreSQL and S3, configured only by arguments and environment variables. Real
 * clients use two of them while each is stopped and replaced, and no record may fail. The arm64 image is built too, and
 * runs in an emulator.
 */
import { strict as assert } from "node:assert"
import { copyFileSync, lstatSync, mkdirSync, readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { ENVIRONMENT, NODE_FLAGS } from "../../../bin/launcher/process-settings.mjs"
import { programLimits } from "../../../bin/limits.ts"
import { delay, type Finished, run, type Running, start, stop } from "../../peers/child-process.ts"
import {
  buildImage,
  EMULATOR,
  firstProcessOf,
  type Image,
  IMAGE_COMMIT,
  inContainer,
  OWN_ARCHITECTURE
} from "../../peers/container-image.ts"
import { startS3Proxy } from "../../peers/object-stores/s3proxy.ts"
import { makeDatabase, startPostgres } from "../../peers/postgres/postgres.ts"
import { NO_AUTOMATIC_GUESTS } from "../../support/agent-process.ts"
import { until } from "../../support/until.ts"
import { type Agent, agentAt } from "../cluster-agent.ts"
import { type ClientCluster, createTopic, freePorts } from "../harness.ts"
import { decide, flowing, startStreams } from "../workload/numbered-streams.ts"
import { recordThroughRegions } from "../workload/record-through-regions.ts"
import { type Context, type SystemTest } from "../system-test.ts"

const MiB = 1024 ** 2
/** The limit excludes Node, whose size changes with its version. */
const sizeMibMax = 45
const stepDeadlineMs = 120_000
const host = "127.0.0.1"
const regions = ["east", "west", "north"] as const
/** The region of each agent. The first two agents serve the same clients. */
const places = ["east", "east", "west", "north"] as const

interface Deployment {
  readonly context: Context
  readonly image: Image
  readonly env: Readonly<Record<string, string>>
  /** The first agent's Kafka port. All other ports, of this agent and of the others, are derived from it. */
  readonly port: number
}

interface Container extends Agent {
  readonly running: Running
  readonly httpPort: number
  readonly startedAtMs: number
}

export const image: SystemTest = {
  name: "image: built without an engine, run as its user on a read-only root, and stopped under load",
  needs: ["image-tools", "postgresql", "s3proxy", "kafka", "kcat", "confluent-kafka", "meridian"],
  deadlineMs: 1_500_000,
  run: async (context) => {
    const built = await buildImage(join(context.dir, "image"), OWN_ARCHITECTURE)
    checkContents(context, built)
    const version = inContainer(built, [...built.config.Entrypoint, "--version"])
    const { stdout } = await run(...version, { deadlineMs: stepDeadlineMs })
    assert(stdout.toString().includes(`(commit ${IMAGE_COMMIT})`), stdout.toString())
    const deployment = { context, image: built, env: await startStores(context), port: await freePorts() }
    const containers = places.slice(0, -1).map((_, index) => startAgent(deployment, index))
    await Promise.all(containers.map(untilReady))
    const last = startAgent(deployment, places.length - 1)
    context.say(`an agent that joins the idle cluster is ready in ${seconds(await untilReady(last))}`)
    await checkProcess(deployment, containers[0]!)
    const ports = places.map((_, index) => deployment.port + index)
    // Both codecs need native modules.
    await recordThroughRegions(ports, "snappy")
    await recordThroughRegions(ports, "lz4")
    await replaceUnderLoad(deployment, containers)
    await checkDrained(deployment, last)
  }
}

export const imageForArm: SystemTest = {
  name: "image for arm64: built on another processor, and run emulated",
  needs: ["image-tools", "arm-emulator", "meridian"],
  deadlineMs: 1_500_000,
  run: async (context) => {
    const built = await buildImage(join(context.dir, "image"), "arm64")
    assert.equal(built.architecture, "arm64")
    checkContents(context, built)
    // Emulation does not survive the entry point's exec of another program, so Node is started directly.
    copyFileSync(EMULATOR, join(built.rootfs, "emulator"))
    const node = ["/emulator", "/usr/local/bin/node", ...NODE_FLAGS]
    const port = await freePorts()
    const topology = {
      cluster: "arm",
      regions: [{ name: "east" }],
      buckets: [{ name: "east", region: "east", url: "memory:" }],
      metadata: { url: "memory:" }
    }
    const command = [...node, "/opt/meridian/dist/meridian.mjs", "agent", "--region", "east", ...portFlags(port)]
    const env = { MERIDIAN_TOPOLOGY: JSON.stringify(topology) }
    const running = start(...inContainer(built, command, env), { logFile: join(context.dir, "agent.log") })
    context.onEnd(async () => await stop(running))
    const health = [...node, ...built.config.Healthcheck.Test.slice(1), "--http-port", `${httpPortOf(port)}`]
    await until("the agent is healthy", stepDeadlineMs, async () => {
      assert(running.isRunning(), "the agent has ended")
      return (await run(...inContainer(built, health), { deadlineMs: stepDeadlineMs, exitCodes: [0, 1] })).code === 0
    })
    await recordThroughRegions([port], "snappy")
    await recordThroughRegions([port], "lz4")
  }
}

function checkContents(context: Context, { rootfs, architecture, compressedBytes }: Image): void {
  const paths = readdirSync(rootfs, { recursive: true, encoding: "utf8" })
  const sizeMib = paths.reduce((sum, path) => sum + lstatSync(join(rootfs, path)).size, 0) / MiB
  const compressedMib = compressedBytes.reduce((sum, bytes) => sum + bytes, 0) / MiB
  const nodeMib = lstatSync(join(rootfs, "usr/local/bin/node")).size / MiB
  const [size, node, compressed] = [sizeMib, nodeMib, compressedMib].map(Math.round)
  context.say(`${architecture}: ${size} MiB, of which Node has ${node}, and ${compressed} MiB compressed`)
  assert(sizeMib - nodeMib <= sizeMibMax, `it has more than ${sizeMibMax} MiB besides Node`)
  assert.deepEqual(paths.filter((path) => /(^|\/)s?bin\//.test(path)).toSorted(), [
    "usr/local/bin/meridian",
    "usr/local/bin/node"
  ])
  const owned = paths.filter((path) => lstatSync(join(rootfs, path)).uid !== 0)
  assert.deepEqual(owned, ["var/lib/meridian"], "what does not belong to root")
  const authorities = readFileSync(join(rootfs, "etc/ssl/certs/ca-certificates.crt"), "latin1")
  assert(authorities.split("\n-----BEGIN CERTIFICATE-----\n").length > 100, "the public authorities are there")
}

/** Starts PostgreSQL and S3, and returns the environment variables that an agent needs to use them. */
async function startStores(context: Context): Promise<Deployment["env"]> {
  const postgres = await startPostgres({ logFile: join(context.dir, "postgres.log") })
  context.onEnd(postgres.stop)
  const dir = join(context.dir, "s3")
  for (const region of regions) mkdirSync(join(dir, "data", region), { recursive: true })
  const s3 = await startS3Proxy({ dir })
  context.onEnd(s3.stop)
  const topology = {
    cluster: "image",
    regions: regions.map((name) => ({ name, zones: [`${name}-a`, `${name}-b`] })),
    buckets: regions.map((name) => ({
      name,
      region: name,
      url: `s3://${name}?region=${name}&endpoint=${s3.endpoint}`
    })),
    metadata: { url: "${env:DATABASE_URL}" }
  }
  return {
    MERIDIAN_TOPOLOGY: JSON.stringify(topology),
    MERIDIAN_SETTING_FLUSH_INTERVAL_MS: "100",
    MERIDIAN_SETTING_METADATA_STANDBY_REQUIRED: "false",
    // The URL has a host name, to check that the image can resolve names.
    DATABASE_URL: (await makeDatabase(postgres.url())).replace(host, "localhost"),
    AWS_ACCESS_KEY_ID: s3.accessKeyId,
    AWS_SECRET_ACCESS_KEY: s3.secretAccessKey,
    AWS_EC2_METADATA_DISABLED: "true"
  }
}

const seconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`
const httpPortOf = (port: number): number => port + 100

function portFlags(port: number): readonly string[] {
  return ["--host", host, "--port", `${port}`, "--peer-port", `${port + 50}`, "--http-port", `${httpPortOf(port)}`]
}

function startAgent({ context, image: built, env, port }: Deployment, index: number): Container {
  const region = places[index]!
  const name = `${region}-${index}`
  const subnets = ["--subnet", `${region}-a=10.0.0.0/8`, "--subnet", `${region}-b=127.0.0.0/8`]
  const flags = [
    "--region",
    region,
    "--name",
    name,
    ...subnets,
    ...portFlags(port + index),
    "--log-format",
    "json",
    ...NO_AUTOMATIC_GUESTS
  ]
  // The last region can be drained only if another region has a guest port for its clients.
  if (region === "west") flags.push("--guest-port", `north=${port + 200}`)
  const command = [...built.config.Entrypoint, ...built.config.Cmd, ...flags]
  const startedAtMs = performance.now()
  const running = start(...inContainer(built, command, env), { logFile: join(context.dir, `${name}.log`) })
  context.onEnd(async () => await stop(running))
  const httpPort = httpPortOf(port + index)
  const agent = agentAt({ name, region: regions.indexOf(region), httpPort, pid: () => firstProcessOf(running.pid) })
  return { ...agent, running, httpPort, startedAtMs }
}

/** Waits until the agent is ready, and returns the milliseconds since its start. */
async function untilReady({ name, running, http, startedAtMs }: Container): Promise<number> {
  await until(`${name} is ready`, stepDeadlineMs, async () => {
    assert(running.isRunning(), `${name} has ended`)
    return (await http("/ready")).status === 200
  })
  return performance.now() - startedAtMs
}

async function health({ image: built }: Deployment, { httpPort }: Container, ...flags: string[]): Promise<Finished> {
  const command = [...built.config.Healthcheck.Test.slice(1), "--http-port", `${httpPort}`, ...flags]
  return await run(...inContainer(built, command), { deadlineMs: stepDeadlineMs, exitCodes: [0, 1, 2] })
}

async function checkProcess(deployment: Deployment, container: Container): Promise<void> {
  const read = (name: string): string => readFileSync(`/proc/${container.pid()}/${name}`, "latin1")
  assert.match(read("status"), /^NSpid:.*\t1$/m)
  assert.match(read("status"), /^Uid:(\t65532){4}$/m)
  assert.match(read("mounts"), /^\S+ \/ \S+ ro,/m)
  assert.deepEqual(
    read("cmdline")
      .split("\0")
      .slice(1, 1 + NODE_FLAGS.length),
    NODE_FLAGS
  )
  for (const [name, value] of Object.entries(ENVIRONMENT)) assert(read("environ").includes(`${name}=${value}\0`), name)
  const log = readFileSync(join(deployment.context.dir, `${container.name}.log`), "utf8")
  const { zone, settings } = JSON.parse(log.split("\n")[0]!) as { zone: string; settings: Record<string, unknown> }
  assert.deepEqual([zone, settings["flush.interval.ms"]], ["east-b", 100])
  const page = await fetch(`http://${host}:${container.httpPort}/`, { signal: AbortSignal.timeout(stepDeadlineMs) })
  assert.match(await page.text(), /^<!doctype html>/)
  const { code, stdout, durationMs } = await health(deployment, container)
  assert.deepEqual([code, stdout.toString()], [0, "started\n"])
  deployment.context.say(`a health check takes ${durationMs.toFixed(0)} ms`)
  const mistaken = await health(deployment, container, "--probe", "well")
  assert.deepEqual([mistaken.code, /--probe/.test(mistaken.stderr)], [2, true])
}

/** Signals only the container's first process, as a container engine does. Returns how long it took to exit. */
async function stopContainer({ image: built }: Deployment, { name, running, signal }: Container): Promise<number> {
  const askedAtMs = performance.now()
  signal(built.config.StopSignal)
  const ended = await Promise.race([running.exited, delay(programLimits.agentStopMs).then(() => "not in time")])
  assert.equal(ended, 0, `the end of ${name}`)
  return performance.now() - askedAtMs
}

async function replaceUnderLoad(deployment: Deployment, containers: readonly Container[]): Promise<void> {
  const { context, port } = deployment
  const bootstrap = [`${host}:${port},${host}:${port + 1}`, `${host}:${port + 2}`]
  const cluster: ClientCluster = {
    bootstrap,
    bootstrapOfAll: bootstrap[0]!,
    createTopic: async (topic, partitions) => await createTopic(bootstrap[0]!, topic, partitions, 1)
  }
  const streams = await startStreams(context, cluster)
  for (const [index, container] of containers.slice(0, 2).entries()) {
    const stopMs = await stopContainer(deployment, container)
    assert.equal((await health(deployment, container)).code, 1, "the health of an agent that has ended")
    const readyMs = await untilReady(startAgent(deployment, index))
    context.say(`${container.name} ended ${seconds(stopMs)} after SIGTERM; the next was ready in ${seconds(readyMs)}`)
    await flowing(streams)
  }
  await decide(context, cluster, streams, [0, 1])
}

/** An orchestrator must be able to replace the agents of a drained region, and must not kill them again and again. */
async function checkDrained(deployment: Deployment, container: Container): Promise<void> {
  const { image: built, port } = deployment
  const drain = ["region", "drain", regions[container.region]!, "--bootstrap-server", `${host}:${port}`]
  await run(...inContainer(built, [...built.config.Entrypoint, ...drain]), { deadlineMs: stepDeadlineMs })
  await stopContainer(deployment, container)
  const next = startAgent(deployment, places.length - 1)
  await until("it says that its region is drained", stepDeadlineMs, async () =>
    (await health(deployment, next, "--probe", "ready")).stderr.includes("is drained")
  )
  await until("it is healthy", stepDeadlineMs, async () => (await health(deployment, next)).code === 0)
}
