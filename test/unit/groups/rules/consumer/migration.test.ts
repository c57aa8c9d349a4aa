/**
 * Goal: a group goes on while its consumers are upgraded to the new protocol one by one, and back, and the log never holds two kinds
 * of it.
 * Method: scripts with members of both protocols. How classic members are answered in a KIP-848 group, the walk beside a real Kafka
 * shows (test/system/clients/consumer-group-walk.ts).
 */
import { assert, describe, it } from "vitest"
import { type MigrationPolicy } from "#core/groups/rules/consumer/consumer-types.ts"
import { type GroupAction, type JoinResponse } from "#core/groups/rules/group-types.ts"
import { describeGroup, listGroups, offsetExpiry } from "#core/groups/rules/group-views.ts"
import { decodeAssignment, encodeAssignment, encodeSubscription } from "#core/protocol/consumer-protocol.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { ConsumerScript, GROUP } from "./consumer-script.ts"

const metadata = (...owned: ReadonlyArray<number>): Uint8Array =>
  encodeSubscription(1, {
    topics: ["t"],
    userData: null,
    ownedPartitions: owned.length === 0 ? [] : [{ topic: "t", partitions: owned }]
  })

const join = (
  script: ConsumerScript,
  memberId: string,
  owned: ReadonlyArray<number> = [],
  version = 3,
  instanceId: string | null = null
): number =>
  script.call((token) =>
    script.groups.join(
      token,
      {
        groupId: GROUP,
        version,
        memberId,
        instanceId,
        clientId: "c",
        clientHost: "/10.0.0.1",
        sessionTimeoutMs: 45_000,
        rebalanceTimeoutMs: 60_000,
        protocolType: "consumer",
        protocols: [{ name: "range", metadata: metadata(...owned) }],
        reason: null,
        freshId: `f${token}`
      },
      script.nowMs
    )
  )

const answerOf = <Kind extends Extract<GroupAction, { token: number }>["kind"]>(
  script: ConsumerScript,
  token: number,
  kind: Kind
): Extract<GroupAction, { kind: Kind }> => {
  const response = script.answers.get(token)
  assert.strictEqual(response?.kind, kind)
  return response as never
}

const joined = (script: ConsumerScript, token: number): JoinResponse => answerOf(script, token, "joinResponse").response

const sync = (
  script: ConsumerScript,
  memberId: string,
  generationId: number,
  assigned: ReadonlyArray<readonly [string, ReadonlyArray<number>]> = [],
  userData: Buffer | null = null
): string => {
  const assignments = assigned.map(([id, partitions]) => ({
    memberId: id,
    assignment: encodeAssignment(1, { assignedPartitions: [{ topic: "t", partitions }], userData })
  }))
  const who = { groupId: GROUP, version: 5, generationId, memberId, instanceId: null }
  const protocol = { protocolType: "consumer", protocolName: "range" }
  const token = script.call((given) => script.groups.sync(given, { ...who, ...protocol, assignments }, script.nowMs))
  const { errorCode, assignment } = answerOf(script, token, "syncResponse").response
  if (errorCode !== errorCodes.NONE) return errorName(errorCode)
  return decodeAssignment(Buffer.from(assignment))
    .value.assignedPartitions.flatMap(({ partitions }) => partitions)
    .join()
}

const heartbeat = (script: ConsumerScript, memberId: string, generationId: number): string => {
  const request = { groupId: GROUP, generationId, memberId, instanceId: null }
  const token = script.call((given) => script.groups.heartbeat(given, request, script.nowMs))
  return errorName(answerOf(script, token, "heartbeatResponse").errorCode)
}

/** A stable classic group of two, with two partitions each. */
const classic = (
  settings: ConstructorParameters<typeof ConsumerScript>[0] = {},
  userData: Buffer | null = null
): readonly [ConsumerScript, string, string] => {
  const script = new ConsumerScript(settings)
  const tokens = [join(script, ""), join(script, "")]
  script.pass(10_000)
  const [a, b] = tokens.map((token) => joined(script, token).memberId)
  const assigned = [[a!, [0, 1]] as const, [b!, [2, 3]] as const]
  assert.strictEqual(sync(script, a!, 1, assigned, userData), "0,1")
  assert.strictEqual(sync(script, b!, 1), "2,3")
  return [script, a!, b!]
}

