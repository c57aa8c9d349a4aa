/** Starts a playground with `npm start`, and checks the metadata that `kcat -L -J` gets from each region. */
import { strict as assert } from "node:assert"
import { type KcatMetadata, kcatMetadata } from "../../peers/kcat.ts"
import { until } from "../../support/until.ts"
import { type Cluster } from "../harness.ts"
import { type SystemTest } from "../system-test.ts"

/** With this many partitions, the chance that hashing gives an agent less than a quarter is one in a million. */
const partitions = 100
const agentsPerRegion = 2
const membershipDeadlineMs = 20_000

export const leaders: SystemTest = {
  name: "leaders: each region names its own agents",
  needs: ["kcat", "meridian"],
  deadlineMs: 180_000,
  run: async ({ startCluster, say }) => {
    const cluster = await startCluster({ by: "npm", agentsPerRegion })
    say(`npm start was ready after ${(cluster.readyMs / 1000).toFixed(1)} s`)
    await cluster.createTopic("leaders", partitions)
    const ids: number[] = []
    for (const [region, addresses] of cluster.bootstrap.entries()) {
      for (const address of addresses.split(",")) {
        // Agents discover each other gradually. Metadata also lists other regions' agents, in case this region fails.
        const named = agentsPerRegion * cluster.bootstrap.length
        await until(`${address} names ${named} agents`, membershipDeadlineMs, async () => {
          return (await kcatMetadata(address)).brokers.length === named
        })
      }
      const answers = await Promise.all(addresses.split(",").map((address) => kcatMetadata(address, "leaders")))
      const own = ownBrokers(cluster, region, answers[0])
      ids.push(...own)
      for (const answer of answers) checkLeaders(own, answer)
      assert.deepEqual(leadersOf(answers[0]), leadersOf(answers[1]), `agents of region ${region} name other leaders`)
    }
    assert.equal(
      new Set(ids).size,
      agentsPerRegion * cluster.bootstrap.length,
      `a broker id is named twice: ${ids.join(", ")}`
    )
  }
}

/** Returns the ids of the listed brokers whose addresses are in this region. */
function ownBrokers(cluster: Cluster, region: number, answer: KcatMetadata | undefined): number[] {
  const own = (answer?.brokers ?? []).filter(({ name }) => cluster.regionOf(name) === region)
  assert.equal(own.length, agentsPerRegion, `region ${region} names ${own.length} agents of its own`)
  return own.map(({ id }) => id)
}

function checkLeaders(own: readonly number[], answer: KcatMetadata): void {
  const all = leadersOf(answer)
  assert.equal(all.length, partitions)
  for (const id of own) {
    const count = all.filter((leader) => leader === id).length
    assert(count >= partitions / 4, `broker ${id} leads ${count} of ${partitions} partitions`)
  }
  for (const leader of all) assert(own.includes(leader), `${leader} leads, and is none of ${own.join(", ")}`)
}

function leadersOf(answer: KcatMetadata | undefined): number[] {
  const topic = answer?.topics.find(({ topic: name }) => name === "leaders")
  return (topic?.partitions ?? []).toSorted((a, b) => a.partition - b.partition).map(({ leader }) => leader)
}
