/**
 * Restores backups of a SQLite database whose archive is lost, after merging and compaction. One backup is younger than
 * `storage.free.delay.ms`, and the other refers to segments that garbage collection has deleted. Lowered limits shorten
 * the work from minutes to seconds.
 */
import { strict as assert } from "node:assert"
import { readdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { isOutputId } from "#core/log/features/rewrites/format.ts"
import { run } from "../../peers/child-process.ts"
import { kcatConsume, kcatProduce } from "../../peers/kcat.ts"
import { until } from "../../support/until.ts"
import { bucketDirectory, type Cluster, sources } from "../harness.ts"
import { adminOf } from "../mirror/mirror-source.ts"
import { type SystemTest } from "../system-test.ts"
import { deleteArchive } from "./delete-archive.ts"
import { backUpSqlite, restoreSqlite } from "./sqlite-backup.ts"

const deadlineMs = 180_000
const RECORDS = 100
/** Kafka's config resource type for topics. */
const TOPIC_RESOURCE = 2
const KEYS = 10
const LONG_DELAY = "storage.free.delay.ms: 3600000"

export const restoreAfterMerges: SystemTest = {
  name: "restore after merges: a young backup loses nothing, and an old one says what",
  needs: ["kcat", "meridian"],
  deadlineMs: 900_000,
  run: async (context) => {
    const cluster = await context.startCluster({
      settings: {
        "log.retention.check.interval.ms": "500",
        "merge.delay.ms": "500",
        "storage.free.interval.ms": "500",
        "storage.free.delay.ms": "3600000"
      },
      limits: {
        indexFlushMaxMs: 1_000,
        logClockReadMs: 500,
        clockSteadyMs: 2_000,
        rewriteCheckMs: 300,
        hiddenPagesKeptMs: 500,
        mergePeriodDelays: 1e9
      }
    })
    const admin = await adminOf(cluster.bootstrap[0]!, context)
    const compacted = { "cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0", "segment.ms": "100" }
    const configEntries = Object.entries(compacted).map(([name, value]) => ({ name, value }))
    // A topic with `retention.bytes` is never merged into the same segment as other topics.
    const ofItsOwn = [{ name: "retention.bytes", value: "1000000000" }]
    await admin.createTopics({
      topics: [
        { topic: "orders" },
        { topic: "expired", configEntries: ofItsOwn },
        { topic: "state", configEntries }
      ].map((topic) => ({
        ...topic,
        numPartitions: 1
      }))
    })
    const { produce, read, backUp, restore, recover, scrub, settled, freed } = stepsOn(cluster)

    await produce("orders", 0)
    await produce("state", 0)
    backUp()
    await produce("orders", 1)
    await produce("state", 1)
    await settled(2)
    await restore()
    assert.match(await recover(["--accept"], 0), /^200 records are back\nagents can start now$/m)
    const topology = join(cluster.dir, "topology.yaml")
    writeFileSync(topology, readFileSync(topology, "utf8").replace(LONG_DELAY, "storage.free.delay.ms: 3000"))
    await cluster.startAgain()
    for (const round of [2, 3]) {
      await produce("orders", round)
      await produce("state", round)
      await settled(round + 1)
      await freed()
    }
    assert.deepEqual(await read("orders"), numbered(0, 400))
    await scrub()

    await produce("expired", 0)
    await produce("orders", 4)
    await produce("state", 4)
    backUp()
    const before = segmentsIn(cluster)
    const expiring = { type: TOPIC_RESOURCE, name: "expired", configEntries: [{ name: "retention.ms", value: "1" }] }
    const again = await adminOf(cluster.bootstrap[0]!, context)
    await again.alterConfigs({ validateOnly: false, resources: [expiring] })
    await produce("orders", 5)
    await settled(5)
    await freed()
    await until("the deleted records are in no output", deadlineMs, () => !outputsHold(cluster, "expired 0"))
    await restore()
    const outputs = segmentsIn(cluster).filter((id) => isOutputId(id) && !before.includes(id))
    const refusal = await recover(["--accept"], 1)
    context.say(refusal)
    assert.match(refusal, /^expired\/0 offsets 0 to \d+ are lost/m)
    assert.match(refusal, /^orders\/0 offsets 500 to \d+ may not come back/m)
    await recover(["--accept", "--accept-gaps"], 0)
    await scrub()
    await cluster.startAgain()
    await produce("expired", 1)
    await produce("orders", 6)
    assert.deepEqual((await read("expired")).slice(-RECORDS), numbered(100, 200))
    const orders = await read("orders")
    assert.deepEqual(orders.slice(0, 500), numbered(0, 500))
    assert.match(orders.at(-1)!, /^699 at/)
    await settled(5)
    await freed()
    assert.deepEqual(
      outputs.filter((id) => !segmentsIn(cluster).includes(id)),
      [],
      "the lost log's outputs stay"
    )
  }
}

/** Returns what `read` yields for records whose numbers equal their offsets. */
const numbered = (from: number, to: number): ReadonlyArray<string> =>
  Array.from({ length: to - from }, (_, index) => `${from + index} at ${from + index}`)

const stepsOn = (cluster: Cluster) => {
  const [bootstrap = "", , far = ""] = cluster.bootstrap
  const meridian = async (args: ReadonlyArray<string>, exitCode: number) => {
    const all = [sources, ...args, "--config", join(cluster.dir, "topology.yaml")]
    return (await run(process.execPath, all, { deadlineMs, exitCodes: [exitCode] })).stdout.toString()
  }
  const read = async (topic: string) =>
    (await kcatConsume({ bootstrap: far, topic, deadlineMs })).map(
      ({ value, offset }) => `${String(value).split(" ")[1]} at ${offset}`
    )
  /**
   * The segments that each call of `produce` wrote. A slow PUT can leave an orphan among them, which is not deleted.
   */
  const written: Array<ReadonlyArray<string>> = []
  return {
    read,
    freed: async () =>
      await until("segments that producers wrote are freed", deadlineMs, () => {
        const stored = segmentsIn(cluster)
        return written.every((ids) => ids.length === 0 || ids.some((id) => !stored.includes(id)))
      }),
    produce: async (topic: string, round: number) => {
      const records = Array.from({ length: RECORDS }, (_, index) => ({
        key: Buffer.from(`key ${index % KEYS}`),
        value: Buffer.from(`${topic} ${round * RECORDS + index}`)
      }))
      const before = segmentsIn(cluster)
      await kcatProduce({ bootstrap, topic, records, compression: "none", deadlineMs })
      written.push(segmentsIn(cluster).filter((id) => !before.includes(id) && !isOutputId(id)))
    },
    backUp: () => backUpSqlite(cluster.dir),
    restore: async () => {
      await cluster.killEverything()
      deleteArchive(cluster)
      await restoreSqlite(cluster.dir)
    },
    recover: async (flags: ReadonlyArray<string>, exitCode: number) =>
      await meridian(["metadata", "recover", ...flags], exitCode),
    scrub: async () =>
      assert.match(await meridian(["scrub", "--deep", "--dry-run"], 0), /\b(\d+) of \1 segments have 3 copies/),
    /** Waits until the compacted topic has only the latest value of each key, after this many rounds. */
    settled: async (rounds: number) => {
      const last = String(numbered(rounds * RECORDS - KEYS, rounds * RECORDS))
      await until("the topic is compacted", deadlineMs, async () => String(await read("state")) === last)
    }
  }
}

const filesIn = ({ dir }: Cluster): ReadonlyArray<string> =>
  [0, 1, 2].flatMap((region) =>
    readdirSync(bucketDirectory(dir, region), { recursive: true, withFileTypes: true })
      .filter((file) => file.isFile() && file.parentPath.includes("/segments/"))
      .map(({ parentPath, name }) => join(parentPath, name))
  )

/** Returns the ids of the segments in all buckets. */
const segmentsIn = (cluster: Cluster): ReadonlyArray<string> => filesIn(cluster).map((path) => path.slice(-32))

/**
 * Returns whether a merged or compacted segment contains the text. A file deleted during the search counts as a match.
 */
const outputsHold = (cluster: Cluster, text: string): boolean => {
  try {
    return filesIn(cluster).some((path) => isOutputId(path.slice(-32)) && readFileSync(path).includes(text))
  } catch {
    return true
  }
}
