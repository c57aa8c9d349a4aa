/** Checks that no agent keeps accepting the heartbeats of a member that the log has removed from its group. */
import { memberKey } from "#core/groups/rules/consumer/consumer-group.ts"
import { CLASSIC_GROUP_KEY, decodeGroupSnapshot } from "#core/groups/rules/group-record.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type GroupChanged } from "#core/log/features/groups/group-log.ts"

/** The documented 7 s, and a margin for clocks that run slow. */
const STALE_MS_MAX = 7_500

export class Memberships {
  /** For each group and member, the time of the removal, or Infinity for a current member. */
  readonly #removedAtMs = new Map<string, Map<string, number>>()

  changed({ groupId, records, ends }: GroupChanged, nowMs: number): void {
    const members = this.#removedAtMs.get(groupId) ?? new Map<string, number>()
    this.#removedAtMs.set(groupId, members)
    const remove = (memberId: string): void =>
      void members.set(memberId, Math.min(members.get(memberId) ?? nowMs, nowMs))
    if (ends) members.keys().forEach(remove)
    for (const [key, value] of records) {
      if (key === CLASSIC_GROUP_KEY && value !== undefined) {
        members.keys().forEach(remove)
        for (const { memberId } of decodeGroupSnapshot(value).members) members.set(memberId, Infinity)
      } else if (key.startsWith(memberKey(""))) {
        const memberId = key.slice(memberKey("").length)
        if (value === undefined) remove(memberId)
        else members.set(memberId, Infinity)
      }
    }
  }

  heartbeatAccepted(groupId: string, memberId: string, sentAtMs: number): void {
    const staleMs = sentAtMs - (this.#removedAtMs.get(groupId)?.get(memberId) ?? Infinity)
    if (staleMs > STALE_MS_MAX)
      throw new CheckFailed("stale-member", "an agent accepts the heartbeat of a removed member", {
        groupId,
        memberId,
        staleMs
      })
  }
}
