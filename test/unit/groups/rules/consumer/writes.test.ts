/**
 * Goal: what members are told of a KIP-848 group is in the log, and whoever coordinates next goes on where it was.
 * Method: scripts whose entries settle late or not at all, and takeovers from what the log holds.
 */
import { readFileSync } from "node:fs"
import { assert, describe, it } from "vitest"
import { type ConsumerMember, newConsumer } from "#core/groups/rules/consumer/consumer-member.ts"
import { decodeRecords, encodeRecord } from "#core/groups/rules/consumer/consumer-records.ts"
import { offsetFetchProblem } from "#core/groups/rules/consumer/consumer-views.ts"
import { groupLimits } from "#core/groups/rules/limits.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { ProtocolError } from "#core/protocol/protocol-error.ts"
import { ConsumerScript, GROUP } from "./consumer-script.ts"

const keysOf = (script: ConsumerScript): ReadonlyArray<string> =>
  script.persisted
    .at(-1)!
    .records.map(([key]) => key)
    .toSorted()

/** Two members that have reached what they are to have. */
const stable = (): ConsumerScript => {
  const script = new ConsumerScript()
  script.heartbeat("a", 0)
  script.heartbeat("b", 0)
  script.heartbeat("a", 2)
  assert.strictEqual(script.heartbeat("a", 2, { has: ["t:0", "t:1"] }), "3")
  assert.strictEqual(script.heartbeat("b", 3), "3: t:2 t:3")
  return script
}

describe("an answer", () => {
  it("waits for the entry with what it says, also where the request changed nothing", () => {
    const script = stable()
    const entries = script.persisted.length
    assert.strictEqual(script.heartbeat("a", 3), "3")
    assert.strictEqual(script.persisted.length, entries, "a heartbeat writes nothing")
    script.confirmsWith = false
    const left = script.ask("b", -1)
    const heartbeat = script.ask("a", 3)
    const later = script.ask("a", 3, { has: ["t:0", "t:1"] })
    assert.deepStrictEqual([script.told(left), script.told(heartbeat), script.told(later)], ["waits", "waits", "waits"])
    assert.strictEqual(script.persisted.length, entries + 1, "one entry at a time")
    script.settle()
    assert.deepStrictEqual([script.told(left), script.told(heartbeat), script.told(later)], ["-1", "waits", "waits"])
    script.settle()
    assert.deepStrictEqual([script.told(heartbeat), script.told(later)], ["4: t:0 t:1 t:2 t:3", "4"])
  })

  it("that cannot be given yet makes the client come again: it finds all that it missed", () => {
    const script = stable()
    script.confirmsWith = errorCodes.COORDINATOR_NOT_AVAILABLE
    assert.strictEqual(script.heartbeat("b", -1), "COORDINATOR_NOT_AVAILABLE")
    assert.strictEqual(script.heartbeat("a", 3), "COORDINATOR_NOT_AVAILABLE")
    script.confirmsWith = errorCodes.NONE
    const full = { rebalanceTimeoutMs: 60_000, subscribedTopicNames: ["t"], has: ["t:0", "t:1"] }
    assert.strictEqual(script.heartbeat("a", 3, full), "4: t:0 t:1 t:2 t:3")
    script.takeOver()
    assert.strictEqual(script.heartbeat("a", 4), "4")
    assert.sameMembers([...script.group.members.keys()], ["a"])
  })

  it("that nobody waits for is not needed: what could not be written is written again", () => {
    const script = stable()
    script.confirmsWith = errorCodes.COORDINATOR_NOT_AVAILABLE
    script.pass(45_000)
    assert.strictEqual(script.state, "Empty")
    assert.isTrue(script.log.groups.get(GROUP)!.has("member:a"))
    const entries = script.persisted.length
    script.pass(groupLimits.groupWriteRetryMs)
    assert.strictEqual(script.persisted.length, entries + 1)
    script.confirmsWith = errorCodes.NONE
    script.pass(groupLimits.groupWriteRetryMs)
    assert.sameMembers([...script.log.groups.get(GROUP)!.keys()], ["group"])
  })
})

describe("a member that cannot be encoded", () => {
  it("leaves no trace of an entry: the group goes on when its session is over", () => {
    const script = stable()
    assert.throws(() => script.ask("c", 0, { clientId: "x".repeat(40_000) }), ProtocolError)
    assert.isUndefined(script.group.writing)
    assert.strictEqual(script.group.unconfirmed, 0)
    script.pass(45_000)
    assert.strictEqual(script.state, "Empty")
    assert.match(script.heartbeat("a", 0), /^\d+: t:0 t:1 t:2 t:3$/)
  })
})

