/**
 * Generates sequences for one KIP-848 group. Members join, acquire and release partitions, commit offsets, and leave.
 */
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { DescribeGroups } from "#core/protocol/api/15-describe-groups.ts"
import { DeleteGroups } from "#core/protocol/api/42-delete-groups.ts"
import { ConsumerGroupHeartbeat } from "#core/protocol/api/68-consumer-group-heartbeat.ts"
import { ConsumerGroupDescribe } from "#core/protocol/api/69-consumer-group-describe.ts"
import { type Random } from "./random.ts"
import { type Step, generation, group, member, shared, sharedId, step } from "../step.ts"

const SLOTS = 3

export function consumerGroup(random: Random): ReadonlyArray<Step> {
  const steps: Step[] = []
  const moves = random.between(3, 10)
  for (let move = 0; move < moves; move++) {
    const slot = random.between(0, SLOTS - 1)
    if (random.chance(0.35)) steps.push(join(random, slot, steps.length === 0), beat(random, slot))
    else steps.push(random.pick(anything)(random, slot))
  }
  return steps
}

const instanceOf = (slot: number): string | null => (slot === 2 ? "static" : null)

/**
 * From version 1, a member chooses its own id. The order of members affects the assignment, so the ids are chosen to
 * have the same order in Kafka's hash tables as in Meridian.
 *
 * Only the first step may join without topics. If a member does so just after others have left, Kafka assigns as if all
 * members had the same subscription, and may revoke every member's partitions (core/groups/rules/consumer/README.md).
 */
function join(random: Random, slot: number, isFirst: boolean): Step {
  const none = isFirst ? [[]] : []
  const names = random.mostly([shared("r1")], [[shared("r1"), shared("r2")], [shared("absent")], ...none], 0.7)
  const pattern = random.chance(0.1)
  const body = {
    groupId: group(),
    memberId: `m${slot}`,
    memberEpoch: 0,
    instanceId: instanceOf(slot),
    rackId: null,
    rebalanceTimeoutMs: random.mostly(300_000, [-1, 0], 0.95),
    subscribedTopicNames: pattern ? null : names,
    // The pattern is invalid or empty, because Kafka resolves a valid pattern some time after it has responded.
    subscribedTopicRegex: pattern ? (isFirst ? random.pick(["(", ""]) : "(") : null,
    serverAssignor: random.mostly<string | null>(null, ["uniform", "range", "none"], 0.7),
    topicPartitions: random.mostly<unknown>([], [null, [{ topicId: sharedId("r1"), partitions: [0] }]], 0.95),
    slot
  }
  return { api: ConsumerGroupHeartbeat, version: 1, body }
}

type Move = (random: Random, slot: number) => Step

const beat: Move = (random, slot) => {
  const owned = [{ topicId: sharedId("r1"), partitions: random.some([0, 1, 2]) }]
  return step(random, ConsumerGroupHeartbeat, {
    groupId: group(),
    memberId: member(slot),
    memberEpoch: random.mostly<unknown>(generation(slot), [generation(slot, -1), generation(slot, 1), -3], 0.93),
    instanceId: instanceOf(slot),
    rebalanceTimeoutMs: -1,
    subscribedTopicNames: random.mostly<unknown>(null, [[shared("r2")], [shared("r1")]], 0.85),
    subscribedTopicRegex: null,
    serverAssignor: null,
    topicPartitions: random.mostly<unknown>(null, [[], owned], 0.5),
    slot
  })
}

const leave: Move = (random, slot) =>
  step(random, ConsumerGroupHeartbeat, {
    groupId: group(),
    memberId: member(slot),
    memberEpoch: random.mostly(slot === 2 ? random.pick([-1, -2]) : -1, [-2]),
    instanceId: instanceOf(slot),
    topicPartitions: null,
    slot
  })

const anything: ReadonlyArray<Move> = [
  beat,
  beat,
  beat,
  leave,
  leave,
  (random, slot) => {
    const partitions = random.any([0, 1]).map((partitionIndex) => ({
      partitionIndex,
      committedOffset: random.between(0, 9),
      committedLeaderEpoch: -1,
      committedMetadata: ""
    }))
    return step(random, OffsetCommit, {
      groupId: group(),
      generationIdOrMemberEpoch: random.mostly<unknown>(
        generation(slot),
        [generation(slot, -1), generation(slot, 1), -1],
        0.8
      ),
      memberId: random.mostly<unknown>(member(slot), ["", "nobody"], 0.85),
      groupInstanceId: null,
      retentionTimeMs: -1,
      topics: [{ name: shared("r1"), topicId: sharedId("r1"), partitions }]
    })
  },
  (random, slot) => {
    const topics = [{ name: shared("r1"), topicId: sharedId("r1"), partitionIndexes: [0, 1] }]
    const who = random.chance(0.5)
      ? { memberId: null, memberEpoch: -1 }
      : { memberId: member(slot), memberEpoch: random.mostly(generation(slot), [generation(slot, 1)]) }
    const groups = [{ groupId: group(), ...who, topics }]
    return step(random, OffsetFetch, { groupId: group(), topics, groups, requireStable: false })
  },
  (random) =>
    step(random, ConsumerGroupDescribe, {
      groupIds: random.mostly([group()], [[group("never")], [group(), group("never")], []]),
      includeAuthorizedOperations: random.chance(0.2)
    }),
  (random) => step(random, DescribeGroups, { groups: [group()], includeAuthorizedOperations: false }),
  (random) => step(random, DeleteGroups, { groupsNames: [group()] })
]
