/**
 * Goal: ConsumerGroupHeartbeat is answered as Kafka answers it, and a partition is never two members'.
 * Method: scripts of a few members. That whole walks are answered as by a real Kafka,
 * test/system/clients/consumer-group-walk.ts shows.
 */
import { assert, describe, it } from "vitest"
import { groupLimits } from "#core/groups/rules/limits.ts"
import { limits } from "#core/model/limits.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type Asked, ConsumerScript, GROUP } from "./consumer-script.ts"

describe("the form of a heartbeat", () => {
  it("is checked before its group is looked at", () => {
    const cases: ReadonlyArray<readonly [string, number, Asked, string]> = [
      ["", 0, {}, "INVALID_REQUEST"],
      ["m", 0, { groupId: "" }, "INVALID_REQUEST"],
      ["m", 0, { instanceId: "" }, "INVALID_REQUEST"],
      ["m", 0, { rackId: " " }, "INVALID_REQUEST"],
      ["m", 0, { rebalanceTimeoutMs: -1 }, "INVALID_REQUEST"],
      ["m", 0, { subscribedTopicNames: null }, "INVALID_REQUEST"],
      ["m", -2, {}, "INVALID_REQUEST"],
      ["m", -3, {}, "INVALID_REQUEST"],
      ["m", 0, { serverAssignor: "sticky" }, "UNSUPPORTED_ASSIGNOR"],
      ["m", 0, { subscribedTopicRegex: "(" }, "INVALID_REGULAR_EXPRESSION"],
      ["m", 0, { subscribedTopicRegex: "(?=t)" }, "INVALID_REGULAR_EXPRESSION"],
      [
        "m",
        0,
        { subscribedTopicRegex: "x".repeat(groupLimits.groupPatternLengthMax + 1) },
        "INVALID_REGULAR_EXPRESSION"
      ],
      ["m", 0, { subscribedTopicRegex: "([a-z]{1000}){5}" }, "INVALID_REGULAR_EXPRESSION"],
      ["m", 0, { subscribedTopicRegex: "[a-z]{1000}".repeat(5) }, "INVALID_REGULAR_EXPRESSION"],
      ["m", 1, {}, "GROUP_ID_NOT_FOUND"],
      ["m", -1, {}, "GROUP_ID_NOT_FOUND"]
    ]
    for (const [memberId, epoch, asked, expected] of cases) {
      const script = new ConsumerScript()
      assert.strictEqual(script.heartbeat(memberId, epoch, asked), expected, JSON.stringify([memberId, epoch, asked]))
      assert.strictEqual(script.state, "none")
      assert.deepStrictEqual(script.groups.used, { members: 0, bytes: 0 })
    }
  })

  it("says what is wrong", () => {
    const script = new ConsumerScript()
    const { errorMessage } = script.answerTo(script.ask("m", 0, { serverAssignor: "sticky" }))
    assert.include(errorMessage, "use one of uniform, range")
  })

  it("of version 0 may leave the id to the coordinator", () => {
    const script = new ConsumerScript()
    assert.strictEqual(script.answerTo(script.ask("", 0, { version: 0 })).memberId, "fresh")
  })
})

