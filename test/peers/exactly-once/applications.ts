/**
 * Exactly-once applications. Each one reads an input topic, in which partition P has the numbers P, P + N, P + 2N and
 * so on for N partitions. For each input record, it writes one record to the same partition of its output topic.
 *
 * - A copy loop writes the number. It keeps each transaction open for a moment, so that faults hit open transactions.
 *   In its first transaction and every fifth one after that, it writes `aborted` instead, aborts, and continues at the
 *   committed offsets.
 * - A counting application writes the number and its state, which is the count of the partition's records, as in `7 3`.
 * - Kafka Connect writes the number.
 *
 * An application runs until it is killed. It exits by itself only if its client reports a fatal error.
 */
import { mkdtempSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { freePort } from "../../support/free-ports.ts"
import { until } from "../../support/until.ts"
import { installProgram, installWithPom, javaArguments } from "../apache-kafka/installation.ts"
import { installMirrorMaker } from "../apache-kafka/mirror-maker.ts"
import { type Running, start } from "../child-process.ts"
import { systemPython } from "../confluent-kafka/confluent-kafka.ts"
import { installNewestConfluent } from "../confluent-kafka/newest.ts"
import { installFranzGo } from "../franz-go/franz-go.ts"
import { kcatConsume } from "../kcat.ts"
import {
  type Command,
  javaCommand,
  javaVersionNewest,
  javaVersionOldest
} from "../numbered-clients/numbered-clients.ts"

export interface Assignment {
  readonly bootstrap: string
  readonly input: string
  readonly output: string
  readonly partitions: number
  /** A directory that belongs to this application, and that survives its crashes. */
  readonly dir: string
}

export type Launch = (assignment: Assignment) => Promise<Running>

export interface Application {
  /** The application uses its name as its group id and in its transactional ids. */
  readonly name: string
  readonly kind: "copy loop" | "counter" | "connector"
  /** The client supports `transaction.version` 2, in which each transaction has its own producer epoch. */
  readonly usesVersion2?: true
  /** Installs the application if necessary, and returns the function that starts it. */
  readonly install: () => Promise<Launch>
  /** Makes the application crash at a moment of its own choice. By default, a crash is a SIGKILL. */
  readonly crash?: (running: Running) => void
  /** Returns the next input offset of each partition, for an application that does not commit to a consumer group. */
  readonly readOffsets?: (bootstrap: string) => Promise<ReadonlyMap<number, number>>
}

const folder = import.meta.dirname
const deadlineMs = 300_000

export const outputTopicOf = ({ name }: Application, input: string): string => `${name}.${input}`

const launch = ({ program, args, env = {} }: Command, { dir }: Assignment): Running =>
  start(program, args, { env, stdin: "pipe", logFile: join(dir, "application.log") })

const copyLoop = (name: string, install: () => Promise<Command>): Application => ({
  name,
  kind: "copy loop",
  install: async () => {
    const command = await install()
    return async (assignment) => {
      const { bootstrap, input, output } = assignment
      return launch({ ...command, args: [...command.args, bootstrap, input, output, name] }, assignment)
    }
  }
})

const javaLoop = (version: string): Application =>
  copyLoop(`java-${version}`, async () => await javaCommand(version, join(folder, "CopyLoop.java")))

export const javaNewest: Application = { ...javaLoop(javaVersionNewest), usesVersion2: true }
export const javaOldest = javaLoop(javaVersionOldest)

const pythonLoop = join(folder, "copy_loop.py")
export const librdkafkaOfDebian = copyLoop("librdkafka-debian", async () => ({
  program: systemPython,
  args: [pythonLoop]
}))
export const librdkafkaNewest = copyLoop("librdkafka-newest", async () => ({
  program: "python3",
  args: [pythonLoop],
  env: { PYTHONPATH: await installNewestConfluent() }
}))

export const franzGo = copyLoop("franz-go", async () => ({ program: await installFranzGo(), args: ["copy-loop"] }))
export const kafkajs = copyLoop("kafkajs", async () => ({
  program: process.execPath,
  args: [join(folder, "copy-loop.ts")]
}))

export const streams: Application = {
  name: "streams",
  kind: "counter",
  usesVersion2: true,
  install: async () => {
    const java = javaArguments(await installProgram("StreamsApp"), 256)
    return async (assignment) => {
      // With an empty state directory, Streams restores its state from the changelog topic. It also chooses new
      // transactional ids, so the open transaction of a crashed process has to time out.
      const state = mkdtempSync(join(assignment.dir, "state-"))
      const args = ["numbers", assignment.bootstrap, streams.name, state, assignment.input]
      const settings = ["processing.guarantee=exactly_once_v2"]
      return launch({ program: "java", args: [...java, "StreamsApp", ...args, ...settings] }, assignment)
    }
  },
  crash: (running) => void running.child.stdin?.write("crash\n")
}

/**
 * The naming strategy decides how the sink finds the transactions that it must abort after a crash. INCREMENTING tries
 * transactional ids until InitProducerId returns epoch 0, and POOLING lists the open transactions.
 */
const flink = (naming: "INCREMENTING" | "POOLING"): Application => {
  const name = `flink-${naming.toLowerCase()}`
  return {
    name,
    kind: "counter",
    install: async () => {
      const java = javaArguments(
        await installWithPom("flink", join(folder, "flink-pom.xml"), join(folder, "FlinkJob.java")),
        512
      )
      return async (assignment) => {
        const { bootstrap, input, output, partitions, dir } = assignment
        const args = [bootstrap, input, output, name, String(partitions), join(dir, "checkpoints"), naming]
        // A crash leaves Flink's temporary files behind.
        const temporary = `-Djava.io.tmpdir=${dir}`
        return launch({ program: "java", args: [...java, temporary, "FlinkJob", ...args] }, assignment)
      }
    },
    crash: (running) => void running.child.stdin?.end()
  }
}

export const flinkIncrementing = flink("INCREMENTING")
export const flinkPooling = flink("POOLING")

const connectOffsetsTopic = "connect-offsets"

/** A distributed worker with MirrorMaker's source connector, which copies the input topic within the same cluster. */
export const connect: Application = {
  name: "connect",
  kind: "connector",
  usesVersion2: true,
  install: async () => {
    const java = javaArguments(join(await installMirrorMaker(), "*"), 384)
    return async (assignment) => {
      const url = `http://127.0.0.1:${await freePort()}`
      const file = join(assignment.dir, "worker.properties")
      const lines = Object.entries(workerProperties(assignment, url)).map(([key, value]) => `${key}=${value}\n`)
      writeFileSync(file, lines.join(""))
      const args = [...java, "org.apache.kafka.connect.cli.ConnectDistributed", file]
      const worker = launch({ program: "java", args }, assignment)
      await createConnector(worker, url, assignment)
      return worker
    }
  },
  readOffsets: async (bootstrap) => {
    const records = await kcatConsume({ bootstrap, topic: connectOffsetsTopic, deadlineMs })
    return new Map(
      records.map(({ key, value }) => {
        const [, { partition }] = JSON.parse(key.toString()) as [string, { partition: number }]
        return [partition, (JSON.parse(value.toString()) as { offset: number }).offset + 1]
      })
    )
  }
}

const workerProperties = ({ bootstrap }: Assignment, url: string): Record<string, string> => ({
  "bootstrap.servers": bootstrap,
  "group.id": connect.name,
  listeners: url,
  "exactly.once.source.support": "enabled",
  "key.converter": "org.apache.kafka.connect.converters.ByteArrayConverter",
  "value.converter": "org.apache.kafka.connect.converters.ByteArrayConverter",
  "config.storage.topic": "connect-configs",
  "config.storage.replication.factor": "-1",
  "offset.storage.topic": connectOffsetsTopic,
  "offset.storage.replication.factor": "-1",
  "offset.storage.partitions": "1",
  "status.storage.topic": "connect-status",
  "status.storage.replication.factor": "-1",
  "status.storage.partitions": "1",
  // By default, the tasks of a crashed worker stay unassigned for five minutes.
  "scheduled.rebalance.max.delay.ms": "0",
  "plugin.discovery": "service_load"
})

/** Creates the connector through the worker's REST API, unless an earlier worker has created it. */
async function createConnector(worker: Running, url: string, { bootstrap, input }: Assignment): Promise<void> {
  const config = {
    "connector.class": "org.apache.kafka.connect.mirror.MirrorSourceConnector",
    "exactly.once.support": "required",
    "transaction.boundary": "interval",
    "transaction.boundary.interval.ms": "200",
    topics: input,
    // The connector adds the source's alias as a prefix to the name of the topic.
    "source.cluster.alias": connect.name,
    "source.cluster.bootstrap.servers": bootstrap,
    "target.cluster.bootstrap.servers": bootstrap,
    "source.consumer.isolation.level": "read_committed",
    "emit.offset-syncs.enabled": "false",
    "sync.topic.acls.enabled": "false",
    "sync.topic.configs.enabled": "false"
  }
  const body = JSON.stringify({ name: "copy", config })
  let lastResponse = "no response"
  await until(
    () => `the connector exists (${lastResponse})`,
    async () => {
      if (!worker.isRunning()) throw new Error("the Connect worker exited")
      const request = { method: "POST", headers: { "content-type": "application/json" }, body }
      const signal = AbortSignal.timeout(deadlineMs)
      const response = await fetch(`${url}/connectors`, { ...request, signal }).catch(() => undefined)
      lastResponse = (await response?.text()) ?? lastResponse
      return response?.ok === true || lastResponse.includes("already exists")
    }
  )
}
