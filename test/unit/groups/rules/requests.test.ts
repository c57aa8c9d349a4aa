// Goal: SyncGroup, Heartbeat and LeaveGroup are answered as Kafka answers them, in each state of a group.
import { assert, describe, it } from "vitest"
import { groupLimits } from "#core/groups/rules/limits.ts"
import { limits } from "#core/model/limits.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { snapshotOf } from "./group-log.ts"
import { bytes, GROUP, GroupScript, protocols, text } from "./group-script.ts"

/** Two members that have joined generation 1, of which nobody has synced. */
const completing = (script: GroupScript): [string, string] => {
  const tokens = [script.join({ version: 3 }), script.join({ version: 3 })]
  while (tokens.some((token) => script.isWaiting(token))) script.pass(500)
  assert.strictEqual(script.state, "CompletingRebalance")
  return tokens.map((token) => script.joined(token).memberId) as [string, string]
}

describe("a sync", () => {
  it("of a follower waits for the leader's; what the leader says nothing of gets an empty assignment", () => {
    const script = new GroupScript()
    const [a, b] = completing(script)
    const follower = script.sync(b, 1)
    assert.isTrue(script.isWaiting(follower))
    const leader = script.sync(a, 1, { assignments: [{ memberId: b, assignment: bytes("for b") }] })
    assert.deepStrictEqual(
      [text(script.synced(follower).assignment), text(script.synced(leader).assignment)],
      ["for b", ""]
    )
    assert.deepStrictEqual(
      [script.synced(leader).protocolType, script.synced(leader).protocolName],
      ["consumer", "range"]
    )
    assert.strictEqual(script.state, "Stable")
    assert.strictEqual(text(script.synced(script.sync(b, 1)).assignment), "for b", "asked again")
  })

  it("is refused where member, generation or protocol are not the group's (KIP-559)", () => {
    const script = new GroupScript()
    assert.strictEqual(script.error(script.sync("m", 1, { groupId: "" })), "INVALID_GROUP_ID")
    for (const [protocolType, protocolName, code] of [
      [null, "range", "INCONSISTENT_GROUP_PROTOCOL"],
      ["consumer", null, "INCONSISTENT_GROUP_PROTOCOL"],
      ["consumer", "range", "UNKNOWN_MEMBER_ID"]
    ] as const) {
      const token = script.sync("m", 1, { version: 5, protocolType, protocolName })
      assert.strictEqual(script.error(token), code, "from version 5 on both must be said")
    }
    assert.strictEqual(script.error(script.sync("m", 1)), "UNKNOWN_MEMBER_ID")
    const [a] = completing(script)
    const codes = [
      script.sync("m", 1),
      script.sync(a, 2),
      script.sync(a, 0),
      script.sync(a, 1, { protocolType: "connect" }),
      script.sync(a, 1, { protocolName: "other" }),
      script.sync(a, 1, { instanceId: "i" })
    ].map((token) => script.error(token))
    assert.deepStrictEqual(codes, [
      "UNKNOWN_MEMBER_ID",
      "ILLEGAL_GENERATION",
      "ILLEGAL_GENERATION",
      "INCONSISTENT_GROUP_PROTOCOL",
      "INCONSISTENT_GROUP_PROTOCOL",
      "UNKNOWN_MEMBER_ID"
    ])
    assert.strictEqual(script.error(script.sync(a, 1, { protocolType: null, protocolName: "range" })), "NONE")
  })

  it("in a rebalance is told so, also one that waits when it begins", () => {
    const script = new GroupScript()
    const [a, b] = completing(script)
    const waiting = script.sync(b, 1)
    script.join({ version: 3 })
    assert.strictEqual(script.error(waiting), "REBALANCE_IN_PROGRESS")
    assert.strictEqual(script.error(script.sync(a, 1)), "REBALANCE_IN_PROGRESS")
  })

  it("that does not come in the rebalance timeout costs the member its place, the leader too", () => {
    const script = new GroupScript()
    const [a, b] = completing(script)
    const waiting = script.sync(b, 1)
    for (let passed = 0; passed < 59_500; passed += 500) {
      script.heartbeat(a, 1)
      script.pass(500)
    }
    assert.isTrue(script.isWaiting(waiting))
    script.pass(500)
    assert.strictEqual(script.error(waiting), "REBALANCE_IN_PROGRESS")
    assert.strictEqual(script.heartbeat(a, 1), "UNKNOWN_MEMBER_ID")
    assert.strictEqual(script.joined(script.join({ memberId: b })).leader, b)
  })

  it("of a follower that never comes costs it its place also when the group is stable", () => {
    const script = new GroupScript()
    const [a, b] = completing(script)
    script.sync(a, 1)
    for (let passed = 0; passed < 60_000; passed += 500) {
      assert.strictEqual(script.state, "Stable")
      script.heartbeat(a, 1)
      script.heartbeat(b, 1)
      script.pass(500)
    }
    assert.strictEqual(script.state, "PreparingRebalance")
    assert.sameMembers([...script.classic.members.keys()], [a])
  })

  it("of a leader that comes once more waits for the first one's entry", () => {
    const script = new GroupScript()
    const [a] = completing(script)
    script.confirmsWith = false
    const [first, second] = ["one", "two"].map((said) =>
      script.sync(a, 1, { assignments: [{ memberId: a, assignment: bytes(said) }] })
    )
    assert.strictEqual(script.error(first!), "REBALANCE_IN_PROGRESS")
    script.settle()
    assert.strictEqual(text(script.synced(second!).assignment), "one")
  })
})

