/**
 * A member of a consumer group that behaves like Kafka's clients. It joins, computes the assignment if it is the
 * leader, reads its partitions from their committed offsets, commits, and rejoins when the coordinator requires that.
 *
 * The member sends its requests to any agent that responds, without looking up the coordinator.
 */
import { Effect, Result } from "effect"
import { type ClientError } from "#core/client/client-error.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { JoinGroup } from "#core/protocol/api/11-join-group.ts"
import { Heartbeat } from "#core/protocol/api/12-heartbeat.ts"
import { LeaveGroup } from "#core/protocol/api/13-leave-group.ts"
import { SyncGroup } from "#core/protocol/api/14-sync-group.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { type Api, type RequestInput, type ResponseOf } from "#core/protocol/schema.ts"
import { type GroupsTruth } from "../checkers/groups.ts"
import { type PartitionTruth } from "../checkers/truth.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type Actor, RETRY_MS_MAX, RETRY_MS_MIN } from "./actor.ts"
import { type Session } from "./client.ts"
import { strandRequest } from "./stranded-request.ts"

export interface MemberOptions {
  readonly groupId: string
  /** All members of a group use the same protocol. */
  readonly protocol: "classic" | "consumer"
  readonly topic: string
  readonly partitions: number
  /** Null for a dynamic member. */
  readonly instanceId: string | null
  readonly sessionTimeoutMs: number
  readonly heartbeatMs: number
  /** The probability of leaving after each round of work. `silenceChance` is that of stalling instead. */
  readonly leaveChance: number
  readonly silenceChance: number
}

export interface Member {
  readonly actor: Actor
  readonly options: MemberOptions
  readonly groups: GroupsTruth
  memberId: string
  /** How often the member has joined with a member id that it generated itself. */
  lives: number
  /** The generation, or the member epoch in the consumer protocol. */
  generation: number
  /** The next offset to fetch in each assigned partition. */
  positions: Map<number, number>
  /** Whether the member has read records that it has not committed. */
  isAhead: boolean
  /** Whether the member must join before it continues. */
  isOut: boolean
}

export const REBALANCE_TIMEOUT_MS = 4_000
/** The probability that a commit stays in the network while its member moves to another connection. */
const STRAND_CHANCE = 0.1
const PROTOCOL = "range"
const NO_RECORDS = Buffer.alloc(0)

/** Any group request may get these errors at any time. The client then looks for the coordinator again. */
const LOOK_AGAIN: ReadonlyArray<number> = [
  errorCodes.COORDINATOR_LOAD_IN_PROGRESS,
  errorCodes.COORDINATOR_NOT_AVAILABLE,
  errorCodes.NOT_COORDINATOR
]

export const partitionsOf = ({ actor, options }: Member): ReadonlyArray<PartitionTruth> =>
  Array.from({ length: options.partitions }, (_, partition) => actor.truth.partition(options.topic, partition)!)

/** Sends one request, and returns the response, or undefined if there was none. */
export const ask = Effect.fnUntraced(function* <A extends Api>(
  { actor }: Member,
  api: A,
  version: number,
  body: RequestInput<A>
) {
  const asked: Result.Result<{ readonly answer: ResponseOf<A> }, ClientError> = yield* Effect.result(
    actor.client.ask(api, version, body)
  )
  if (Result.isSuccess(asked)) return asked.success.answer
  yield* pause(actor)
  return undefined
})

export const pause = ({ random }: Actor): Effect.Effect<void> =>
  Effect.sleep(random.between(RETRY_MS_MIN, RETRY_MS_MAX))

/** Handles the error of a group request. An error that a member should never get fails the simulation. */
export const heed = Effect.fnUntraced(function* (member: Member, api: Api, errorCode: number) {
  const { actor, options } = member
  actor.world.trace.add(actor.name, () => `${api.name} of ${options.groupId}: ${errorName(errorCode)}`)
  if (LOOK_AGAIN.includes(errorCode)) {
    const session = yield* Effect.result(actor.client.session)
    if (Result.isSuccess(session)) yield* actor.client.leave(session.success)
    return yield* pause(actor)
  }
  member.isOut = true
  switch (errorCode) {
    case errorCodes.REBALANCE_IN_PROGRESS:
      return
    case errorCodes.ILLEGAL_GENERATION:
    case errorCodes.UNKNOWN_MEMBER_ID:
    case errorCodes.FENCED_INSTANCE_ID:
    case errorCodes.FENCED_MEMBER_EPOCH:
      member.memberId = ""
      return
    // The response to the next heartbeat has the epoch that the member has missed.
    case errorCodes.STALE_MEMBER_EPOCH:
      member.isOut = false
      return
    default:
      throw new CheckFailed("group-goes-on", `a member is told ${errorName(errorCode)}`, {
        member: actor.name,
        api: api.name,
        groupId: options.groupId
      })
  }
})

