/**
 * Goal: the tables of groups, offsets and admin tools handle what the goldens (golden.slow.test.ts) do not contain:
 * invalid markers of nullable structs, special real numbers, and fields that an older version must not drop silently.
 * Method: hand-made messages.
 */
import { assert, describe, it } from "vitest"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { JoinGroup } from "#core/protocol/api/11-join-group.ts"
import { LeaveGroup } from "#core/protocol/api/13-leave-group.ts"
import { ElectLeaders } from "#core/protocol/api/43-elect-leaders.ts"
import { AlterClientQuotas } from "#core/protocol/api/49-alter-client-quotas.ts"
import { DescribeQuorum } from "#core/protocol/api/55-describe-quorum.ts"
import { UpdateFeatures } from "#core/protocol/api/57-update-features.ts"
import { ConsumerGroupHeartbeat } from "#core/protocol/api/68-consumer-group-heartbeat.ts"
import { decodeBody, encodeBody } from "#core/protocol/message-codec.ts"
import { type Fields, type Input, type Message } from "#core/protocol/schema.ts"
import { failure } from "./failure.ts"

const TOPIC_ID = "0123456789abcdef0123456789abcdef"

const encode = <F extends Fields>(message: Message<F>, version: number, value: Input<F>): Buffer =>
  Buffer.concat(encodeBody(message, version, value).chunks)

describe("a nullable struct", () => {
  const heartbeat = { throttleTimeMs: 0, errorCode: 0, memberId: "m", memberEpoch: 1, heartbeatIntervalMs: 5_000 }
  const { response } = ConsumerGroupHeartbeat

  it("is refused by every beginning but 1 and -1, and where it is cut", () => {
    const value = { ...heartbeat, assignment: { topicPartitions: [{ topicId: TOPIC_ID, partitions: [1, 2] }] } }
    const bytes = encode(response, 0, value)
    const at = encode(response, 0, heartbeat).length - 2
    assert.equal(bytes[at], 1)
    for (const first of [0, 2, 127, 128, 254]) {
      const bent = Buffer.from(bytes)
      bent[at] = first
      const { reason, field, offset } = failure(() => decodeBody(response, 0, bent))
      assert.deepStrictEqual({ reason, field, offset }, { reason: "malformed", field: "assignment", offset: at })
    }
    for (let length = at; length < bytes.length; length++) {
      assert.equal(failure(() => decodeBody(response, 0, bytes.subarray(0, length))).reason, "truncated")
    }
  })
})

describe("a quota's value", () => {
  const { request } = AlterClientQuotas
  const valueOf = (value: number) => ({
    entries: [{ entity: [{ entityType: "user", entityName: null }], ops: [{ key: "k", value, remove: false }] }],
    validateOnly: false
  })

  for (const version of [0, 1]) {
    it(`is a double, every bit of it (v${version})`, () => {
      const values = [
        0,
        -0,
        0.1,
        -1.5,
        2 ** 53 + 2,
        Number.MIN_VALUE,
        -Number.MAX_VALUE,
        Infinity,
        -Infinity,
        Number.NaN
      ]
      for (const value of values) {
        const bytes = encode(request, version, valueOf(value))
        const expected = Buffer.alloc(8)
        expected.writeDoubleBE(value)
        // The last of an operation but `remove`, tags and `validateOnly`.
        const end = bytes.length - (version === 0 ? 2 : 5)
        assert.equal(bytes.subarray(end - 8, end).toString("hex"), expected.toString("hex"), String(value))
        const decoded = decodeBody(request, version, bytes).entries[0]!.ops[0]!.value
        assert.isTrue(Object.is(decoded, value), String(value))
      }
    })

    it(`that is no number is refused (v${version})`, () => {
      for (const value of ["1", null, undefined, 1n]) {
        const error = failure(() => encode(request, version, valueOf(value as never)))
        assert.deepInclude(Object.assign({}, error), { reason: "unencodable", field: "entries[].ops[].value" })
      }
    })
  }
})

describe("the topics of OffsetFetch", () => {
  it("may be all topics: null, from version 2 on", () => {
    assert.equal(failure(() => encode(OffsetFetch.request, 1, { groupId: "g", topics: null })).field, "topics")
    for (let version = 2; version <= 7; version++) {
      const bytes = encode(OffsetFetch.request, version, { groupId: "g", topics: null })
      assert.isNull(decodeBody(OffsetFetch.request, version, bytes).topics, `v${version}`)
    }
    for (let version = 8; version <= OffsetFetch.versionMax; version++) {
      const bytes = encode(OffsetFetch.request, version, { groups: [{ groupId: "g", topics: null }] })
      assert.isNull(decodeBody(OffsetFetch.request, version, bytes).groups[0]!.topics, `v${version}`)
    }
  })
})

describe("what an older version cannot carry is refused, not dropped", () => {
  const join = { errorCode: 0, leader: "", memberId: "m", members: [] }
  const quorum = { errorCode: 0, topics: [] }
  const update = { feature: "f", maxVersionLevel: 1 }
  const refused = <F extends Fields>(message: Message<F>, version: number, value: Input<F>): string => {
    encode(message, version + 1, value)
    return failure(() => encode(message, version, value)).field
  }

  it("of groups", () => {
    const topics: [] = []
    assert.equal(refused(OffsetCommit.request, 6, { groupId: "g", groupInstanceId: "i", topics }), "groupInstanceId")
    assert.equal(refused(OffsetFetch.request, 6, { groupId: "g", topics, requireStable: true }), "requireStable")
    assert.equal(failure(() => encode(OffsetFetch.request, 7, { groups: [{ groupId: "g", topics }] })).field, "groups")
    assert.equal(refused(JoinGroup.response, 6, { ...join, protocolName: null }), "protocolName")
    assert.equal(refused(JoinGroup.response, 8, { ...join, protocolName: "", skipAssignment: true }), "skipAssignment")
    assert.equal(refused(LeaveGroup.request, 2, { groupId: "g", members: [{ memberId: "m" }] }), "members")
    const heartbeat = { groupId: "g", memberId: "m", memberEpoch: 0, subscribedTopicRegex: "a.*" }
    assert.equal(refused(ConsumerGroupHeartbeat.request, 0, heartbeat), "subscribedTopicRegex")
  })

  it("of admin tools", () => {
    const answer = { throttleTimeMs: 0, replicaElectionResults: [], errorCode: 41 }
    assert.equal(refused(ElectLeaders.response, 0, answer), "errorCode")
    assert.equal(refused(DescribeQuorum.response, 1, { ...quorum, nodes: [{ nodeId: 1, listeners: [] }] }), "nodes")
    const updates = { featureUpdates: [{ ...update, upgradeType: 2 }] }
    assert.equal(refused(UpdateFeatures.request, 0, updates), "featureUpdates[].upgradeType")
    const downgrade = { featureUpdates: [{ ...update, allowDowngrade: true }] }
    assert.equal(failure(() => encode(UpdateFeatures.request, 1, downgrade)).field, "featureUpdates[].allowDowngrade")
  })
})
