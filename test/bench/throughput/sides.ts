/** The clusters that `produce-consume` compares. Each has three servers, keeps three copies, and uses TLS throughout. */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { GiB } from "#core/model/byte-units.ts"
import { PLAYGROUND_REGIONS } from "../../../bin/commands/playground/plan.ts"
import { startKafka } from "../../peers/apache-kafka/kafka.ts"
import { start, stop } from "../../peers/child-process.ts"
import { MINIO_KEYS, startMinio } from "../../peers/object-stores/minio.ts"
import { startPostgres } from "../../peers/postgres/postgres.ts"
import { TEST_AUTHORITY } from "../../samples/certificates.ts"
import { agentArguments, NO_AUTOMATIC_GUESTS } from "../../support/agent-process.ts"
import { until } from "../../support/until.ts"
import { agentAt } from "../../system/cluster-agent.ts"
import { freePorts } from "../../system/harness.ts"
import { agentBelow, type Build, launcherArguments } from "./builds.ts"
import { type Plan, type Storage } from "./cases.ts"
import { profiledEnvironment } from "./profile.ts"

export const KAFKA = "Kafka"

export interface Side extends AsyncDisposable {
  readonly name: string
  /** The bootstrap address of each region. */
  readonly brokers: readonly string[]
  readonly caFile: string
  /** The brokers or agents. */
  readonly pids: readonly number[]
  /** The main processes of the S3 server and of PostgreSQL, if the side has them. */
  readonly bucketPid?: number | undefined
  readonly databasePid?: number | undefined
}

const READY_DEADLINE_MS = 120_000
const SETTINGS = {
  s3: { "memory.bytes": 2 * GiB, "metadata.standby.required": false },
  directories: { "memory.bytes": GiB, "flush.interval.ms": 0, "segments.in.flight": 2 }
} as const

function writeIdentity(dir: string) {
  mkdirSync(dir, { recursive: true })
  const identity = TEST_AUTHORITY.identity()
  const [caFile, pemFile] = [join(dir, "ca.pem"), join(dir, "server.pem")]
  writeFileSync(caFile, identity.ca)
  writeFileSync(pemFile, `${identity.cert}\n${identity.key}`)
  return { identity, caFile, pemFile }
}

export async function startKafkaSide(plan: Plan): Promise<Side> {
  const dir = join(plan.dir, "kafka")
  const { caFile, pemFile } = writeIdentity(dir)
  const properties = {
    "listener.security.protocol.map": "CLIENT:SSL,CONTROLLER:SSL",
    "ssl.keystore.type": "PEM",
    "ssl.keystore.location": pemFile,
    "ssl.truststore.type": "PEM",
    "ssl.truststore.location": caFile,
    // The files of deleted topics are removed before the kernel writes them to disk.
    "log.segment.delete.delay.ms": "500",
    "log.initial.task.delay.ms": "0"
  }
  // The JVM's fast AES code needs its optimizing compiler.
  const kafka = await startKafka({
    dir,
    port: await freePorts(),
    nodes: 3,
    heapMiB: 1_024,
    compiled: "fast",
    properties
  })
  return {
    name: KAFKA,
    brokers: kafka.bootstrap,
    caFile,
    pids: kafka.pids,
    [Symbol.asyncDispose]: async () => {
      // In a graceful shutdown, the last nodes would wait for the controller quorum that they have lost.
      for (const node of kafka.pids.keys()) kafka.kill(node, "SIGKILL")
      await kafka.stop()
    }
  }
}

/** Starts one agent in each of three regions, through the build's own launcher. */
export async function startMeridianSide(plan: Plan, build: Build, storage: Storage): Promise<Side> {
  const dir = join(plan.dir, `${build.name}-${storage}`)
  const { identity, caFile, pemFile } = writeIdentity(dir)
  await using started = new AsyncDisposableStack()
  for (const data of ["minio", ...PLAYGROUND_REGIONS])
    started.defer(() => rmSync(join(dir, data), { recursive: true, force: true }))
  const minio = storage === "s3" ? started.use(await startMinio(dir, identity, PLAYGROUND_REGIONS)) : undefined
  const postgres = minio && (await startPostgres({ logFile: join(dir, "postgres.log"), tls: "self-signed" }))
  started.defer(() => postgres?.stop())
  if (minio === undefined) for (const name of PLAYGROUND_REGIONS) mkdirSync(join(dir, name), { recursive: true })

  const topology = {
    cluster: "same-job",
    regions: PLAYGROUND_REGIONS.map((name) => ({ name })),
    buckets: PLAYGROUND_REGIONS.map((name) => ({
      name,
      region: name,
      url:
        minio === undefined ? `file:${name}?fsync=false` : `s3://${name}?region=us-east-1&endpoint=${minio.endpoint}`,
      ...(minio && { credentials: { accessKeyId: MINIO_KEYS.accessKeyId, secretAccessKey: "${env:MINIO_SECRET}" } })
    })),
    metadata: { url: postgres === undefined ? "sqlite:metadata.db?fsync=false" : "${env:DATABASE_URL}" },
    security: { tls: { certificate: pemFile, key: pemFile } },
    settings: { ...SETTINGS[storage], "group.initial.rebalance.delay.ms": 0 }
  }
  const env = {
    ...profiledEnvironment(plan, build.name),
    NODE_EXTRA_CA_CERTS: caFile,
    MINIO_SECRET: MINIO_KEYS.secretAccessKey,
    ...(postgres && {
      DATABASE_URL: `${postgres.url().replace("127.0.0.1", "localhost")}?sslmode=verify-full&sslrootcert=${postgres.certificateFile}`
    })
  }

  const firstPort = await freePorts()
  const agents = PLAYGROUND_REGIONS.map((region, index) => {
    const [port, peerPort, httpPort] = [firstPort + 3 * index, firstPort + 3 * index + 1, firstPort + 3 * index + 2]
    const config = `${region}.yaml`
    writeFileSync(
      join(dir, config),
      JSON.stringify({ ...topology, listeners: [{ name: "secure", port, protocol: "SSL" }] })
    )
    const more = [...NO_AUTOMATIC_GUESTS, ...build.flags]
    const args = agentArguments({ config, region, name: region, peerPort, httpPort, more })
    const logFile = join(dir, `${region}.log`)
    const launcher = started.adopt(
      start(process.execPath, launcherArguments(build, args), { cwd: dir, env, logFile }),
      stop
    )
    const { http } = agentAt({ name: region, region: index, httpPort, pid: () => launcher.pid })
    return { port, logFile, launcher, http }
  })
  for (const { logFile, launcher, http } of agents) {
    await until(`the agent is ready (see ${logFile})`, READY_DEADLINE_MS, async () => {
      if (!launcher.isRunning()) throw new Error(`the agent exited:\n${readFileSync(logFile, "utf8").slice(-2_000)}`)
      return (await http("/ready")).status === 200
    })
  }

  const owned = started.move()
  return {
    name: build.name,
    brokers: agents.map(({ port }) => `127.0.0.1:${port}`),
    caFile,
    pids: agents.map(({ launcher }) => agentBelow(launcher.pid)),
    bucketPid: minio?.pid,
    databasePid: postgres?.pid(),
    [Symbol.asyncDispose]: () => owned.disposeAsync()
  }
}
