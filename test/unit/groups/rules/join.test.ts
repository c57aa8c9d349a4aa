// Goal: JoinGroup is answered as Kafka answers it, in each state of a group.
import { assert, describe, it } from "vitest"
import { groupLimits } from "#core/groups/rules/limits.ts"
import { bytes, GroupScript, protocols } from "./group-script.ts"

describe("the form of a join", () => {
  it("is checked before its group is looked at", () => {
    const cases: ReadonlyArray<[Parameters<GroupScript["join"]>[0], string]> = [
      [{ groupId: "", memberId: "m" }, "INVALID_GROUP_ID"],
      [{ sessionTimeoutMs: 5_999 }, "INVALID_SESSION_TIMEOUT"],
      [{ sessionTimeoutMs: 1_800_001 }, "INVALID_SESSION_TIMEOUT"],
      [{ memberId: "never-heard-of" }, "UNKNOWN_MEMBER_ID"],
      [{ protocols: [] }, "INCONSISTENT_GROUP_PROTOCOL"],
      [{ protocolType: "" }, "INCONSISTENT_GROUP_PROTOCOL"],
      [
        { protocols: [{ name: "x", metadata: new Uint8Array(groupLimits.groupSubscriptionBytesMax) }] },
        "INVALID_REQUEST"
      ]
    ]
    const script = new GroupScript()
    for (const [fields, error] of cases) {
      const token = script.join(fields)
      assert.strictEqual(script.error(token), error)
      assert.strictEqual(script.joined(token).memberId, fields?.memberId ?? "")
      assert.strictEqual(script.joined(token).generationId, -1)
    }
    assert.strictEqual(script.state, "none", "none of them makes a group")
  })
})

describe("a new member", () => {
  it("is told its id first, from version 4 on (KIP-394)", () => {
    const script = new GroupScript()
    const first = script.join({ clientId: "app" })
    assert.strictEqual(script.error(first), "MEMBER_ID_REQUIRED")
    const { memberId } = script.joined(first)
    assert.strictEqual(memberId, "app-id1")
    assert.strictEqual(script.state, "Empty")
    const second = script.join({ memberId })
    assert.isTrue(script.isWaiting(second))
    assert.strictEqual(script.state, "PreparingRebalance")
    script.pass(3_000)
    const { generationId, leader, protocolName, protocolType, members } = script.joined(second)
    assert.deepStrictEqual(
      { generationId, leader, protocolName, protocolType },
      {
        generationId: 1,
        leader: memberId,
        protocolName: "range",
        protocolType: "consumer"
      }
    )
    assert.deepStrictEqual(
      members,
      [{ memberId, instanceId: null, metadata: bytes("of range") }].map((m) => ({
        ...m,
        metadata: new Uint8Array(m.metadata)
      }))
    )
  })

  it("joins at once in versions 0-3, and as a static member", () => {
    for (const fields of [{ version: 3 }, { version: 9, instanceId: "i" }]) {
      const script = new GroupScript()
      const token = script.join(fields)
      assert.isTrue(script.isWaiting(token))
      script.pass(3_000)
      assert.strictEqual(script.joined(token).memberId, fields.instanceId === undefined ? "c-id1" : "i-id1")
    }
  })

  it("that does not come back with its id is forgotten with its session, and holds up rebalances until then", () => {
    const script = new GroupScript()
    const [a] = script.stable({})
    const pending = script.joined(script.join({ sessionTimeoutMs: 7_000 })).memberId
    const rejoin = script.join({ memberId: a! })
    script.pass(6_999)
    assert.isTrue(script.isWaiting(rejoin))
    script.pass(1)
    assert.strictEqual(script.joined(rejoin).generationId, 2)
    assert.strictEqual(script.error(script.join({ memberId: pending })), "UNKNOWN_MEMBER_ID")
  })

  it("may not be static once it was given an id: Kafka's UNKNOWN_SERVER_ERROR", () => {
    const script = new GroupScript()
    const { memberId } = script.joined(script.join())
    assert.strictEqual(script.error(script.join({ memberId, instanceId: "i" })), "UNKNOWN_SERVER_ERROR")
  })

  it("whose first join waits for five minutes is put out", () => {
    const script = new GroupScript()
    script.stable({ rebalanceTimeoutMs: 1_700_000, sessionTimeoutMs: 1_800_000 })
    const token = script.join({ version: 3 })
    script.pass(299_999)
    assert.isTrue(script.isWaiting(token))
    script.pass(1)
    assert.strictEqual(script.error(token), "UNKNOWN_MEMBER_ID")
  })

  it("needs a protocol that all members know, and their type (any type)", () => {
    const script = new GroupScript()
    script.stable({ protocolType: "connect", protocols: protocols("a", "b") })
    const codes = [
      { protocolType: "consumer", protocols: protocols("a") },
      { protocolType: "connect", protocols: protocols("c") },
      { protocolType: "connect", protocols: protocols("c", "b") }
    ].map((fields) => script.error(script.join({ version: 3, ...fields })))
    assert.deepStrictEqual(codes, ["INCONSISTENT_GROUP_PROTOCOL", "INCONSISTENT_GROUP_PROTOCOL", "waits"])
  })
})