it("what is used again after a request, its bytes, are not those that others are told", () => {
  const script = new GroupScript()
  const metadata = Buffer.from("topics")
  const tokens = [0, 1].map(() => script.join({ version: 3, protocols: [{ name: "range", metadata }] }))
  metadata.fill("x")
  while (tokens.some((token) => script.isWaiting(token))) script.pass(500)
  const [a, b] = tokens.map((token) => script.joined(token))
  assert.deepStrictEqual(
    a!.members.map((member) => text(member.metadata)),
    ["topics", "topics"]
  )
  script.confirmsWith = false
  const assignment = Buffer.from("for b")
  script.sync(a!.memberId, 1, { assignments: [{ memberId: b!.memberId, assignment }] })
  assignment.fill("x")
  script.settle()
  assert.strictEqual(text(script.synced(script.sync(b!.memberId, 1)).assignment), "for b")
})

describe("assignments", () => {
  it("are nobody's before they are settled", () => {
    const script = new GroupScript()
    const [a, b] = completing(script)
    script.confirmsWith = false
    const tokens = [script.sync(b, 1), script.sync(a, 1, { assignments: [{ memberId: b, assignment: bytes("x") }] })]
    assert.strictEqual(script.state, "CompletingRebalance")
    assert.isTrue(tokens.every((token) => script.isWaiting(token)))
    assert.strictEqual(
      text(snapshotOf(script.persisted.at(-1)!).members.find((m) => m.memberId === b)!.assignment),
      "x"
    )
    script.settle()
    assert.deepStrictEqual(
      tokens.map((token) => script.error(token)),
      ["NONE", "NONE"]
    )
    assert.strictEqual(script.groups.used.bytes, script.classic.bytes)
  })

  it("that cannot be settled are told to all who wait, and the group rebalances", () => {
    for (const code of ["COORDINATOR_NOT_AVAILABLE", "NOT_COORDINATOR", "UNKNOWN_SERVER_ERROR"] as const) {
      const script = new GroupScript()
      const [a, b] = completing(script)
      script.confirmsWith = false
      const tokens = [script.sync(b, 1), script.sync(a, 1)]
      script.settle(errorCodes[code])
      assert.deepStrictEqual(
        tokens.map((token) => script.error(token)),
        [code, code]
      )
      assert.strictEqual(script.state, "PreparingRebalance")
    }
  })

  it("of a generation that is over do nothing when they settle", () => {
    const script = new GroupScript()
    const [a, b] = completing(script)
    script.confirmsWith = false
    const token = script.sync(a, 1, { assignments: [{ memberId: a, assignment: bytes("old") }] })
    script.join({ memberId: b, protocols: protocols("range", "more") })
    assert.strictEqual(script.error(token), "REBALANCE_IN_PROGRESS")
    script.join({ memberId: a })
    assert.strictEqual(script.state, "CompletingRebalance")
    script.settle()
    assert.strictEqual(script.state, "CompletingRebalance")
    assert.strictEqual(text(script.classic.members.get(a)!.assignment), "")
  })

  it("too large for an entry are refused as Kafka refuses a record that is too large", () => {
    const script = new GroupScript()
    const [a] = completing(script)
    const assignment = new Uint8Array(limits.groupBytesMax)
    assert.strictEqual(
      script.error(script.sync(a, 1, { assignments: [{ memberId: a, assignment }] })),
      "UNKNOWN_SERVER_ERROR"
    )
    assert.strictEqual(script.state, "PreparingRebalance")
  })
})

