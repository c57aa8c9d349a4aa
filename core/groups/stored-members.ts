/** Determines from a group's records in the log whether it has members, on an agent that is not its coordinator [pure]. */
import { CLASSIC_GROUP_KEY, decodeGroupSnapshot } from "./group-record.ts"
import { memberKey } from "./consumer/consumer-group.ts"

/** The record of a classic group is written when a rebalance completes, so it lacks members that are still joining. */
export const hasStoredMembers = (records: ReadonlyMap<string, Uint8Array>): boolean => {
  const classic = records.get(CLASSIC_GROUP_KEY)
  if (classic !== undefined) return decodeGroupSnapshot(classic).members.length > 0
  return records.keys().some((key) => key.startsWith(memberKey("")))
}
