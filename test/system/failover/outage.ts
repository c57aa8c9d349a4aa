/**
 * Idempotent producers that know all regions keep writing through an outage. Afterwards, every acknowledged record must
 * be present exactly once.
 *
 * There are two kinds of fault. One region's bucket becomes unusable, in three ways. Every process is killed at once and
 * restarted on the same data, at seeded random times. The tests print the longest time without an acknowledgement.
 */
import { strict as assert } from "node:assert"
import { chmodSync, renameSync, rmSync, writeFileSync } from "node:fs"
import { delay } from "../../peers/child-process.ts"
import { bucketDirectory } from "../harness.ts"
import { numberedFault } from "../workload/numbered-records.ts"
import { flowing, decide, readAll, startStreams } from "../workload/numbered-streams.ts"
import { testSeed } from "../../support/random-runs.ts"
import { seededRandom } from "../../support/seeded-random.ts"
import { type Context, type SystemTest } from "../system-test.ts"

const killRounds = 4

const bucketFaults = {
  "renamed away": (bucket: string) => {
    renameSync(bucket, `${bucket}.away`)
    return () => {
      // The agents may have created an empty folder in the bucket's place.
      rmSync(bucket, { recursive: true, force: true })
      renameSync(`${bucket}.away`, bucket)
    }
  },
  "replaced by a file": (bucket: string) => {
    renameSync(bucket, `${bucket}.away`)
    writeFileSync(bucket, "not a folder")
    return () => {
      rmSync(bucket)
      renameSync(`${bucket}.away`, bucket)
    }
  },
  "without permissions": (bucket: string) => {
    chmodSync(bucket, 0o000)
    return () => chmodSync(bucket, 0o755)
  }
} as const

export const bucketOutage: SystemTest = {
  name: "outage: the bucket of one region is unusable",
  needs: ["kcat", "kafka", "confluent-kafka", "meridian"],
  deadlineMs: 600_000,
  run: async (context) => {
    const cluster = await context.startCluster({ restart: "never" })
    const streams = await startStreams(context, cluster)
    for (const [fault, begin] of Object.entries(bucketFaults)) {
      if (fault === "without permissions" && process.getuid?.() === 0) {
        context.say("bucket without permissions: not tried, root may do everything")
        continue
      }
      for (const region of cluster.bootstrap.keys()) {
        const mend = begin(bucketDirectory(cluster.dir, region))
        try {
          await flowing(streams)
        } finally {
          mend()
        }
        await flowing(streams)
      }
      context.say(`bucket ${fault}: every region once`)
    }
    await decide(context, cluster, streams, [...cluster.bootstrap.keys()])
  }
}

/** After each pause, kills every process and restarts the cluster. The producers keep running throughout. */
async function killAndStart(context: Context, pausesMs: readonly number[]): Promise<void> {
  const cluster = await context.startCluster({ restart: "never" })
  const streams = await startStreams(context, cluster)
  for (const pauseMs of pausesMs) {
    await delay(pauseMs)
    await cluster.killEverything()
    await cluster.startAgain()
    await flowing(streams)
  }
  await decide(context, cluster, streams, [...cluster.bootstrap.keys()])
  // One more restart, without traffic, shows that the records can be read from disk alone.
  await cluster.killEverything()
  await cluster.startAgain()
  for (const { topic, producer } of streams) {
    const read = await readAll(cluster.bootstrap[1] ?? "", topic)
    assert.equal(numberedFault(producer.acknowledged, read), undefined, `${topic} after the last start`)
  }
}

export const randomKills: SystemTest = {
  name: "outage: every process is killed at random moments",
  needs: ["kcat", "kafka", "confluent-kafka"],
  deadlineMs: 900_000,
  run: async (context) => {
    const random = seededRandom(testSeed())
    await killAndStart(
      context,
      Array.from({ length: killRounds }, () => Math.floor(random() * 1_500))
    )
  }
}
