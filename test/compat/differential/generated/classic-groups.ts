/**
 * Generates sequences for one classic group. Members join, sync, commit and leave, and sometimes send a wrong member id
 * or generation.
 *
 * Half of the moves follow the join protocol, so that groups make progress. The other moves are arbitrary requests.
 */
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { JoinGroup } from "#core/protocol/api/11-join-group.ts"
import { Heartbeat } from "#core/protocol/api/12-heartbeat.ts"
import { LeaveGroup } from "#core/protocol/api/13-leave-group.ts"
import { SyncGroup } from "#core/protocol/api/14-sync-group.ts"
import { DescribeGroups } from "#core/protocol/api/15-describe-groups.ts"
import { ListGroups } from "#core/protocol/api/16-list-groups.ts"
import { DeleteGroups } from "#core/protocol/api/42-delete-groups.ts"
import { OffsetDelete } from "#core/protocol/api/47-offset-delete.ts"
import { oldestInKafka4 } from "../../old-versions.ts"
import { type Random } from "./random.ts"
import { type Step, generation, group, member, shared, sharedId, step } from "../step.ts"

const SLOTS = 3
const sessionMs = 300_000

export function classicGroup(random: Random): ReadonlyArray<Step> {
  const steps: Step[] = []
  const moves = random.between(3, 9)
  for (let move = 0; move < moves; move++) {
    const slot = random.between(0, SLOTS - 1)
    if (random.chance(0.5)) steps.push(...enter(random, slot))
    else steps.push(random.pick(anything)(random, slot))
  }
  // A join without protocols is rejected, so it must be the last step. Kafka still creates the group if it is new,
  // which would make all later responses differ.
  if (random.chance(0.1)) steps.push(join(random, random.between(0, SLOTS - 1), "", []))
  return steps
}

/** The requests with which a client becomes a member. As in real clients, both joins use the same version. */
function enter(random: Random, slot: number): ReadonlyArray<Step> {
  const first = join(random, slot, random.chance(0.8) ? "" : member(slot))
  const again = { ...first, body: { ...first.body, memberId: member(slot) } }
  return first.version >= 4 && random.chance(0.95) ? [first, again, sync(random, slot)] : [first, sync(random, slot)]
}

const protocols = ["range", "roundrobin", "sticky"]

const someProtocols = (random: Random): ReadonlyArray<string> =>
  random.mostly(["range"], [["range", "sticky"], ["sticky"], ["roundrobin", "range"]], 0.8)

function join(random: Random, slot: number, memberId: unknown, names = someProtocols(random)): Step {
  const version = random.between(JoinGroup.versionMin, JoinGroup.versionMax)
  const body = {
    groupId: group(),
    sessionTimeoutMs: random.mostly(sessionMs, [0, -1, 5_999, 1_800_001], 0.97),
    rebalanceTimeoutMs: sessionMs,
    memberId,
    groupInstanceId: instanceOf(random, slot),
    protocolType: random.mostly("consumer", ["connect"], 0.95),
    protocols: names.map((name) => ({ name, metadata: { $: "subscription", topics: ["r1"] } })),
    reason: null,
    slot
  }
  return { api: JoinGroup, version, body, mayWait: true }
}

/** The member in slot 2 is usually a static member, if the request version supports that. */
const instanceOf = (random: Random, slot: number): string | null =>
  slot === 2 ? random.mostly("static", [null, "other"], 0.95) : random.mostly(null, ["static"], 0.98)

function sync(random: Random, slot: number): Step {
  const assignments = Array.from({ length: SLOTS }, (_, each) => ({
    memberId: member(each),
    assignment: { $: "assignment", topic: "r1", partitions: [each] }
  }))
  const body = {
    groupId: group(),
    ...identity(random, slot),
    protocolType: random.mostly<string | null>("consumer", [null, "connect"], 0.95),
    protocolName: random.mostly<string | null>(null, protocols, 0.8),
    assignments: random.mostly(assignments, [[], assignments.slice(0, 1)], 0.9),
    slot
  }
  return step(random, SyncGroup, body, true)
}

const identity = (random: Random, slot: number) => ({
  generationId: random.mostly<unknown>(generation(slot), [generation(slot, 1), generation(slot, -1), -1, 0], 0.92),
  memberId: random.mostly<unknown>(member(slot), ["", "nobody"], 0.95),
  groupInstanceId: instanceOf(random, slot)
})

