/** Two playgrounds for mirror tests. One is the source cluster of the other. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert } from "vitest"
import { Kafka, logLevel } from "kafkajs"
import { type Ended, runMeridian } from "../../unit/bin/meridian-process.ts"
import { temporaryDirectory } from "../../unit/bin/temporary-directory.ts"
import { until } from "../../support/until.ts"
import { HOST, type Playground, start } from "../started-playground.ts"

/** One region is enough, because mirroring does not depend on how segments are replicated. */
const topologyOf = (cluster: string): string => `cluster: ${cluster}
regions: [{ name: here }]
buckets: [{ name: a, region: here, url: "file:a?fsync=false" }]
metadata: { url: "sqlite:metadata.db?fsync=false" }
settings: { flush.interval.ms: 0, format.upgrade.delay.ms: 1000, group.initial.rebalance.delay.ms: 0 }
`

export interface Started {
  readonly dir: string
  readonly port: number
  readonly client: Kafka
  readonly playground: Playground
}

export const startWith = (cluster: string, ...flags: ReadonlyArray<string>): Promise<Started> => {
  const dir = temporaryDirectory()
  writeFileSync(join(dir, "topology.yaml"), topologyOf(cluster))
  return startIn(dir, ...flags)
}

/** Starts a playground in a directory, or restarts it with the data that is already there. */
export const startIn = async (dir: string, ...flags: ReadonlyArray<string>): Promise<Started> => {
  const playground = await start(dir, ...flags)
  const port = playground.kafka
  const client = new Kafka({ clientId: "test", brokers: [`${HOST}:${port}`], logLevel: logLevel.NOTHING })
  return { dir, port, client, playground }
}

export type Mirror = (action: string, ...rest: ReadonlyArray<string>) => Promise<Ended>

/** Returns a function that runs `meridian mirror …` against the cluster. */
export const mirrorOf =
  ({ port }: Pick<Started, "port">): Mirror =>
  (action, ...rest) =>
    runMeridian("mirror", action, ...rest, "--bootstrap-server", `${HOST}:${port}`)

/** Writes the document of a mirror named `old`. `more` is YAML with additional fields. */
export const writeDocument = (
  copy: Pick<Started, "dir">,
  source: Pick<Started, "port">,
  { include, more = "" }: { readonly include: string; readonly more?: string }
): string => {
  const document = join(copy.dir, "mirror.yaml")
  const text = `name: old\nsource: { bootstrap: "${HOST}:${source.port}" }\ntopics: { include: [${include}] }\n${more}`
  writeFileSync(document, text)
  return document
}

export const apply = (mirror: Mirror, document: string): Promise<unknown> =>
  until("the new cluster can write copies", async () => {
    const { exitCode, stderr } = await mirror("apply", document)
    if (exitCode !== 0) assert.match(stderr, /a mirror needs format level/)
    return exitCode === 0
  })

/** Returns the end offset of each partition as sorted strings such as `0: 17`, or an empty list on an error. */
export const endsOf = async ({ client }: Pick<Started, "client">, topic: string): Promise<ReadonlyArray<string>> => {
  const admin = client.admin()
  await admin.connect()
  try {
    return (await admin.fetchTopicOffsets(topic)).map(({ partition, high }) => `${partition}: ${high}`).toSorted()
  } catch {
    return []
  } finally {
    await admin.disconnect()
  }
}

export const untilCopied = async (source: Started, copy: Started, topic: string): Promise<void> => {
  const ends = String(await endsOf(source, topic))
  await until(`${topic} is copied`, async () => String(await endsOf(copy, topic)) === ends)
}

/** Returns the values that a `read_committed` consumer reads, up to the value "last". */
export const readUntilLast = async ({ client }: Started, topic: string): Promise<ReadonlyArray<string>> => {
  const values: Array<string> = []
  const consumer = client.consumer({ groupId: `reader-${topic}`, maxWaitTimeInMs: 100 })
  await consumer.subscribe({ topic, fromBeginning: true })
  await consumer.run({ autoCommit: false, eachMessage: async ({ message }) => void values.push(String(message.value)) })
  await until("the last record is read", () => values.includes("last"))
  await consumer.disconnect()
  return values
}
