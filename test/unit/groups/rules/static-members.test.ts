// Goal: static members keep their place over restarts, and only one life of an instance counts (KIP-345, KIP-814).
import { assert, describe, it } from "vitest"
import { limits } from "#core/model/limits.ts"
import { UUID_ZERO, uuidToText } from "#core/model/uuid.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { GROUP, GroupScript, protocols, text } from "./group-script.ts"

const twoInstances = (script: GroupScript): [string, string] =>
  script.stable({ instanceId: "a" }, { instanceId: "b" }) as [string, string]

describe("an instance", () => {
  it("is refused where its id leaves no room for a member id", () => {
    const script = new GroupScript()
    const id = "x".repeat(limits.clientIdBytesMax)
    assert.strictEqual(script.error(script.join({ instanceId: `${id}x` })), "INVALID_REQUEST")
    script.stable({ instanceId: id, freshId: uuidToText(UUID_ZERO) })
    assert.strictEqual(script.state, "Stable")
  })
})

describe("an instance that comes back to a stable group", () => {
  it("has a new id and its old assignment, without a rebalance", () => {
    const script = new GroupScript()
    const [a, b] = twoInstances(script)
    const response = script.joined(script.join({ instanceId: "b" }))
    assert.deepStrictEqual(
      [response.errorCode, response.generationId, response.leader, response.skipAssignment, response.members],
      [errorCodes.NONE, 1, a, false, []]
    )
    assert.notStrictEqual(response.memberId, b)
    assert.strictEqual(script.state, "Stable")
    assert.strictEqual(text(script.synced(script.sync(response.memberId, 1, { instanceId: "b" })).assignment), b)
    assert.strictEqual(script.heartbeat(b, 1, "b"), "FENCED_INSTANCE_ID")
    assert.strictEqual(script.heartbeat(b, 1), "UNKNOWN_MEMBER_ID")
    assert.strictEqual(script.mayCommit(1, b, "b"), "FENCED_INSTANCE_ID")
    assert.strictEqual(script.error(script.sync(b, 1, { instanceId: "b" })), "FENCED_INSTANCE_ID")
    const rejoin = script.joined(script.join({ memberId: b, instanceId: "b" }))
    assert.deepStrictEqual(
      [rejoin.errorCode, rejoin.memberId, rejoin.protocolName],
      [errorCodes.FENCED_INSTANCE_ID, b, null]
    )
    assert.include(
      script.log.snapshot(GROUP).members.map(({ memberId }) => memberId),
      response.memberId
    )
  })

  it("as leader is told to skip the assignment from version 9 on; before, that another leads", () => {
    const script = new GroupScript()
    const [a] = twoInstances(script)
    const response = script.joined(script.join({ instanceId: "a", version: 9 }))
    assert.deepStrictEqual(
      [response.leader, response.skipAssignment, response.members.length],
      [response.memberId, true, 2]
    )
    const older = script.joined(script.join({ instanceId: "a", version: 8 }))
    assert.deepStrictEqual([older.leader, older.skipAssignment, older.members], [response.memberId, false, []])
    assert.notStrictEqual(older.memberId, older.leader)
    assert.strictEqual(script.state, "Stable")
    assert.notStrictEqual(a, response.memberId)
  })

  it("is answered when its new id is settled; if it cannot be, the old one counts again", () => {
    const script = new GroupScript()
    const [, b] = twoInstances(script)
    script.confirmsWith = false
    const token = script.join({ instanceId: "b", protocols: protocols("range", "more"), sessionTimeoutMs: 20_000 })
    assert.isTrue(script.isWaiting(token))
    assert.strictEqual(script.heartbeat(b, 1, "b"), "FENCED_INSTANCE_ID")
    script.settle(errorCodes.COORDINATOR_NOT_AVAILABLE)
    const { errorCode, memberId, generationId } = script.joined(token)
    assert.deepStrictEqual([errorCode, memberId, generationId], [errorCodes.COORDINATOR_NOT_AVAILABLE, "", 1])
    assert.strictEqual(script.heartbeat(b, 1, "b"), "NONE")
    const member = script.classic.members.get(b)!
    assert.deepStrictEqual([member.protocols.length, member.sessionTimeoutMs], [1, 10_000])
  })

  it("twice at once: the second fences the first, whose entry then means nothing", () => {
    const script = new GroupScript()
    twoInstances(script)
    script.confirmsWith = false
    const [first, second] = [script.join({ instanceId: "b" }), script.join({ instanceId: "b" })]
    assert.strictEqual(script.error(first), "FENCED_INSTANCE_ID")
    script.settle(errorCodes.COORDINATOR_NOT_AVAILABLE)
    assert.isTrue(script.isWaiting(second))
    script.settle()
    assert.strictEqual(script.error(second), "NONE")
  })

  it("while its new id is being written and a rebalance begins, waits for that", () => {
    const script = new GroupScript()
    const [a] = twoInstances(script)
    script.confirmsWith = false
    const token = script.join({ instanceId: "b" })
    const leader = script.join({ memberId: a, instanceId: "a" })
    assert.strictEqual(script.joined(token).generationId, 2)
    assert.strictEqual(script.joined(leader).members.length, 2)
    script.settle(errorCodes.COORDINATOR_NOT_AVAILABLE)
    assert.strictEqual(script.heartbeat(script.joined(token).memberId, 2, "b"), "NONE")
  })

  it("with protocols that change the group's choice makes it rebalance", () => {
    const script = new GroupScript()
    const both = { protocols: protocols("x", "y") }
    const [a] = script.stable({ instanceId: "a", ...both }, { instanceId: "b", ...both })
    const token = script.join({ instanceId: "b", protocols: protocols("y") })
    assert.strictEqual(script.state, "PreparingRebalance")
    script.join({ memberId: a!, instanceId: "a", ...both })
    assert.strictEqual(script.joined(token).protocolName, "y")
  })
})