describe("the first rebalance of a group", () => {
  it("waits group.initial.rebalance.delay.ms, and longer while members join, up to the rebalance timeout", () => {
    const script = new GroupScript()
    const tokens = [script.join({ version: 3, rebalanceTimeoutMs: 7_000 })]
    for (let index = 0; index < 4; index += 1) {
      script.pass(2_000)
      tokens.push(script.join({ version: 3, rebalanceTimeoutMs: 7_000 }))
    }
    // Joins at 0, 2, 4, 6 and 8 s: extended at 3 and 6 s, over at 7 s, as 3 + 3 + 1.
    assert.deepStrictEqual(
      tokens.map((token) => script.isWaiting(token)),
      [false, false, false, false, true]
    )
    assert.strictEqual(script.joined(tokens[0]!).members.length, 4)
  })

  it("does not wait longer than once where nobody else joins, and not at all with a delay of 0", () => {
    for (const initialRebalanceDelayMs of [0, 3_000]) {
      const script = new GroupScript({ initialRebalanceDelayMs })
      const token = script.join({ version: 3 })
      script.pass(Math.max(0, initialRebalanceDelayMs - 1))
      assert.strictEqual(script.isWaiting(token), initialRebalanceDelayMs > 0)
      script.pass(1)
      assert.strictEqual(script.joined(token).generationId, 1)
    }
  })
})

