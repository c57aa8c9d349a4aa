/**
 * Data written by the first release (test/goldens/format-1) is merged, compacted and garbage-collected like any other
 * data. In the end, only its orphaned segments remain, and clients read exactly the expected records.
 */
import { strict as assert } from "node:assert"
import { appendFileSync, mkdirSync, readdirSync } from "node:fs"
import { join } from "node:path"
import { type PartitionContents, readContents } from "../../integration/cluster-contents.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { unpackReleasedData } from "../../integration/upgrade/released-data.ts"
import { run } from "../../peers/child-process.ts"
import { kcatConsume } from "../../peers/kcat.ts"
import { until } from "../../support/until.ts"
import { configure, SHORT_TIMES } from "./compaction.ts"
import { FAST_GARBAGE_COLLECTION } from "../storage/garbage-collection.ts"
import { bucketDirectory, sources, startPlayground } from "../harness.ts"
import { adminOf } from "../mirror/mirror-source.ts"
import { type SystemTest } from "../system-test.ts"

const deadlineMs = 120_000
const compactedTopic = "compacted"
/**
 * The data covers three buckets and three days. Each day has four orphans: three batches that were sent twice, and one
 * from a topic that was deleted before it had index pages.
 */
const ORPHANS = 3 * 3 * 4

export const releasedDataRewritten: SystemTest = {
  name: "compaction: data of the first release is merged, compacted and freed",
  needs: ["kcat", "meridian"],
  deadlineMs: 300_000,
  run: async (context) => {
    const dir = join(context.dir, "released")
    mkdirSync(dir)
    const { topics } = (await unpackReleasedData("sqlite", dir)).contents
    const segments = () =>
      [0, 1, 2].flatMap((region) =>
        readdirSync(join(bucketDirectory(dir, region), "segments"), { recursive: true, withFileTypes: true })
          .filter((file) => file.isFile())
          .map(({ name }) => name)
      )
    const old = new Set(segments())
    // The settings are the last section of the topology file, so more can be appended.
    const settings = Object.entries({ ...SHORT_TIMES.settings, ...FAST_GARBAGE_COLLECTION, "merge.delay.ms": "1000" })
    appendFileSync(join(dir, "topology.yaml"), settings.map(([name, value]) => `  ${name}: ${value}\n`).join(""))
    const cluster = await startPlayground(dir, { limits: SHORT_TIMES.limits! })
    context.onEnd(cluster.stop)
    // With the default ratio, the last day's records (about half of the topic) may never be compacted.
    const configs = { ...topics[compactedTopic]!.configs, "min.cleanable.dirty.ratio": "0.01" }
    await configure(await adminOf(cluster.bootstrapOfAll, context), compactedTopic, configs)
    const left = () => segments().filter((name) => old.has(name))
    context.onFailure(async () => [`left: ${left().join(" ")}`])
    await until("its segments are freed", deadlineMs, () => left().length === ORPHANS)
    const scrub = [sources, "scrub", "--config", join(dir, "topology.yaml"), "--deep", "--dry-run"]
    const scrubbed = await run(process.execPath, scrub, { deadlineMs })
    assert.match(scrubbed.stdout.toString(), /\b(\d+) of \1 segments have 3 copies/)

    const partitions = topics[compactedTopic]!.partitions.map(compacted)
    const expected = { ...topics, [compactedTopic]: { ...topics[compactedTopic]!, configs, partitions } }
    await until("only the latest records are left", deadlineMs, async () => {
      const read = await kcatConsume({ bootstrap: cluster.bootstrapOfAll, topic: compactedTopic, deadlineMs })
      return read.length <= partitions.flatMap(({ records }) => records).length
    })
    await cluster.killEverything()
    await cluster.startAgain()
    for (const bootstrap of cluster.bootstrap) {
      const client = await KafkaClient.connect(Number(bootstrap.split(":")[1]))
      const found = await readContents(client, (topic) => topic in topics).finally(() => client.close())
      assert.deepEqual(found.topics, expected, bootstrap)
    }
    context.say(`${old.size} segments have become ${new Set(segments()).size}, orphans included`)
  }
}

const compacted = (partition: PartitionContents): PartitionContents => {
  const latest = new Map(partition.records.map(([offset, , key]) => [key, offset]))
  assert.ok(latest.size < partition.records.length)
  return { ...partition, records: partition.records.filter(([offset, , key]) => latest.get(key) === offset) }
}
