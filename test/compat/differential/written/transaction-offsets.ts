/** Offsets that are committed in transactions: who may commit them (KIP-447), and when they become visible. */
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { JoinGroup } from "#core/protocol/api/11-join-group.ts"
import { DescribeGroups } from "#core/protocol/api/15-describe-groups.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { TxnOffsetCommit } from "#core/protocol/api/28-txn-offset-commit.ts"
import { DeleteGroups } from "#core/protocol/api/42-delete-groups.ts"
import { OffsetDelete } from "#core/protocol/api/47-offset-delete.ts"
import { ConsumerGroupHeartbeat } from "#core/protocol/api/68-consumer-group-heartbeat.ts"
import {
  type Body,
  type Sequence,
  type Step,
  type Steps,
  askOf,
  generation,
  group,
  member,
  topic,
  versionsOf
} from "../step.ts"
import { type Partition, TransactionalProducer, changed, fetchOffsets, required, titled } from "../transaction-steps.ts"
import { joinOf, joined } from "./groups.ts"
import { make, timeoutMs } from "./set-up.ts"
import { initThreeTimes, wrongSenders } from "./transaction-writes.ts"

const T0: Partition = ["t", 0]
const T1: Partition = ["t", 1]
const T2: Partition = ["t", 2]

export const transactionOffsets = (): ReadonlyArray<Sequence> =>
  Object.entries({
    "offsets of classic members": classicMembers(),
    "offsets of KIP-848 members": consumerMembers(),
    "pending offsets": pending(),
    "competing commits": competing(),
    "deletions with pending offsets": deleting()
  }).map(([name, steps]) => ({ name, steps: [make("t", 3), ...steps] }))

export const transactionalCommits = (): Steps => [make("t", 3), ...versionsOf(TxnOffsetCommit).flatMap(committing)]

const describeGroup = (name: string): Step => ({ api: DescribeGroups, version: 6, body: { groups: [group(name)] } })

/** Commits an offset outside any transaction. */
function commitDirectly(groupName: string, committedOffset: number, [name, partitionIndex]: Partition): Step {
  const topics = [{ name: topic(name), partitions: [{ partitionIndex, committedOffset, committedMetadata: "" }] }]
  return { api: OffsetCommit, version: 9, body: { groupId: group(groupName), memberId: "", topics }, mustWork: true }
}

function committing(version: number): Steps {
  const producer = new TransactionalProducer(`x${version}`, version < 5 ? 1 : 2)
  const name = `g${version}`
  const commit = producer.commitOffsets(name, 7, T0).body
  const offset = (partitionIndex: number, more: Body = {}): Body => ({
    partitionIndex,
    committedOffset: 8,
    committedMetadata: null,
    ...more
  })
  const offsets = (...partitions: ReadonlyArray<Body>): Body => ({ topics: [{ name: topic("t"), partitions }] })
  return [
    ...initThreeTimes(producer),
    ...askOf(TxnOffsetCommit, version, commit, { ...wrongSenders(producer), "before AddOffsetsToTxn": {} }),
    ...required(producer.addOffsets(name)),
    ...askOf(TxnOffsetCommit, version, commit, {
      "for a new group, with a generation": version >= 3 && { generationId: 1, memberId: "nobody" },
      "for a new group, with a member id": version >= 3 && { memberId: "nobody" },
      "without topics": { topics: [] },
      "with unknown partitions": producer.commitOffsets(name, 7, T0, ["t", 3], ["t", -1], ["absent", 0]).body,
      "with too much metadata": offsets(
        offset(1, { committedOffset: 0, committedLeaderEpoch: 3 }),
        offset(2, { committedMetadata: "x".repeat(4_097) })
      ),
      "with a partition twice": offsets(offset(0), offset(0, { committedOffset: 9 }))
    }),
    ...titled(`after TxnOffsetCommit v${version}`, producer.end("commit"), fetchOffsets(name, true))
  ]
}

function classicMembers(): Steps {
  const producer = new TransactionalProducer("x", 2)
  const commitAs = (name: string, more: Body = {}): Body => ({
    ...producer.commitOffsets(name, 7, T0).body,
    memberId: member(name),
    generationId: generation(name),
    ...more
  })
  const rejoin = joinOf("dynamic", { slot: "dynamic", memberId: member("dynamic") })
  return [
    ...required(producer.init()),
    ...joined("dynamic"),
    ...askOf(TxnOffsetCommit, 5, commitAs("dynamic"), {
      "as a classic member": {},
      "as a classic member of the previous generation": { generationId: generation("dynamic", -1) },
      "as a classic member of the next generation": { generationId: generation("dynamic", 1) },
      "as a classic member without a generation": { generationId: -1 },
      "as an unknown classic member": { memberId: "nobody" },
      "as an unknown classic member without a generation": { memberId: "nobody", generationId: -1 },
      "with a classic generation and no member id": { memberId: "" },
      "from outside a classic group": { memberId: "", generationId: -1 },
      "as a classic member with an unknown instance id": { groupInstanceId: "nobody" }
    }),
    ...required({ api: JoinGroup, version: 5, body: rejoin }),
    ...askOf(TxnOffsetCommit, 5, commitAs("dynamic"), { "before SyncGroup": {} }),
    ...joined("static", { groupInstanceId: "instance" }),
    ...askOf(TxnOffsetCommit, 5, commitAs("static", { groupInstanceId: "instance" }), {
      "as a static member": {},
      "as a replaced static member": { memberId: "nobody" },
      "with only an instance id": { memberId: "", generationId: -1 }
    }),
    ...titled("of classic members", producer.end("commit"), fetchOffsets("dynamic", true), fetchOffsets("static", true))
  ]
}

