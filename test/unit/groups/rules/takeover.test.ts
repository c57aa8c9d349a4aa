// Goal: groups go on at another coordinator as they were persisted; bounds hold; who waits when one ends is told.
import { assert, describe, it } from "vitest"
import { groupLimits } from "#core/groups/rules/limits.ts"
import { limits } from "#core/model/limits.ts"
import { CLASSIC_GROUP_KEY, encodeGroupSnapshot } from "#core/groups/rules/group-record.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { bytes, GROUP, GroupScript, protocols, text } from "./group-script.ts"

describe("a takeover", () => {
  it("does not make a stable group rebalance: heartbeats, commits and syncs go on", () => {
    const script = new GroupScript()
    const [a, b] = script.stable({ instanceId: "i" }, {})
    script.pass(9_000)
    script.heartbeat(b!, 1)
    script.takeOver()
    assert.strictEqual(script.state, "Stable")
    script.pass(9_999)
    assert.strictEqual(script.heartbeat(a!, 1, "i"), "NONE", "sessions have begun anew")
    assert.strictEqual(script.heartbeat(b!, 1), "NONE")
    assert.strictEqual(script.mayCommit(1, b!), "NONE")
    assert.strictEqual(text(script.synced(script.sync(b!, 1)).assignment), b)
    assert.deepStrictEqual(script.reasons.length, 1)
    const member = script.joined(script.join({ instanceId: "i" }))
    assert.deepStrictEqual([member.leader, member.skipAssignment, script.state], [member.memberId, true, "Stable"])
  })

  it("tells all who wait, once, that they must look for another coordinator", () => {
    const script = new GroupScript()
    const [a, b] = script.stable({}, {})
    const joining = script.join({ memberId: a! })
    script.join({ groupId: "h", version: 3 })
    script.pass(3_000)
    const [h] = script.groups.get("h")!.members.keys()
    script.confirmsWith = false
    const syncing = script.sync(h!, 1, { groupId: "h" })
    script.settle()
    script.takeOver()
    assert.deepStrictEqual([script.error(joining), script.error(syncing)], ["NOT_COORDINATOR", "NONE"])
    const leaving = script.leave({ memberId: a! }, { memberId: b! })
    assert.isTrue(script.isWaiting(leaving))
    script.takeOver()
    assert.strictEqual(script.error(leaving), "NOT_COORDINATOR")
    assert.deepStrictEqual(script.groups.unresolvedCount, 0)
  })

  it("tells also who waits for the end of a group", () => {
    const script = new GroupScript()
    script.join()
    script.confirmsWith = false
    const deleting = script.delete()
    assert.isTrue(script.isWaiting(deleting))
    script.takeOver()
    assert.strictEqual(script.error(deleting), "NOT_COORDINATOR")
    assert.strictEqual(script.state, "Empty", "it was not settled")
  })

  it("in a rebalance goes back to the last generation that was settled", () => {
    const script = new GroupScript()
    const [a, b] = script.stable({}, {})
    const [ra] = [script.join({ memberId: a! }), script.join({ memberId: b! })]
    assert.strictEqual(script.joined(ra).generationId, 2)
    script.takeOver()
    assert.strictEqual(script.error(script.sync(a!, 2)), "ILLEGAL_GENERATION")
    assert.strictEqual(script.heartbeat(a!, 2), "ILLEGAL_GENERATION")
    const again = [script.join({ memberId: a! }), script.join({ memberId: b! })]
    assert.strictEqual(script.joined(again[1]!).generationId, 2)
  })

  it("of a group that has grown too large makes it rebalance", () => {
    const script = new GroupScript()
    script.stable({}, {}, {})
    const small = new GroupScript({ maxSize: 2 })
    small.log = script.log
    small.takeOver()
    assert.strictEqual(small.state, "PreparingRebalance")
  })

  it("of a group that cannot be as it was written begins it anew, and leaves nothing of it", () => {
    const script = new GroupScript()
    const [a] = script.stable({ instanceId: "i" })
    const snapshot = script.log.snapshot(GROUP)
    const members = [...snapshot.members, { ...snapshot.members[0]!, memberId: "b" }]
    const records = new Map([[CLASSIC_GROUP_KEY, encodeGroupSnapshot({ ...snapshot, members })]])
    script.log.groups.set(GROUP, records)
    assert.throws(() => script.takeOver(), "an instance is one member")
    script.take(script.groups.recreate(GROUP, records.keys(), script.nowMs))
    assert.deepStrictEqual(script.groups.used, { members: 0, bytes: 0 })
    assert.strictEqual(script.heartbeat(a!, 1, "i"), "UNKNOWN_MEMBER_ID")
    script.takeOver()
    script.stable({ instanceId: "i" })
  })

  it("forgets a group that was never written", () => {
    const script = new GroupScript()
    script.confirmsWith = false
    const token = script.join({ version: 3 })
    script.settle(errorCodes.COORDINATOR_NOT_AVAILABLE)
    assert.strictEqual(script.error(token), "COORDINATOR_NOT_AVAILABLE")
    assert.strictEqual(script.state, "none")
    assert.deepStrictEqual(script.groups.used, { members: 0, bytes: 0 })
    script.pass(1_000_000)
  })
})

