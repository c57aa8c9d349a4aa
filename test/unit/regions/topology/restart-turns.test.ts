/**
 * Goal: agents that all want to start again do so one after the other, and one that is dead holds up nobody for long.
 * Method: what one agent sees of the others, second by second, as plain data.
 */
import { assert, describe, it } from "vitest"
import { regionLimits } from "#regions/limits.ts"
import { topologyLimits } from "#regions/topology/limits.ts"
import { RestartTurn } from "#regions/topology/restart-turns.ts"

const SECOND = 1_000
const { topologySettleMs, topologyTurnMs } = topologyLimits

const agentOf = (nodeId, region = "east", session = `${nodeId}`) => ({
  name: `agent-${nodeId}`,
  nodeId,
  region,
  session
})
const [FIRST, SECOND_AGENT, THIRD] = [agentOf(1), agentOf(2), agentOf(3)]
const ALL = [FIRST, SECOND_AGENT, THIRD]

/** As the second agent sees it, from a time when all had been there for long. */
const seenBySecond = () => {
  const turn = new RestartTurn()
  turn.observe(ALL, 0)
  return turn
}

describe("the turn to start again", () => {
  it("is that of the lowest node id among those that wait", () => {
    const turn = seenBySecond()
    assert.isUndefined(turn.before(2, SECOND))
    turn.note(THIRD.name, "waits", SECOND)
    assert.isUndefined(turn.before(2, SECOND))
    turn.note(FIRST.name, "waits", SECOND)
    assert.strictEqual(turn.before(2, SECOND), FIRST)
    assert.strictEqual(turn.before(3, SECOND), FIRST)
    assert.strictEqual(turn.before(2, 10 * topologyTurnMs), FIRST, "as long as that one waits")
  })

  it("comes when the one before is a member again, serves, and has done so for a moment", () => {
    const turn = seenBySecond()
    turn.note(FIRST.name, "waits", 0)
    turn.note(FIRST.name, "away", 1 * SECOND)
    assert.strictEqual(turn.before(2, 2 * SECOND)?.name, FIRST.name)
    turn.observe([SECOND_AGENT, THIRD], 3 * SECOND)
    assert.strictEqual(turn.before(2, 4 * SECOND)?.name, FIRST.name)
    const again = agentOf(1, "east", "new")
    turn.observe([again, SECOND_AGENT, THIRD], 5 * SECOND)
    turn.note(FIRST.name, "away", 5 * SECOND)
    turn.observe([again, SECOND_AGENT, THIRD], 6 * SECOND)
    assert.strictEqual(turn.before(2, 6 * SECOND)?.name, FIRST.name, "it is still starting")
    turn.note(FIRST.name, "works", 7 * SECOND)
    assert.strictEqual(turn.before(2, 7 * SECOND + topologySettleMs - 1)?.name, FIRST.name)
    assert.isUndefined(turn.before(2, 7 * SECOND + topologySettleMs))
  })

  it("comes later after the only agent of a region, whose clients go home first", () => {
    const turn = new RestartTurn()
    const alone = agentOf(1, "west")
    turn.observe([alone, SECOND_AGENT], 0)
    turn.observe([SECOND_AGENT], 1 * SECOND)
    turn.observe([agentOf(1, "west", "new"), SECOND_AGENT], 3 * SECOND)
    const homeMs = 3 * SECOND + regionLimits.clientsHomeAfterMs + topologySettleMs
    assert.strictEqual(turn.before(2, homeMs - 1)?.name, alone.name)
    assert.isUndefined(turn.before(2, homeMs))
  })

  it("is seen to be another's also where that one was gone for less than a look", () => {
    const turn = seenBySecond()
    turn.observe([agentOf(1, "east", "new"), SECOND_AGENT, THIRD], SECOND)
    assert.strictEqual(turn.before(2, SECOND)?.name, FIRST.name)
  })

  it("comes all the same when the one before stays dead, or comes and goes", () => {
    const dead = seenBySecond()
    dead.observe([SECOND_AGENT, THIRD], SECOND)
    assert.strictEqual(dead.before(2, topologyTurnMs)?.name, FIRST.name)
    assert.isUndefined(dead.before(2, SECOND + topologyTurnMs))

    const flapping = seenBySecond()
    for (let nowMs = SECOND; nowMs < topologyTurnMs; nowMs += 2 * SECOND) {
      flapping.observe([SECOND_AGENT, THIRD], nowMs)
      flapping.observe([agentOf(1, "east", `${nowMs}`), SECOND_AGENT, THIRD], nowMs + SECOND)
      assert.strictEqual(flapping.before(2, nowMs + SECOND)?.name, FIRST.name)
    }
    flapping.observe([SECOND_AGENT, THIRD], SECOND + topologyTurnMs)
    assert.isUndefined(flapping.before(2, SECOND + topologyTurnMs))
  })

  it("does not come to an agent that cannot serve, unless that lasts", () => {
    const turn = seenBySecond()
    turn.note(SECOND_AGENT.name, "away", SECOND)
    assert.strictEqual(turn.before(2, SECOND), SECOND_AGENT)
    assert.isUndefined(turn.before(2, SECOND + topologyTurnMs))
  })
})