/** Joins the group, and returns whether that has succeeded. */
export const join = Effect.fnUntraced(function* (member: Member) {
  const { options, actor } = member
  const { groupId, instanceId, sessionTimeoutMs } = options
  const joined = yield* ask(member, JoinGroup, 9, {
    groupId,
    sessionTimeoutMs,
    rebalanceTimeoutMs: REBALANCE_TIMEOUT_MS,
    memberId: member.memberId,
    groupInstanceId: instanceId,
    protocolType: "simulated",
    protocols: [{ name: PROTOCOL, metadata: Buffer.from(actor.name) }]
  })
  if (joined === undefined) return false
  if (joined.errorCode === errorCodes.MEMBER_ID_REQUIRED) {
    member.memberId = joined.memberId
    return false
  }
  if (joined.errorCode !== errorCodes.NONE) {
    yield* heed(member, JoinGroup, joined.errorCode)
    return false
  }
  member.memberId = joined.memberId
  member.generation = joined.generationId
  const isLeader = joined.leader === joined.memberId && !joined.skipAssignment
  const synced = yield* ask(member, SyncGroup, 5, {
    groupId,
    generationId: member.generation,
    memberId: member.memberId,
    groupInstanceId: instanceId,
    protocolType: "simulated",
    protocolName: PROTOCOL,
    assignments: isLeader ? assignmentsOf(joined.members, options.partitions) : []
  })
  if (synced === undefined) return false
  if (synced.errorCode !== errorCodes.NONE) {
    yield* heed(member, SyncGroup, synced.errorCode)
    return false
  }
  const given = [...synced.assignment]
  member.positions = new Map()
  member.isAhead = false
  actor.world.trace.add(actor.name, () => `has ${given.join(" ")} in generation ${member.generation} of ${groupId}`)
  member.isOut = !(yield* find(member, given))
  return !member.isOut
})

/** An assignment is encoded as one byte for each partition. */
const assignmentsOf = (members: ReadonlyArray<{ readonly memberId: string }>, partitions: number) =>
  members.map(({ memberId }, index) => {
    const all = Array.from({ length: partitions }, (_, partition) => partition)
    return { memberId, assignment: Buffer.from(all.filter((partition) => partition % members.length === index)) }
  })

/** Fetches the committed offsets of the given partitions. Returns false if the member has been removed. */
export const find = Effect.fnUntraced(function* (member: Member, given: ReadonlyArray<number>) {
  const { options, groups } = member
  const { groupId, topic } = options
  const truths = partitionsOf(member)
  const found = new Map<number, number>()
  while (found.size < given.length) {
    const tickets = truths.map((partition) => groups.ticket(groupId, partition))
    const asked = { groupId, topics: [{ name: topic, partitionIndexes: [...given] }] }
    const answer = yield* ask(member, OffsetFetch, 8, { groups: [asked], requireStable: true })
    if (answer === undefined) continue
    const { errorCode, topics } = answer.groups[0]!
    if (errorCode !== errorCodes.NONE) {
      yield* heed(member, OffsetFetch, errorCode)
      if (member.isOut && member.memberId === "") return false
      continue
    }
    for (const { partitionIndex, committedOffset } of topics[0]!.partitions) {
      groups.told(groupId, truths[partitionIndex]!, tickets[partitionIndex]!, committedOffset)
      found.set(partitionIndex, Math.max(0, committedOffset))
    }
  }
  member.positions = new Map([...member.positions, ...found])
  return true
})

