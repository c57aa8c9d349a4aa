/**
 * What classic and KIP-848 groups have in common [pure]: their members, their memory and their deadlines.
 *
 * Invariant: every instance id maps to a member.
 */
import { assert } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"
import { type MemberName } from "./group-types.ts"
import { groupLimits } from "./limits.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"

/** The total members and memory of all groups, including pending members. */
export interface GroupsUsage {
  members: number
  bytes: number
}

/** The reason why a request is rejected. */
export interface Problem {
  readonly errorCode: number
  readonly message: string
}

export abstract class BaseGroup<Member extends MemberName> {
  readonly groupId: string
  readonly usage: GroupsUsage
  /** This group's part of `usage`. */
  private readonly own: GroupsUsage = { members: 0, bytes: 0 }
  private readonly byId = new Map<string, Member>()
  private readonly byInstance = new Map<string, Member>()
  readonly members: ReadonlyMap<string, Member> = this.byId
  /** Whether the group has committed offsets. Such a group continues to exist without members. */
  hasOffsets = false
  /** The number of this group's log entries that are not confirmed yet. */
  unconfirmed = 0
  /** When to retry an entry that could not be written. A classic group retries only the entry that marks it as empty. */
  writeAgainMs = Infinity
  /** `wakeMs` is when `wake` must be called next. `scheduledMs` is the time in the last `schedule` action. */
  wakeMs = Infinity
  scheduledMs = Infinity

  constructor(groupId: string, usage: GroupsUsage) {
    this.groupId = groupId
    this.usage = usage
  }

  get bytes(): number {
    return this.own.bytes
  }

  memberOfInstance(instanceId: string | null): Member | undefined {
    return instanceId === null ? undefined : this.byInstance.get(instanceId)
  }

  /** Returns the member, UNKNOWN_MEMBER_ID, or FENCED_INSTANCE_ID if another member id has the instance id. Kafka: validateMember. */
  findMember({ memberId, instanceId }: MemberName): Member | number {
    const member = instanceId === null ? this.byId.get(memberId) : this.byInstance.get(instanceId)
    if (member === undefined) return errorCodes.UNKNOWN_MEMBER_ID
    return member.memberId === memberId ? member : errorCodes.FENCED_INSTANCE_ID
  }

  /** Works like `findMember`, but an administrator may leave the id of a static member empty. */
  findLeaver(name: MemberName): Member | number {
    if (name.memberId !== "") return this.findMember(name)
    return this.memberOfInstance(name.instanceId) ?? errorCodes.UNKNOWN_MEMBER_ID
  }

  /**
   * Checks Meridian's own limits, which Kafka does not have. An oversized group gets a permanent error. If the limits for
   * all groups together are exceeded, the error is retriable. `bytes` is how much a request would add to the group.
   */
  limitProblem(isNewMember: boolean, bytes: number): Problem | undefined {
    if (isNewMember && this.byId.size >= limits.groupMembersMax) return GROUP_FULL
    if (bytes > 0 && this.bytes + bytes > limits.groupBytesMax) return GROUP_FULL
    if (isNewMember && this.usage.members >= groupLimits.groupMembersOfAllMax) return ALL_FULL
    return bytes > 0 && this.usage.bytes + bytes > groupLimits.groupsBytesMax ? ALL_FULL : undefined
  }

  wakeBy(atMs: number): void {
    if (atMs < this.wakeMs) this.wakeMs = atMs
  }

  /** Returns the earliest of all deadlines. */
  abstract nextDeadlineMs(): number

  /** Subtracts the group's members and memory from the totals of all groups, when it is deleted or replaced. */
  release(): void {
    this.usage.members -= this.own.members
    this.usage.bytes -= this.own.bytes
  }

  /** Undoes the deletion of an empty group, if that could not be written to the log. */
  revive(): void {
    this.usage.members += this.own.members
    this.usage.bytes += this.own.bytes
    // A `wake` call may have been ignored while the group was deleted.
    this.wakeMs = this.nextDeadlineMs()
    this.scheduledMs = Infinity
  }

  protected enlist(member: Member, bytes: number): void {
    const { memberId, instanceId } = member
    assert(!this.byId.has(memberId), "a member is added once")
    assert(this.memberOfInstance(instanceId) === undefined, "an instance is one member")
    this.byId.set(memberId, member)
    if (instanceId !== null) this.byInstance.set(instanceId, member)
    this.count(1, bytes)
  }

  protected delist(member: Member, bytes: number): void {
    assert(this.byId.get(member.memberId) === member, "only a member is removed")
    this.byId.delete(member.memberId)
    if (member.instanceId !== null) this.byInstance.delete(member.instanceId)
    this.count(-1, -bytes)
  }

  protected count(members: number, bytes: number): void {
    this.own.members += members
    this.own.bytes += bytes
    this.usage.members += members
    this.usage.bytes += bytes
  }
}

const GROUP_FULL: Problem = {
  errorCode: errorCodes.GROUP_MAX_SIZE_REACHED,
  message: "The group has reached its member or memory limit."
}
const ALL_FULL: Problem = {
  errorCode: errorCodes.COORDINATOR_NOT_AVAILABLE,
  message: "The coordinator has reached its member or memory limit for all groups."
}
