/**
 * Covers classic groups and their offsets, in every version of every API. Each group has one member, whose slot is the
 * group's name.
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
import { oldVersionsOf } from "../../old-versions.ts"
import {
  type Body,
  type Steps,
  ask,
  askOf,
  each,
  generation,
  group,
  member,
  shared,
  sharedId,
  versionsOf
} from "../step.ts"

export const groups = (): Steps => [
  ...versionsOf(JoinGroup).flatMap(joining),
  ...versionsOf(SyncGroup).flatMap(syncing),
  ...joined("beat"),
  ...versionsOf(Heartbeat).flatMap(beating),
  ...versionsOf(LeaveGroup).flatMap(leaving),
  ...versionsOf(JoinGroup, 5).flatMap(staticMembers),
  ...versionsOf(OffsetCommit).flatMap(committing),
  ...versionsOf(OffsetFetch).flatMap(fetching),
  ...joined("described"),
  ...joined("connected", { protocolType: "connect", protocols: [{ name: "s", metadata: Buffer.from("worker") }] }),
  ...versionsOf(DescribeGroups).flatMap(describing),
  ...versionsOf(ListGroups).flatMap(listing),
  ...joined("kept"),
  ...deletedOffsets(),
  ...versionsOf(DeleteGroups).flatMap(deleting)
]

export const oldGroups = (): Steps => [
  ...oldVersionsOf(OffsetCommit).flatMap(committing),
  ...oldVersionsOf(OffsetFetch).flatMap(fetching)
]

const absent = { groupId: group("absent") }

export const joinOf = (name: string, more: Body = {}): Body => ({
  groupId: group(name),
  sessionTimeoutMs: 60_000,
  rebalanceTimeoutMs: 60_000,
  memberId: "",
  protocolType: "consumer",
  protocols: [{ name: "range", metadata: { $: "subscription", topics: ["r1"] } }],
  ...more
})

/** Creates a stable group with one member. A member without an instance id joins twice, first to get its member id. */
export function joined(name: string, more: Body = {}): Steps {
  const { groupInstanceId = null } = more
  const first = { api: JoinGroup, version: 5, body: joinOf(name, { slot: name, ...more }) }
  const again = { ...first, body: { ...first.body, memberId: member(name) }, mustWork: true as const }
  const assignments = [{ memberId: member(name), assignment: Buffer.from(`of ${name}`) }]
  const sync = { ...idOf(name), groupInstanceId, assignments }
  return [
    first,
    ...(groupInstanceId === null ? [again] : []),
    { api: SyncGroup, version: 3, body: sync, mustWork: true }
  ]
}

const idOf = (name: string): Body => ({ groupId: group(name), memberId: member(name), generationId: generation(name) })

const joining = (version: number): Steps => {
  const name = `joined-${version}`
  const memberId = member(name)
  return [
    ...askOf(JoinGroup, version, joinOf(`join-${version}`), {
      "without a group": { groupId: "" },
      "with a short session": { sessionTimeoutMs: 5_999 },
      "with a long session": { sessionTimeoutMs: 1_800_001 },
      "as an unknown member of no group": { memberId: "nobody" },
      "without a protocol type": { protocolType: "" },
      "without protocols": { protocols: [] },
      "for the first time": {}
    }),
    ...joined(name),
    ...askOf(JoinGroup, version, joinOf(name), {
      "as an unknown member": { memberId: "nobody" },
      "with another protocol type": { memberId, protocolType: "connect" },
      "with an unknown protocol": { protocols: [{ name: "x", metadata: Buffer.from("x") }] },
      "again as the leader": { memberId }
    })
  ]
}

