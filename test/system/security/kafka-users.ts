/** Creates users in real Kafka clusters (KRaft and ZooKeeper), and exports them in every form that operators can. */
import { cpSync, readdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { AlterUserScramCredentials } from "#core/protocol/api/51-alter-user-scram-credentials.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { installKafka, javaArguments } from "../../peers/apache-kafka/installation.ts"
import { startKafka } from "../../peers/apache-kafka/kafka.ts"
import { installOldKafka, startOldKafka } from "../../peers/apache-kafka/old-kafka.ts"
import { run } from "../../peers/child-process.ts"
import { upsertionOf } from "../../samples/scram-users.ts"
import { until } from "../../support/until.ts"

/** The credentials that exist after all changes. */
export const KAFKA_USERS = [
  { user: "alice", mechanism: "SCRAM-SHA-256", password: "second" },
  { user: "alice", mechanism: "SCRAM-SHA-512", password: "größer", iterations: 8_192 },
  { user: "CN=it's a+b, O=ü/*", mechanism: "SCRAM-SHA-512", password: "odd" }
] as const

const DEADLINE = { deadlineMs: 120_000 }

/** Creates the users in a KRaft cluster, and returns the paths from which they can be imported. */
export const usersOfKraft = async (dir: string, port: number): Promise<ReadonlyArray<string>> => {
  const properties = { "metadata.log.max.snapshot.interval.ms": "2000" }
  const kafka = await startKafka({ dir, port, properties })
  const log = join(dir, "node-0/__cluster_metadata-0")
  const files = (ending: string) =>
    readdirSync(log)
      .filter((name) => name.endsWith(ending))
      .toSorted()
      .map((name) => join(log, name))
  try {
    await makeUsers(port)
    const snapshots = files(".checkpoint").length
    await until(
      "Kafka writes a snapshot with all users",
      DEADLINE.deadlineMs,
      () => files(".checkpoint").length > snapshots + 1
    )
  } finally {
    await kafka.stop()
  }
  const args = ["--cluster-metadata-decoder", "--files", files(".log").join(",")]
  const dump = await outputOf(await installKafka(), "org.apache.kafka.tools.DumpLogSegments", args)
  writeFileSync(join(dir, "dump.txt"), dump)
  return [join(dir, "node-0"), files(".log")[0]!, files(".checkpoint").at(-1)!, join(dir, "dump.txt")]
}

export const usersOfZooKeeper = async (dir: string, port: number): Promise<ReadonlyArray<string>> => {
  const withKafka = async (use: () => Promise<void>): Promise<void> => {
    const kafka = await startOldKafka({ version: "3.9.1", dir, port })
    await use().finally(kafka.stop)
  }
  const paths = [join(dir, "zookeeper-before"), join(dir, "zookeeper"), join(dir, "users.txt")] as const
  await withKafka(() => makeUsers(port))
  // Here the users are in the transaction log. At its next start ZooKeeper writes them into a snapshot.
  cpSync(paths[1], paths[0], { recursive: true })
  await withKafka(async () => {
    const args = ["--zookeeper", `127.0.0.1:${port + 1}`, "--describe", "--entity-type", "users"]
    writeFileSync(paths[2], await outputOf(await installOldKafka("3.9.1"), "kafka.admin.ConfigCommand", args))
  })
  return paths
}

const outputOf = async (jars: string, main: string, args: ReadonlyArray<string>): Promise<Buffer> => {
  const utf8 = ["-Dfile.encoding=UTF-8", "-Dstdout.encoding=UTF-8"]
  return (await run("java", [...utf8, ...javaArguments(`${jars}/*`, 256), main, ...args], DEADLINE)).stdout
}

/** Creates the users. Along the way, one password is replaced and one extra user is deleted. */
const makeUsers = async (port: number): Promise<void> => {
  const earlier = [
    { ...KAFKA_USERS[0], password: "first" },
    { ...KAFKA_USERS[0], user: "gone" }
  ]
  const requests = [
    ...[...earlier, ...KAFKA_USERS].map((each) => ({ deletions: [], upsertions: [upsertionOf(each)] })),
    { deletions: [{ name: "gone", mechanism: 1 }], upsertions: [] }
  ]
  const client = await KafkaClient.connect(port)
  try {
    for (const request of requests) {
      await until("Kafka changes a user", DEADLINE.deadlineMs, async () => {
        const { results } = await client.request(AlterUserScramCredentials, 0, request)
        return results[0]?.errorCode === 0
      })
    }
  } finally {
    client.close()
  }
}
