/**
 * Goal: all agents choose the same owner, blocks are shared out evenly, and a candidate that joins or leaves moves only its own share.
 * Method: many blocks over agents with random ids, from a seed.
 */
import { assert, describe, it } from "vitest"
import { ownerAmong, seedOf } from "#core/model/rendezvous.ts"
import { seededRandom } from "../../support/seeded-random.ts"

const random = seededRandom(417)
const id = (): string => Array.from({ length: 32 }, () => Math.floor(random() * 16).toString(16)).join("")
const AGENTS = Array.from({ length: 7 }, () => ({ session: id() }))
/** Several blocks of each segment, as large segments have. */
const BLOCKS = Array.from({ length: 2_000 }, id).flatMap((segmentId) =>
  [8, 4_000_000, 8_100_000].map((byteOffset) => seedOf(segmentId, byteOffset))
)

describe("the owner of a thing", () => {
  it("is the same whatever the order of the agents, and nobody where there is none", () => {
    const turned = AGENTS.toReversed()
    for (const block of BLOCKS) assert.strictEqual(ownerAmong(AGENTS, block), ownerAmong(turned, block))
    assert.isUndefined(ownerAmong([], BLOCKS[0]!))
  })

  it("is each agent for about its share of the blocks", () => {
    const counts = new Map(AGENTS.map((agent) => [agent, 0]))
    for (const block of BLOCKS) {
      const owner = ownerAmong(AGENTS, block)!
      counts.set(owner, counts.get(owner)! + 1)
    }
    const share = BLOCKS.length / AGENTS.length
    for (const count of counts.values()) {
      assert.isAbove(count, share * 0.85)
      assert.isBelow(count, share * 1.15)
    }
  })

  it("changes only where it was the agent that goes", () => {
    const [gone, ...others] = AGENTS
    for (const block of BLOCKS) {
      const before = ownerAmong(AGENTS, block)
      const after = ownerAmong(others, block)
      if (before !== gone) assert.strictEqual(after, before)
    }
  })
})