const kindsInLog = (script: ConsumerScript): ReadonlyArray<string> => {
  const keys = [...(script.log.groups.get(GROUP)?.keys() ?? [])]
  return [...new Set(keys.map((key) => key.split(":")[0]!))].toSorted()
}

describe("a classic group of consumers", () => {
  it("becomes a consumer group with the first new member, and its members keep what they have", () => {
    const [script, a, b] = classic()
    assert.strictEqual(script.heartbeat("new", 0), "2:")
    assert.strictEqual(script.state, "Reconciling")
    assert.deepStrictEqual(kindsInLog(script), ["group", "member", "target"])
    assert.strictEqual(heartbeat(script, a, 1), "REBALANCE_IN_PROGRESS")
    const rejoined = joined(script, join(script, a, [0, 1]))
    assert.deepStrictEqual([rejoined.generationId, rejoined.leader], [2, ""])
    assert.strictEqual(sync(script, a, 2), "0,1")
    assert.strictEqual(joined(script, join(script, b, [2, 3])).generationId, 1)
    assert.strictEqual(sync(script, b, 1), "2", "it is to give up the other")
    assert.strictEqual(heartbeat(script, b, 1), "REBALANCE_IN_PROGRESS")
    assert.strictEqual(script.heartbeat("new", 2), "2")
    assert.strictEqual(joined(script, join(script, b, [2])).generationId, 2)
    assert.strictEqual(sync(script, b, 2), "2")
    assert.strictEqual(script.heartbeat("new", 2), "2: t:3")
    assert.deepStrictEqual([heartbeat(script, a, 2), heartbeat(script, b, 2)], ["NONE", "NONE"])
    assert.strictEqual(script.state, "Stable")
    script.takeOver()
    assert.deepStrictEqual([heartbeat(script, a, 2), script.heartbeat("new", 2)], ["NONE", "2"])
  })

  it("goes on as it is where the new member is one of its static ones and subscribes to the same", () => {
    const script = new ConsumerScript()
    const token = join(script, "", [], 5, "i")
    script.pass(10_000)
    const { memberId } = joined(script, token)
    assert.strictEqual(sync(script, memberId, 1, [[memberId, [0, 1, 2, 3]]]), "0,1,2,3")
    assert.strictEqual(script.heartbeat("new", 0, { instanceId: "i" }), "1: t:0 t:1 t:2 t:3")
    script.topics.grow("t", 5)
    script.changeTopics()
    assert.strictEqual(script.heartbeat("new", 1, { instanceId: "i" }), "2: t:0 t:1 t:2 t:3 t:4")
  })

  it("tells those who wait for the others to join anew", () => {
    const [script, a] = classic()
    const waiting = join(script, a)
    assert.isFalse(script.answers.has(waiting))
    script.heartbeat("new", 0)
    assert.strictEqual(joined(script, waiting).errorCode, errorCodes.REBALANCE_IN_PROGRESS)
  })

  it("stays what it is where it cannot become another", () => {
    const cases: ReadonlyArray<readonly [Parameters<typeof classic>, string]> = [
      [[{ migrationPolicy: "disabled" }], "GROUP_ID_NOT_FOUND"],
      [[{ migrationPolicy: "downgrade" }], "GROUP_ID_NOT_FOUND"],
      [[{ maxSize: 1 }], "GROUP_ID_NOT_FOUND"],
      [[{ maxSize: 2 }], "GROUP_MAX_SIZE_REACHED"],
      [[{}, Buffer.from("x")], "GROUP_ID_NOT_FOUND"]
    ]
    for (const [made, expected] of cases) {
      const [script, a] = classic(...made)
      const { used } = script.groups
      const before = { ...used }
      assert.strictEqual(script.heartbeat("new", 0), expected)
      assert.deepStrictEqual({ ...used }, before)
      assert.strictEqual(heartbeat(script, a, 1), "NONE")
    }
  })

  it("without members becomes one whatever it was, and keeps its offsets", () => {
    const script = new ConsumerScript({ migrationPolicy: "disabled" })
    script.groups.noteOffsets(GROUP)
    assert.strictEqual(script.heartbeat("new", 0), "2: t:0 t:1 t:2 t:3")
    assert.isTrue(script.group.hasOffsets)
    assert.deepStrictEqual([offsetExpiry(script.group, "t"), offsetExpiry(script.group, "u")], ["never", "sinceCommit"])
  })
})

