/** Compares our message schema with the one in Apache Kafka's client jar. Every difference must be intended. */
import { strict as assert } from "node:assert"
import { join } from "node:path"
import { pathToFileURL } from "node:url"
import { unpackKafkaJar } from "../../peers/apache-kafka/installation.ts"
import { type SystemTest } from "../system-test.ts"

/** These differences are intended. They come from Kafka 4.4 (KIP-1242), whose clients state the expected cluster. */
const newer = [
  "ApiVersions versionMax: ours 5, Kafka's 4",
  "ApiVersions versionLatest: ours 5, Kafka's 4",
  'ApiVersions.request: fields: ours ["clientSoftwareName","clientSoftwareVersion","clusterId","nodeId"], Kafka\'s ["clientSoftwareName","clientSoftwareVersion"]'
]

export const messageSchema: SystemTest = {
  name: "message schema: the same as in kafka-clients 4.3.1",
  needs: ["kafka"],
  deadlineMs: 300_000,
  run: async ({ dir }) => {
    await unpackKafkaJar("kafka-clients", dir)
    // The import is dynamic, so that an error in that module fails only this test, not the whole run.
    const module = pathToFileURL(join(import.meta.dirname, "protocol-schema.ts")).href
    const { compareSchema } = (await import(module)) as { compareSchema: (dir: string) => string[] | Promise<string[]> }
    const differences = await compareSchema(join(dir, "common", "message"))
    assert.deepEqual(differences, newer)
  }
}
