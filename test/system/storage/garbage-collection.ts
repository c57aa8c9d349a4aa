/**
 * Writes Debian's package list to a topic with a short retention. A second topic is kept, and a third is deleted,
 * restored, and then deleted permanently. Every bucket must shrink, and the remaining records must be intact. Lowered
 * limits shorten the work from minutes to seconds.
 */
import { strict as assert } from "node:assert"
import { readdirSync, statSync } from "node:fs"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { pageKeyOf } from "#core/log/state/generations.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { type StorageStatus } from "../../../bin/commands/storage/requests.ts"
import { commitOffset } from "../../integration/commit-offset.ts"
import { run } from "../../peers/child-process.ts"
import { kcatConsume, kcatProduce } from "../../peers/kcat.ts"
import { sql } from "../../peers/postgres/postgres.ts"
import { difference } from "../../peers/record-frames.ts"
import { until } from "../../support/until.ts"
import { startDatabase } from "../database/database-cluster.ts"
import { bucketDirectory, type ClusterOptions } from "../harness.ts"
import { adminOf } from "../mirror/mirror-source.ts"
import { packageRecords, packageRecordSample } from "../workload/package-records.ts"
import { type Context, type SystemTest } from "../system-test.ts"

const deadlineMs = 120_000
const program = fileURLToPath(new URL("../../../bin/meridian.ts", import.meta.url))
/** Kafka's config resource type for topics. */
const topicResource = 2

export const FAST_GARBAGE_COLLECTION = { "storage.free.interval.ms": "500", "storage.free.delay.ms": "3000" }

export const garbageCollection: SystemTest = {
  name: "garbage collection: bytes in the buckets fall, and a deleted topic comes back",
  needs: ["kcat", "package-list", "meridian"],
  deadlineMs: 400_000,
  run: async (context) => await collectGarbage(context, {})
}

export const garbageCollectionOnPostgres: SystemTest = {
  name: "garbage collection: the same on PostgreSQL, with merging, and its rows go too",
  needs: ["kcat", "package-list", "postgresql", "meridian"],
  deadlineMs: 400_000,
  run: async (context) => {
    const metadata = (await startDatabase(context)).url()
    // The long period prevents a second merge, which a deletion could interrupt.
    const limits = { indexFlushKeepMs: 500, hiddenPagesKeptMs: 1_000, mergePeriodDelays: 1e9 }
    await collectGarbage(context, { metadata, settings: { "merge.delay.ms": "1000" }, limits }, async () => {
      const query = "SELECT count(DISTINCT topic_id) AS topics, min(partition_index) AS lowest FROM index_pages"
      await until("the only pages are merged ones of the topic that stays", deadlineMs, async () => {
        const [row] = await sql(metadata, query)
        return Number(row!["topics"]) === 1 && Number(row!["lowest"]) >= pageKeyOf(UUID_ZERO, 0, 1).partition
      })
    })
  }
}

/** `whenDeleted` is called before the restart. */
async function collectGarbage(
  context: Context,
  options: ClusterOptions,
  whenDeleted?: () => Promise<void>
): Promise<void> {
  const cluster = await context.startCluster({
    ...options,
    settings: { "log.retention.check.interval.ms": "500", ...FAST_GARBAGE_COLLECTION, ...options.settings },
    limits: { indexFlushMaxMs: 1_000, logClockReadMs: 500, clockSteadyMs: 2_000, ...options.limits }
  })
  const [bootstrap = "", , far = ""] = cluster.bootstrap
  const admin = await adminOf(bootstrap, context)
  const meridian = async (...args: string[]) =>
    (await run(process.execPath, [program, ...args], { deadlineMs })).stdout.toString()
  const storage = async (...args: string[]) => await meridian("storage", ...args, "--bootstrap-server", far)
  const configure = async (name: string, config: string, value: string) =>
    await admin.alterConfigs({
      validateOnly: false,
      resources: [{ type: topicResource, name, configEntries: [{ name: config, value }] }]
    })
  await until("garbage collection is enabled", deadlineMs, async () =>
    (await storage("status")).includes("garbage is deleted")
  )
  const sample = packageRecordSample(3_000)
  for (const [topic, records] of Object.entries({ stays: sample, mistake: sample, short: packageRecords() })) {
    await cluster.createTopic(topic, 4)
    // A topic with `retention.bytes` is merged into its own segments, so it keeps no bytes of a deleted topic.
    await configure(topic, "retention.bytes", "1000000000")
    await kcatProduce({ bootstrap, topic, records, compression: "none", deadlineMs })
  }
  const writtenBytes = largestBucket(cluster.dir)
  const readTopics = async () => (JSON.parse(await storage("status", "--json")) as StorageStatus).topics
  // A deletion would interrupt a merge, whose outputs would then stay in the buckets as orphans.
  if (options.settings?.["merge.delay.ms"] !== undefined) {
    await until("all topics are merged", deadlineMs, async () =>
      (await readTopics()).every(({ unmergedBytes }) => unmergedBytes === 0)
    )
  }
  const fallen = async (): Promise<void> => {
    const liveBytes = (await readTopics()).reduce(
      (sum, { name, bytes }) => (name === "stays" || name === "mistake" ? sum + bytes : sum),
      0
    )
    await until(
      "the buckets hold little more than is live",
      deadlineMs,
      () => largestBucket(cluster.dir) <= 1.1 * liveBytes
    )
    context.say(`${writtenBytes} bytes were written, ${liveBytes} are live, ${largestBucket(cluster.dir)} are stored`)
  }

  await commitOffset(bootstrap, { groupId: "billing", topic: "mistake", partition: 1, offset: 7 })
  await admin.deleteTopics({ topics: ["mistake"] })
  await configure("short", "retention.ms", "1000")
  await fallen()
  context.say(await storage("status"))

  await cluster.createTopic("mistake", 1)
  await assert.rejects(storage("undelete", "mistake"), /is taken by another topic.*--as NAME/s)
  assert.match(
    await storage("undelete", "mistake", "--as", "back"),
    /4 partitions, and the committed offsets of billing/
  )
  assert.equal(difference(sample, await kcatConsume({ bootstrap: far, topic: "back", deadlineMs })), undefined)
  const [positions] = await admin.fetchOffsets({ groupId: "billing", topics: ["back"] })
  assert.equal(positions?.partitions.find(({ partition }) => partition === 1)?.offset, "7")

  await configure("back", "meridian.delete.grace.ms", "0")
  await admin.deleteTopics({ topics: ["back"] })
  await fallen()
  await whenDeleted?.()
  await cluster.killEverything()
  await cluster.startAgain()
  assert.equal(difference(sample, await kcatConsume({ bootstrap: far, topic: "stays", deadlineMs })), undefined)
  const scrubbed = await meridian("scrub", "--config", join(cluster.dir, "topology.yaml"), "--deep", "--dry-run")
  assert.match(scrubbed, /\b(\d+) of \1 segments have 3 copies/)
}

/** Returns the bytes of segments in the largest bucket. Files may be deleted while they are counted. */
const largestBucket = (dir: string): number =>
  Math.max(
    ...[0, 1, 2].map((region) => {
      const segments = join(bucketDirectory(dir, region), "segments")
      const files = readdirSync(segments, { recursive: true, withFileTypes: true }).filter((file) => file.isFile())
      const sizes = files.map(
        ({ parentPath, name }) => statSync(join(parentPath, name), { throwIfNoEntry: false })?.size ?? 0
      )
      return sizes.reduce((sum, size) => sum + size, 0)
    })
  )