describe("a rebalance", () => {
  it("ends when all have rejoined; who does not in the longest rebalance timeout is put out", () => {
    const script = new GroupScript()
    const [a, b, c] = script.stable({}, { rebalanceTimeoutMs: 5_000 }, {})
    const [ra, rb] = [script.join({ memberId: a! }), script.join({ memberId: b! })]
    assert.strictEqual(script.state, "PreparingRebalance")
    for (let passed = 0; passed < 59_000; passed += 1_000) {
      assert.strictEqual(script.heartbeat(c!, 1), "REBALANCE_IN_PROGRESS")
      script.pass(1_000)
    }
    assert.isTrue(script.isWaiting(ra))
    script.pass(1_000)
    assert.deepStrictEqual(
      script.joined(ra).members.map(({ memberId }) => memberId),
      [a, b]
    )
    assert.strictEqual(script.joined(rb).leader, a)
    assert.deepStrictEqual(script.joined(rb).members, [], "only the leader is told of the members")
    assert.strictEqual(script.heartbeat(c!, 1), "UNKNOWN_MEMBER_ID")
  })

  it("chooses a leader that has rejoined, and keeps static members that have not", () => {
    const script = new GroupScript()
    const [a, b] = script.stable({ instanceId: "i", sessionTimeoutMs: 600_000 }, {})
    const token = script.join({ memberId: b!, protocols: [{ name: "range", metadata: bytes("new") }] })
    script.pass(60_000)
    const { leader, members } = script.joined(token)
    assert.strictEqual(leader, b)
    assert.sameMembers(
      members.map(({ memberId }) => memberId),
      [a, b]
    )
  })

  it("goes on waiting where only static members are left and none has rejoined", () => {
    const script = new GroupScript()
    const [a, b] = script.stable({ instanceId: "i", sessionTimeoutMs: 1_800_000 }, { instanceId: "j" })
    script.leave({ memberId: b!, instanceId: "j" })
    assert.strictEqual(script.state, "PreparingRebalance")
    script.pass(200_000)
    assert.strictEqual(script.state, "PreparingRebalance")
    const token = script.join({ memberId: a!, instanceId: "i" })
    assert.strictEqual(script.joined(token).generationId, 2)
  })

  it("is begun by the leader, by changed metadata and by new members, not by a follower that says the same", () => {
    const script = new GroupScript()
    const [a, b] = script.stable({}, {})
    const same = script.joined(script.join({ memberId: b! }))
    assert.deepStrictEqual([same.generationId, same.leader, same.members, same.skipAssignment], [1, a, [], false])
    assert.strictEqual(script.state, "Stable")
    script.join({ memberId: b!, protocols: [{ name: "range", metadata: bytes("changed") }] })
    assert.strictEqual(script.state, "PreparingRebalance")
  })

  it("answers a member again that rejoins with the same metadata before the leader has synced", () => {
    const script = new GroupScript()
    const token = script.join({ version: 3 })
    script.pass(3_000)
    const first = script.joined(token)
    assert.strictEqual(script.state, "CompletingRebalance")
    assert.deepStrictEqual(script.joined(script.join({ memberId: first.memberId })), first)
    const changed = script.join({ memberId: first.memberId, protocols: protocols("range", "other") })
    assert.strictEqual(script.joined(changed).generationId, 2)
  })

  it("takes the protocol that most members prefer, of those that all know", () => {
    const script = new GroupScript()
    const tokens = [
      ["x", "a", "b"],
      ["b", "a"],
      ["b", "y", "a"]
    ].map((names) => script.join({ version: 3, protocols: protocols(...names) }))
    script.pass(60_000)
    assert.deepStrictEqual(
      tokens.map((token) => script.joined(token).protocolName),
      ["b", "b", "b"]
    )
  })

  it("tells a member whose join is taken over by a later one of its own, which Kafka leaves without an answer", () => {
    const script = new GroupScript()
    const [a, b] = script.stable({}, {})
    const [first, second] = [script.join({ memberId: a! }), script.join({ memberId: a! })]
    assert.strictEqual(script.error(first), "REBALANCE_IN_PROGRESS")
    script.join({ memberId: b! })
    assert.strictEqual(script.joined(second).generationId, 2)
  })

  it("is told with the client's reason", () => {
    const script = new GroupScript()
    const [a] = script.stable({})
    script.join({ memberId: a!, reason: "r".repeat(300) })
    assert.include(script.reasons.at(-1), `leader rejoining ${a!}`)
    assert.isTrue(script.reasons.at(-1)!.endsWith(`reason: ${"r".repeat(255)}`))
  })
})

describe("group.max.size", () => {
  it("refuses new members of a stable group", () => {
    const script = new GroupScript({ maxSize: 2 })
    script.stable({}, {})
    const token = script.join({ version: 3 })
    assert.strictEqual(script.error(token), "GROUP_MAX_SIZE_REACHED")
    assert.strictEqual(script.joined(token).memberId, "")
    assert.strictEqual(script.state, "Stable")
  })

  it("while members gather, counts those who wait: of a group that is too large the last ones go", () => {
    const script = new GroupScript({ maxSize: 2 })
    const [a, b] = script.stable({}, {})
    const joined = [script.join({ memberId: a! }), script.join({ version: 3 })]
    const late = script.join({ memberId: b! })
    assert.strictEqual(script.error(late), "GROUP_MAX_SIZE_REACHED")
    script.pass(60_000)
    assert.deepStrictEqual(
      joined.map((token) => script.error(token)),
      ["NONE", "NONE"]
    )
    assert.strictEqual(script.classic.members.size, 2)
  })
})
