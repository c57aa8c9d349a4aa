/**
 * Widely used client libraries, old and new. Each has a small program that writes or reads numbered records:
 *
 *     write BOOTSTRAP TOPIC PARTITIONS TIMEOUT_MS
 *     read BOOTSTRAP TOPIC GROUP TIMEOUT_MS
 *
 * The programs use the default settings of their library, except for the request timeout. A TIMEOUT_MS of "default"
 * keeps that too. The libraries log to standard error.
 * - A writer sends about 25 records per second, idempotently, until its standard input closes. For each record, it
 *   prints "ACK number partition offset milliseconds" or "FAIL number reason". Its last line is "END sent".
 * - A reader prints "READ number partition offset milliseconds" for each record until it is stopped.
 *
 * The programs for Java, confluent-kafka and franz-go (../franz-go/numbered.go) can also move between clusters:
 * - They authenticate with SASL PLAIN if NUMBERED_USER and NUMBERED_PASSWORD are set.
 * - A writer starts at NUMBERED_FIRST, and uses the partition as the key. NUMBERED_PAUSE_MS changes its pace.
 * - A reader uses `read_committed`. When its standard input ends, it commits its offsets and leaves its group.
 */
import { basename, delimiter, dirname, join } from "node:path"
import { fileURLToPath } from "node:url"
import { cached, copyDependencies, hash, javaMissing } from "../apache-kafka/installation.ts"
import { run } from "../child-process.ts"
import { confluentMissing, systemPython } from "../confluent-kafka/confluent-kafka.ts"
import { installNewestConfluent } from "../confluent-kafka/newest.ts"
import { goMissing } from "../go.ts"
import { installOlderJava, OLDER_JAVA } from "../older-runtimes.ts"
import { installPythonPackages, pipMissing } from "../python-packages.ts"

export interface NumberedClient {
  readonly name: string
  readonly missing: () => string | undefined | Promise<string | undefined>
  /** Installs the client if necessary, and returns its command. */
  readonly command: () => Promise<Command>
  /**
   * The number of consecutive request timeouts before the client fails over from a frozen agent, which accepts
   * connections but does not respond. Some clients first reconnect to the same agent.
   */
  readonly timeoutsWhenFrozen: number
  /** A short request timeout. It is at least the one that docs/clients.md#set-timeouts-for-failover recommends. */
  readonly advisedTimeoutMs: number
  /** The client may forget all agents except its bootstrap servers, so one of those must be in another region. */
  readonly forgetsAgents?: true
}

/** The start of a command line. The caller appends the arguments that are described above. */
export interface Command {
  readonly program: string
  readonly args: readonly string[]
  readonly env?: Readonly<Record<string, string>>
}

const folder = dirname(fileURLToPath(import.meta.url))
const installDeadlineMs = 300_000
const advisedTimeoutMs = 4_000
export const javaVersionOldest = "2.8.2"
export const javaVersionNewest = "4.4.0"

const python = (
  name: string,
  script: string,
  install: () => Promise<string>,
  timeoutsWhenFrozen = 1
): NumberedClient => ({
  name,
  timeoutsWhenFrozen,
  advisedTimeoutMs,
  missing: pipMissing,
  command: async () => ({ program: "python3", args: [join(folder, script)], env: { PYTHONPATH: await install() } })
})

export const installAiokafka = (): Promise<string> => installPythonPackages("aiokafka", ["aiokafka==0.15.0"])

const kafkaPython = (version: string, timeoutsWhenFrozen: number): NumberedClient => {
  const install = (): Promise<string> => installPythonPackages("kafka-python", [`kafka-python==${version}`])
  return python(`kafka-python ${version}`, "with_kafka_python.py", install, timeoutsWhenFrozen)
}

const java = (version: string): NumberedClient => ({
  name: `Java ${version}`,
  timeoutsWhenFrozen: 1,
  advisedTimeoutMs,
  missing: () => javaMissing("javac"),
  command: async () => await javaCommand(version, join(folder, "NumberedClient.java"))
})

/**
 * Returns the command that runs a Java source file with the given version of Kafka's client. By default, the file is
 * compiled against the oldest client, like an application that upgrades by replacing only the client jar.
 */