describe("a group whose end cannot be written", () => {
  it("is back, and puts out who is silent", () => {
    const script = new ConsumerScript()
    script.heartbeat("a", 0)
    script.heartbeat("a", -1)
    script.pass(44_000)
    script.confirmsWith = false
    const deleted = script.call((token) => script.groups.delete(token, GROUP, script.nowMs))
    assert.strictEqual(script.state, "none")
    // Past the time at which it wanted to be woken.
    script.pass(10_000)
    script.settle(errorCodes.COORDINATOR_NOT_AVAILABLE)
    assert.include(script.answers.get(deleted), { errorCode: errorCodes.COORDINATOR_NOT_AVAILABLE })
    script.confirmsWith = errorCodes.NONE
    script.heartbeat("b", 0)
    script.pass(45_000)
    assert.strictEqual(script.state, "Empty")
  })
})

describe("an entry", () => {
  it("has what has changed, and no more", () => {
    const script = new ConsumerScript()
    script.heartbeat("a", 0)
    assert.deepStrictEqual(keysOf(script), ["classic", "group", "member:a", "target:a"])
    script.heartbeat("b", 0)
    assert.deepStrictEqual(keysOf(script), ["group", "member:b", "target:a", "target:b"])
    script.heartbeat("a", 2)
    assert.deepStrictEqual(keysOf(script), ["member:a"])
    script.heartbeat("b", -1)
    assert.deepStrictEqual(keysOf(script), ["group", "member:b", "target:b"])
  })
})

describe("a takeover", () => {
  it("is not noticed by members of a stable group", () => {
    const script = stable()
    const entries = script.persisted.length
    script.takeOver()
    assert.strictEqual(script.state, "Stable")
    assert.deepStrictEqual([script.heartbeat("a", 3), script.heartbeat("b", 3)], ["3", "3"])
    assert.strictEqual(script.persisted.length, entries)
    script.pass(44_999)
    assert.strictEqual(script.state, "Stable")
    script.pass(1)
    assert.strictEqual(script.state, "Empty")
  })

  it("goes on with a reconciliation, and its timeout", () => {
    const script = new ConsumerScript()
    script.heartbeat("a", 0)
    script.heartbeat("b", 0)
    script.heartbeat("a", 2)
    script.takeOver()
    assert.strictEqual(script.heartbeat("b", 3), "3")
    assert.strictEqual(script.heartbeat("a", 2, { has: ["t:0", "t:1"] }), "3")
    assert.strictEqual(script.heartbeat("b", 3), "3: t:2 t:3")
    script.heartbeat("c", 0)
    assert.strictEqual(script.heartbeat("b", 3), "3: t:2")
    script.takeOver()
    for (let seconds = 0; seconds < 60; seconds += 10) {
      script.pass(10_000)
      for (const id of ["a", "b", "c"]) script.heartbeat(id, script.group.members.get(id)?.epoch ?? 1)
    }
    assert.isFalse(script.group.members.has("b"), "it has not given up what it was told to")
  })

  it("sees topics that came meanwhile, and regular expressions", () => {
    const script = new ConsumerScript()
    script.heartbeat("a", 0, { subscribedTopicRegex: "u.*" })
    script.takeOver()
    assert.strictEqual(script.heartbeat("a", 2), "2")
    script.topics.create("u2", 1)
    script.takeOver()
    assert.strictEqual(script.heartbeat("a", 2), "3: u2:0 u:0 u:1")
  })

  it("that cannot read a group begins it anew: its members join again, and the next takeover can read it", () => {
    const script = stable()
    const records = script.log.groups.get(GROUP)!
    script.log.groups.set(GROUP, new Map([...records, ["member:b", records.get("member:a")!]]))
    assert.throws(() => script.takeOver(), ProtocolError, "belongs to two members")
    script.take(script.groups.recreate(GROUP, records.keys(), script.nowMs))
    assert.deepStrictEqual([script.heartbeat("a", 3), script.state], ["UNKNOWN_MEMBER_ID", "Empty"])
    assert.strictEqual(script.heartbeat("b", 0), "2: t:0 t:1 t:2 t:3")
    script.takeOver()
    assert.strictEqual(script.heartbeat("b", 2), "2")
    assert.sameMembers([...script.log.groups.get(GROUP)!.keys()], ["group", "member:b", "target:b"])
  })

  it("tells who waits", () => {
    const script = stable()
    script.confirmsWith = false
    const tokens = [script.ask("b", -1), script.ask("a", 3)]
    script.takeOver()
    assert.deepStrictEqual(
      tokens.map((token) => script.told(token)),
      ["NOT_COORDINATOR", "NOT_COORDINATOR"]
    )
    assert.strictEqual(script.heartbeat("b", 3), "3", "its leave is not in the log")
  })
})

