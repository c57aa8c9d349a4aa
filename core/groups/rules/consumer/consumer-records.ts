/**
 * Encodes and decodes the log records of a KIP-848 group [pure].
 *
 * | key | value |
 * |---|---|
 * | `group` | the epochs, and the hash of the assigned topics |
 * | `member:ID` | a member's subscription and the partitions that it holds |
 * | `target:ID` | a member's target assignment |
 *
 * Each value uses the format of versioned-record.ts.
 */
import { ProtocolError } from "#core/protocol/protocol-error.ts"
import { array, bytes, data, type Decoded, int32, int64, int8, string, struct, uuid } from "#core/protocol/schema.ts"
import { decodeVersioned, encodeVersioned } from "../versioned-record.ts"
import { type ConsumerGroup, GROUP_KEY, memberKey, targetKey } from "./consumer-group.ts"
import { type ConsumerMember, newConsumer, type ReconcileState } from "./consumer-member.ts"
import { type HeldPartitions, type TopicPartitions } from "./partitions.ts"
import { protocolsOf } from "../group-member.ts"

const GroupRecord = data({
  name: "ConsumerGroupRecord",
  versions: "0",
  flexible: "0+",
  fields: { epoch: int32(), assignmentEpoch: int32(), assignedTopicsHash: int64() }
})

const held = array({ topicId: uuid(), partitions: array(int32()), since: array(int32()) })

const MemberRecord = data({
  name: "ConsumerMemberRecord",
  versions: "0",
  flexible: "0+",
  fields: {
    instanceId: string({ nullable: true }),
    rackId: string({ nullable: true }),
    clientId: string(),
    clientHost: string(),
    rebalanceTimeoutMs: int32(),
    serverAssignor: string({ nullable: true }),
    topicNames: array(string()),
    topicRegex: string(),
    classic: struct(
      { nullable: true },
      { sessionTimeoutMs: int32(), protocols: array({ name: string(), metadata: bytes() }) }
    ),
    epoch: int32(),
    previousEpoch: int32(),
    /** Index in `states`. */
    state: int8(),
    assigned: held,
    revoking: held
  }
})

const TargetRecord = data({
  name: "ConsumerTargetRecord",
  versions: "0",
  flexible: "0+",
  fields: { topics: array({ topicId: uuid(), partitions: array(int32()) }) }
})

/** The log stores indexes into this list, so only append to it. */
const states: ReadonlyArray<ReconcileState> = ["stable", "unrevoked", "unreleased"]

/** Encodes one record. Returns undefined if the group has no record with this key. */
export const encodeRecord = (group: ConsumerGroup, key: string): Uint8Array | undefined => {
  if (key === GROUP_KEY) return encodeVersioned(GroupRecord, group)
  const member = group.members.get(key.slice(key.indexOf(":") + 1))
  if (member !== undefined && key === memberKey(member.memberId)) return encodeMember(member)
  if (member === undefined || key !== targetKey(member.memberId)) return undefined
  return encodeVersioned(TargetRecord, {
    topics: Array.from(member.target, ([topicId, partitions]) => ({ topicId, partitions }))
  })
}

const encodeMember = (member: ConsumerMember): Uint8Array =>
  encodeVersioned(MemberRecord, {
    ...member,
    classic: member.classic ?? null,
    state: states.indexOf(member.state),
    assigned: listed(member.assigned),
    revoking: listed(member.revoking)
  })

const listed = (partitions: HeldPartitions) =>
  Array.from(partitions, ([topicId, { partitions: list, since }]) => ({ topicId, partitions: list, since }))

interface LoadedGroup extends Decoded<(typeof GroupRecord)["fields"]> {
  readonly members: ReadonlyArray<ConsumerMember>
}

/** Decodes a group's records, or throws `ProtocolError`. Byte fields in the result are copies. */
export const decodeRecords = (records: ReadonlyMap<string, Uint8Array>): LoadedGroup => {
  const group = records.get(GROUP_KEY)
  const taken = new Set<string>()
  const members: Array<ConsumerMember> = []
  for (const [key, value] of records) {
    if (!key.startsWith(memberKey(""))) continue
    const memberId = key.slice(memberKey("").length)
    const member = decodeMember(memberId, value, records.get(targetKey(memberId)))
    const own = member.instanceId === null ? placesOf(member) : [`instance ${member.instanceId}`, ...placesOf(member)]
    for (const each of own) {
      if (taken.has(each)) throw malformed("assigned", `${each} belongs to two members`)
      taken.add(each)
    }
    members.push(member)
  }
  return group === undefined
    ? { epoch: 1, assignmentEpoch: 1, assignedTopicsHash: 0, members }
    : { ...decodeVersioned(GroupRecord, group), members }
}

export const decodeGroupEpoch = (value: Uint8Array): number => decodeVersioned(GroupRecord, value).epoch

export const decodeMember = (memberId: string, value: Uint8Array, target: Uint8Array | undefined): ConsumerMember => {
  const { instanceId, state, assigned, revoking, classic, ...details } = decodeVersioned(MemberRecord, value)
  const known = states[state]
  if (known === undefined) throw malformed("state", `${state} is not a valid member state`)
  return {
    ...newConsumer(memberId, instanceId),
    ...details,
    classic: classic === null ? undefined : { ...classic, protocols: protocolsOf(classic.protocols) },
    state: known,
    assigned: mapped(assigned),
    revoking: mapped(revoking),
    target: target === undefined ? new Map() : targetOf(target)
  }
}

const mapped = (list: Decoded<(typeof MemberRecord)["fields"]>["assigned"]): HeldPartitions =>
  new Map(list.map(({ topicId, partitions, since }) => [topicId, { partitions, since }]))

const targetOf = (value: Uint8Array): TopicPartitions =>
  new Map(decodeVersioned(TargetRecord, value).topics.map(({ topicId, partitions }) => [topicId, partitions]))

/** Names each partition that the member holds. No two members may have the same one. */
export const placesOf = ({ assigned, revoking }: ConsumerMember): ReadonlyArray<string> =>
  [...assigned, ...revoking].flatMap(([topicId, { partitions }]) =>
    partitions.map((partition) => `partition ${partition} of ${topicId}`)
  )

const malformed = (field: string, problem: string): ProtocolError =>
  new ProtocolError({ reason: "malformed", message: MemberRecord.apiName, version: 0, field, offset: -1, problem })