describe("members", () => {
  it("get what is free, and the rest once it was given up", () => {
    const script = new ConsumerScript()
    assert.strictEqual(script.heartbeat("a", 0), "2: t:0 t:1 t:2 t:3")
    assert.strictEqual(script.heartbeat("b", 0), "3:")
    assert.strictEqual(script.state, "Reconciling")
    // It is told what it keeps, in its old epoch, until it has given up the others.
    assert.strictEqual(script.heartbeat("a", 2), "2: t:0 t:1")
    assert.strictEqual(script.heartbeat("b", 3), "3")
    assert.strictEqual(script.heartbeat("a", 2, { has: ["t:0", "t:1", "t:2"] }), "2")
    assert.strictEqual(script.heartbeat("b", 3), "3")
    assert.strictEqual(script.heartbeat("a", 2, { has: ["t:0", "t:1"] }), "3")
    assert.strictEqual(script.heartbeat("b", 3), "3: t:2 t:3")
    assert.strictEqual(script.state, "Stable")
    assert.strictEqual(script.heartbeat("a", 3), "3")
  })

  it("may come again with the previous epoch, if they have nothing that they should not", () => {
    const script = new ConsumerScript()
    script.heartbeat("a", 0)
    script.heartbeat("b", 0)
    script.heartbeat("a", 2)
    script.heartbeat("a", 2, { has: ["t:0", "t:1"] })
    assert.strictEqual(script.heartbeat("a", 2), "FENCED_MEMBER_EPOCH")
    assert.strictEqual(script.heartbeat("a", 2, { has: ["t:2"] }), "FENCED_MEMBER_EPOCH")
    assert.strictEqual(script.heartbeat("a", 2, { has: ["t:0"] }), "3")
    assert.strictEqual(script.heartbeat("a", 4), "FENCED_MEMBER_EPOCH")
    assert.strictEqual(script.heartbeat("x", 3), "UNKNOWN_MEMBER_ID")
  })

  it("that leave, or are not heard of, free their partitions", () => {
    const script = new ConsumerScript()
    script.heartbeat("a", 0)
    script.heartbeat("b", 0)
    script.heartbeat("c", 0)
    assert.strictEqual(script.heartbeat("a", -1), "-1")
    assert.strictEqual(script.heartbeat("b", 3), "5: t:0 t:2")
    script.pass(44_999)
    assert.strictEqual(script.heartbeat("b", 5), "5")
    script.pass(1)
    assert.sameMembers([...script.group.members.keys()], ["b"])
    assert.strictEqual(script.heartbeat("b", 5), "6: t:0 t:1 t:2 t:3")
    script.pass(45_000)
    assert.strictEqual(script.state, "Empty")
  })

  it("have their rebalance timeout to give something up", () => {
    const script = new ConsumerScript()
    script.heartbeat("a", 0, { rebalanceTimeoutMs: 10_000 })
    script.heartbeat("b", 0)
    script.heartbeat("a", 2)
    script.pass(5_000)
    assert.strictEqual(script.heartbeat("a", 2), "2")
    script.pass(4_999)
    assert.strictEqual(script.group.members.size, 2)
    script.pass(1)
    assert.sameMembers([...script.group.members.keys()], ["b"])
    assert.strictEqual(script.heartbeat("b", 3), "4: t:0 t:1 t:2 t:3")
  })

  it("that say nothing new have their topics left alone: there may be thousands", () => {
    const script = new ConsumerScript()
    script.heartbeat("a", 0)
    const read = (): never => assert.fail("its topics are read")
    script.group.members.get("a")!.topicNames = new Proxy([], { get: read })
    assert.strictEqual(script.heartbeat("a", 2, { subscribedTopicNames: null }), "2")
  })

  it("more than group.consumer.max.size are refused", () => {
    const script = new ConsumerScript({ maxSize: 1 })
    script.heartbeat("a", 0)
    assert.strictEqual(script.heartbeat("b", 0), "GROUP_MAX_SIZE_REACHED")
    assert.strictEqual(script.heartbeat("a", 0), "2: t:0 t:1 t:2 t:3")
  })

  it("come one by one in one rebalance, by the assignment interval (KIP-1263)", () => {
    const script = new ConsumerScript({ assignmentIntervalMs: 1_000 })
    assert.strictEqual(script.heartbeat("a", 0), "2: t:0 t:1 t:2 t:3")
    assert.strictEqual(script.heartbeat("b", 0), "2:")
    assert.strictEqual(script.heartbeat("c", 0), "2:")
    assert.strictEqual(script.state, "Assigning")
    script.pass(1_000)
    assert.strictEqual(script.heartbeat("b", 2), "4")
    assert.strictEqual(script.heartbeat("a", 2), "2: t:0 t:1")
  })

  it("vote for the assignor", () => {
    const script = new ConsumerScript()
    script.heartbeat("a", 0)
    assert.strictEqual(script.describe().assignorName, "uniform")
    script.heartbeat("b", 0, { serverAssignor: "range" })
    assert.strictEqual(script.describe().assignorName, "range")
    script.heartbeat("c", 0, { serverAssignor: "uniform" })
    assert.strictEqual(script.describe().assignorName, "uniform")
  })

  it("have the assignor of the one who comes, where as many vote for another", () => {
    const script = new ConsumerScript()
    assert.strictEqual(script.heartbeat("b", 0, { serverAssignor: "uniform" }), "2: t:0 t:1 t:2 t:3")
    assert.strictEqual(script.heartbeat("b", 2, { subscribedTopicNames: ["u"], has: ["t:0", "t:1"] }), "2:")
    // `uniform` would give it the whole of t, of which nothing is free, and leave u to b.
    const both = { subscribedTopicNames: ["t", "u"], serverAssignor: "range" }
    assert.strictEqual(script.heartbeat("a", 0, both), "4: u:0")
  })

  it("are assigned in the order of their ids, whoever came first", () => {
    const script = new ConsumerScript({ assignmentIntervalMs: 1_000 })
    for (const memberId of ["b", "c", "a"]) script.heartbeat(memberId, 0)
    script.pass(1_000)
    script.heartbeat("b", 2)
    const targets = ["a", "b", "c"].map((memberId) => [...script.group.members.get(memberId)!.target.values()])
    assert.deepStrictEqual(targets, [[[2]], [[0, 1]], [[3]]])
  })
})

