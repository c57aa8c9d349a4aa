/**
 * Every process is killed at once and restarted on the same data, at seeded random times. Idempotent producers that know
 * all regions keep writing. Afterwards, every acknowledged record must be present exactly once. The test prints the longest
 * time without an acknowledgement.
 */
import { strict as assert } from "node:assert"
import { delay } from "../../peers/child-process.ts"
import { numberedFault } from "../workload/numbered-records.ts"
import { flowing, decide, readAll, startStreams } from "../workload/numbered-streams.ts"
import { testSeed } from "../../support/random-runs.ts"
import { seededRandom } from "../../support/seeded-random.ts"
import { type Context, type SystemTest } from "../system-test.ts"

const killRounds = 4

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
