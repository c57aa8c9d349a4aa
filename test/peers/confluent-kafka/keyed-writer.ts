/** Runs keyed_writer.py with a version of confluent-kafka from PyPI, and collects its reports. */
import { join } from "node:path"
import { start, stop } from "../child-process.ts"
import { installConfluent } from "./newest.ts"

export interface WriterReport {
  readonly acknowledged: number
  /** The broker ids that have carried batches since the previous report. */
  readonly brokerIds: readonly number[]
  /** The latencies are absent if no record was acknowledged since the previous report. */
  readonly medianMs?: number
  readonly maxMs?: number
  /** Only the final report has these fields. */
  readonly sent?: number
  readonly errors?: readonly string[]
}

export interface KeyedWriter {
  readonly reports: readonly WriterReport[]
  /** Waits for the records in flight, and returns the final report. */
  readonly finish: () => Promise<WriterReport | undefined>
  readonly stop: () => Promise<unknown>
}

export async function startKeyedWriter(options: {
  readonly version: string
  readonly bootstrap: string
  readonly topic: string
  readonly recordsPerSecond: number
  /** Further librdkafka settings, as `name=value`. */
  readonly settings?: readonly string[]
  readonly logFile: string
}): Promise<KeyedWriter> {
  const { version, bootstrap, topic, recordsPerSecond, settings = [], logFile } = options
  const { program, env } = await installConfluent(version)
  const args = [
    "-B",
    join(import.meta.dirname, "keyed_writer.py"),
    bootstrap,
    topic,
    String(recordsPerSecond),
    ...settings
  ]
  const reports: WriterReport[] = []
  let rest = ""
  const onStdout = (text: string): void => {
    const lines = (rest + text).split("\n")
    rest = lines.pop()!
    reports.push(...lines.map((line) => JSON.parse(line) as WriterReport))
  }
  const running = start(program, args, { env, logFile, onStdout, stdin: "pipe" })
  const finish = async (): Promise<WriterReport | undefined> => {
    running.child.stdin?.end()
    await running.exited
    return reports.at(-1)
  }
  return { reports, finish, stop: () => stop(running) }
}