describe("static members", () => {
  it("that go for a while keep their place, for a new id too", () => {
    const script = new ConsumerScript()
    script.heartbeat("a", 0, { instanceId: "i" })
    script.heartbeat("b", 0)
    script.heartbeat("a", 2, { instanceId: "i" })
    script.heartbeat("a", 2, { instanceId: "i", has: ["t:0", "t:1"] })
    assert.strictEqual(script.heartbeat("a2", 0, { instanceId: "i" }), "UNRELEASED_INSTANCE_ID")
    assert.strictEqual(script.heartbeat("a", -2, { instanceId: "i" }), "-2")
    script.pass(40_000)
    assert.strictEqual(script.heartbeat("b", 3), "3: t:2 t:3")
    assert.strictEqual(script.heartbeat("a2", 0, { instanceId: "i" }), "3: t:0 t:1")
    assert.strictEqual(script.group.epoch, 3)
    assert.strictEqual(script.heartbeat("a", 3, { instanceId: "i" }), "FENCED_INSTANCE_ID")
    assert.strictEqual(script.heartbeat("a", -1, { instanceId: "i" }), "FENCED_INSTANCE_ID")
    assert.strictEqual(script.heartbeat("x", 3, { instanceId: "j" }), "UNKNOWN_MEMBER_ID")
  })

  it("do not come back by an id that is another member's, and lose nothing by that", () => {
    const script = new ConsumerScript()
    script.heartbeat("a", 0, { instanceId: "i" })
    script.heartbeat("b", 0)
    script.heartbeat("a", -2, { instanceId: "i" })
    const { errorCode, errorMessage } = script.answerTo(script.ask("b", 0, { instanceId: "i" }))
    assert.strictEqual(errorCode, errorCodes.FENCED_INSTANCE_ID)
    assert.include(errorMessage, "belongs to another member")
    assert.sameMembers([...script.group.members.keys()], ["a", "b"])
    assert.strictEqual(script.heartbeat("a", 0, { instanceId: "i" }), "3: t:0 t:1")
  })

  it("lose it with their session", () => {
    const script = new ConsumerScript()
    script.heartbeat("a", 0, { instanceId: "i" })
    script.heartbeat("a", -2, { instanceId: "i" })
    script.pass(45_000)
    assert.strictEqual(script.state, "Empty")
  })
})

