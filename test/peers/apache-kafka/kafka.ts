/**
 * Runs a real Apache Kafka cluster in KRaft mode on loopback, and Kafka's command-line tools.
 *
 * Each node is one process that is both broker and controller. It has a client port, which also carries inter-broker
 * traffic, and a controller port. A stopped cluster keeps its data, and can be restarted in the same folder.
 *
 * Invariant: a node that this module starts is stopped by `stop`, or at the latest when this process exits.
 */
import { randomBytes } from "node:crypto"
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { until } from "../../support/until.ts"
import { type Finished, type Host, type Running, start, stop } from "../child-process.ts"
import { type Compiled, installKafka, javaArguments, runJava } from "./installation.ts"
import { installOldKafka, listens } from "./old-kafka.ts"

export interface KafkaOptions {
  /** Data, logs and configuration of the cluster. */
  readonly dir: string
  /** The nodes serve clients on `port`, `port + 1` and so on. The controllers use the ports after those. */
  readonly port: number
  /** The default is the version in pom.xml. */
  readonly version?: "3.9.1" | undefined
  readonly nodes?: number
  /** The host of each node. The default is loopback. */
  readonly hosts?: readonly Host[]
  /** Entries of server.properties. They override this module's defaults. */
  readonly properties?: Readonly<Record<string, string>>
  /** System properties of the JVM. */
  readonly systemProperties?: Readonly<Record<string, string>>
  /** Gives each node a separate listener for inter-broker traffic. */
  readonly replicationListener?: (node: number) => ReplicationListener
  readonly heapMiB?: number
  readonly compiled?: Compiled
}

interface ReplicationListener {
  readonly port: number
  /** The host name that the node advertises. */
  readonly name: string
  /** The file with which the node resolves all names. */
  readonly hostsFile: string
}

export interface KafkaCluster {
  /** One address per node. */
  readonly bootstrap: readonly string[]
  readonly pids: readonly number[]
  readonly kill: (node: number, signal: NodeJS.Signals) => void
  /** Restarts a killed node with its existing data. */
  readonly startAgain: (node: number) => Promise<void>
  readonly stop: () => Promise<void>
}

const startDeadlineMs = 60_000
const tools: Readonly<Record<string, string>> = {
  acls: "org.apache.kafka.tools.AclCommand",
  cluster: "org.apache.kafka.tools.ClusterTool",
  configs: "kafka.admin.ConfigCommand",
  "console-consumer": "org.apache.kafka.tools.consumer.ConsoleConsumer",
  "console-producer": "org.apache.kafka.tools.ConsoleProducer",
  "console-share-consumer": "org.apache.kafka.tools.consumer.ConsoleShareConsumer",
  "consumer-groups": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
  "delete-records": "org.apache.kafka.tools.DeleteRecordsCommand",
  features: "org.apache.kafka.tools.FeatureCommand",
  "get-offsets": "org.apache.kafka.tools.GetOffsetShell",
  groups: "org.apache.kafka.tools.GroupsCommand",
  "leader-election": "org.apache.kafka.tools.LeaderElectionCommand",
  "log-dirs": "org.apache.kafka.tools.LogDirsCommand",
  "metadata-quorum": "org.apache.kafka.tools.MetadataQuorumCommand",
  "producer-perf": "org.apache.kafka.tools.ProducerPerformance",
  "reassign-partitions": "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
  "server-start": "kafka.Kafka",
  "share-groups": "org.apache.kafka.tools.consumer.group.ShareGroupCommand",
  storage: "kafka.tools.StorageTool",
  topics: "org.apache.kafka.tools.TopicCommand",
  transactions: "org.apache.kafka.tools.TransactionsCommand",
  "verifiable-consumer": "org.apache.kafka.tools.VerifiableConsumer",
  "verifiable-producer": "org.apache.kafka.tools.VerifiableProducer"
}

/** Runs one of Kafka's tools by the name of its shell script without `kafka-` and `.sh`. */
export async function kafkaTool(
  name: string,
  args: readonly string[],
  options: Parameters<typeof runJava>[3]
): Promise<Finished> {
  return await runJava(`${await installKafka()}/*`, toolClass(name), args, options)
}

export function toolClass(name: string): string {
  const main = tools[name]
  if (main === undefined) throw new Error(`no tool ${name}: one of ${Object.keys(tools).join(", ")}`)
  return main
}

/** Starts a cluster, and returns when every node has logged that it has started. */
export async function startKafka(options: KafkaOptions): Promise<KafkaCluster> {
  const nodes = options.nodes ?? 1
  const jars = options.version === undefined ? await installKafka() : await installOldKafka(options.version)
  mkdirSync(options.dir, { recursive: true })
  for (let node = 0; node < nodes; node++) writeFileSync(propertiesFile(options.dir, node), properties(options, node))
  if (!existsSync(join(options.dir, "node-0", "meta.properties"))) await format(options, jars)
  const running: Running[] = []
  try {
    for (let node = 0; node < nodes; node++) running.push(await launch(options, jars, node))
    for (let node = 0; node < nodes; node++) await ready(options, node, running)
  } catch (error) {
    await Promise.all(running.map(stop))
    throw error
  }
  return {
    bootstrap: running.map((_, node) => `${addressOf(options, node)}:${options.port + node}`),
    get pids() {
      return running.map(({ pid }) => pid)
    },
    kill: (node, signal) => running[node]?.kill(signal),
    startAgain: async (node) => {
      await running[node]?.exited
      running[node] = await launch(options, jars, node)
      await ready(options, node, running)
    },
    stop: async () => {
      await Promise.all(running.map(stop))
    }
  }
}

