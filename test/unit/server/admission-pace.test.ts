/** Goal: clients that come back all at once begin evenly, none too late; in ordinary times none waits. Method: a clock of the test's own. */
import { assert, describe, it } from "@effect/vitest"
import { AdmissionPace } from "#core/server/connection-queue.ts"
import { serverLimits } from "#core/server/limits.ts"

const { connectionsAtOnce, connectionsPerSecond, connectionWaitMs, connectionPaceMs } = serverLimits

/** When each of so many began that came at the same moment. `turnMs`: how long the agent takes for a turn in which so many begin. */
const begunMs = (count: number, turnMs: (begun: number) => number = () => connectionPaceMs): ReadonlyArray<number> => {
  const pace = new AdmissionPace(0)
  const begun: Array<number> = []
  for (let nowMs = 0; begun.length < count;) {
    const turn = pace.take(nowMs, { waiting: count - begun.length, oldestMs: nowMs })
    for (let index = 0; index < turn; index++) begun.push(nowMs)
    nowMs += turnMs(turn)
  }
  return begun
}

describe("the pace at which connections begin", () => {
  it("lets some begin at once", () => {
    assert.deepStrictEqual(new Set(begunMs(connectionsAtOnce)), new Set([0]))
  })

  it("keeps no one waiting who comes alone, however many have come before", () => {
    const pace = new AdmissionPace(0)
    const pauseMs = 2_000 / connectionsPerSecond
    for (let nowMs = 0; nowMs < 10_000; nowMs += pauseMs) {
      assert.strictEqual(pace.take(nowMs, { waiting: 1, oldestMs: 0 }), 1)
    }
  })

  it("is half for connections that cost twice as much", () => {
    const pace = new AdmissionPace(0)
    let waiting = 500
    for (let nowMs = 0; nowMs <= 1_000; nowMs += connectionPaceMs)
      waiting -= pace.take(nowMs, { waiting, oldestMs: nowMs, cost: 2 })
    assert.strictEqual(500 - waiting, (connectionsAtOnce + connectionsPerSecond) / 2)
  })

  for (const count of [500, 2_000, 10_000]) {
    it(`spreads ${count}, and lets the last begin in time`, () => {
      const begun = begunMs(count)
      assert.isAtMost(begun.at(-1)!, connectionWaitMs)
      const perSecondMax = Math.max(connectionsPerSecond, (count * 1_000) / connectionWaitMs)
      for (let fromMs = 100; fromMs < begun.at(-1)! - 1_000; fromMs += 500) {
        const inSecond = begun.filter((atMs) => atMs >= fromMs && atMs < fromMs + 1_000).length
        assert.isAtMost(inSecond, perSecondMax * 1.1 + 1)
      }
    })
  }

  const turnsOf = (begun: ReadonlyArray<number>): ReadonlyArray<number> =>
    [...Map.groupBy(begun, (atMs) => atMs).values()].map(({ length }) => length)

  it("is kept where an agent is late with every turn for other reasons, and leaves no crowd for the last", () => {
    const [count, turnMs] = [2_000, 100]
    const begun = begunMs(count, () => turnMs)
    assert.isAtMost(begun.at(-1)!, connectionWaitMs + turnMs)
    assert.isAtMost(Math.max(...turnsOf(begun)), (count * turnMs * 1.1) / connectionWaitMs + connectionsAtOnce)
  })

  for (const costMs of [1.3, 3]) {
    it(`goes down to what the agent can do where that is less, at ${costMs} ms each`, () => {
      const count = 20_000
      const begun = begunMs(count, (turn) => Math.max(connectionPaceMs, turn * costMs))
      // Those who are served wait for a turn.
      const turnsMs = turnsOf(begun).map((turn) => turn * costMs)
      assert.isBelow(Math.max(...turnsMs), 200)
      assert.isBelow(begun.at(-1)!, count * costMs * 1.6, "the agent is hardly ever idle")
    })
  }
})
