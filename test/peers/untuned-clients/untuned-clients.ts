/**
 * Small applications that produce with the default settings of their client library:
 *
 *     PROGRAM WORKLOAD BOOTSTRAP TOPIC SECONDS RECORDS_MAX
 *
 * A program sends until the time is over or it has sent RECORDS_MAX records, and waits for all acknowledgements. It then
 * prints a line `SENT_MS ACKNOWLEDGED_MS` for each record, by a monotonic clock. It fails if any record fails. The records
 * are numbered from 0, and `valueOf` defines their values. Each program's header describes its workloads.
 */
import { join } from "node:path"
import { compileWithKafka, javaArguments, kafkaMissing } from "../apache-kafka/installation.ts"
import { run } from "../child-process.ts"
import { installNewestConfluent } from "../confluent-kafka/newest.ts"
import { buildGoProgram, goMissing } from "../go.ts"
import { type Command } from "../numbered-clients/numbered-clients.ts"
import { installPythonPackages, pipMissing } from "../python-packages.ts"

export type Library = "Java" | "librdkafka" | "aiokafka" | "kafkajs" | "sarama"

export interface Application {
  readonly library: Library
  readonly workload: string
}

export interface Timing {
  readonly sentMs: number
  readonly acknowledgedMs: number
}

interface Program {
  readonly missing: () => string | undefined | Promise<string | undefined>
  readonly install: () => Promise<Command>
}

const RECORD_BYTES = 1_000
/** The time that a program may take to start, and to wait for its last acknowledgements. */
const OVERTIME_MS = 120_000

export const valueOf = (number: number): string => String(number).padEnd(RECORD_BYTES, "x")

const here = (file: string): string => join(import.meta.dirname, file)

const python = (script: string, install: () => Promise<string>): Program => ({
  missing: pipMissing,
  install: async () => ({ program: "python3", args: ["-B", here(script)], env: { PYTHONPATH: await install() } })
})

export const PROGRAMS: Readonly<Record<Library, Program>> = {
  Java: {
    missing: kafkaMissing,
    install: async () => {
      const classPath = await compileWithKafka(here("UntunedClient.java"), "streams")
      // Kafka Streams keeps its state in the temporary directory.
      const args = [...javaArguments(classPath, 512, "fast"), "-Djava.io.tmpdir=.", "UntunedClient"]
      return { program: "java", args }
    }
  },
  librdkafka: python("with_confluent_kafka.py", installNewestConfluent),
  aiokafka: python("with_aiokafka.py", () => installPythonPackages("aiokafka", ["aiokafka==0.15.0"])),
  kafkajs: {
    missing: () => undefined,
    install: async () => ({ program: process.execPath, args: [here("with-kafkajs.ts")] })
  },
  sarama: {
    missing: goMissing,
    install: async () => ({ program: await buildGoProgram("untuned-sarama", here("sarama")), args: [] })
  }
}

/** Returns the timing of each record. */
export async function runApplication(
  { library, workload }: Application,
  options: {
    readonly bootstrap: string
    readonly topic: string
    readonly seconds: number
    readonly recordsMax: number
    readonly dir: string
  }
): Promise<readonly Timing[]> {
  const { bootstrap, topic, seconds, recordsMax, dir } = options
  const { program, args, env = {} } = await PROGRAMS[library].install()
  const all = [...args, workload, bootstrap, topic, String(seconds), String(recordsMax)]
  const { stdout } = await run(program, all, { env, cwd: dir, deadlineMs: seconds * 1_000 + OVERTIME_MS })
  // Some libraries log to standard output.
  return Array.from(stdout.toString().matchAll(/^([\d.]+) ([\d.]+)$/gm), ([, sent, acknowledged]) => ({
    sentMs: Number(sent),
    acknowledgedMs: Number(acknowledged)
  }))
}
