// Goal: what administrators and commits are told of groups is what Kafka tells them.
import { assert, describe, it } from "vitest"
import {
  describeGroup,
  listGroups,
  offsetDeleteProblem,
  offsetDeleteTopicProblem,
  offsetExpiry
} from "#core/groups/rules/group-views.ts"
import { decodeSubscribedTopics } from "#core/protocol/consumer-protocol.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { GROUP, GroupScript, protocols, subscription, text } from "./group-script.ts"

const consumers = (script: GroupScript, ...topics: ReadonlyArray<string>): string =>
  script.stable({ protocols: [{ name: "range", metadata: subscription(...topics) }] })[0]!

/** A script in each state, with a member's id and its generation. */
const states: ReadonlyArray<[string, () => [GroupScript, string, number]]> = [
  ["none", () => [new GroupScript(), "m", 1]],
  [
    "Empty",
    () => {
      const script = new GroupScript()
      const id = consumers(script, "t")
      script.leave({ memberId: id })
      return [script, id, 2]
    }
  ],
  [
    "PreparingRebalance",
    () => {
      const script = new GroupScript()
      const [a] = script.stable({}, {})
      script.join({ version: 3 })
      return [script, a!, 1]
    }
  ],
  [
    "CompletingRebalance",
    () => {
      const script = new GroupScript()
      const token = script.join({ version: 3 })
      script.pass(3_000)
      return [script, script.joined(token).memberId, 1]
    }
  ],
  [
    "Stable",
    () => {
      const script = new GroupScript()
      return [script, consumers(script, "t"), 1]
    }
  ]
]

describe("offset commits", () => {
  const expected: Record<string, ReadonlyArray<string>> = {
    // simple consumer; generation without a member; member of the generation; of another; unknown; member without generation
    none: ["NONE", "GROUP_ID_NOT_FOUND", "GROUP_ID_NOT_FOUND", "GROUP_ID_NOT_FOUND", "GROUP_ID_NOT_FOUND", "NONE"],
    Empty: ["NONE", "UNKNOWN_MEMBER_ID", "UNKNOWN_MEMBER_ID", "UNKNOWN_MEMBER_ID", "UNKNOWN_MEMBER_ID", "NONE"],
    PreparingRebalance: [
      "UNKNOWN_MEMBER_ID",
      "UNKNOWN_MEMBER_ID",
      "NONE",
      "ILLEGAL_GENERATION",
      "UNKNOWN_MEMBER_ID",
      "ILLEGAL_GENERATION"
    ],
    CompletingRebalance: [
      "UNKNOWN_MEMBER_ID",
      "UNKNOWN_MEMBER_ID",
      "REBALANCE_IN_PROGRESS",
      "ILLEGAL_GENERATION",
      "UNKNOWN_MEMBER_ID",
      "ILLEGAL_GENERATION"
    ],
    Stable: [
      "UNKNOWN_MEMBER_ID",
      "UNKNOWN_MEMBER_ID",
      "NONE",
      "ILLEGAL_GENERATION",
      "UNKNOWN_MEMBER_ID",
      "ILLEGAL_GENERATION"
    ]
  }
  for (const [state, make] of states) {
    it(`in state ${state}`, () => {
      const [script, id, generation] = make()
      assert.strictEqual(script.state, state)
      const told = [
        script.mayCommit(-1),
        script.mayCommit(generation),
        script.mayCommit(generation, id),
        script.mayCommit(generation + 1, id),
        script.mayCommit(generation, "nobody"),
        script.mayCommit(-1, id)
      ]
      assert.deepStrictEqual(told, expected[state])
    })
  }

  it("below version 9 are told ILLEGAL_GENERATION of a group that is not there", () => {
    const claim = {
      groupId: GROUP,
      memberId: "m",
      instanceId: null,
      generationId: 1,
      partitions: []
    }
    assert.strictEqual(new GroupScript().groups.mayCommit({ ...claim, version: 8 }, 0), errorCodes.ILLEGAL_GENERATION)
  })

  it("keep a member's session alive", () => {
    const script = new GroupScript()
    const id = consumers(script, "t")
    for (let index = 0; index < 5; index += 1) {
      script.pass(9_000)
      assert.strictEqual(script.mayCommit(1, id), "NONE")
    }
    script.pass(9_999)
    assert.strictEqual(script.state, "Stable")
    script.pass(1)
    assert.strictEqual(script.state, "Empty")
  })

  it("make a group known that has no members", () => {
    const script = new GroupScript()
    script.groups.noteOffsets(GROUP)
    assert.deepStrictEqual(listGroups(script.groups.all(), [], []), [
      { groupId: GROUP, protocolType: "", state: "Empty", type: "classic" }
    ])
    assert.strictEqual(offsetExpiry(script.groups.get(GROUP)!, "t"), "sinceCommit")
  })
})

describe("a description", () => {
  it("tells protocol and metadata of a stable group only, assignments always", () => {
    for (const [state, make] of states) {
      const [script] = make()
      const described = describeGroup(GROUP, script.groups.get(GROUP), 5)
      assert.strictEqual(described.errorCode, errorCodes.NONE)
      assert.strictEqual(described.state, state === "none" ? "Dead" : (state as typeof described.state))
      assert.strictEqual(described.protocol, state === "Stable" ? "range" : "")
      assert.strictEqual(described.protocolType, state === "none" ? "" : "consumer")
      for (const member of described.members) {
        assert.strictEqual(member.clientHost, "/10.0.0.1")
        assert.strictEqual(member.metadata.length > 0, state === "Stable")
        if (state === "Stable") assert.strictEqual(text(member.assignment), member.memberId)
      }
    }
  })

  it("of an unknown group is an error from version 6 on (KIP-1043)", () => {
    assert.strictEqual(describeGroup("x", undefined, 6).errorCode, errorCodes.GROUP_ID_NOT_FOUND)
  })
})