describe("bounds", () => {
  it("of ids that are given out and not joined with: the oldest go", () => {
    const script = new GroupScript()
    const ids: Array<string> = []
    for (let index = 0; index <= groupLimits.groupPendingMembersMax; index += 1)
      ids.push(script.joined(script.join()).memberId)
    assert.strictEqual(script.classic.pendingMembers.size, groupLimits.groupPendingMembersMax)
    assert.strictEqual(script.error(script.join({ memberId: ids[0]! })), "UNKNOWN_MEMBER_ID")
    assert.isTrue(script.isWaiting(script.join({ memberId: ids[1]! })))
    script.pass(600_000)
    assert.deepStrictEqual(script.groups.used, { members: 0, bytes: 0 })
  })

  it("of a group's bytes: what is too much is refused, and a member keeps what it had", () => {
    const script = new GroupScript()
    const large = [{ name: "range", metadata: new Uint8Array(groupLimits.groupSubscriptionBytesMax - 1_024) }]
    const tokens = Array.from({ length: 5 }, () => script.join({ version: 3, protocols: large }))
    assert.deepStrictEqual(
      tokens.map((token) => script.error(token)),
      ["waits", "waits", "waits", "waits", "GROUP_MAX_SIZE_REACHED"]
    )
    const small = script.join({ version: 3, protocols: protocols("range") })
    assert.strictEqual(script.error(small), "waits")
  })

  it("of all groups' bytes: others are asked to come again", () => {
    const script = new GroupScript()
    const large = [{ name: "range", metadata: new Uint8Array(groupLimits.groupSubscriptionBytesMax - 1_024) }]
    let refused = 0
    for (let index = 0; index < 200 && refused === 0; index += 1) {
      if (script.error(script.join({ groupId: `g${index}`, version: 3, protocols: large })) !== "waits") refused = index
    }
    assert.strictEqual(Math.floor((refused * groupLimits.groupSubscriptionBytesMax) / groupLimits.groupsBytesMax), 1)
    assert.isAtMost(script.groups.used.bytes, groupLimits.groupsBytesMax)
    const last = script.join({ groupId: "last", version: 3, protocols: large })
    assert.strictEqual(script.error(last), "COORDINATOR_NOT_AVAILABLE")
  })

  it("of entries that are not settled: a leader that assigns in a loop is told to wait", () => {
    const script = new GroupScript()
    const [a] = script.stable({})
    script.confirmsWith = false
    let token = 0
    for (let round = 2; round < 10; round += 1) {
      const { generationId } = script.joined(script.join({ memberId: a!, protocols: protocols("range", `v${round}`) }))
      token = script.sync(a!, generationId, { assignments: [{ memberId: a!, assignment: bytes("x") }] })
    }
    assert.strictEqual(script.error(token), "COORDINATOR_NOT_AVAILABLE")
    assert.strictEqual(script.groups.unresolvedCount, groupLimits.groupEntriesUnconfirmed)
  })

  it("of groups: one more is refused, known ones are served", () => {
    const script = new GroupScript()
    for (let index = 0; index < limits.groupsMax; index += 1) script.groups.noteOffsets(`g${index}`)
    assert.strictEqual(script.error(script.join({ version: 3 })), "COORDINATOR_NOT_AVAILABLE")
    assert.strictEqual(script.mayCommit(-1), "COORDINATOR_NOT_AVAILABLE")
    assert.strictEqual(script.error(script.join({ groupId: "g7", version: 3 })), "waits")
  })
})
