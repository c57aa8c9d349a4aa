/**
 * Tracks the group members that a fenced or leaving agent has redirected to another coordinator [pure].
 *
 * A member's first heartbeat gets NOT_COORDINATOR. Most clients then rediscover the coordinator, without affecting
 * their group. Some clients (kafkajs) instead retry the same agent until they give up, because they rediscover the
 * coordinator only when they join. So a member's second heartbeat gets REBALANCE_IN_PROGRESS, which makes the member
 * rejoin.
 */
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { agentLimits } from "../limits.ts"

export class RedirectedMembers {
  readonly #notified = new BoundedMap<string, true>(agentLimits.redirectedMembersMax)

  /** Returns the error code for a member's heartbeat. */
  errorFor(groupId: string, memberId: string): number {
    const key = `${groupId.length} ${groupId} ${memberId}`
    if (this.#notified.delete(key)) return errorCodes.REBALANCE_IN_PROGRESS
    this.#notified.set(key, true)
    return errorCodes.NOT_COORDINATOR
  }
}