describe("topics", () => {
  it("that come, grow or go are assigned anew, if the group subscribes to them", () => {
    const script = new ConsumerScript()
    assert.strictEqual(script.heartbeat("a", 0, { subscribedTopicNames: ["u", "new"] }), "2: u:0 u:1")
    script.topics.create("other", 1)
    script.changeTopics("other")
    assert.strictEqual(script.heartbeat("a", 2), "2")
    script.topics.create("new", 1)
    script.changeTopics("new")
    assert.strictEqual(script.heartbeat("a", 2), "3: new:0 u:0 u:1")
    script.topics.grow("new", 2)
    script.changeTopics("new")
    assert.strictEqual(script.heartbeat("a", 3), "4: new:0 new:1 u:0 u:1")
    script.topics.delete("u")
    script.changeTopics("u")
    assert.strictEqual(script.heartbeat("a", 4, { has: ["new:0", "new:1"] }), "5: new:0 new:1")
  })

  it("can be subscribed to by a regular expression, which matches whole names", () => {
    const script = new ConsumerScript()
    script.topics.create("tt", 1)
    assert.strictEqual(script.heartbeat("a", 0, { subscribedTopicRegex: "t|u.*" }), "2: t:0 t:1 t:2 t:3 u:0 u:1")
    script.topics.create("u2", 1)
    script.changeTopics("u2")
    assert.strictEqual(script.heartbeat("a", 2), "3: t:0 t:1 t:2 t:3 u2:0 u:0 u:1")
    const response = script.heartbeat("a", 3, { subscribedTopicRegex: "", subscribedTopicNames: ["tt"], has: [] })
    assert.strictEqual(response, "4: tt:0")
    assert.isFalse(script.group.isSubscribedTo("t"))
  })

  it("are tried a few at a time: nobody's pattern holds the others up", () => {
    const script = new ConsumerScript()
    for (let index = 0; index < 1_000; index += 1) script.topics.create(`many${index}`, 1)
    // A program of more than 2,000 steps, so some 50 names in one go.
    assert.strictEqual(script.heartbeat("a", 0, { subscribedTopicRegex: "(.{0,100}){0,10}9" }), "1:")
    assert.strictEqual(script.state, "Assigning")
    assert.strictEqual(script.heartbeat("b", 0), "1:")
    script.pass(4_000)
    assert.strictEqual(script.answerTo(script.ask("a", 1)).assignment!.topicPartitions.length, 100)
  })

  it("that come are tried a few at a time, too, and members keep what they have meanwhile", () => {
    const script = new ConsumerScript()
    script.topics.create("t9", 1)
    assert.strictEqual(script.heartbeat("a", 0, { subscribedTopicRegex: "(.{0,100}){0,10}9" }), "2: t9:0")
    const names = Array.from({ length: 1_000 }, (_, index) => `many${index}`)
    for (const name of names) script.topics.create(name, 1)
    script.changeTopics(...names)
    script.topics.delete("many999")
    script.changeTopics()
    assert.strictEqual(script.heartbeat("a", 2, { has: ["t9:0"] }), "2")
    assert.strictEqual(script.heartbeat("b", 0), "2:")
    script.pass(4_000)
    assert.strictEqual(script.answerTo(script.ask("a", 2)).assignment!.topicPartitions.length, 100)
  })

  it("that have come and gone since are not all tried", () => {
    const script = new ConsumerScript()
    script.heartbeat("a", 0, { subscribedTopicRegex: "(.{0,100}){0,10}9" })
    for (let index = 0; index < 5_000; index += 1) {
      script.topics.create(`brief${index}`, 1)
      script.changeTopics(`brief${index}`)
      script.topics.delete(`brief${index}`)
      script.changeTopics()
    }
    script.topics.create("t9", 1)
    script.changeTopics("t9")
    assert.strictEqual(script.heartbeat("a", 2), "3: t9:0")
  })
})

