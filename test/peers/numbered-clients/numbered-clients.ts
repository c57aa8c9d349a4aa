/**
 * The clients of Java, confluent-kafka and franz-go (../franz-go/numbered.go). Each has a small program that writes or
 * reads numbered records:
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
 * The programs can move between clusters:
 * - They authenticate with SASL PLAIN if NUMBERED_USER and NUMBERED_PASSWORD are set.
 * - A writer starts at NUMBERED_FIRST, and uses the partition as the key. NUMBERED_PAUSE_MS changes its pace.
 * - A reader uses `read_committed`. When its standard input ends, it commits its offsets and leaves its group.
 */
import { basename, delimiter, dirname, join } from "node:path"
import { fileURLToPath } from "node:url"
import { cached, copyDependencies, hash } from "../apache-kafka/installation.ts"
import { run } from "../child-process.ts"
import { installNewestConfluent } from "../confluent-kafka/newest.ts"
import { installOlderJava, OLDER_JAVA } from "../older-runtimes.ts"
import { installPythonPackages } from "../python-packages.ts"

/** The start of a command line. The caller appends the arguments that are described above. */
export interface Command {
  readonly program: string
  readonly args: readonly string[]
  readonly env?: Readonly<Record<string, string>>
}

const folder = dirname(fileURLToPath(import.meta.url))
const installDeadlineMs = 300_000
export const javaVersionOldest = "2.8.2"
export const javaVersionNewest = "4.4.0"

export const installAiokafka = (): Promise<string> => installPythonPackages("aiokafka", ["aiokafka==0.15.0"])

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
  await cached(`kafka-clients-${version}-${hash([join(folder, "pom.xml")])}`, (target) =>
    copyDependencies(join(folder, "pom.xml"), target, `-Dclient.version=${version}`)
  )

const javaClasses = async (source: string, apiVersion: string): Promise<string> =>
  await cached(`${basename(source, ".java")}-${OLDER_JAVA}-${hash([source])}`, async (target) => {
    const jars = join(await javaJars(apiVersion), "*")
    const args = ["--release", OLDER_JAVA, "-cp", jars, "-d", target, source]
    await run("javac", args, { deadlineMs: installDeadlineMs })
  })

export const numberedJava = (): Promise<Command> => javaCommand(javaVersionNewest, join(folder, "NumberedClient.java"))

export const numberedConfluent = async (): Promise<Command> => ({
  program: "python3",
  args: [join(folder, "with_confluent_kafka.py")],
  env: { PYTHONPATH: await installNewestConfluent() }
})
