/**
 * A group member that uses the consumer protocol (KIP-848), as Kafka's clients do. Each heartbeat reports the
 * partitions that it owns, and the response has its assignment. The member commits revoked partitions before it
 * releases them, and then starts to read its new ones.
 */
import { Effect } from "effect"
import { ConsumerGroupHeartbeat } from "#core/protocol/api/68-consumer-group-heartbeat.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type ResponseOf } from "#core/protocol/schema.ts"
import { ask, commit, find, heed, type Member, partitionsOf, pause, read, REBALANCE_TIMEOUT_MS } from "./member.ts"

const LEAVE_EPOCH = -1
const AWAY_EPOCH = -2

type Answer = ResponseOf<typeof ConsumerGroupHeartbeat>

/** Joins the group, and returns whether that has succeeded. */
export const joinConsumers = Effect.fnUntraced(function* (member: Member) {
  const { actor } = member
  member.lives += 1
  member.memberId = `${actor.name}-${member.lives}`
  member.generation = 0
  member.positions = new Map()
  member.isAhead = false
  const answer = yield* beat(member, 0)
  if (answer === undefined) return false
  member.isOut = false
  yield* follow(member, answer)
  return !member.isOut
})

/** Every heartbeat has all fields, so the coordinator repeats a response that was lost. */
const beat = Effect.fnUntraced(function* (member: Member, memberEpoch: number) {
  const { options, positions, memberId } = member
  const topicId = partitionsOf(member)[0]!.topic.topicId
  const isIn = memberEpoch >= 0
  const answer = yield* ask(member, ConsumerGroupHeartbeat, 1, {
    groupId: options.groupId,
    memberId,
    memberEpoch,
    instanceId: options.instanceId,
    rebalanceTimeoutMs: isIn ? REBALANCE_TIMEOUT_MS : -1,
    subscribedTopicNames: isIn ? [options.topic] : null,
    topicPartitions: positions.size === 0 ? [] : [{ topicId, partitions: [...positions.keys()] }]
  })
  if (answer === undefined || answer.errorCode === errorCodes.NONE) return answer
  // The instance id is in use until the session of its previous member has ended.
  if (answer.errorCode === errorCodes.UNRELEASED_INSTANCE_ID) yield* pause(member.actor)
  else yield* heed(member, ConsumerGroupHeartbeat, answer.errorCode)
  return undefined
})

const follow = Effect.fnUntraced(function* (member: Member, { memberEpoch, assignment }: Answer) {
  const { actor, options, positions } = member
  member.generation = memberEpoch
  if (assignment === null) return
  const given = assignment.topicPartitions.flatMap(({ partitions }) => partitions)
  const lost = [...positions.keys()].filter((partition) => !given.includes(partition))
  if (lost.length > 0) {
    yield* commit(member)
    for (const partition of lost) positions.delete(partition)
  }
  const gained = given.filter((partition) => !positions.has(partition))
  if (lost.length + gained.length === 0 || member.isOut) return
  actor.world.trace.add(actor.name, () => `has ${given.join(" ")} in epoch ${memberEpoch} of ${options.groupId}`)
  if (gained.length > 0 && !(yield* find(member, gained))) member.isOut = true
})

/** Sends a heartbeat, fetches records, and commits their offsets. */
export const workAsConsumer = Effect.fnUntraced(function* (member: Member) {
  const sentAtMs = member.actor.world.nowMs
  const answer = yield* beat(member, member.generation)
  if (answer === undefined) return
  member.groups.memberships.heartbeatAccepted(member.options.groupId, member.memberId, sentAtMs)
  yield* follow(member, answer)
  if (member.isOut) return
  yield* read(member)
  if (member.isAhead) yield* commit(member)
})

export const leaveConsumers = Effect.fnUntraced(function* (member: Member) {
  const { instanceId } = member.options
  // The member was removed from the group during its last round.
  if (member.memberId === "") return
  yield* beat(member, instanceId === null || member.actor.random.chance(0.3) ? LEAVE_EPOCH : AWAY_EPOCH)
  member.isOut = true
})