function consumerMembers(): Steps {
  const producer = new TransactionalProducer("x", 2)
  const heartbeat = { slot: "m", groupId: group("g"), memberId: "m" }
  const join = { memberEpoch: 0, rebalanceTimeoutMs: 60_000, subscribedTopicNames: [topic("t")], topicPartitions: [] }
  const resubscribe = { memberEpoch: generation("m"), subscribedTopicNames: [topic("t"), topic("other")] }
  const commit = { ...producer.commitOffsets("g", 7, T0).body, memberId: "m", generationId: generation("m") }
  const previous = { generationId: generation("m", -1) }
  return [
    make("other"),
    ...required(producer.init(), { api: ConsumerGroupHeartbeat, version: 1, body: { ...heartbeat, ...join } }),
    ...askOf(TxnOffsetCommit, 5, commit, {
      "as a KIP-848 member": {},
      "as a KIP-848 member with a future epoch": { generationId: generation("m", 1) },
      "as a KIP-848 member without an epoch": { generationId: -1 },
      "as an unknown KIP-848 member": { memberId: "nobody" },
      "as a KIP-848 member with an unknown instance id": { groupInstanceId: "nobody" },
      "from outside a KIP-848 group": { memberId: "", generationId: -1 }
    }),
    ...required({ api: ConsumerGroupHeartbeat, version: 1, body: { ...heartbeat, ...resubscribe } }),
    ...askOf(TxnOffsetCommit, 5, commit, {
      "with the previous epoch, for a partition that the member owned then": previous,
      "with the previous epoch, for a partition that was assigned later": {
        ...producer.commitOffsets("g", 8, ["other", 0]).body,
        ...previous
      }
    }),
    ...titled("of a KIP-848 member", producer.end("commit"), fetchOffsets("g", true))
  ]
}

/**
 * Partition 0 has a committed and a pending offset, partition 1 only a pending one, and partition 2 only a committed
 * one.
 */
function pending(): Steps {
  const producer = new TransactionalProducer("x", 2)
  const fetchAll = (what: string, name: string, versions: ReadonlyArray<number>): Steps =>
    versions.flatMap((version) =>
      [false, true].flatMap((isStable) => [
        ...titled(`${what}, requireStable ${isStable}`, { ...fetchOffsets(name, isStable, T0, T1, T2), version }),
        ...titled(`${what}, requireStable ${isStable}, all topics`, { ...fetchOffsets(name, isStable), version })
      ])
    )
  return [
    commitDirectly("g", 1, T0),
    commitDirectly("g", 2, T2),
    ...required(producer.init(), producer.commitOffsets("g", 7, T0, T1), producer.commitOffsets("new", 7, T0)),
    ...fetchAll("while pending", "g", versionsOf(OffsetFetch, 6)),
    ...fetchAll("while a new group's offsets are pending", "new", [9]),
    ...titled("with only pending offsets", describeGroup("new")),
    ...required(producer.end("abort")),
    ...fetchAll("after the abort", "g", [9]),
    ...titled("with only aborted offsets", describeGroup("new")),
    ...required(producer.commitOffsets("g", 8, T0, T1), producer.end("commit")),
    ...fetchAll("after the commit", "g", [9])
  ]
}

/** Of two commits for one partition, the one that was sent later wins, whichever transaction ends first. */
function competing(): Steps {
  const [first, second] = [new TransactionalProducer("first", 2), new TransactionalProducer("second", 2)]
  const fetchBoth = (what: string): Steps => [
    ...titled(what, fetchOffsets("g", false, T0)),
    ...titled(`${what}, requireStable`, fetchOffsets("g", true, T0))
  ]
  return [
    ...required(first.init(), second.init(), first.commitOffsets("g", 1, T0)),
    commitDirectly("g", 2, T0),
    ...fetchBoth("after a direct commit during a transaction"),
    ...required(first.end("commit")),
    ...fetchBoth("after the transaction that a direct commit overtook"),
    ...required(first.commitOffsets("g", 3, T0), second.commitOffsets("g", 4, T0), second.end("commit")),
    ...fetchBoth("after the later of two transactions"),
    ...required(first.end("commit")),
    ...fetchBoth("after the earlier of two transactions")
  ]
}

function deleting(): Steps {
  const producer = new TransactionalProducer("x", 2)
  const names = ["group", "new-group", "offset", "topic"]
  const deletedOffset = [{ name: topic("t"), partitions: [{ partitionIndex: 0 }] }]
  const fetchAll = (when: string): Steps =>
    names.flatMap((name) => titled(`${when}, deleted ${name}`, fetchOffsets(name, true, T0, T1, ["deleted", 0])))
  return [
    make("deleted"),
    commitDirectly("group", 1, T1),
    ...required(producer.init(), ...names.map((name) => producer.commitOffsets(name, 7, T0))),
    ...required(producer.commitOffsets("offset", 7, T1), producer.commitOffsets("topic", 7, ["deleted", 0])),
    ...titled(
      "with pending offsets",
      { api: DeleteGroups, version: 2, body: { groupsNames: [group("group"), group("new-group")] } },
      { api: OffsetDelete, version: 0, body: { groupId: group("offset"), topics: deletedOffset } },
      { api: DeleteTopics, version: 5, body: { topicNames: [topic("deleted")], timeoutMs } }
    ),
    make("deleted"),
    ...fetchAll("before the commit"),
    ...titled("after deletions", producer.end("commit"), describeGroup("group")),
    ...fetchAll("after the commit"),
    ...titled("with an empty group id", changed(producer.commitOffsets("g", 7, T0), { groupId: "" }))
  ]
}
