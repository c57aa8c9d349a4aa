/**
 * The coordinator's part of share groups: it handles heartbeats, and removes the members that send none.
 *
 * Every member is assigned all partitions of its topics. The locks divide the records, so there is no rebalance, and no
 * partition waits for the session timeout of a member whose region has failed.
 *
 * The members are in the log state. Only the times of their heartbeats are in memory, so a new coordinator restarts all
 * sessions, and an unchanged member costs no entry.
 */
import { Effect } from "effect"
import { shareGroupConfigOf } from "#core/config/share-config.ts"
import { isSameList } from "#core/groups/rules/consumer/partitions.ts"
import { type ChangeShareMember, memberBytesMax, type ShareMember } from "#core/log/features/shares/format.ts"
import { shareLogLimits } from "#core/log/features/shares/limits.ts"
import { type ShareGroupHeartbeat } from "#core/protocol/api/76-share-group-heartbeat.ts"
import { DONE, errorCodes, type Outcome, refusal } from "#core/protocol/error-codes.ts"
import { type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { type ShareParts } from "./delivery-steps.ts"
import { groupIdProblem, SHARE_OUTCOMES, toOutcome } from "./share-errors.ts"

type Request = RequestOf<typeof ShareGroupHeartbeat> & Pick<ShareMember, "clientId" | "clientHost">
type Response = ResponseInput<typeof ShareGroupHeartbeat>
type Member = NonNullable<ChangeShareMember["member"]>

type Parts = ShareParts & { readonly epoch: number }

const [JOINING_EPOCH, LEAVING_EPOCH] = [0, -1]
const UNKNOWN_MEMBER = refusal(
  errorCodes.UNKNOWN_MEMBER_ID,
  "The share group has no such member. Join with the epoch 0."
)

export const heartbeatRefusalOf = (outcome: Outcome): Response => ({
  ...outcome,
  memberEpoch: 0,
  heartbeatIntervalMs: 0
})

export const partitionsUpTo = (count: number): Array<number> =>
  Array.from({ length: count }, (_, partition) => partition)

export class ShareMembers {
  readonly #parts: Parts
  /** A change replaces the member's object, and so counts as a heartbeat. */
  readonly #heardAtMs = new WeakMap<ShareMember, number>()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  readonly heartbeat = Effect.fnUntraced(function* (this: ShareMembers, request: Request): Effect.fn.Return<Response> {
    const { groupId, memberId, memberEpoch } = request
    const before = this.#find(request)
    const outcome = this.#refusalOf(request, before) ?? (yield* this.#store(request, before))
    if (outcome !== DONE) return heartbeatRefusalOf(outcome)
    if (memberEpoch === LEAVING_EPOCH) return { ...DONE, memberId, memberEpoch, heartbeatIntervalMs: 0 }
    const member = this.#find(request)
    if (member === undefined) return heartbeatRefusalOf(UNKNOWN_MEMBER)
    const isKnown = member.epoch === memberEpoch && request.subscribedTopicNames === null
    const topicPartitions = () =>
      member.assigned.map(({ topicId, partitionCount }) => ({ topicId, partitions: partitionsUpTo(partitionCount) }))
    const { heartbeatIntervalMs } = shareGroupConfigOf(this.#parts.log.state, groupId)
    return {
      ...DONE,
      memberId,
      memberEpoch: member.epoch,
      heartbeatIntervalMs,
      assignment: isKnown ? null : { topicPartitions: topicPartitions() }
    }
  })

  /** A removal that fails is tried again after another session timeout. */
  removeSilent(): void {
    const { log, fork } = this.#parts
    const nowMs = this.#parts.nowMs()
    for (const { groupId, members } of log.state.shares.groups()) {
      const { sessionTimeoutMs } = shareGroupConfigOf(log.state, groupId)
      for (const member of members) {
        const heardAtMs = this.#heardAtMs.get(member)
        if (heardAtMs !== undefined && nowMs - heardAtMs < sessionTimeoutMs) continue
        this.#heardAtMs.set(member, nowMs)
        if (heardAtMs !== undefined)
          fork(Effect.asVoid(this.#change({ groupId, memberId: member.memberId }, undefined)))
      }
    }
  }

  #find({ groupId, memberId }: Request): ShareMember | undefined {
    return this.#parts.log.state.shares.group(groupId)?.members.find((member) => member.memberId === memberId)
  }

  #refusalOf(request: Request, member: ShareMember | undefined): Outcome | undefined {
    const { groupId, memberEpoch } = request
    const problem = formProblem(request)
    if (problem !== undefined) return refusal(errorCodes.INVALID_REQUEST, problem)
    if (memberEpoch === JOINING_EPOCH) return undefined
    if (member === undefined)
      return this.#parts.log.state.shares.group(groupId) ? UNKNOWN_MEMBER : SHARE_OUTCOMES.unknown
    if ([LEAVING_EPOCH, member.epoch, member.previousEpoch].includes(memberEpoch)) return undefined
    return refusal(
      errorCodes.FENCED_MEMBER_EPOCH,
      `The member has the epoch ${member.epoch}. Join again with the epoch 0.`
    )
  }

  #store(request: Request, before: ShareMember | undefined): Effect.Effect<Outcome> {
    const { log, nowMs } = this.#parts
    const { memberId, clientId, clientHost, subscribedTopicNames: names } = request
    if (request.memberEpoch === LEAVING_EPOCH) return this.#change(request, undefined)
    if (before !== undefined) this.#heardAtMs.set(before, nowMs())
    const topicNames = names === null ? before!.topicNames : [...new Set(names)].sort()
    const assigned = topicNames
      .flatMap((name) => log.state.topicByName(name) ?? [])
      .map(({ topicId, partitions }) => ({ topicId, partitionCount: partitions.length }))
    const member = {
      memberId,
      previousEpoch: request.memberEpoch,
      rackId: request.rackId ?? before?.rackId,
      clientId,
      clientHost,
      topicNames,
      assigned
    }
    if (before !== undefined && isSameList(factsOf(before), factsOf(member))) return Effect.succeed(DONE)
    if (memberBytesMax(member) > shareLogLimits.memberBytesMax)
      return Effect.succeed(
        refusal(errorCodes.INVALID_REQUEST, "SubscribedTopicNames is too long. Divide the topics among several groups.")
      )
    return Effect.flatMap(this.#startAdded(request.groupId, member), (started) =>
      started === DONE || started === SHARE_OUTCOMES.full ? this.#change(request, member) : Effect.succeed(started)
    )
  }

  /** A partition that is added while the group runs starts at 0, because `latest` would skip its first records. */
  #startAdded(groupId: string, { assigned }: Member): Effect.Effect<Outcome> {
    // A member that joins may be the first to see the partition.
    const counts = new Map<string, number>()
    for (const member of this.#parts.log.state.shares.group(groupId)?.members ?? [])
      for (const { topicId, partitionCount } of member.assigned)
        counts.set(topicId, Math.max(partitionCount, counts.get(topicId) ?? 0))
    const offsets = assigned.flatMap(({ topicId, partitionCount }) =>
      partitionsUpTo(partitionCount)
        .slice(counts.get(topicId) ?? partitionCount)
        .map((partition) => ({ topicId, partition, offset: 0 }))
    )
    return offsets.length === 0
      ? Effect.succeed(DONE)
      : toOutcome(this.#parts.log.submit({ kind: "start-shares", groupId, offsets }))
  }

  #change(
    { groupId, memberId }: Pick<Request, "groupId" | "memberId">,
    member: Member | undefined
  ): Effect.Effect<Outcome> {
    const { log, epoch } = this.#parts
    return toOutcome(log.submit({ kind: "change-share-member", epoch, groupId, memberId, member }))
  }
}

const factsOf = ({
  rackId = "",
  clientId,
  clientHost,
  topicNames,
  assigned
}: Member): ReadonlyArray<string | number> => [
  rackId,
  clientId,
  clientHost,
  ...topicNames,
  ...assigned.flatMap(({ topicId, partitionCount }) => [partitionCount, topicId])
]

const formProblem = ({ groupId, memberId, memberEpoch, rackId, subscribedTopicNames }: Request): string | undefined => {
  if (memberId.trim() === "") return "MemberId must not be empty."
  if (rackId?.trim() === "") return "RackId must not be empty."
  if (memberEpoch < LEAVING_EPOCH) return "MemberEpoch must be at least -1."
  if (memberEpoch === JOINING_EPOCH && !subscribedTopicNames?.length)
    return "A member that joins needs SubscribedTopicNames."
  return groupIdProblem(groupId.trim() === "" ? "" : groupId)
}
