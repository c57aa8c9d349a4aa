/** Loads groups from their log records when a coordinator takes over [pure]. Each member's session restarts. */
import { type ClassicGroup } from "./classic-group.ts"
import { type ConsumerGroup } from "./consumer/consumer-group.ts"
import { decodeRecords } from "./consumer/consumer-records.ts"
import { type GroupEvent } from "./group-event.ts"
import { newMember } from "./group-member.ts"
import { type GroupSnapshot } from "./group-types.ts"
import { prepareRebalance } from "./rebalance.ts"

export const loadClassicGroup = (event: GroupEvent, group: ClassicGroup, snapshot: GroupSnapshot): void => {
  for (const member of snapshot.members) {
    // A snapshot contains only the selected protocol.
    const protocols = [{ name: snapshot.protocol ?? "", metadata: member.subscription }]
    const loaded = { ...newMember(member, snapshot.protocolType ?? "", protocols), assignment: member.assignment }
    group.add(loaded)
    event.renewSession(group, loaded)
  }
  group.generation = snapshot.generation
  group.protocolType = snapshot.protocolType
  group.protocol = snapshot.protocol
  group.leader = snapshot.leader
  group.subscribedTopics = group.topicsOfMembers()
  if (snapshot.members.length > 0) group.becomeStable()
  if (group.members.size > event.settings.maxSize) {
    prepareRebalance(event, group, `a loaded group of ${group.members.size} is over capacity`)
  }
}

/** Throws ProtocolError if a record is malformed, in which case nothing has changed. */
export const loadConsumerGroup = (
  { nowMs, settings }: GroupEvent,
  group: ConsumerGroup,
  records: ReadonlyMap<string, Uint8Array>
): void => {
  const { members, ...loaded } = decodeRecords(records)
  Object.assign(group, loaded)
  const { sessionTimeoutMs } = settings.consumerGroup(group.groupId)
  for (const member of members) {
    member.sessionEndsMs = nowMs + (member.classic?.sessionTimeoutMs ?? sessionTimeoutMs)
    if (member.state === "unrevoked" && member.classic === undefined) {
      member.revokeEndsMs = nowMs + member.rebalanceTimeoutMs
    }
    group.add(member)
  }
  group.wakeBy(group.nextDeadlineMs())
}