describe("an instance that comes back in a rebalance", () => {
  it("takes its old one's place, whose join is fenced", () => {
    const script = new GroupScript()
    const [a, b] = twoInstances(script)
    const old = script.join({ memberId: a, instanceId: "a" })
    const token = script.join({ instanceId: "a" })
    assert.strictEqual(script.error(old), "FENCED_INSTANCE_ID")
    assert.strictEqual(script.joined(old).memberId, a)
    script.join({ memberId: b, instanceId: "b" })
    assert.strictEqual(script.joined(token).leader, script.joined(token).memberId)
  })

  it("makes a group that waits for its leader rebalance anew, and fences the old one's sync", () => {
    const script = new GroupScript()
    const tokens = [script.join({ instanceId: "a" }), script.join({ instanceId: "b" })]
    while (script.isWaiting(tokens[1]!)) script.pass(500)
    const [, b] = tokens.map((token) => script.joined(token).memberId)
    const waiting = script.sync(b!, 1, { instanceId: "b" })
    script.join({ instanceId: "b" })
    assert.strictEqual(script.error(waiting), "FENCED_INSTANCE_ID")
    assert.strictEqual(script.state, "PreparingRebalance")
  })
})

describe("an instance that is gone", () => {
  it("loses its place with its session only, and to an administrator", () => {
    const script = new GroupScript()
    const [a, b] = script.stable(
      { instanceId: "a", sessionTimeoutMs: 60_000 },
      { instanceId: "b", sessionTimeoutMs: 90_000 }
    )
    script.pass(59_999)
    assert.strictEqual(script.state, "Stable")
    script.pass(1)
    assert.strictEqual(script.state, "PreparingRebalance")
    assert.strictEqual(script.heartbeat(a!, 1, "a"), "UNKNOWN_MEMBER_ID")
    assert.strictEqual(script.error(script.leave({ instanceId: "b" })), "NONE")
    assert.strictEqual(script.state, "Empty")
    assert.strictEqual(script.heartbeat(b!, 1, "b"), "UNKNOWN_MEMBER_ID")
  })
})
