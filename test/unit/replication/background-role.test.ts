/** Tests that repair, scrub and tiering use background agents, but only among the agents near their buckets. */
import { assert, describe, it } from "vitest"
import { repairersOf, tieringAgentsOf } from "#replication/copies/owners.ts"
import { memberOf, nodeIdsOf } from "../../samples/profiles.ts"

const buckets = ["east", "west"].map((region) => ({ name: region, region }))
const set = { name: "quorum", buckets: ["east"], moves: { to: ["west"] } }
const AGENTS = [
  memberOf(1, "east", ["background"]),
  memberOf(2, "east", ["serve"]),
  memberOf(3, "west", ["background"]),
  memberOf(4, "west", ["serve"]),
  memberOf(5, "north", ["background"]),
  memberOf(6, "north", ["serve"])
]

describe.each([
  ["repair", (agents) => repairersOf(buckets[0], { buckets, bucketSets: new Map([[set.name, set]]) }, agents)],
  ["tiering", (agents) => tieringAgentsOf(set, buckets, agents)]
])("%s", (_name, agentsOf) => {
  it("prefers the nearest region, and within that region the background agents", () => {
    for (const [index, first] of AGENTS.entries()) {
      assert.deepStrictEqual(nodeIdsOf(agentsOf(AGENTS.slice(index))), [first.nodeId])
    }
  })
})