describe("offsets", () => {
  const commit = (script: ConsumerScript, memberId: string, epoch: number, partition = 0, version = 9): string => {
    const { topicId } = script.topics.topicByName("t")!
    const who = { groupId: GROUP, version, memberId, instanceId: null, generationId: epoch }
    return errorName(script.groups.mayCommit({ ...who, partitions: [{ topicId, partition }] }, script.nowMs))
  }

  it("are committed in the present epoch, and in older ones what the member has had since (KIP-1251)", () => {
    const script = stable()
    assert.strictEqual(commit(script, "a", 3), "NONE")
    assert.strictEqual(commit(script, "a", 2), "NONE")
    assert.strictEqual(commit(script, "b", 2, 2), "STALE_MEMBER_EPOCH")
    assert.strictEqual(commit(script, "a", 2, 3), "STALE_MEMBER_EPOCH")
    assert.strictEqual(commit(script, "a", 4), "STALE_MEMBER_EPOCH")
    assert.strictEqual(commit(script, "x", 3), "UNKNOWN_MEMBER_ID")
    assert.strictEqual(commit(script, "", -1), "UNKNOWN_MEMBER_ID")
    assert.strictEqual(commit(script, "a", 3, 0, 8), "UNSUPPORTED_VERSION")
    script.heartbeat("a", -1)
    script.heartbeat("b", -1)
    assert.strictEqual(commit(script, "", -1), "NONE")
  })

  it("are fetched by members in their present epoch, as any agent can tell by the log, and by nobody in particular", () => {
    const script = stable()
    const fetch = (memberId: string | null, epoch: number): string =>
      errorName(offsetFetchProblem(script.log.groups.get(GROUP), memberId, epoch))
    assert.deepStrictEqual(
      [fetch(null, -1), fetch("a", 3), fetch("a", 2), fetch("x", 3)],
      ["NONE", "NONE", "STALE_MEMBER_EPOCH", "UNKNOWN_MEMBER_ID"]
    )
    assert.strictEqual(errorName(offsetFetchProblem(undefined, "a", 3)), "NONE")
  })
})

describe("records", () => {
  const golden = new Map(
    readFileSync(new URL("../../../../goldens/groups/consumer-v0.txt", import.meta.url), "utf8")
      .trim()
      .split("\n")
      .map((line) => line.split(" "))
      .map(([key, hex]) => [key!, Buffer.from(hex!, "hex")])
  )
  const member: ConsumerMember = {
    ...newConsumer("a", "i"),
    rackId: "r",
    clientId: "c",
    clientHost: "/10.0.0.1",
    rebalanceTimeoutMs: 300_000,
    serverAssignor: "range",
    topicNames: ["t", "u"],
    topicRegex: "v.*",
    classic: { sessionTimeoutMs: 45_000, protocols: [{ name: "range", metadata: new Uint8Array([1, 2]) }] },
    epoch: 7,
    previousEpoch: 5,
    state: "unrevoked",
    assigned: new Map([["1".repeat(32), { partitions: [0, 3], since: [5, 7] }]]),
    revoking: new Map([["2".repeat(32), { partitions: [1], since: [4] }]]),
    target: new Map([["1".repeat(32), [0, 3]]])
  }
  const loaded = { epoch: 8, assignmentEpoch: 7, assignedTopicsHash: 123_456_789_012, members: [member] }

  it("have the bytes of version 0 for ever, and are read back", () => {
    assert.deepStrictEqual(decodeRecords(golden), loaded)
    const script = new ConsumerScript()
    script.take(script.groups.load(GROUP, golden, 0))
    for (const [key, value] of golden) {
      assert.strictEqual(Buffer.from(encodeRecord(script.group, key)!).toString("hex"), value.toString("hex"), key)
    }
  })

  it("of which two have the same partition, or instance, are refused, and nothing is left of the group", () => {
    const script = new ConsumerScript()
    const twice = new Map(golden).set("member:b", golden.get("member:a")!)
    assert.throws(() => script.groups.load(GROUP, twice, 0), ProtocolError, "belongs to two members")
    assert.deepStrictEqual([script.state, script.groups.used], ["none", { members: 0, bytes: 0 }])
  })

  it("that are cut short, or of a version to come, are refused", () => {
    for (const [key, value] of golden) {
      for (let length = 0; length < value.length; length += 1) {
        const cut = new Map(golden).set(key, value.subarray(0, length))
        assert.throws(() => decodeRecords(cut), ProtocolError)
      }
      const newer = Buffer.from(value)
      newer.writeInt16BE(1, 0)
      assert.throws(() => decodeRecords(new Map(golden).set(key, newer)), ProtocolError)
    }
  })
})