describe("a heartbeat", () => {
  it("is answered by state, and keeps the session alive in each of them", () => {
    const script = new GroupScript()
    assert.strictEqual(script.heartbeat("m", 1), "UNKNOWN_MEMBER_ID", "no group")
    const [a, b] = completing(script)
    assert.strictEqual(script.heartbeat(a, 1), "NONE", "CompletingRebalance")
    script.syncAll([a, b])
    assert.strictEqual(script.heartbeat(a, 1), "NONE", "Stable")
    assert.strictEqual(script.heartbeat(a, 2), "ILLEGAL_GENERATION")
    assert.strictEqual(script.heartbeat("m", 1), "UNKNOWN_MEMBER_ID")
    assert.strictEqual(script.heartbeat(a, 1, "i"), "UNKNOWN_MEMBER_ID")
    script.join({ version: 3 })
    assert.strictEqual(script.heartbeat(b, 1), "REBALANCE_IN_PROGRESS", "PreparingRebalance")
    script.pass(9_999)
    assert.strictEqual(script.heartbeat(b, 1), "REBALANCE_IN_PROGRESS", "heard of in time")
    script.pass(9_999)
    assert.strictEqual(script.heartbeat(b, 1), "REBALANCE_IN_PROGRESS", "and again")
    assert.strictEqual(script.heartbeat(a, 1), "UNKNOWN_MEMBER_ID", "not heard of for long")
    script.leave({ memberId: b })
    script.pass(60_000)
    script.pass(300_000)
    assert.strictEqual(script.state, "Empty")
    assert.strictEqual(script.heartbeat(b, 1), "UNKNOWN_MEMBER_ID", "Empty")
  })

  it("that does not come makes the group rebalance without the member", () => {
    const script = new GroupScript()
    const [a, b] = script.stable({}, { sessionTimeoutMs: 30_000 })
    script.pass(10_000)
    assert.strictEqual(script.state, "PreparingRebalance")
    assert.strictEqual(script.heartbeat(a!, 1), "UNKNOWN_MEMBER_ID")
    assert.strictEqual(script.joined(script.join({ memberId: b! })).generationId, 2)
  })

  it("is not missed of members that wait for an answer", () => {
    const script = new GroupScript()
    const [a, b] = script.stable({}, { sessionTimeoutMs: 1_000_000 })
    const token = script.join({ memberId: a! })
    script.pass(59_999)
    assert.isTrue(script.isWaiting(token))
    script.pass(1)
    assert.strictEqual(script.joined(token).generationId, 2)
    assert.strictEqual(script.heartbeat(b!, 2), "UNKNOWN_MEMBER_ID")
    script.pass(9_999)
    assert.strictEqual(script.heartbeat(a!, 2), "NONE", "its session began with the answer")
  })
})

