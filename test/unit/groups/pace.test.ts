/** Tests the rule that tells a stalled group from a slow one, with consumers that are observed once a second. */
import { assert, describe, it } from "vitest"
import { conditionOf, observePaces, paceOf } from "#core/groups/rules/pace.ts"

/** Returns the paces of the partitions in each second. A partition is a function from the second to its position. */
const observe = (seconds: number, ...partitions) => {
  let marks
  return Array.from({ length: seconds + 1 }, (_, second) => {
    const positions = partitions.map((at) => at(second))
    const complete = positions.map((each) => ({ lag: each.endOffset - each.offset, isSubscribed: true, ...each }))
    marks = observePaces(marks, new Map(complete.entries()), second * 1_000)
    return Array.from(marks.values(), ({ pace }) => pace).join(" ")
  })
}

/** Lists the paces with the second at which each starts. */
const changes = (paces) => paces.flatMap((pace, second) => (pace === paces[second - 1] ? [] : `${second} ${pace}`))

/** The topic gets 100 records a second. The consumer commits every few seconds, half a second behind. */
const committing =
  (interval: number, until = Infinity) =>
  (second: number) => {
    const last = Math.min(second, until)
    return { offset: 950 + (last - (last % interval)) * 100, endOffset: 1_000 + second * 100 }
  }

const backlog =
  (rate: number, memberId = "a") =>
  (second: number) => ({ offset: second * rate, endOffset: 100_000, memberId })

describe("the pace of a partition", () => {
  it("is unknown until a busy consumer commits, which then keeps up although it always has lag", () => {
    assert.deepEqual(changes(observe(100, committing(5))), ["0 unknown", "5 keeping-up"])
  })

  it("is stalled one window after the last progress", () => {
    assert.deepEqual(changes(observe(100, committing(5, 20))), ["0 unknown", "5 keeping-up", "35 stalled"])
    assert.deepEqual(changes(observe(100, backlog(0))), ["0 unknown", "15 stalled"])
  })

  it("is slow while a backlog remains, even if it shrinks", () => {
    assert.deepEqual(changes(observe(100, backlog(1_000))), ["0 unknown", "15 slow", "100 caught-up"])
  })

  it("does not count the time for which the topic was idle", () => {
    const idle = (second: number) => ({ offset: 5, endOffset: second < 60 ? 5 : 6 })
    assert.deepEqual(changes(observe(100, idle)), ["0 caught-up", "60 keeping-up", "75 stalled"])
  })

  it("adapts to an application that commits once a minute, and still detects when it hangs", () => {
    const paces = changes(observe(900, committing(60, 600)))
    assert.deepEqual(paces.slice(-2), ["180 keeping-up", "720 stalled"])
  })

  it("does not adapt to a single stall", () => {
    const twice = (second: number) => ({ offset: second < 100 ? 0 : 10, endOffset: second < 110 ? 10 : 20 })
    assert.deepEqual(changes(observe(200, twice)).slice(-3), ["100 caught-up", "110 keeping-up", "125 stalled"])
  })

  it("is slow, and not stalled, while its owner works through the backlog of another partition", () => {
    assert.equal(observe(30, backlog(10), backlog(0), backlog(0, "b")).at(-1), "slow slow stalled")
    const everyMinute = (second: number) => backlog(10)(second - (second % 60))
    assert.equal(observe(230, everyMinute, backlog(0)).at(-1), "slow slow")
    const healthy = (second: number) => ({ ...committing(5)(second), memberId: "a" })
    assert.equal(observe(30, healthy, backlog(0)).at(-1), "keeping-up stalled")
  })

  it("is not stalled in a topic that the members no longer consume", () => {
    assert.deepEqual(changes(observe(30, () => ({ offset: 0, endOffset: 9, isSubscribed: false }))), ["0 unsubscribed"])
  })

  it("is not stalled without an offset, because the consumer may have started at the end", () => {
    const started = (second: number) => ({ offset: second < 60 ? -1 : 1_005, endOffset: second < 58 ? 1_000 : 1_010 })
    assert.deepEqual(changes(observe(100, started)), ["0 unknown", "75 stalled"])
    const neverCommits = (second: number) => ({ offset: -1, endOffset: second, lag: second })
    assert.deepEqual(changes(observe(100, neverCommits)), ["0 caught-up", "1 unknown"])
  })

  it("is unknown without an observation or without a lag", () => {
    assert.deepEqual([paceOf(undefined, 5), paceOf({ pace: "caught-up" }, null)], ["unknown", "unknown"])
  })
})

it.each([
  ["Stable", ["caught-up", "slow", "stalled"], "stalled"],
  ["Stable", ["caught-up", "unknown"], "unknown"],
  ["Stable", ["caught-up", "unsubscribed"], "caught-up"],
  ["Stable", ["unsubscribed"], "unknown"],
  ["Stable", [], "unknown"],
  ["PreparingRebalance", ["stalled"], "rebalancing"],
  ["Reconciling", ["caught-up"], "rebalancing"],
  ["Empty", ["caught-up"], "no-members"],
  [null, ["caught-up"], "unknown"]
])("a group in the state %s with the paces %j is %s", (state, paces, condition) => {
  assert.equal(conditionOf(state, new Set(paces)), condition)
})
