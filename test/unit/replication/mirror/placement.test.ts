/** Goal: only the agents of its region copy and read a pinned mirror topic, and a document's placement is checked. */
import { assert, it } from "vitest"
import { foreignReadProblem } from "#core/model/topic-placement.ts"
import { copiersOf } from "#replication/mirror/mirrored-topic.ts"
import { documentPlacementProblem } from "#replication/mirror/document/placement-changes.ts"
import { agentIn } from "../quorum/quorum-world.ts"

const topicWith = (placement: string) => ({ name: "orders", configs: new Map([["meridian.placement", placement]]) })

it("a pinned mirror topic is copied by the agents of its region, and waits while there are none", () => {
  const members = [agentIn("r1", 1), agentIn("r2", 2), agentIn("r2", 3)]
  assert.deepStrictEqual(copiersOf(topicWith("local:r2"), members), members.slice(1))
  assert.isEmpty(copiersOf(topicWith("local:r3"), members))
  assert.deepStrictEqual(copiersOf(topicWith("async"), members), members)
})

it("a pinned mirror topic is verified only in its region", () => {
  assert.match(foreignReadProblem(topicWith("local:r2"), "r1"), /orders is pinned to r2/)
  assert.isUndefined(foreignReadProblem(topicWith("local:r2"), "r2"))
  assert.isUndefined(foreignReadProblem(topicWith("quorum"), "r1"))
})

it("a document's placement is refused if the topology cannot provide it", () => {
  const checkPlacement = ({ region }) => (region === "mars" ? "there is no such region" : undefined)
  const problemOf = (placement: string) =>
    documentPlacementProblem({ checkPlacement }, { settings: { "meridian.placement": placement } })
  assert.strictEqual(problemOf("local:mars"), "settings.meridian.placement: there is no such region")
  assert.isUndefined(problemOf("local:r1"))
})
