/**
 * Group requests for the fuzzed agent. They use known and unknown members, the agent's topics, and offsets that it
 * accepts.
 */
import { type FuzzAgent } from "./fuzz-agent.ts"

/** There are few groups, so that the requests of different connections interact. */
const GROUPS = ["group", "other"]
const TOPIC = "plain"
const PROTOCOL = { protocolType: "consumer", protocolName: "range" }
const MEMBER = { groupId: "group", generationId: 1, memberId: "member", groupInstanceId: null }

/** Returns undefined if the API is not about groups. */
export const groupRequestsOf = (key: number, version: number, agent: FuzzAgent): ReadonlyArray<unknown> | undefined => {
  const { topicId } = agent.log.state.topicByName(TOPIC)!
  switch (key) {
    case 8:
      return [0, -2].map((committedOffset) => ({
        groupId: "offsets",
        generationIdOrMemberEpoch: -1,
        memberId: "",
        topics: [
          {
            name: TOPIC,
            topicId,
            partitions: [0, 1].map((partitionIndex) => ({ partitionIndex, committedOffset, committedMetadata: "m" }))
          }
        ]
      }))
    case 9: {
      const topics = [{ name: TOPIC, topicId, partitionIndexes: [0, 1, 99] }]
      const all = version >= 2 ? null : []
      return [topics, all].map((asked) =>
        version >= 8 ? { groups: [{ groupId: "offsets", topics: asked }] } : { groupId: "offsets", topics: asked }
      )
    }
    case 10:
      return [version >= 4 ? { keyType: 0, coordinatorKeys: ["group"] } : { key: "group", keyType: 0 }]
    case 11:
      return GROUPS.map((groupId) => ({
        groupId,
        sessionTimeoutMs: 6_000,
        rebalanceTimeoutMs: 6_000,
        memberId: "",
        // A static member is admitted on its first join.
        groupInstanceId: version >= 5 ? "instance" : undefined,
        protocolType: "consumer",
        protocols: [{ name: "range", metadata: Buffer.from("0001000000010005706c61696e00000000", "hex") }]
      }))
    case 12:
      return [MEMBER]
    case 13:
      return [{ ...MEMBER, members: [{ memberId: "", groupInstanceId: "instance" }] }]
    case 14:
      return [{ ...MEMBER, ...PROTOCOL, assignments: [{ memberId: "member", assignment: Buffer.alloc(10) }] }]
    case 15:
      return [{ groups: GROUPS, includeAuthorizedOperations: true }]
    case 16:
      return [{ statesFilter: [], typesFilter: [] }, ...(version >= 4 ? [{ statesFilter: ["Stable", "Empty"] }] : [])]
    case 42:
      return [{ groupsNames: [...GROUPS, "offsets"] }]
    case 47:
      return [{ groupId: "offsets", topics: [{ name: TOPIC, partitions: [{ partitionIndex: 0 }] }] }]
    case 68:
      return [0, -1].map((memberEpoch) => ({
        groupId: "consumers",
        memberId: "00000000-member",
        memberEpoch,
        rebalanceTimeoutMs: memberEpoch === 0 ? 6_000 : -1,
        subscribedTopicNames: memberEpoch === 0 ? [TOPIC] : null,
        topicPartitions: memberEpoch === 0 ? [] : null
      }))
    case 69:
      return [{ groupIds: ["consumers", "group"], includeAuthorizedOperations: false }]
    default:
      return undefined
  }
}
