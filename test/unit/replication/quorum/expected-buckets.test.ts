/**
 * Goal: which buckets should hold a segment follows from its set and its age, and whose prefixes and keys an source cleaner looks at
 * from that and from what is noted. Method: plain values; there is no I/O.
 */
import { assert, describe, it } from "vitest"
import { limits } from "#core/model/limits.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { type TopologyBucketSet } from "#regions/topology/topology.ts"
import { hoursOf, leavesBefore, movedName, oldKeysOf } from "#replication/copies/tiering/tiering-plan.ts"
import { tieringAgentsOf } from "#replication/copies/owners.ts"
import { allBucketsOf, bucketsOf, isUnexpectedAbsence } from "#replication/quorum/expected-buckets.ts"

const HOLD_MS = 900_000
const STAYING: TopologyBucketSet = { name: "quorum", buckets: ["a", "b", "c"], writes: 2, failureDomain: "zone" }
const MOVING = { ...STAYING, moves: { to: ["r"], holdMs: HOLD_MS } }

describe("where a segment should be", () => {
  it("is in its set's buckets for ever where they do not move", () => {
    for (const ageMs of [0, HOLD_MS, 1e12]) {
      assert.deepStrictEqual(bucketsOf(STAYING, 5, 5 + ageMs), { should: ["a", "b", "c"], may: [] })
      assert.isTrue(isUnexpectedAbsence(STAYING, "a", { createdAtMs: 5, nowMs: 5 + ageMs }))
    }
    assert.deepStrictEqual(allBucketsOf(STAYING), ["a", "b", "c"])
  })

  it("is in them until the hold is over, then where they move to, and may be in all", () => {
    const young = { should: ["a", "b", "c"], may: ["r"] }
    assert.deepStrictEqual(bucketsOf(MOVING, 5, 5 + HOLD_MS - 1), young)
    assert.deepStrictEqual(bucketsOf(MOVING, 5, 0), young, "also by a clock that is behind")
    assert.deepStrictEqual(bucketsOf(MOVING, 5, 5 + HOLD_MS), { should: ["r"], may: ["a", "b", "c"] })
    assert.deepStrictEqual(allBucketsOf(MOVING), ["a", "b", "c", "r"])
  })

  it("is not in doubt because a zone lacks an old one, or the regional bucket a young one or one that is late", () => {
    const isMissing = (bucket: string, ageMs: number) =>
      isUnexpectedAbsence(MOVING, bucket, { createdAtMs: 5, nowMs: 5 + ageMs })
    assert.deepStrictEqual(
      [isMissing("a", 0), isMissing("a", HOLD_MS - 1), isMissing("a", HOLD_MS)],
      [true, true, false]
    )
    assert.deepStrictEqual([isMissing("r", 0), isMissing("r", HOLD_MS)], [false, false])
    assert.isTrue(isMissing("r", HOLD_MS + limits.moveOverdueMs))
    assert.isFalse(isMissing("elsewhere", HOLD_MS))
  })
})

describe("what leaves", () => {
  it("is older than what has moved, and than hold and grace", () => {
    const nowMs = 10_000_000
    const byAge = nowMs - HOLD_MS - limits.zoneGraceMs
    assert.strictEqual(leavesBefore(MOVING, 5_000_000, nowMs), 5_000_000)
    assert.strictEqual(leavesBefore(MOVING, nowMs, nowMs), byAge - (byAge % limits.segmentListPeriodMs))
    assert.strictEqual(leavesBefore(MOVING, 0, nowMs), 0)
    assert.strictEqual(leavesBefore(MOVING, nowMs, 1_000), 0)
  })

  it("is looked for by the hour", () => {
    const hour = Date.UTC(2026, 2, 1, 23)
    const hours = (fromMs: number, beforeMs: number) => [...hoursOf("quorum", fromMs, beforeMs)]
    assert.deepStrictEqual(hours(hour + 5, hour + 3_600_001), [
      { hourMs: hour, prefix: "segments/quorum/2026-03-01/23/", isOver: true },
      { hourMs: hour + 3_600_000, prefix: "segments/quorum/2026-03-02/00/", isOver: false }
    ])
    assert.deepStrictEqual(hours(hour, hour + 3_600_000), [
      { hourMs: hour, prefix: "segments/quorum/2026-03-01/23/", isOver: true }
    ])
    assert.deepStrictEqual(hours(hour, hour), [])
  })

  it("is no other set's, no younger one and nothing that is no segment", () => {
    const keyOf = (createdAtMs: number, bucketSet = "quorum") =>
      segmentKey({ segmentId: createdAtMs.toString(16).padStart(32, "0"), createdAtMs, bucketSet })
    const heads = [keyOf(10), "segments/quorum/note", keyOf(15, "other"), keyOf(20), keyOf(30)].map((key) => ({
      key,
      objectBytes: 1
    }))
    const { old, isEnd } = oldKeysOf("quorum", heads, 30)
    assert.deepStrictEqual([old.map(({ head }) => head.key), isEnd], [[keyOf(10), keyOf(20)], true])
    assert.deepStrictEqual(oldKeysOf("quorum", heads, 31).isEnd, false)
    assert.deepStrictEqual(oldKeysOf("quorum", heads, 10), { old: [], isEnd: true })
  })
})

describe("agents that move segments", () => {
  const agent = (name: string, region: string) => ({ name, region, session: name }) as AgentRecord
  const buckets = ["a", "b", "c"].map((name) => ({ name, region: "r1" })).concat({ name: "r", region: "r2" })

  it("is an agent of the zones' region; without any one of the other region; or anybody", () => {
    const agents = [agent("x", "r1"), agent("y", "r2"), agent("z", "r3")]
    const namesOf = (some: ReadonlyArray<AgentRecord>) => tieringAgentsOf(MOVING, buckets, some).map(({ name }) => name)
    assert.deepStrictEqual(namesOf(agents), ["x"])
    assert.deepStrictEqual(namesOf(agents.slice(1)), ["y"])
    assert.deepStrictEqual(namesOf(agents.slice(2)), ["z"])
  })

  it("notes what it did under names that the database takes", () => {
    assert.isAtMost(movedName("s".repeat(64), "b".repeat(64)).length, portLimits.progressNameLengthMax)
  })
})
