/**
 * An Avro application moves from Apache Kafka and one Apicurio Registry to Meridian and another. The mirror copies the
 * schemas over HTTP, and the application reads its old and new records after the first registry has stopped.
 */
import { strict as assert } from "node:assert"
import { join } from "node:path"
import { type Apicurio, installApicurio } from "../../peers/apicurio.ts"
import { stop } from "../../peers/child-process.ts"
import { readAvro, writeAvro } from "../../peers/confluent-kafka/avro-application.ts"
import { until } from "../../support/until.ts"
import { applyMirror, askMirror, SOON_READY, untilStatus } from "../mirror/mirror-commands.ts"
import { startSource } from "../mirror/single-broker.ts"
import { type Context, type SystemTest } from "../system-test.ts"
import { stepDeadlineMs } from "./recipe.ts"

const topic = "orders"
const API_DOCUMENT = "shop-api"
const recordOf = (name: string, ...fields: readonly object[]): string =>
  JSON.stringify({ type: "record", name, fields })
const numberField = (name: string) => ({ name, type: "int", default: 0 })
const CUSTOMER = recordOf("Customer", { name: "name", type: "string" })
const references = [{ name: "Customer", subject: "shop/customer", version: 1 }]
const customer = { name: "Ada" }

/** Each generation of the application adds a field. */
function jobOf(generation: number) {
  const names = Array.from({ length: generation }, (_, index) => `field${index}`)
  const schema = recordOf("Order", { name: "customer", type: "Customer" }, ...names.map(numberField))
  return { schema, references, records: [{ customer, ...Object.fromEntries(names.map((name) => [name, generation])) }] }
}

export const copiedSchemas: SystemTest = {
  name: "schema registry: an Avro application moves with its schemas",
  needs: ["kafka", "pip", "meridian"],
  deadlineMs: 900_000,
  run: async (context) => {
    const [[source, target], kafka] = await Promise.all([startRegistries(context), startSource(context)])
    const mirrorSecrets = `env:SCHEMA_REGISTRY@${new URL(source.url).host}+${new URL(target.url).host}`
    const cluster = await context.startCluster({ settings: { ...SOON_READY, "mirror.allowed.secrets": mirrorSecrets } })
    const before = { bootstrap: kafka.bootstrapOfAll, topic, registryUrl: source.url }
    const after = { bootstrap: cluster.bootstrapOfAll, topic, registryUrl: target.url }
    await kafka.createTopic(topic, 1)
    await fillRegistry(source)
    await writeAvro(before, jobOf(1))

    // The target's first id is also the source's first.
    await register(target, "scratch-new", recordOf("New"))
    const schemas = { source: { url: source.url }, target: { url: target.url } }
    await applyMirror(cluster, kafka.bootstrapOfAll, { schemas })
    await assert.rejects(
      askMirror(cluster, "promote", "old"),
      /uses its id 1 for another schema, in subject scratch-new/
    )
    assert.deepEqual(await target.request("/subjects?deleted=true"), ["scratch-new"])
    await applyMirror(cluster, kafka.bootstrapOfAll, { schemas: { ...schemas, exclude: ["scratch-*"] } })
    await askMirror(cluster, "promote", "old", "--dry-run", "--allow-active-clients")
    await untilStatus(cluster, "the schemas are copied", (status) => status.schemas?.state === "synced")

    await writeAvro(before, jobOf(2))
    await source.request("/subjects/orders-value/versions/1", undefined, "DELETE")
    await askMirror(cluster, "promote", "old")
    await untilStatus(cluster, "the copy has ended", (status) => status.schemas?.state === "ended")
    const [copied, original] = [await describeRegistry(target), await describeRegistry(source)]
    assert.deepEqual(copied, original)
    await stop(source.process)

    await writeAvro(after, jobOf(2))
    await writeAvro(after, jobOf(3))
    const read = await readAvro(after, 4)
    assert.deepEqual(
      read.map(({ record }) => record),
      [1, 2, 2, 3].flatMap((generation) => jobOf(generation).records)
    )
    assert.equal(read[2]!.schemaId, read[1]!.schemaId, "a copied schema has got another id")
    assert.ok(read[3]!.schemaId > Math.max(...original.ids.keys()), "a new schema has got a copied id")
    await assert.rejects(
      register(target, "orders-value", recordOf("Order", { name: "other", type: "Customer" }), { references }),
      /returned 409/
    )
    context.say(`${original.ids.size} schemas of ${original.subjects.size} subjects have kept their ids`)
  }
}

