/** Goal: without a coordinator, only heartbeats that change nothing are accepted. Method: requests against encoded records. */
import { assert, it } from "@effect/vitest"
import { GROUP_KEY, memberKey } from "#core/groups/rules/consumer/consumer-group.ts"
import { newConsumer } from "#core/groups/rules/consumer/consumer-member.ts"
import { encodeRecord } from "#core/groups/rules/consumer/consumer-records.ts"
import { CLASSIC_GROUP_KEY, encodeGroupSnapshot } from "#core/groups/rules/group-record.ts"
import { isStableMember, isUnchangedConsumer } from "#core/groups/rules/stored-members.ts"

const topicId = "ab".repeat(16)
const MEMBER = {
  ...newConsumer("m", null),
  epoch: 4,
  topicNames: ["a", "b"],
  assigned: new Map([[topicId, { partitions: [2, 10], since: [4, 4] }]])
}

const accepts = (request: object, { epoch = 4, state = "stable" } = {}): boolean => {
  const group = {
    epoch,
    assignmentEpoch: epoch,
    assignedTopicsHash: 0,
    members: new Map([["m", { ...MEMBER, state }]])
  }
  const records = new Map([GROUP_KEY, memberKey("m")].map((key) => [key, encodeRecord(group, key)]))
  const unchanged = { subscribedTopicNames: null, subscribedTopicRegex: null, topicPartitions: null }
  return isUnchangedConsumer(records, { memberId: "m", memberEpoch: 4, ...unchanged, ...request })
}

it("a stable KIP-848 member may omit or repeat its subscription and its partitions", () => {
  assert.isTrue(accepts({}))
  assert.isTrue(
    accepts({
      subscribedTopicNames: ["b", "a"],
      subscribedTopicRegex: "",
      topicPartitions: [{ topicId, partitions: [10, 2] }]
    })
  )
})

it.for([
  { memberId: "other" },
  { memberEpoch: 3 },
  { memberEpoch: -1 },
  { subscribedTopicNames: ["a"] },
  { subscribedTopicRegex: "a.*" },
  { topicPartitions: [] },
  { topicPartitions: [{ topicId, partitions: [2] }] }
])("a KIP-848 heartbeat with %j needs the coordinator", (request) => {
  assert.isFalse(accepts(request))
})

it("a member of a rebalancing KIP-848 group needs the coordinator", () => {
  assert.isFalse(accepts({}, { epoch: 5 }))
  assert.isFalse(accepts({}, { state: "unreleased" }))
})

it("a classic member must belong to the stored generation", () => {
  const members = [{ ...MEMBER, sessionTimeoutMs: 1, subscription: Buffer.alloc(0), assignment: Buffer.alloc(0) }]
  const records = new Map([
    [
      CLASSIC_GROUP_KEY,
      encodeGroupSnapshot({ protocolType: "consumer", protocol: "range", leader: "m", generation: 4, members })
    ]
  ])
  assert.isTrue(isStableMember(records, { memberId: "m", generationId: 4 }))
  assert.isFalse(isStableMember(records, { memberId: "m", generationId: 3 }))
  assert.isFalse(isStableMember(records, { memberId: "other", generationId: 4 }))
})
