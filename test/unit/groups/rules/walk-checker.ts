/** Checks the invariants of groups during a random walk, after each step and on every response. */
import { assert } from "vitest"
import { type ClassicGroup } from "#core/groups/rules/classic-group.ts"
import { memberBytes } from "#core/groups/rules/group-member.ts"
import {
  type GroupAction,
  type JoinResponse,
  type JoinRequest,
  type SyncResponse
} from "#core/groups/rules/group-types.ts"
import { type Groups } from "#core/groups/rules/groups.ts"
import { groupLimits } from "#core/groups/rules/limits.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"

export interface Asked {
  readonly kind: "join" | "sync" | "heartbeat" | "leave" | "delete"
  readonly groupId: string
  readonly memberId: string
  readonly generation: number
  readonly atMs: number
  readonly request?: JoinRequest
}

/**
 * The longest that a request may wait. A new member's first join may take five minutes, and any request may also wait
 * for rebalances and log entries.
 */
const JOIN_WAIT_MS = groupLimits.groupNewMemberJoinMs + 60_000
const OTHER_WAIT_MS = 60_000

export class WalkChecker {
  private readonly asked = new Map<number, Asked>()
  /** The id of the leader's computation that produced the assignments, by group, incarnation and generation. */
  private readonly workOf = new Map<string, string>()
  private readonly assignmentOf = new Map<string, string>()
  private readonly ownerOf = new Map<string, string>()
  private readonly leaderOf = new Map<string, string>()
  private readonly lives = new Map<string, number>()
  /** The instance id of each static member id, including members that have since been replaced. */
  private readonly instanceOf = new Map<string, string>()
  coordinator = 0
  /** Lets a test check that the walk made progress. */
  readonly counts = { assignments: 0, generations: 0, waits: 0 }

  ask(token: number, asked: Asked): void {
    this.asked.set(token, asked)
  }

  get unanswered(): number {
    return this.asked.size
  }

  /** Records that the group was deleted, so that its generations start again. */
  groupEnded(groupId: string): void {
    this.lives.set(groupId, (this.lives.get(groupId) ?? 0) + 1)
  }

  answered(action: Extract<GroupAction, { token: number }>, groups: Groups): void {
    const asked = this.asked.get(action.token)
    assert.isDefined(asked, `token ${action.token} is answered once`)
    this.asked.delete(action.token)
    assert.strictEqual(action.kind.slice(0, -"Response".length).toLowerCase(), asked!.kind)
    if (action.kind === "joinResponse") this.joined(asked!, action.response, groups)
    if (action.kind === "syncResponse") this.synced(asked!, action.response)
  }

  private joined(asked: Asked, response: JoinResponse, groups: Groups): void {
    if (response.errorCode !== errorCodes.NONE) {
      assert.deepStrictEqual([response.members.length, response.skipAssignment], [0, false])
      return
    }
    const group = groups.get(asked.groupId) as ClassicGroup
    assert.strictEqual(response.generationId, group.generation, "a join is of the generation that is")
    assert.isTrue(group.members.has(response.memberId), "a join is a member's")
    assert.strictEqual(response.protocolType, group.protocolType)
    const { instanceId } = asked.request!
    if (instanceId !== null) this.instanceOf.set(response.memberId, instanceId)
    if (response.members.length === 0) return
    assert.strictEqual(response.leader, response.memberId, "only a leader is told of members")
    assert.sameMembers(
      response.members.map(({ memberId }) => memberId),
      [...group.members.keys()]
    )
    if (response.skipAssignment) return
    const key = `${this.keyOf(asked.groupId, response.generationId)}/${this.coordinator}`
    assert.strictEqual(this.leaderOf.get(key) ?? response.memberId, response.memberId, `one leader in ${key}`)
    if (!this.leaderOf.has(key)) this.counts.generations += 1
    this.leaderOf.set(key, response.memberId)
  }

