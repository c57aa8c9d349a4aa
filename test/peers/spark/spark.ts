/** Apache Spark with its Kafka source, in one JVM that runs any number of batch queries. */
import { join } from "node:path"
import { until } from "../../support/until.ts"
import { installWithPom, javaArguments } from "../apache-kafka/installation.ts"
import { eachLine, start, stop } from "../child-process.ts"

export interface SparkRecord {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly key: string
  readonly value: string
}

export interface Spark {
  /** Runs a batch query with these Kafka source options. The records are sorted by topic, partition and offset. */
  readonly read: (options: Readonly<Record<string, string>>) => Promise<ReadonlyArray<SparkRecord>>
  readonly stop: () => Promise<void>
}

const deadlineMs = 180_000

/** Spark's own launcher gives it access to these internals of the JDK. */
const OPENED_PACKAGES = ["java.lang", "java.lang.invoke", "java.nio", "java.util", "sun.nio.ch", "sun.util.calendar"]

export async function startSpark(dir: string): Promise<Spark> {
  const folder = import.meta.dirname
  const classPath = await installWithPom("spark", join(folder, "pom.xml"), join(folder, "SparkReader.java"))
  const opened = OPENED_PACKAGES.map((name) => `--add-opens=java.base/${name}=ALL-UNNAMED`)
  const args = [...opened, `-Djava.io.tmpdir=${dir}`, ...javaArguments(classPath, 768), "SparkReader"]
  const results: Array<string> = []
  const logFile = join(dir, "spark.log")
  const env = { SPARK_LOCAL_IP: "127.0.0.1" }
  const running = start("java", args, { env, logFile, stdin: "pipe", onStdout: eachLine((line) => results.push(line)) })
  const read: Spark["read"] = async (options) => {
    running.child.stdin!.write(`${JSON.stringify(options)}\n`)
    await until("Spark has run the query", deadlineMs, () => {
      if (!running.isRunning()) throw new Error(`Spark has exited: see ${logFile}`)
      return results.length > 0
    })
    return (JSON.parse(results.shift()!) as Array<SparkRecord>).sort(
      (left, right) =>
        left.topic.localeCompare(right.topic) || left.partition - right.partition || left.offset - right.offset
    )
  }
  return { read, stop: async () => await stop(running) }
}