/** Sends a heartbeat, fetches records, and commits their offsets. */
export const work = Effect.fnUntraced(function* (member: Member) {
  const { options, generation, memberId } = member
  const { groupId, instanceId } = options
  const beat = { groupId, generationId: generation, memberId, groupInstanceId: instanceId }
  const sentAtMs = member.actor.world.nowMs
  const heard = yield* ask(member, Heartbeat, 4, beat)
  if (heard === undefined) return
  if (heard.errorCode !== errorCodes.NONE) yield* heed(member, Heartbeat, heard.errorCode)
  else member.groups.memberships.heartbeatAccepted(groupId, memberId, sentAtMs)
  // A member that must rejoin commits first, unless it has lost its member id.
  if (member.isOut && member.memberId === "") return
  yield* read(member)
  if (member.isAhead) yield* commit(member)
})

export const read = Effect.fnUntraced(function* (member: Member) {
  const { actor, options, positions, groups } = member
  const { client, reads } = actor
  const opened = yield* Effect.result(client.session)
  if (Result.isFailure(opened) || positions.size === 0) return
  const session = opened.success
  const truths = partitionsOf(member)
  const tickets = truths.map((partition) => reads.ticket(partition, session.agent))
  const partitions = Array.from(positions, ([partition, fetchOffset]) => {
    return { partition, fetchOffset, partitionMaxBytes: actor.isOver() ? 1_000_000 : 2_000 }
  })
  const topics = [{ topic: options.topic, partitions }]
  const body = { maxWaitMs: 50, minBytes: 1, topics, forgottenTopicsData: [] }
  const asked = yield* Effect.result(client.request(session, Fetch, 12, body))
  if (Result.isFailure(asked)) return
  for (const { partitionIndex, errorCode, highWatermark, records } of asked.success.responses[0]!.partitions) {
    if (errorCode === errorCodes.NOT_LEADER_OR_FOLLOWER) yield* client.leave(session)
    if (errorCode !== errorCodes.NONE) continue
    const partition = truths[partitionIndex]!
    reads.highWatermark(partition, session.agent, tickets[partitionIndex]!, highWatermark)
    const fetchOffset = positions.get(partitionIndex)!
    const answer = { fetchOffset, highWatermark, records: records ?? NO_RECORDS }
    const next = reads.fetched(partition, session.agent, answer)
    groups.processed(options.groupId, partition, fetchOffset, next)
    positions.set(partitionIndex, next)
    member.isAhead ||= next > fetchOffset
  }
})

export const commit = Effect.fnUntraced(function* (member: Member) {
  const { actor, options, generation, memberId, positions, groups } = member
  const { groupId, instanceId, topic } = options
  const { metadata, attempt } = groups.begin({ groupId, member: actor.name, generation })
  const partitions = Array.from(positions, ([partitionIndex, committedOffset]) => {
    return { partitionIndex, committedOffset, committedMetadata: metadata }
  })
  const version = options.protocol === "classic" ? 8 : 9
  const body = {
    groupId,
    generationIdOrMemberEpoch: generation,
    memberId,
    groupInstanceId: instanceId,
    topics: [{ name: topic, partitions }]
  }
  if (!actor.isOver() && actor.random.chance(STRAND_CHANCE)) {
    attempt.isGivenUp = true
    const strand = (session: Session) => strandRequest(actor, session, { api: OffsetCommit, version, body })
    return yield* Effect.ignore(Effect.flatMap(actor.client.session, strand))
  }
  const answer = yield* ask(member, OffsetCommit, version, body)
  attempt.isGivenUp = answer === undefined
  const errorCode = answer?.topics[0]!.partitions.find((each) => each.errorCode !== errorCodes.NONE)?.errorCode
  if (errorCode === undefined) {
    member.isAhead = answer === undefined
    return
  }
  // After the loss of a coordinator, the commit may still take effect.
  attempt.isGivenUp = LOOK_AGAIN.includes(errorCode)
  yield* heed(member, OffsetCommit, errorCode)
})

export const leave = Effect.fnUntraced(function* (member: Member) {
  const { groupId, instanceId } = member.options
  const leaving = { memberId: member.memberId, groupInstanceId: instanceId }
  yield* ask(member, LeaveGroup, 5, { groupId, members: [leaving] })
  member.memberId = ""
  member.isOut = true
})