const metadataBytesMax = 4_096
const longest = "x".repeat(metadataBytesMax)

const offsetsOf = (random: Random) => {
  const partition = (partitionIndex: number, place: number) => {
    const committedOffset = random.mostly(random.between(0, 50), [-1, 2 ** 40, -5], 0.95)
    const committedLeaderEpoch = random.pick([-1, 0, 7])
    const metadata = random.mostly<string | null>("m", ["", null, longest, `${longest}x`], 0.8)
    // The first partition never has oversized metadata. Kafka creates a new group even if it rejects every offset,
    // which would make all later responses differ.
    const committedMetadata = place === 0 ? (metadata?.slice(0, metadataBytesMax) ?? null) : metadata
    return { partitionIndex, committedOffset, committedLeaderEpoch, committedMetadata }
  }
  const of = (name: string) => ({
    name: shared(name),
    topicId: sharedId(name),
    partitions: random.any([0, 1, 2, 7]).map(partition)
  })
  return random.mostly([of("r1")], [[of("r1"), of("r2")], [of("absent")], [of("r2"), of("absent")], []], 0.7)
}

type Move = (random: Random, slot: number) => Step

const commit: Move = (random, slot) => {
  const { generationId, ...rest } = identity(random, slot)
  const alone = { generationIdOrMemberEpoch: -1, memberId: "", groupInstanceId: null }
  const who = random.chance(0.7) ? { generationIdOrMemberEpoch: generationId, ...rest } : alone
  return step(random, OffsetCommit, { groupId: group(), ...who, retentionTimeMs: -1, topics: offsetsOf(random) })
}

const fetchOffsets: Move = (random) => {
  const of = (name: string) => ({
    name: shared(name),
    topicId: sharedId(name),
    partitionIndexes: random.any([0, 1, 7])
  })
  const topics = random.mostly<unknown>([of("r1")], [null, [], [of("r1"), of("r2")], [of("absent")]], 0.5)
  const version = random.between(topics === null ? 2 : oldestInKafka4(OffsetFetch), OffsetFetch.versionMax)
  const other = { groupId: group("never"), memberId: null, memberEpoch: -1, topics }
  const groups = [{ groupId: group(), memberId: null, memberEpoch: -1, topics }]
  const body = { groupId: group(), topics, groups: random.chance(0.1) ? [...groups, other] : groups }
  return { api: OffsetFetch, version, body: { ...body, requireStable: random.chance(0.3) } }
}

const heartbeat: Move = (random, slot) => step(random, Heartbeat, { groupId: group(), ...identity(random, slot) })

const leave: Move = (random, slot) => {
  const of = (each: number) => {
    const instance = instanceOf(random, each)
    const memberId = instance === null ? member(each) : random.mostly<unknown>("", [member(each)], 0.6)
    return { memberId, groupInstanceId: instance, reason: null }
  }
  const members = random.chance(0.8) ? [of(slot)] : [of(0), of(1), { memberId: "nobody", groupInstanceId: null }]
  return step(random, LeaveGroup, { groupId: group(), memberId: member(slot), members })
}

const anything: ReadonlyArray<Move> = [
  (random, slot) => join(random, slot, random.mostly<unknown>(member(slot), ["", "nobody"], 0.8)),
  sync,
  heartbeat,
  heartbeat,
  leave,
  leave,
  commit,
  commit,
  commit,
  fetchOffsets,
  fetchOffsets,
  (random) => {
    const groups = random.mostly([group()], [[group(), group("never")], [group("never")], []], 0.8)
    return step(random, DescribeGroups, { groups, includeAuthorizedOperations: random.chance(0.2) })
  },
  (random) => {
    const statesFilter = random.mostly<ReadonlyArray<string>>([], [["Stable"], ["empty", "Dead"], ["Nonsense"]], 0.6)
    const typesFilter = random.mostly<ReadonlyArray<string>>([], [["classic"], ["Consumer"], ["Nonsense"]], 0.6)
    return step(random, ListGroups, { statesFilter, typesFilter })
  },
  (random) =>
    step(random, DeleteGroups, { groupsNames: random.mostly([group()], [[group("never")], [], [group(), group()]]) }),
  (random) => {
    const partitions = random.any([0, 1, 7]).map((partitionIndex) => ({ partitionIndex }))
    const name = random.mostly(shared("r1"), [shared("r2"), shared("absent")], 0.7)
    return step(random, OffsetDelete, { groupId: group(), topics: [{ name, partitions }] })
  }
]
