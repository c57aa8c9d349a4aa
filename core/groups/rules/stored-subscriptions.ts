/** Reads the topics that a group consumes from its records in the log, which every agent has [pure]. */
import { memoized } from "#core/model/collections/memoized.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { decodeSubscribedTopics } from "#core/protocol/consumer-protocol.ts"
import { ProtocolError } from "#core/protocol/protocol-error.ts"
import { CONSUMER_PROTOCOL_TYPE } from "./classic-group.ts"
import { memberKey } from "./consumer/consumer-group.ts"
import { decodeMember } from "./consumer/consumer-records.ts"
import { CLASSIC_GROUP_KEY, decodeGroupSnapshot } from "./group-record.ts"

export interface Subscription {
  readonly topicNames: ReadonlyArray<string>
  /** The assigned topics, which include those that a regular expression matches. */
  readonly topicIds: ReadonlyArray<Uuid>
}

/**
 * Returns an empty list if all members have left. Returns undefined if the subscriptions are unknown: the consumers assign
 * partitions themselves, run against a mirror's source, or use a protocol that Meridian cannot read.
 */
export const subscriptionsOf = (records: ReadonlyMap<string, Uint8Array>): ReadonlyArray<Subscription> | undefined => {
  if (records.size === 0) return undefined
  const classic = records.get(CLASSIC_GROUP_KEY)
  if (classic !== undefined) return readClassic(classic)
  const all = [...records].flatMap(([key, record]) => (key.startsWith(memberKey("")) ? [readMember(record)] : []))
  return all.every((each) => each !== undefined) ? all : undefined
}

/** Decodes each record once. The coordinator reports a malformed record when it loads the group. */
const reader = <Value>(decode: (record: Uint8Array) => Value | undefined) =>
  memoized((record: Uint8Array): Value | undefined => {
    try {
      return decode(record)
    } catch (error) {
      if (error instanceof ProtocolError) return undefined
      throw error
    }
  })

const readClassic = reader((record): ReadonlyArray<Subscription> | undefined => {
  const { protocolType, members } = decodeGroupSnapshot(record)
  if (protocolType !== CONSUMER_PROTOCOL_TYPE) return undefined
  const lists = members.map(({ subscription }) => decodeSubscribedTopics(subscription))
  if (!lists.every((list) => list !== undefined)) return undefined
  return lists.length === 0 ? [] : [{ topicNames: [...new Set(lists.flat())], topicIds: [] }]
})

const readMember = reader((record): Subscription => {
  const { topicNames, assigned } = decodeMember("", record, undefined)
  return { topicNames, topicIds: [...assigned.keys()] }
})
