/**
 * Runs a ZooKeeper-based Apache Kafka on loopback, with one broker, as an old source cluster for mirror tests.
 *
 * The broker and ZooKeeper are stopped by `stop`, or at the latest when this process exits.
 */
import { mkdirSync, writeFileSync } from "node:fs"
import { connect } from "node:net"
import { dirname, join } from "node:path"
import { fileURLToPath } from "node:url"
import { until } from "../../support/until.ts"
import { type Running, start, stop } from "../child-process.ts"
import { installOlderJava } from "../older-runtimes.ts"
import { cached, copyDependencies, hash } from "./installation.ts"

/** The Kafka versions, each with the Scala version that it was built for. */
const SCALA = { "0.11.0.3": "2.12", "2.8.2": "2.13", "3.9.1": "2.13" } as const
export type OldVersion = keyof typeof SCALA
export const oldVersions = Object.keys(SCALA) as ReadonlyArray<OldVersion>

export interface OldKafkaOptions {
  readonly version: OldVersion
  readonly dir: string
  /** The broker's port. ZooKeeper uses the next port. */
  readonly port: number
  /** Entries of server.properties. They override this module's defaults. */
  readonly properties?: Readonly<Record<string, string>>
}

export interface OldKafka {
  readonly bootstrap: string
  readonly stop: () => Promise<void>
}

const pom = join(dirname(fileURLToPath(import.meta.url)), "old-pom.xml")
const startDeadlineMs = 60_000

export async function startOldKafka(options: OldKafkaOptions): Promise<OldKafka> {
  const { dir, port } = options
  const [jars, program] = await Promise.all([installOldKafka(options.version), installOlderJava()])
  mkdirSync(dir, { recursive: true })
  const zookeeper = { dataDir: join(dir, "zookeeper"), clientPort: port + 1, clientPortAddress: "127.0.0.1" }
  write(join(dir, "zookeeper.properties"), { ...zookeeper, "admin.enableServer": false, maxClientCnxns: 0 })
  write(join(dir, "server.properties"), {
    "broker.id": 0,
    listeners: `PLAINTEXT://127.0.0.1:${port}`,
    "zookeeper.connect": `127.0.0.1:${port + 1}`,
    "log.dirs": join(dir, "log"),
    "offsets.topic.replication.factor": 1,
    "offsets.topic.num.partitions": 1,
    "group.initial.rebalance.delay.ms": 0,
    ...options.properties
  })
  const running: Array<Running> = []
  const launch = async (main: string, name: string, at: number): Promise<void> => {
    const java = ["-Xmx320m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", `${jars}/*`]
    const child = start(program, [...java, main, join(dir, `${name}.properties`)], {
      logFile: join(dir, `${name}.log`)
    })
    running.push(child)
    await until(`${name} of Kafka ${options.version} listens on ${at}`, startDeadlineMs, async () => {
      if (!child.isRunning()) throw new Error(`${name} of Kafka ${options.version} ended: see ${dir}/${name}.log`)
      return await listens(at)
    })
  }
  const end = async (): Promise<void> => {
    for (const child of running.toReversed()) await stop(child)
  }
  try {
    await launch("org.apache.zookeeper.server.quorum.QuorumPeerMain", "zookeeper", port + 1)
    await launch("kafka.Kafka", "server", port)
  } catch (error) {
    await end()
    throw error
  }
  return { bootstrap: `127.0.0.1:${port}`, stop: end }
}

export async function installOldKafka(version: OldVersion): Promise<string> {
  const versions = [`-Dkafka.version=${version}`, `-Dscala.version=${SCALA[version]}`]
  return await cached(`kafka-${version}-${hash([pom])}`, (target) => copyDependencies(pom, target, ...versions))
}

function write(file: string, settings: Readonly<Record<string, string | number | boolean>>): void {
  const lines = Object.entries(settings).map(([key, value]) => `${key}=${value}\n`)
  writeFileSync(file, lines.join(""))
}

export function listens(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host: "127.0.0.1", port })
    socket.once("connect", () => {
      socket.destroy()
      resolve(true)
    })
    socket.once("error", () => resolve(false))
  })
}
