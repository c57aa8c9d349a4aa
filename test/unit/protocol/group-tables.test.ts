/**
 * Goal: what is peculiar about the tables of groups, offsets and admin tools holds at the edge between versions: nullable
 * structs, real numbers, names against ids, and fields that an older version must not swallow in silence.
 * Method: hand-made messages with the bytes written down. (That each table is Kafka's: golden.slow.test.ts and
 * test/system/clients/protocol-schema.ts.)
 */
import { assert, describe, it } from "vitest"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { JoinGroup } from "#core/protocol/api/11-join-group.ts"
import { LeaveGroup } from "#core/protocol/api/13-leave-group.ts"
import { ElectLeaders } from "#core/protocol/api/43-elect-leaders.ts"
import { OffsetDelete } from "#core/protocol/api/47-offset-delete.ts"
import { DescribeClientQuotas } from "#core/protocol/api/48-describe-client-quotas.ts"
import { AlterClientQuotas } from "#core/protocol/api/49-alter-client-quotas.ts"
import { DescribeQuorum } from "#core/protocol/api/55-describe-quorum.ts"
import { UpdateFeatures } from "#core/protocol/api/57-update-features.ts"
import { ConsumerGroupHeartbeat } from "#core/protocol/api/68-consumer-group-heartbeat.ts"
import { DescribeTopicPartitions } from "#core/protocol/api/75-describe-topic-partitions.ts"
import { encodeRequest, encodeResponse } from "#core/protocol/frame.ts"
import { decodeBody, encodeBody } from "#core/protocol/message-codec.ts"
import { type Fields, type Input, type Message } from "#core/protocol/schema.ts"
import { decodeRequest } from "../../samples/kafka-requests.ts"
import { failure } from "./failure.ts"

const TOPIC_ID = "0123456789abcdef0123456789abcdef"
const NO_ID = "0".repeat(32)

const encode = <F extends Fields>(message: Message<F>, version: number, value: Input<F>): Buffer =>
  Buffer.concat(encodeBody(message, version, value).chunks)

describe("a nullable struct", () => {
  const heartbeat = { throttleTimeMs: 0, errorCode: 0, memberId: "m", memberEpoch: 1, heartbeatIntervalMs: 5_000 }
  const { response } = ConsumerGroupHeartbeat

  it("that is null differs from one that is empty: no news against no partitions", () => {
    const unchanged = encode(response, 1, { ...heartbeat, assignment: null })
    const none = encode(response, 1, { ...heartbeat, assignment: { topicPartitions: [] } })
    // -1; or 1, no elements, no tags; then the tags of the whole.
    assert.equal(unchanged.subarray(-2).toString("hex"), "ff00")
    assert.equal(none.subarray(-4).toString("hex"), "01010000")
    assert.isNull(decodeBody(response, 1, unchanged).assignment)
    assert.deepStrictEqual(decodeBody(response, 1, none).assignment, { topicPartitions: [] })
    assert.deepStrictEqual(encode(response, 1, heartbeat), unchanged)
  })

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

  it("is a cursor: null asks from the start and says that nothing is left", () => {
    const { request, response: answer } = DescribeTopicPartitions
    const from = { topicName: "t", partitionIndex: 7 }
    assert.isNull(decodeBody(request, 0, encode(request, 0, { topics: [] })).cursor)
    assert.equal(decodeBody(request, 0, encode(request, 0, { topics: [] })).responsePartitionLimit, 2_000)
    assert.deepStrictEqual(decodeBody(request, 0, encode(request, 0, { topics: [], cursor: from })).cursor, from)
    assert.isNull(decodeBody(answer, 0, encode(answer, 0, { topics: [] })).nextCursor)
    assert.deepStrictEqual(decodeBody(answer, 0, encode(answer, 0, { topics: [], nextCursor: from })).nextCursor, from)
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

    it(`is refused where it is cut (v${version})`, () => {
      const { response } = DescribeClientQuotas
      const entries = [{ entity: [], values: [{ key: "k", value: 0.5 }] }]
      const bytes = encode(response, version, { throttleTimeMs: 0, errorCode: 0, errorMessage: null, entries })
      for (let length = 0; length < bytes.length; length++) {
        assert.equal(failure(() => decodeBody(response, version, bytes.subarray(0, length))).reason, "truncated")
      }
    })
  }
})

describe("a topic of a commit", () => {
  const partitions = [{ partitionIndex: 0, committedOffset: 5, committedMetadata: null }]
  const commit = { groupId: "g", topics: [{ name: "t", topicId: TOPIC_ID, partitions }] }
  const fetched = { groupId: "g", topics: [{ name: "t", topicId: TOPIC_ID, partitionIndexes: [0] }] }

  it("goes by name up to version 9 and by id from 10 on; the other is dropped", () => {
    for (let version = OffsetCommit.versionMin; version <= OffsetCommit.versionMax; version++) {
      const decoded = decodeBody(OffsetCommit.request, version, encode(OffsetCommit.request, version, commit))
      const { name, topicId } = decoded.topics[0]!
      assert.deepStrictEqual([name, topicId], version < 10 ? ["t", NO_ID] : ["", TOPIC_ID], `v${version}`)
    }
    for (let version = 8; version <= OffsetFetch.versionMax; version++) {
      const bytes = encode(OffsetFetch.request, version, { groups: [fetched] })
      const { name, topicId } = decodeBody(OffsetFetch.request, version, bytes).groups[0]!.topics![0]!
      assert.deepStrictEqual([name, topicId], version < 10 ? ["t", NO_ID] : ["", TOPIC_ID], `v${version}`)
    }
  })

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

describe("OffsetDelete", () => {
  it("has plain headers and lengths, and its error before its throttle time", () => {
    const topics = [{ name: "t", partitions: [{ partitionIndex: 1 }] }]
    const request = encodeRequest({
      api: OffsetDelete,
      version: 0,
      correlationId: 7,
      clientId: "c",
      body: { groupId: "g", topics }
    })
    const asked = "002f0000" + "00000007" + "000163" + "000167" + "00000001" + "000174" + "00000001" + "00000001"
    assert.equal(request.chunks[0]!.subarray(4).toString("hex"), asked)
    assert.deepStrictEqual(decodeRequest(request.chunks[0]!.subarray(4)).body, { groupId: "g", topics })
    const body = { errorCode: 86, throttleTimeMs: 3, topics: [] }
    const response = encodeResponse({ api: OffsetDelete, version: 0, correlationId: 7, body })
    assert.equal(response.chunks[0]!.subarray(4).toString("hex"), "00000007" + "0056" + "00000003" + "00000000")
  })
})