const syncing = (version: number): Steps => {
  const name = `sync-${version}`
  const one = { ...idOf(name), assignments: [], protocolType: "consumer", protocolName: "range" }
  return [
    ...joined(name),
    ...askOf(SyncGroup, version, one, {
      again: {},
      "of no group": { groupId: "" },
      "of an unknown group": absent,
      "of an unknown member": { memberId: "nobody" },
      "of the next generation": { generationId: generation(name, 1) },
      "of the generation before": { generationId: generation(name, -1) },
      "of an unknown instance": version >= 3 && { groupInstanceId: "nobody" },
      "without a protocol": version >= 5 && { protocolName: null },
      "with another protocol": version >= 5 && { protocolName: "roundrobin" },
      "with another protocol type": version >= 5 && { protocolType: "connect" }
    })
  ]
}

const beating = (version: number): Steps =>
  askOf(Heartbeat, version, idOf("beat"), {
    "in time": {},
    "of no group": { groupId: "" },
    "of an unknown group": absent,
    "of an unknown member": { memberId: "nobody" },
    "of another generation": { generationId: 77 },
    "of an unknown instance": version >= 3 && { groupInstanceId: "nobody" }
  })

const leaving = (version: number): Steps => {
  const name = `leave-${version}`
  const groupId = group(name)
  const of = (memberId: unknown) => ({ groupId, memberId, members: [{ memberId }] })
  const last = of(member(name))
  const several = [{ memberId: "", groupInstanceId: "nobody" }, { memberId: "nobody" }]
  return [
    ...joined(name),
    ...ask(LeaveGroup, version, {
      "of no group": { ...last, groupId: "" },
      "of an unknown group": { ...last, ...absent },
      "of an unknown member": of("nobody"),
      "of nobody": version >= 3 && { groupId, members: [] },
      "of several": version >= 3 && { groupId, members: several },
      "of the last member": last,
      "once more": last
    })
  ]
}

const staticMembers = (version: number): Steps => {
  const name = `static-${version}`
  const instance = { groupInstanceId: "i" }
  return [
    ...joined(name, instance),
    ...ask(JoinGroup, version, {
      "of an instance that comes back": joinOf(name, { ...instance, slot: "another" }),
      "of an instance by its old id": joinOf(name, { ...instance, memberId: member(name) })
    }),
    ...ask(Heartbeat, 4, { [`of an old id, joined by v${version}`]: { ...idOf(name), ...instance } }),
    ...ask(LeaveGroup, 5, {
      [`of an instance, joined by v${version}`]: { groupId: group(name), members: [{ memberId: "", ...instance }] }
    })
  ]
}

/** The topics that all sequences read: r1 with three partitions, r2 with one. */
const topicOf = (name: string, more: Body): Body => ({ name: shared(name), topicId: sharedId(name), ...more })

const committing = (version: number): Steps => {
  const name = `commit-${version}`
  const { generationId, ...who } = idOf(name)
  const at = (partitionIndex: number, committedOffset = 5, committedMetadata: string | null = "m") => ({
    partitionIndex,
    committedOffset,
    committedMetadata
  })
  const of = (topic: string, ...partitions: ReadonlyArray<Body>) => topicOf(topic, { partitions })
  const nobody = { groupId: group(`free-${version}`), memberId: "", generationIdOrMemberEpoch: -1 }
  const long = [at(0, 7, "x".repeat(4_096)), at(1, 7, "x".repeat(4_097))]
  const some = [of("r1", at(0), at(3), at(-1)), of("absent", at(0)), of("r2", at(0, 1, null))]
  return [
    ...joined(name),
    ...askOf(
      OffsetCommit,
      version,
      { ...who, generationIdOrMemberEpoch: generationId, topics: [of("r1", at(0), at(1, 6))] },
      {
        "of a member": {},
        "of nothing": { topics: [] },
        "of another generation": { generationIdOrMemberEpoch: 9 },
        "of an unknown member": { memberId: "nobody" },
        "of nobody to a group with members": { memberId: "", generationIdOrMemberEpoch: -1 },
        "of a member of an unknown group": absent,
        "of an unknown instance": version >= 7 && { groupInstanceId: "nobody" },
        "of nobody": nobody,
        "of nobody to no group": { ...nobody, groupId: "" },
        "of partitions that are absent": { ...nobody, topics: some },
        "of long metadata": { ...nobody, topics: [of("r1", ...long)] },
        "with a retention": version >= 2 && version <= 4 && { ...nobody, retentionTimeMs: 86_400_000 },
        "with a timestamp": version === 1 && { ...nobody, topics: [of("r1", { ...at(2, 8), commitTimestamp: 4e12 })] }
      }
    ),
    ...fetchAll(`after commits by v${version}`, name, `free-${version}`)
  ]
}