export async function javaCommand(version: string, source: string, apiVersion = javaVersionOldest): Promise<Command> {
  const classPath = [await javaClasses(source, apiVersion), join(await javaJars(version), "*")].join(delimiter)
  const quick = ["-Xmx128m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
  const program = Number.parseInt(version) < 4 ? await installOlderJava() : "java"
  return { program, args: [...quick, "-cp", classPath, basename(source, ".java")] }
}

const javaJars = async (version: string): Promise<string> =>
  await cached(`kafka-clients-${version}-${digestOf("pom.xml")}`, (target) =>
    copyDependencies(join(folder, "pom.xml"), target, `-Dclient.version=${version}`)
  )

const javaClasses = async (source: string, apiVersion: string): Promise<string> =>
  await cached(`${basename(source, ".java")}-${OLDER_JAVA}-${hash([source])}`, async (target) => {
    const jars = join(await javaJars(apiVersion), "*")
    const args = ["--release", OLDER_JAVA, "-cp", jars, "-d", target, source]
    await run("javac", args, { deadlineMs: installDeadlineMs })
  })

export const confluentOld: NumberedClient = {
  name: "confluent-kafka of Debian",
  timeoutsWhenFrozen: 2,
  advisedTimeoutMs,
  missing: confluentMissing,
  command: async () => ({ program: systemPython, args: [join(folder, "with_confluent_kafka.py")] })
}
export const kafkajs: NumberedClient = {
  name: "kafkajs 2.2.4",
  timeoutsWhenFrozen: 3,
  // The timeout exceeds the session timeout. After a join times out, kafkajs joins as a new member, which has to wait
  // until the old member's session expires.
  advisedTimeoutMs: 8_000,
  forgetsAgents: true,
  missing: () => undefined,
  command: async () => ({ program: process.execPath, args: [join(folder, "with-kafkajs.ts")] })
}
const sarama: NumberedClient = {
  name: "sarama 1.63.0",
  timeoutsWhenFrozen: 7,
  advisedTimeoutMs,
  forgetsAgents: true,
  missing: goMissing,
  command: async () => {
    const built = await cached(
      `sarama-${digestOf("sarama/main.go", "sarama/go.mod", "sarama/go.sum")}`,
      async (target) => {
        const options = { cwd: join(folder, "sarama"), deadlineMs: installDeadlineMs, env: { CGO_ENABLED: "0" } }
        await run("go", ["build", "-o", join(target, "sarama"), "."], options)
      }
    )
    return { program: join(built, "sarama"), args: [] }
  }
}
export const confluentNewest: NumberedClient = {
  ...python("confluent-kafka 2.16.2", "with_confluent_kafka.py", installNewestConfluent),
  forgetsAgents: true
}
export const javaOldest = java(javaVersionOldest)
export const javaNewest = java(javaVersionNewest)

export const all: readonly NumberedClient[] = [
  javaOldest,
  java("3.9.1"),
  javaNewest,
  confluentOld,
  confluentNewest,
  // This version requires a request timeout above the minimum session timeout.
  // The producer may request metadata from the frozen agent, and then resend its batches there, which times out too.
  { ...kafkaPython("2.2.1", 3), advisedTimeoutMs: 6_500 },
  kafkaPython("3.0.13", 2),
  python("aiokafka 0.15.0", "with_aiokafka.py", installAiokafka, 6),
  kafkajs,
  sarama
]

/**
 * Returns the clients that can run on this machine, filtered by the pattern in MERIDIAN_TEST_CLIENTS. It installs them
 * up front, so that no test has to wait for an installation.
 */
export async function installed(
  clients: readonly NumberedClient[],
  say: (line: string) => void
): Promise<readonly NumberedClient[]> {
  const wanted = new RegExp(process.env["MERIDIAN_TEST_CLIENTS"] ?? "")
  const present: NumberedClient[] = []
  for (const client of clients.filter(({ name }) => wanted.test(name))) {
    const reason = await client.missing()
    if (reason === undefined) {
      await client.command()
      present.push(client)
    } else say(`without ${client.name}: ${reason}`)
  }
  if (present.length === 0) throw new Error("no client can be had here")
  return present
}

function digestOf(...files: readonly string[]): string {
  return hash(files.map((file) => join(folder, file)))
}