describe("a consumer group", () => {
  /** Two classic members and a new one, all stable. */
  const mixed = (migrationPolicy: MigrationPolicy = "bidirectional"): readonly [ConsumerScript, string, string] => {
    const [script, a, b] = classic()
    script.heartbeat("new", 0)
    join(script, a, [0, 1])
    join(script, b, [2, 3])
    join(script, b, [2])
    assert.strictEqual(script.heartbeat("new", 2), "2: t:3")
    Object.assign(script.consumerSettings, { migrationPolicy })
    return [script, a, b]
  }

  it("becomes a classic one when its last new member goes, and has its members gather", () => {
    const [script, a, b] = mixed()
    assert.strictEqual(script.heartbeat("new", -1), "-1")
    assert.strictEqual(script.state, "PreparingRebalance")
    assert.deepStrictEqual(kindsInLog(script), ["classic"])
    assert.strictEqual(heartbeat(script, a, 2), "REBALANCE_IN_PROGRESS")
    const tokens = [join(script, a, [0, 1]), join(script, b, [2])]
    assert.deepStrictEqual(
      tokens.map((token) => joined(script, token).generationId),
      [3, 3]
    )
  })

  it("does so with a member's session, too", () => {
    const [script, a, b] = mixed()
    for (let seconds = 0; seconds < 45; seconds += 15) {
      script.pass(15_000)
      for (const id of [a, b]) heartbeat(script, id, 2)
    }
    assert.strictEqual(script.groups.get(GROUP)!.type, "classic")
  })

  it("stays one where the policy says so", () => {
    const [script] = mixed("upgrade")
    assert.strictEqual(script.heartbeat("new", -1), "-1")
    assert.strictEqual(script.groups.get(GROUP)!.type, "consumer")
  })

  it("leaves nothing in the log, also where the entry that changes it cannot be written", () => {
    const [script, a, b] = mixed()
    script.confirmsWith = errorCodes.COORDINATOR_NOT_AVAILABLE
    assert.strictEqual(script.heartbeat("new", -1), "COORDINATOR_NOT_AVAILABLE")
    assert.strictEqual(script.groups.get(GROUP)!.type, "classic")
    assert.deepStrictEqual(kindsInLog(script), ["group", "member", "target"])
    script.confirmsWith = errorCodes.NONE
    join(script, a)
    join(script, b)
    sync(script, a, 3, [[a, [0, 1, 2, 3]]])
    assert.deepStrictEqual(kindsInLog(script), ["classic"])
    script.confirmsWith = errorCodes.COORDINATOR_NOT_AVAILABLE
    assert.strictEqual(script.heartbeat("new", 0), "COORDINATOR_NOT_AVAILABLE")
    assert.deepStrictEqual(kindsInLog(script), ["classic"])
    script.confirmsWith = errorCodes.NONE
    assert.strictEqual(script.heartbeat("new", 0), "4:")
    assert.deepStrictEqual(kindsInLog(script), ["group", "member", "target"])
  })

  it("without members is a classic one for who joins so", () => {
    const script = new ConsumerScript()
    script.heartbeat("new", 0)
    script.heartbeat("new", -1)
    const token = join(script, "")
    assert.strictEqual(script.groups.get(GROUP)!.type, "classic")
    script.pass(10_000)
    assert.strictEqual(joined(script, token).errorCode, errorCodes.NONE)
    assert.deepStrictEqual(kindsInLog(script), ["classic"])
  })

  it("answers all who left it, also where a classic one is in its place before that is written", () => {
    const script = new ConsumerScript()
    script.heartbeat("a", 0)
    script.heartbeat("b", 0)
    script.confirmsWith = false
    const left = [script.ask("b", -1), script.ask("a", -1)]
    join(script, "")
    script.settle()
    assert.deepStrictEqual(
      left.map((token) => script.told(token)),
      ["-1", "waits"]
    )
    script.settle()
    assert.strictEqual(script.told(left[1]!), "-1")
    assert.deepStrictEqual(kindsInLog(script), ["classic"])
  })

  it("sees a topic that matches another's regular expression also when a classic member joins", () => {
    const script = new ConsumerScript()
    script.heartbeat("new", 0, { subscribedTopicRegex: "t.*" })
    const { memberId } = joined(script, join(script, ""))
    const { assignmentEpoch } = script.group
    script.topics.create("tt", 1)
    script.changeTopics("tt")
    join(script, memberId)
    assert.strictEqual(script.group.assignmentEpoch, assignmentEpoch + 1)
  })

  it("puts out classic members that do not join when they must, or do not sync", () => {
    const [script, a, b] = mixed()
    script.heartbeat("other", 0)
    assert.strictEqual(heartbeat(script, a, 2), "REBALANCE_IN_PROGRESS")
    join(script, b, [2])
    for (let seconds = 0; seconds < 60; seconds += 10) {
      script.pass(10_000)
      for (const id of ["new", "other"]) script.heartbeat(id, script.group.members.get(id)!.epoch)
      heartbeat(script, a, 2)
      heartbeat(script, b, 3)
    }
    assert.sameMembers([...script.group.members.keys()], ["new", "other"])
  })

  it("is listed as what it is, and unknown to the classic description", () => {
    const [script] = mixed()
    assert.deepStrictEqual(listGroups(script.groups.all(), [], ["Consumer"]), [
      { groupId: GROUP, protocolType: "consumer", state: "Stable", type: "consumer" }
    ])
    assert.deepStrictEqual(listGroups(script.groups.all(), [], ["classic"]), [])
    assert.deepStrictEqual(listGroups(script.groups.all(), ["empty"], []), [])
    assert.strictEqual(describeGroup(GROUP, script.group, 6).errorCode, errorCodes.GROUP_ID_NOT_FOUND)
    assert.deepStrictEqual(
      script.describe().members.map(({ memberType }) => memberType),
      [0, 0, 1]
    )
  })
})

