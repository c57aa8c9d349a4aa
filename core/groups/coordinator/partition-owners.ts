/** Finds the member that owns a partition, from the group's records in the log, which every agent has [pure]. */
import { type PartitionState } from "#core/log/state/log-state.ts"
import { decodeAssignedPartitions } from "#core/protocol/consumer-protocol.ts"
import { CONSUMER_PROTOCOL_TYPE } from "#core/groups/rules/classic-group.ts"
import { memberKey } from "#core/groups/rules/consumer/consumer-group.ts"
import { decodeMember } from "#core/groups/rules/consumer/consumer-records.ts"
import { CLASSIC_GROUP_KEY, decodeGroupSnapshot } from "#core/groups/rules/group-record.ts"
import { reader } from "./group-lag.ts"
import { detailsOf } from "#core/groups/rules/group-member.ts"

export interface Owner {
  readonly memberId: string
  readonly clientId: string
  readonly clientHost: string
}

/** A classic member's topics are names, and those of a KIP-848 member are ids. */
interface Assignment extends Omit<Owner, "memberId"> {
  readonly memberId?: string
  readonly topics: ReadonlyArray<{ readonly topic: string; readonly partitions: ReadonlyArray<number> }>
}

/** While a classic group rebalances, the owners are those of its last generation. */
export const ownersOf = (records: ReadonlyMap<string, Uint8Array>): ((log: PartitionState) => Owner | undefined) => {
  const byTopic = new Map<string, Map<number, Owner>>()
  const isClassic = records.has(CLASSIC_GROUP_KEY)
  for (const [key, record] of records) {
    const read = key === CLASSIC_GROUP_KEY ? readClassic : key.startsWith(memberKey("")) ? readMember : undefined
    for (const { memberId = key, clientId, clientHost, topics } of read?.(record) ?? []) {
      const owner = { memberId, clientId, clientHost }
      for (const { topic, partitions } of topics) {
        const owners = byTopic.getOrInsertComputed(topic, () => new Map())
        for (const partition of partitions) owners.set(partition, owner)
      }
    }
  }
  return ({ topic, partition }) => byTopic.get(isClassic ? topic.name : topic.topicId)?.get(partition)
}

const readClassic = reader((record): ReadonlyArray<Assignment> => {
  const { protocolType, members } = decodeGroupSnapshot(record)
  if (protocolType !== CONSUMER_PROTOCOL_TYPE) return []
  return members.map((member) => ({ ...detailsOf(member), topics: decodeAssignedPartitions(member.assignment) }))
})

/** A member owns a partition until it has revoked it. */
const readMember = reader((record): ReadonlyArray<Assignment> => {
  const { clientId, clientHost, assigned, revoking } = decodeMember("", record, undefined)
  const topics = [...assigned, ...revoking].map(([topic, { partitions }]) => ({ topic, partitions }))
  return [{ clientId, clientHost, topics }]
})
