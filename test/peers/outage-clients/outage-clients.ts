/**
 * The client libraries of the outage test (test/system/outages), each behind a small program that executes commands.
 *
 * The programs contain no workload, only calls of their library and the settings that
 * docs/clients.md#set-timeouts-for-failover recommends. A program reads lines of the form `ACTOR COMMAND ARGUMENT…`,
 * and responds to each with `ACTOR ok` or `ACTOR error MESSAGE`. An actor is one producer or consumer. Actors run
 * concurrently, and each has one command at a time.
 *
 *     open BOOTSTRAP [TRANSACTIONAL_ID]       creates the actor's producer, or replaces it
 *     write TOPIC VALUE PARTITION,…           sends the value to each partition, and need not wait
 *     flush                                   fails unless all writes since the last flush are acknowledged
 *     begin, commit, abort
 *     offset GROUP TOPIC PARTITION OFFSET     adds a consumer offset to the transaction
 *     consume BOOTSTRAP GROUP TOPIC,…         prints `ACTOR read TOPIC PARTITION OFFSET VALUE` per committed record
 *
 * `consume` responds only if the consumer fails. The libraries log to standard error.
 */
import { join } from "node:path"
import { installConfluent } from "../confluent-kafka/newest.ts"
import { buildGoProgram } from "../go.ts"
import {
  type Command,
  javaCommand,
  javaVersionNewest,
  javaVersionOldest
} from "../numbered-clients/numbered-clients.ts"
import { installPythonPackages } from "../python-packages.ts"

export interface ClientLibrary {
  readonly name: string
  /** Whether the library has idempotent producers and transactions. */
  readonly isExactlyOnce: boolean
  readonly install: () => Promise<Command>
}

/** The last release of each minor version of confluent-kafka. Its wheel contains librdkafka. */
const CONFLUENT_VERSIONS =
  "2.0.2 2.1.1 2.2.0 2.3.0 2.4.0 2.5.3 2.6.1 2.7.0 2.8.2 2.9.0 2.10.1 2.11.1 2.12.2 2.13.2 2.14.2 2.15.1 2.16.2"

const here = (file: string): string => join(import.meta.dirname, file)

const library = (name: string, install: () => Promise<Command>): ClientLibrary => ({
  name,
  isExactlyOnce: true,
  install
})

const python = (name: string, version: string): ClientLibrary =>
  library(`${name} ${version}`, async () => ({
    program: "python3",
    args: ["-B", here(`with_${name.replace("-", "_")}.py`)],
    env: { PYTHONPATH: await installPythonPackages(name, [`${name}==${version}`]) }
  }))

const confluent = (version: string): ClientLibrary =>
  library(`confluent-kafka ${version}`, async () => ({
    ...(await installConfluent(version)),
    args: ["-B", here("with_confluent_kafka.py")]
  }))

const java = (version: string): ClientLibrary =>
  library(`Java ${version}`, () => javaCommand(version, here("OutageClient.java")))

/** go/go.mod selects the version. */
const go = (name: string, version: string): ClientLibrary =>
  library(`${name} ${version}`, async () => ({
    program: await buildGoProgram("outage-clients", here("go")),
    args: [name]
  }))

export const CLIENT_LIBRARIES: readonly ClientLibrary[] = [
  ...CONFLUENT_VERSIONS.split(" ").map(confluent),
  ...[javaVersionOldest, "3.4.1", "3.9.1", javaVersionNewest].map(java),
  go("franz-go", "1.22.6"),
  go("sarama", "1.63.0"),
  { ...go("kafka-go", "0.4.51"), isExactlyOnce: false },
  library("kafkajs 2.2.4", async () => ({ program: process.execPath, args: [here("with-kafkajs.ts")] })),
  python("kafka-python", "2.3.3"),
  python("kafka-python", "3.0.13"),
  python("aiokafka", "0.15.0")
]