  private synced(asked: Asked, response: SyncResponse): void {
    if (response.errorCode !== errorCodes.NONE || response.assignment.length === 0) return
    const key = this.keyOf(asked.groupId, asked.generation)
    const said = Buffer.from(response.assignment).toString()
    const [generation, , work, memberId, partitions] = said.split("/") as [string, string, string, string, string]
    assert.strictEqual(Number(generation), asked.generation, "an assignment is of its generation")
    assert.strictEqual(this.workOf.get(key) ?? work, work, `one leader's assignments in ${key}`)
    this.workOf.set(key, work)
    const owner = this.instanceOf.get(asked.memberId) ?? asked.memberId
    assert.strictEqual(this.instanceOf.get(memberId) ?? memberId, owner, "an assignment is its member's")
    const mine = `${key}/${owner}`
    assert.strictEqual(this.assignmentOf.get(mine) ?? said, said, `one assignment of ${mine}`)
    this.assignmentOf.set(mine, said)
    for (const partition of partitions === "" ? [] : partitions.split(",")) {
      const place = `${key}/${partition}`
      assert.strictEqual(this.ownerOf.get(place) ?? owner, owner, `one owner of ${place}`)
      this.ownerOf.set(place, owner)
    }
    this.counts.assignments += 1
  }

  private keyOf(groupId: string, generation: number): string {
    return `${groupId}/${this.lives.get(groupId) ?? 0}/${generation}`
  }

  /** Checks after each step that counters agree, that limits hold, and that every deadline has a scheduled wake-up. */
  state(groups: Groups, wakes: ReadonlyMap<string, number>, nowMs: number): void {
    let [members, bytes] = [0, 0]
    for (const group of groups.all() as Iterable<ClassicGroup>) {
      checkGroup(group)
      members += group.members.size + group.pendingMembers.size
      bytes += group.bytes
      const dueMs = group.nextDeadlineMs()
      if (dueMs !== Infinity) assert.isAtMost(wakes.get(group.groupId) ?? Infinity, dueMs, `${group.groupId} is woken`)
    }
    assert.strictEqual(groups.used.members, members, "members that count")
    assert.isAtLeast(groups.used.bytes, bytes, "bytes that count: groups and assignments being written")
    for (const { kind, atMs, memberId } of this.asked.values()) {
      const waitMs = nowMs - atMs
      this.counts.waits = Math.max(this.counts.waits, waitMs)
      assert.isAtMost(waitMs, kind === "join" ? JOIN_WAIT_MS : OTHER_WAIT_MS, `${kind} of ${memberId} waits for ever`)
    }
  }
}

const checkGroup = (group: ClassicGroup): void => {
  const { state, members, pendingMembers } = group
  let [waiting, bytes] = [0, 0]
  for (const member of members.values()) {
    if (member.joinToken !== undefined) waiting += 1
    bytes += memberBytes(member)
    if (member.syncToken !== undefined) assert.strictEqual(state, "CompletingRebalance", "a sync waits for a leader")
    if (member.instanceId !== null) assert.strictEqual(group.memberOfInstance(member.instanceId), member)
  }
  for (const memberId of pendingMembers.keys()) bytes += groupLimits.groupMemberBytes + 2 * memberId.length
  assert.strictEqual(group.waitingForJoinCount, waiting, "joins that wait")
  assert.strictEqual(group.bytes, bytes, "bytes of the members")
  assert.strictEqual(group.leader === null, members.size === 0, "members have a leader")
  if (group.leader !== null) assert.isTrue(members.has(group.leader), "who leads is a member")
  if (state === "Empty") assert.strictEqual(members.size, 0)
  if (state === "Stable" || state === "CompletingRebalance") assert.isAtLeast(members.size, 1)
  if (state === "CompletingRebalance") assert.strictEqual(waiting, 0, "joins of a generation are answered")
  for (const memberId of group.pendingSync) assert.isTrue(members.has(memberId), "who should sync is a member")
  assert.isAtMost(pendingMembers.size, groupLimits.groupPendingMembersMax)
  assert.isAtMost(group.unconfirmed, groupLimits.groupEntriesUnconfirmed)
}