async function launch(options: KafkaOptions, jars: string, node: number): Promise<Running> {
  const java = javaArguments(`${jars}/*`, options.heapMiB ?? 512, options.compiled)
  const system = Object.entries(options.systemProperties ?? {}).map(([name, value]) => `-D${name}=${value}`)
  const replication = options.replicationListener?.(node)
  if (replication !== undefined) system.push(`-Djdk.net.hosts.file=${replication.hostsFile}`)
  const args = [...java, ...system, toolClass("server-start"), propertiesFile(options.dir, node)]
  // Truncate the log, so that `ready` does not find the startup message of an earlier run.
  writeFileSync(logFile(options.dir, node), "")
  const host = options.hosts?.[node]
  return start("java", args, { logFile: logFile(options.dir, node), ...(host && { network: host.network }) })
}

async function ready(options: KafkaOptions, node: number, running: readonly Running[]): Promise<void> {
  const log = logFile(options.dir, node)
  await until(`node ${node} of Apache Kafka starts (see ${log})`, startDeadlineMs, async () => {
    // The jars of an old version include no logger. Such a broker opens its port as the last step of its startup.
    if (options.version !== undefined && (await listens(options.port + node))) return true
    if (readFileSync(log, "utf8").includes("Kafka Server started")) return true
    if (running[node]?.isRunning() === true) return false
    throw new Error(`node ${node} of Apache Kafka ended:\n${readFileSync(log, "utf8").slice(-2_000)}`)
  })
}

/** Formats the storage. All nodes need the same cluster id and initial controllers to form a quorum. */
async function format(options: KafkaOptions, jars: string): Promise<void> {
  const nodes = options.nodes ?? 1
  const cluster = uuid()
  const controllers = Array.from({ length: nodes }, (_, node) => `${node}@${controllerOf(options, node)}:${uuid()}`)
  const list = controllers.join(",")
  await Promise.all(
    controllers.map((_, node) =>
      runJava(
        `${jars}/*`,
        toolClass("storage"),
        ["format", "-t", cluster, "-c", propertiesFile(options.dir, node), "--initial-controllers", list],
        { deadlineMs: startDeadlineMs }
      )
    )
  )
}

function properties(options: KafkaOptions, node: number): string {
  const nodes = options.nodes ?? 1
  const replicas = String(Math.min(nodes, 3))
  const minIsr = nodes < 3 ? "1" : "2"
  const controllers = Array.from({ length: nodes }, (_, other) => controllerOf(options, other))
  const client = `${addressOf(options, node)}:${options.port + node}`
  const listeners = `CLIENT://${client},CONTROLLER://${controllerOf(options, node)}`
  const replication = options.replicationListener?.(node)
  const settings: Record<string, string> = {
    "process.roles": "broker,controller",
    "node.id": String(node),
    "log.dirs": join(options.dir, `node-${node}`),
    listeners,
    "advertised.listeners": `CLIENT://${client}`,
    "listener.security.protocol.map": "CLIENT:PLAINTEXT,CONTROLLER:PLAINTEXT",
    "inter.broker.listener.name": "CLIENT",
    "controller.listener.names": "CONTROLLER",
    "controller.quorum.bootstrap.servers": controllers.join(","),
    "default.replication.factor": replicas,
    "min.insync.replicas": minIsr,
    "offsets.topic.replication.factor": replicas,
    "offsets.topic.num.partitions": "4",
    "transaction.state.log.replication.factor": replicas,
    "transaction.state.log.min.isr": minIsr,
    "transaction.state.log.num.partitions": "4",
    "share.coordinator.state.topic.replication.factor": replicas,
    "share.coordinator.state.topic.min.isr": minIsr,
    "share.coordinator.state.topic.num.partitions": "4",
    "group.initial.rebalance.delay.ms": "0",
    ...(replication && {
      listeners: `${listeners},REPLICATION://${addressOf(options, node)}:${replication.port}`,
      "advertised.listeners": `CLIENT://${client},REPLICATION://${replication.name}:${replication.port}`,
      "listener.security.protocol.map": "CLIENT:PLAINTEXT,CONTROLLER:PLAINTEXT,REPLICATION:PLAINTEXT",
      "inter.broker.listener.name": "REPLICATION"
    }),
    ...options.properties
  }
  return Object.entries(settings)
    .map(([key, value]) => `${key}=${value}\n`)
    .join("")
}

function addressOf({ hosts }: KafkaOptions, node: number): string {
  return hosts?.[node]?.address ?? "127.0.0.1"
}

function controllerOf(options: KafkaOptions, node: number): string {
  return `${addressOf(options, node)}:${options.port + (options.nodes ?? 1) + node}`
}

/** Returns a UUID in Kafka's format. It starts with a letter, so that tools do not mistake it for an option. */
function uuid(): string {
  return `M${randomBytes(15).toString("base64url")}A`
}

function propertiesFile(dir: string, node: number): string {
  return join(dir, `node-${node}.properties`)
}

function logFile(dir: string, node: number): string {
  return join(dir, `node-${node}.log`)
}