it("a list can be of some states and types, in any case", () => {
  const [script] = states[4]![1]()
  const count = (wanted: Array<string>, types: Array<string>): number =>
    listGroups(script.groups.all(), wanted, types).length
  assert.deepStrictEqual(
    [
      count([], []),
      count(["stable"], []),
      count(["Empty", "Dead"], []),
      count([], ["Classic"]),
      count([], ["consumer"])
    ],
    [1, 1, 0, 1, 0]
  )
})

describe("a deletion", () => {
  it("is for empty groups", () => {
    const expected: Record<string, string> = { none: "GROUP_ID_NOT_FOUND", Empty: "NONE" }
    for (const [state, make] of states) {
      const [script] = make()
      assert.strictEqual(script.error(script.delete()), expected[state] ?? "NON_EMPTY_GROUP", state)
      if (expected[state] !== undefined) assert.strictEqual(script.state, "none")
    }
    assert.strictEqual(new GroupScript().error(new GroupScript().delete("")), "waits")
    const script = new GroupScript()
    assert.strictEqual(script.error(script.delete("")), "GROUP_ID_NOT_FOUND")
  })

  it("is answered when it is settled; if it cannot be, the group is back", () => {
    const [script] = states[1]![1]()
    script.confirmsWith = false
    const token = script.delete()
    assert.isTrue(script.isWaiting(token))
    assert.strictEqual(script.state, "none")
    assert.isTrue(script.persisted.at(-1)!.ends)
    script.settle(errorCodes.COORDINATOR_NOT_AVAILABLE)
    assert.strictEqual(script.error(token), "COORDINATOR_NOT_AVAILABLE")
    assert.strictEqual(script.state, "Empty")
    const again = script.delete()
    script.settle()
    assert.strictEqual(script.error(again), "NONE")
    assert.isFalse(script.log.groups.has(GROUP))
  })

  it("of its own accord is for groups that nobody needs", () => {
    const [stable] = states[4]![1]()
    stable.collect()
    assert.strictEqual(stable.state, "Stable")
    const [empty] = states[1]![1]()
    empty.join()
    empty.collect()
    assert.strictEqual(empty.state, "Empty", "someone is about to join")
    empty.pass(10_000)
    empty.collect()
    assert.strictEqual(empty.state, "none")
  })
})

describe("subscribed topics", () => {
  it("keep their offsets from being deleted, of consumers", () => {
    const script = new GroupScript()
    assert.strictEqual(errorName(offsetDeleteProblem(undefined)), "GROUP_ID_NOT_FOUND")
    const id = consumers(script, "t", "u")
    const group = script.groups.get(GROUP)!
    assert.strictEqual(errorName(offsetDeleteProblem(group)), "NONE")
    const codes = (): Array<string> => ["t", "u", "v"].map((topic) => errorName(offsetDeleteTopicProblem(group, topic)))
    assert.deepStrictEqual(codes(), ["GROUP_SUBSCRIBED_TO_TOPIC", "GROUP_SUBSCRIBED_TO_TOPIC", "NONE"])
    assert.deepStrictEqual(
      ["t", "v"].map((topic) => offsetExpiry(group, topic)),
      ["never", "sinceCommit"]
    )
    script.leave({ memberId: id })
    assert.deepStrictEqual(codes(), ["NONE", "NONE", "NONE"])
    assert.strictEqual(offsetExpiry(group, "t"), "sinceEmpty")
  })

  it("of other protocols nobody knows: their groups' offsets stay while they have members", () => {
    const script = new GroupScript()
    script.stable({ protocolType: "connect", protocols: protocols("x") })
    assert.strictEqual(errorName(offsetDeleteProblem(script.groups.get(GROUP))), "NON_EMPTY_GROUP")
    assert.strictEqual(offsetExpiry(script.groups.get(GROUP)!, "t"), "never")
  })

  it("that cannot be read are taken for all", () => {
    const script = new GroupScript()
    script.stable({})
    assert.strictEqual(offsetDeleteTopicProblem(script.groups.get(GROUP)!, "t"), errorCodes.GROUP_SUBSCRIBED_TO_TOPIC)
  })

  it("are read of any version, and never beyond the bytes", () => {
    const good = subscription("t", "topic-ü".slice(0, 5))
    assert.deepStrictEqual(decodeSubscribedTopics(good), ["t", "topic"])
    for (let length = 0; length < 6 + 3 + 7; length += 1)
      assert.isUndefined(decodeSubscribedTopics(good.subarray(0, length)))
    assert.isUndefined(decodeSubscribedTopics(Buffer.from([255, 255, 0, 0, 0, 0])), "a version below 0")
    assert.isUndefined(decodeSubscribedTopics(Buffer.from([0, 0, 127, 255, 255, 255])), "a count that cannot be")
    assert.isUndefined(decodeSubscribedTopics(Buffer.from([0, 0, 0, 0, 0, 1, 0, 1, 0xff])), "no UTF-8")
  })
})
