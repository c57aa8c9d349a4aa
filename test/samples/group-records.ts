/** Builds the log records of consumer groups. */
import { CLASSIC_GROUP_KEY, encodeGroupSnapshot } from "#core/groups/rules/group-record.ts"
import { encodeSubscription } from "#core/protocol/consumer-protocol.ts"

/** Returns the records of a classic group that has one member for each list of subscribed topics. */
export const classicRecords = (...subscriptions: ReadonlyArray<ReadonlyArray<string>>): Map<string, Uint8Array> => {
  const members = subscriptions.map((topics, index) => ({
    memberId: `member-${index}`,
    instanceId: null,
    clientId: "",
    clientHost: "",
    rebalanceTimeoutMs: 1,
    sessionTimeoutMs: 1,
    subscription: encodeSubscription(0, { topics, userData: null }),
    assignment: new Uint8Array()
  }))
  const snapshot = { protocolType: "consumer", generation: 1, protocol: "range", leader: null, members }
  return new Map([[CLASSIC_GROUP_KEY, encodeGroupSnapshot(snapshot)]])
}