describe("a leave", () => {
  it("of several members is answered one by one, as instance, as member, as both (KIP-345)", () => {
    const script = new GroupScript()
    assert.deepStrictEqual(script.left(script.leave({ memberId: "m", instanceId: "i" })), {
      errorCode: errorCodes.NONE,
      members: [{ memberId: "m", instanceId: "i", errorCode: errorCodes.UNKNOWN_MEMBER_ID }]
    })
    const [a, b, c, d] = script.stable({ instanceId: "a" }, { instanceId: "b" }, { instanceId: "c" }, {})
    const token = script.leave(
      { instanceId: "a" },
      { memberId: b!, instanceId: "b" },
      { memberId: "wrong", instanceId: "c" },
      { memberId: "nobody" },
      { instanceId: "nobody" },
      { memberId: "" },
      { memberId: d! },
      { memberId: d! }
    )
    assert.deepStrictEqual(
      script.left(token).members.map(({ errorCode }) => errorCode),
      [
        errorCodes.NONE,
        errorCodes.NONE,
        errorCodes.FENCED_INSTANCE_ID,
        errorCodes.UNKNOWN_MEMBER_ID,
        errorCodes.UNKNOWN_MEMBER_ID,
        errorCodes.UNKNOWN_MEMBER_ID,
        errorCodes.NONE,
        errorCodes.UNKNOWN_MEMBER_ID
      ]
    )
    assert.strictEqual(script.left(token).members[0]!.memberId, "", "as it was asked")
    assert.deepStrictEqual([...script.classic.members.keys()], [c])
    assert.notStrictEqual(a, c)
    assert.strictEqual(script.state, "PreparingRebalance")
  })

  it("of the last member waits until it is settled that the group is empty", () => {
    const script = new GroupScript()
    const [a] = script.stable({})
    script.confirmsWith = false
    const token = script.leave({ memberId: a! })
    assert.strictEqual(script.state, "Empty")
    assert.isTrue(script.isWaiting(token))
    assert.deepStrictEqual(snapshotOf(script.persisted.at(-1)!), {
      protocolType: "consumer",
      generation: 2,
      protocol: null,
      leader: null,
      members: []
    })
    script.settle()
    assert.strictEqual(script.error(token), "NONE")
  })

  it("that cannot be settled says so; the group is empty all the same, and that is written again", () => {
    const script = new GroupScript()
    const [a] = script.stable({})
    script.confirmsWith = errorCodes.COORDINATOR_NOT_AVAILABLE
    assert.strictEqual(script.error(script.leave({ memberId: a! })), "COORDINATOR_NOT_AVAILABLE")
    assert.strictEqual(script.state, "Empty")
    assert.strictEqual(script.log.snapshot(GROUP).members.length, 1)
    script.pass(groupLimits.groupWriteRetryMs)
    script.confirmsWith = errorCodes.NONE
    script.pass(groupLimits.groupWriteRetryMs)
    assert.strictEqual(script.log.snapshot(GROUP).members.length, 0)
    const written = script.persisted.length
    script.pass(1_000_000)
    assert.strictEqual(script.persisted.length, written, "and then no more")
  })

  it("answers what the member itself waits for: its join and its sync", () => {
    const script = new GroupScript()
    const [a, b] = script.stable({}, {})
    const joining = script.join({ memberId: a! })
    script.leave({ memberId: a! })
    assert.strictEqual(script.error(joining), "UNKNOWN_MEMBER_ID")
    assert.strictEqual(script.joined(joining).memberId, "")
    assert.strictEqual(script.joined(script.join({ memberId: b! })).generationId, 2)
    const other = script.join({ version: 3 })
    script.join({ memberId: b! })
    const { memberId } = script.joined(other)
    const follower = script.sync(memberId, 3)
    script.leave({ memberId })
    assert.strictEqual(script.error(follower), "UNKNOWN_MEMBER_ID")
    assert.strictEqual(script.heartbeat(b!, 3), "REBALANCE_IN_PROGRESS")
  })

  it("of a member that has only been given its id is one, and makes a stable group rebalance, as in Kafka", () => {
    const script = new GroupScript()
    script.stable({})
    const { memberId } = script.joined(script.join())
    const token = script.leave({ memberId, reason: "never mind" })
    assert.strictEqual(script.left(token).members[0]!.errorCode, errorCodes.NONE)
    assert.strictEqual(script.state, "PreparingRebalance")
    assert.include(script.reasons.at(-1), "never mind")
    assert.strictEqual(script.error(script.join({ memberId })), "UNKNOWN_MEMBER_ID")
  })

  it("of all during the first delay leaves a group that becomes empty when it is over", () => {
    const script = new GroupScript()
    const token = script.join({ version: 3 })
    const { members } = script.classic
    script.leave({ memberId: [...members.keys()][0]! })
    assert.strictEqual(script.error(token), "UNKNOWN_MEMBER_ID")
    assert.strictEqual(script.state, "PreparingRebalance")
    script.pass(3_000)
    assert.strictEqual(script.state, "Empty")
    assert.strictEqual(script.log.snapshot(GROUP).generation, 1)
  })
})