const fetchAll = (what: string, ...names: ReadonlyArray<string>): Steps =>
  ask(OffsetFetch, 9, { [what]: { groups: names.map((name) => ({ groupId: group(name), topics: null })) } })

const fetching = (version: number): Steps => {
  const free = group("free-9")
  const of = (groupId: unknown, ...topics: ReadonlyArray<readonly [string, ...ReadonlyArray<number>]>) => {
    const asked = { groupId, topics: topics.map(([name, ...partitionIndexes]) => topicOf(name, { partitionIndexes })) }
    return { ...asked, groups: [asked] }
  }
  const all = (...groupIds: ReadonlyArray<unknown>) => {
    const groups = groupIds.map((groupId) => ({ groupId, topics: null }))
    return { ...groups[0], groups }
  }
  return ask(OffsetFetch, version, {
    "of a topic": of(free, ["r1", 0, 1]),
    "of what is absent": of(free, ["r1", 0, 5, -1], ["absent", 0], ["r2", 0, 0]),
    "of no partition": of(free, ["r1"]),
    "of no topic": of(free),
    "of an unknown group": of(group("absent"), ["r1", 0]),
    "of no group": of("", ["r1", 0]),
    "of all topics": version >= 2 && all(free),
    "of all topics of an unknown group": version >= 2 && all(group("absent")),
    "that is stable": version >= 7 && { ...of(free, ["r1", 0]), requireStable: true },
    "of several groups": version >= 8 && all(free, group("absent")),
    "of no groups": version >= 8 && all()
  })
}

const describing = (version: number): Steps => {
  const names = ["described", "connected", "free-9", "absent"]
  const groups = [...names.map(group), ""]
  return ask(DescribeGroups, version, {
    ...each(names, (name) => [`of "${name}"`, { groups: [group(name)] }]),
    'of ""': { groups: [""] },
    "of several": { groups },
    "of none": { groups: [] },
    operations: version >= 3 && { groups, includeAuthorizedOperations: true }
  })
}

const listing = (version: number): Steps => {
  const states = version < 4 ? [] : ["Stable", "stable", "Empty", "Dead", "nonsense"]
  const types = version < 5 ? [] : ["classic", "Classic", "consumer", "nonsense"]
  const questions = {
    all: {},
    ...each(states, (state) => [`in state ${state}`, { statesFilter: [state] }]),
    ...each(types, (type) => [`of type ${type}`, { typesFilter: [type] }])
  }
  return ask(ListGroups, version, questions, ({ errorCode, groups }, isOwn) => ({
    errorCode,
    groups: groups.filter(({ groupId }) => isOwn(groupId))
  }))
}

const deletedOffsets = (): Steps => {
  const partitions = [{ partitionIndex: 0 }, { partitionIndex: 1 }, { partitionIndex: 9 }]
  const topics = ["r1", "r2", "absent"].map((name) => ({ name: shared(name), partitions }))
  return [
    ...["kept", "free-8", "absent", ""].flatMap((name) => {
      const groupId = name === "" ? "" : group(name)
      return ask(OffsetDelete, 0, {
        [`of "${name}"`]: { groupId, topics },
        [`of nothing of "${name}"`]: { groupId, topics: [] }
      })
    }),
    ...fetchAll("after offsets were deleted", "kept", "free-8")
  ]
}

const deleting = (version: number): Steps => {
  const free = `free-${version + 2}`
  const groupsNames = [group("kept"), group(free), group("absent"), "", group(free)]
  return [
    ...ask(DeleteGroups, version, { "of several": { groupsNames }, "of none": { groupsNames: [] } }),
    ...fetchAll(`after groups were deleted by v${version}`, free)
  ]
}