describe("a takeover after failed entries does not find that a partition belongs to two members", () => {
  const FAILED = errorCodes.COORDINATOR_NOT_AVAILABLE
  const remove = (script: ConsumerScript): number =>
    script.call((token) => script.groups.delete(token, GROUP, script.nowMs))

  /** An empty group whose last member is still in the log. */
  const emptied = (): ConsumerScript => {
    const script = new ConsumerScript()
    script.heartbeat("a", 0)
    script.confirmsWith = FAILED
    script.heartbeat("a", -1)
    return script
  }

  const membersAfterTakeover = (script: ConsumerScript): ReadonlyArray<string> => {
    script.confirmsWith = errorCodes.NONE
    script.heartbeat("z", 0)
    script.takeOver()
    return [...script.group.members.keys()]
  }

  it("if a group is upgraded after its conversion to a classic group has failed", () => {
    const script = emptied()
    const token = join(script, "")
    script.pass(10_000)
    assert.sameMembers([...membersAfterTakeover(script)], [joined(script, token).memberId, "z"])
  })

  it.each(["consumer", "classic"])("if a %s group is created during a deletion that fails", (type) => {
    const script = emptied()
    script.confirmsWith = false
    remove(script)
    if (type === "consumer") script.ask("z", 0)
    else script.groups.noteOffsets(GROUP)
    script.settle(FAILED)
    assert.deepStrictEqual(membersAfterTakeover(script), ["z"])
  })

  it("if the deletions of a group and of its successor both fail", () => {
    const script = emptied()
    script.confirmsWith = false
    remove(script)
    script.ask("b", 0)
    script.ask("b", -1)
    remove(script)
    for (const code of [FAILED, errorCodes.NONE, FAILED]) script.settle(code)
    assert.deepStrictEqual(membersAfterTakeover(script), ["z"])
  })
})

describe("a classic group that replaces a KIP-848 group that was never written", () => {
  it("does not remove its own record", () => {
    const script = new ConsumerScript()
    script.confirmsWith = errorCodes.COORDINATOR_NOT_AVAILABLE
    script.heartbeat("a", 0)
    script.heartbeat("a", -1)
    script.confirmsWith = errorCodes.NONE
    join(script, "")
    assert.deepStrictEqual([...(script.log.groups.get(GROUP)?.keys() ?? [])], ["classic"])
  })
})