async function startRegistries({ dir, onEnd }: Context): Promise<readonly [Apicurio, Apicurio]> {
  const startApicurio = await installApicurio()
  const startOne = async (name: string): Promise<Apicurio> => {
    const registry = await startApicurio(join(dir, name), "")
    onEnd(async () => await stop(registry.process))
    await until(`the ${name} registry is ready`, stepDeadlineMs, registry.isReady)
    return registry
  }
  return await Promise.all([startOne("source"), startOne("target")])
}

async function register({ request }: Apicurio, subject: string, schema: string, fields: object = {}): Promise<void> {
  await request(`/subjects/${encodeURIComponent(subject)}/versions`, { schema, ...fields })
}

/** Registers what a registry collects over the years. */
async function fillRegistry(registry: Apicurio): Promise<void> {
  const { request } = registry
  await register(registry, "scratch-old", recordOf("Old"))
  // This artifact is no subject, but shifts the pages of the list, so the mirror checks the list by its ids.
  const content = { content: '{"openapi":"3.0.2"}', contentType: "application/json" }
  const artifact = { artifactId: API_DOCUMENT, artifactType: "OPENAPI", firstVersion: { content } }
  await request("/../../registry/v3/groups/default/artifacts", artifact)
  await register(registry, "shop/customer", CUSTOMER)
  for (const subject of ["orders-key", "clicks-key"]) await register(registry, subject, '"string"')
  await register(registry, "events-value", 'syntax = "proto3";\n// A comment\nmessage Event { int32 id = 1; }', {
    schemaType: "PROTOBUF"
  })
  await register(registry, "audit-value", '{"$schema":"http://json-schema.org/draft-07/schema#","type":"object"}', {
    schemaType: "JSON"
  })
  await register(registry, "retired-value", recordOf("Retired"))
  await request("/subjects/retired-value", undefined, "DELETE")
  // These versions are incompatible with each other, the second is missing, and the last repeats a deleted one.
  for (const type of ["int", "boolean", "string"])
    await register(registry, "changed-value", recordOf("Changed", { name: "a", type }))
  for (const version of ["2", "2?permanent=true", "1"])
    await request(`/subjects/changed-value/versions/${version}`, undefined, "DELETE")
  await register(registry, "changed-value", recordOf("Changed", { name: "a", type: "int" }))
  await request("/config/changed-value", { compatibility: "FULL" }, "PUT")
  await request("/config", { compatibility: "BACKWARD" }, "PUT")
}

/** Returns what clients can see: the live versions, the level of each subject, and the schema of each id. It omits the scratch subjects, which have the id 1. */
async function describeRegistry({ request }: Apicurio) {
  const subjects = new Map<string, unknown>()
  for (const subject of await request<string[]>("/subjects?deleted=true")) {
    if (subject.startsWith("scratch-")) continue
    const name = encodeURIComponent(subject)
    const numbers = await request<number[]>(`/subjects/${name}/versions`).catch(() => [])
    const versions = await Promise.all(numbers.map((number) => request(`/subjects/${name}/versions/${number}`)))
    subjects.set(subject, { versions, config: await request(`/config/${name}?defaultToGlobal=true`) })
  }
  const ids = new Map<number, unknown>()
  for (let id = 2; id <= 50; id++) {
    const uses = await request<Array<{ subject: string }>>(`/schemas/ids/${id}/versions?deleted=true`).catch(() => [])
    if (uses.some(({ subject }) => subject !== API_DOCUMENT)) ids.set(id, await request(`/schemas/ids/${id}`))
  }
  return { subjects, ids, config: await request("/config") }
}