describe("bounds", () => {
  it("of a group hold also for what its members say of themselves later", () => {
    const script = new ConsumerScript({ assignmentIntervalMs: 1_000_000 })
    const names = Array.from({ length: 100 }, (_, index) => `m${index}`)
    for (const name of names) script.heartbeat(name, 0)
    const answers = names.map((name) =>
      script.heartbeat(name, 0, { subscribedTopicNames: [], rackId: "r".repeat(32_000) })
    )
    assert.strictEqual(answers.at(-1), "GROUP_MAX_SIZE_REACHED")
    assert.isAtMost(script.groups.used.bytes, limits.groupBytesMax)
  })

  it("of a subscription, of a group, and of all groups", () => {
    const script = new ConsumerScript()
    const names = (count: number): Array<string> =>
      Array.from({ length: count }, (_, index) => String(index).padStart(248, "x"))
    assert.strictEqual(script.heartbeat("a", 0, { subscribedTopicNames: names(2_200) }), "INVALID_REQUEST")
    const answers = Array.from({ length: 5 }, (_, index) =>
      script.heartbeat(`m${index}`, 0, { subscribedTopicNames: names(2_000) })
    )
    assert.deepStrictEqual(answers, ["2:", "3:", "4:", "5:", "GROUP_MAX_SIZE_REACHED"])
    assert.strictEqual(
      script.heartbeat("m0", 0, { subscribedTopicNames: names(2_000) }),
      "5:",
      "members may say it again"
    )
    let refused = ""
    for (let index = 0; index < 80 && refused === ""; index += 1) {
      const response = script.heartbeat("m", 0, { groupId: `g${index}`, subscribedTopicNames: names(2_000) })
      if (response !== "2:") refused = response
    }
    assert.strictEqual(refused, "COORDINATOR_NOT_AVAILABLE")
    script.pass(45_000)
    assert.strictEqual(script.groups.used.members, 0)
    assert.strictEqual(script.groups.used.bytes, 0)
  })

  it("of answers that wait for the log", () => {
    const script = new ConsumerScript()
    script.heartbeat("a", 0)
    script.confirmsWith = false
    script.ask("b", 0)
    for (let index = 1; index < groupLimits.groupResponsesWaitingMax; index += 1) script.ask("a", 2)
    assert.strictEqual(script.heartbeat("a", 2), "COORDINATOR_NOT_AVAILABLE")
    script.takeOver()
    assert.strictEqual(script.answers.size, groupLimits.groupResponsesWaitingMax + 2)
  })
})

it("a group that ended leaves nothing behind", () => {
  const script = new ConsumerScript()
  script.heartbeat("a", 0, { subscribedTopicRegex: "t" })
  const remove = (): number => script.call((token) => script.groups.delete(token, GROUP, script.nowMs))
  const codeOf = (token: number): unknown => {
    const response = script.answers.get(token)
    return response?.kind === "deleteResponse" ? response.errorCode : undefined
  }
  assert.strictEqual(codeOf(remove()), errorCodes.NON_EMPTY_GROUP)
  script.heartbeat("a", -1)
  script.confirmsWith = errorCodes.COORDINATOR_NOT_AVAILABLE
  assert.strictEqual(codeOf(remove()), errorCodes.COORDINATOR_NOT_AVAILABLE)
  assert.strictEqual(script.state, "Empty")
  script.confirmsWith = errorCodes.NONE
  assert.strictEqual(codeOf(remove()), errorCodes.NONE)
  assert.strictEqual(script.state, "none")
  assert.strictEqual(script.log.groups.size, 0)
  assert.deepStrictEqual(script.groups.used, { members: 0, bytes: 0 })
})
