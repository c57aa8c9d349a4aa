/**
 * Goal: the workers of three regions share one queue, and a failure neither repeats an accepted job nor discards an unseen one.
 * Method: scripted workers on a simulated cluster with production limits (job-queue.ts).
 */
import { assert, describe, it } from "@effect/vitest"
import { DeleteRecords } from "#core/protocol/api/21-delete-records.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { EndTxn } from "#core/protocol/api/26-end-txn.ts"
import { CreatePartitions } from "#core/protocol/api/37-create-partitions.ts"
import { DeleteGroups } from "#core/protocol/api/42-delete-groups.ts"
import { AlterShareGroupOffsets } from "#core/protocol/api/91-alter-share-group-offsets.ts"
import { errorName } from "#core/protocol/error-codes.ts"
import { ACCEPT, REJECT, RELEASE, RENEW } from "#core/groups/shares/acknowledgements.ts"
import { TOPIC } from "../database-outage/scripted-cluster.ts"
import { GROUP, JobQueue } from "./job-queue.ts"

const SHORT_LOCKS = { "share.record.lock.duration.ms": "15000" }

describe("a share group", () => {
  it("delivers a job to one worker at a time, until it is accepted, rejected or at its limit", () => {
    const queue = new JobQueue({ "share.delivery.count.limit": "3" })
    const [near, far] = [queue.join(0), queue.join(2)]
    queue.add(10)
    assert.deepEqual([near.fetch(4), far.fetch(4)], ["0-3#1", "4-7#1"])
    assert.equal(far.acknowledge([3, 4, ACCEPT]), "INVALID_RECORD_STATE")
    assert.equal(near.acknowledge([0, 3, ACCEPT, RELEASE, RELEASE, REJECT]), "NONE")
    assert.deepEqual(queue.progress(), [1, 8])
    assert.equal(far.fetch(500, [[4, 7, ACCEPT]]), "1-2#2 8-9#1")
    assert.equal(
      far.fetch(500, [
        [1, 2, RELEASE],
        [8, 9, ACCEPT]
      ]),
      "1-1#3",
      "a last attempt is alone"
    )
    assert.equal(far.fetch(500, [[1, 1, RELEASE]]), "2-2#3")
    assert.equal(far.fetch(500, [[2, 2, ACCEPT]]), "")
    assert.deepEqual(queue.progress(), [10, 0])
  })

  it("opens no session with an unknown topic, and keeps the member's earlier session", () => {
    const queue = new JobQueue()
    const worker = queue.join(0)
    const topics = [{ topicId: "f".repeat(32), partitions: [{ partitionIndex: 0, acknowledgementBatches: [] }] }]
    const fetchAt = (shareSessionEpoch, fields = {}) => worker.fetch(1, [], { shareSessionEpoch, ...fields })
    queue.add(2)
    assert.deepEqual([fetchAt(0, { topics }), fetchAt(1)], ["UNKNOWN_SERVER_ERROR", "SHARE_SESSION_NOT_FOUND"])
    assert.deepEqual([fetchAt(0), fetchAt(0, { topics }), fetchAt(1)], ["0-0#1", "UNKNOWN_SERVER_ERROR", "1-1#1"])
  })

  it("needs one entry to acknowledge and fetch, and none to wait", () => {
    const queue = new JobQueue()
    const [worker, entries] = [queue.join(2), []]
    queue.add(30)
    worker.fetch(10)
    queue.script.cluster.agents[0].running.log.onApplied(({ seq, effects }) => {
      if (effects.length === 0 || effects.some(({ kind }) => kind.startsWith("share"))) entries.push(seq)
    })
    assert.deepEqual([worker.fetch(10, [[0, 9, ACCEPT]]), worker.fetch(10, [[10, 19, ACCEPT]])], ["10-19#1", "20-29#1"])
    assert.deepEqual([worker.fetch(), worker.heartbeat().errorCode, entries.length], ["", 0, 2])
  })

  it("releases a job when its lock expires or its connection closes, but not while it is renewed", () => {
    const queue = new JobQueue(SHORT_LOCKS)
    const [slow, other] = [queue.join(0), queue.join(1)]
    queue.add(2)
    slow.fetch()
    for (let round = 0; round < 3; round++) {
      queue.script.run(10_000)
      assert.equal(slow.acknowledge([1, 1, RENEW]), "NONE")
    }
    assert.deepEqual([other.fetch(), slow.acknowledge([0, 0, ACCEPT])], ["0-0#2", "INVALID_RECORD_STATE"])
    queue.script.complete(slow.client.process, slow.client.close)
    assert.deepEqual([other.fetch(), slow.fetch()], ["1-1#2", "SHARE_SESSION_NOT_FOUND"])
  })

  it("keeps all locks when the sequencer dies, and does not count the deliveries of its agent", () => {
    const queue = new JobQueue(SHORT_LOCKS)
    const [lost, busy, idle] = [queue.join(0), queue.join(1), queue.join(2)]
    queue.add(6)
    assert.deepEqual([lost.fetch(4), lost.acknowledge([1, 2, ACCEPT]), busy.fetch()], ["0-3#1", "NONE", "4-5#1"])
    const { epoch } = queue.state
    queue.script.cluster.agents[0].kill("reset")
    queue.script.run(5_000)
    assert.isAbove(queue.state.epoch, epoch)
    assert.deepEqual([idle.fetch(), busy.acknowledge([4, 5, ACCEPT]), busy.heartbeat().errorCode], ["", "NONE", 0])
    queue.script.run(20_000)
    assert.equal(idle.fetch(), "0-0#1 3-3#1")
  })

  it("refuses a member whose group id or subscription is too long, and stores nothing", () => {
    const queue = new JobQueue()
    const worker = queue.join(0)
    const before = { ...queue.state.shares.usage }
    const names = Array.from({ length: 5_000 }, (_, number) => String(number).padEnd(249, "x"))
    for (const [field, fields] of Object.entries({
      GroupId: { groupId: "g".repeat(1_025), subscribedTopicNames: [TOPIC] },
      SubscribedTopicNames: { subscribedTopicNames: names }
    })) {
      const { errorCode, errorMessage } = worker.heartbeat({ memberId: "other", memberEpoch: 0, ...fields })
      assert.equal(errorName(errorCode), "INVALID_REQUEST")
      assert.include(errorMessage, field)
    }
    assert.deepEqual(queue.state.shares.usage, before)
  })

  it("confirms no acknowledgement without its commit, and accepts the retry", () => {
    const queue = new JobQueue()
    const worker = queue.join(1)
    queue.add(2)
    worker.fetch()
    const heal = queue.script.faults.begin({ kind: "database-away", manner: "refuse" })
    assert.equal(worker.acknowledge([1, 1, ACCEPT]), "REQUEST_TIMED_OUT")
    heal()
    queue.script.run(5_000)
    assert.deepEqual([worker.acknowledge([1, 1, ACCEPT]), queue.progress()], ["NONE", [0, 1]])
  })

  it("does not count a job that could not be read, or that did not fit into the response", () => {
    const queue = new JobQueue({ "share.delivery.count.limit": "2" }, [1, 1, 1], { isExpected: () => true })
    const worker = queue.join(2)
    queue.add(2)
    queue.add(2)
    queue.script.run(2_000)
    const copies = queue.script.cluster.buckets.flatMap((bucket) =>
      bucket.keys("segments/").map((key) => ({ bucket, key, bytes: bucket.stored(key) }))
    )
    for (const { bucket, key } of copies) bucket.lose(key)
    for (let attempt = 0; attempt < 3; attempt++)
      assert.equal(worker.fetch(500, [], { maxWaitMs: 2_000 }), "KAFKA_STORAGE_ERROR")
    for (const { bucket, key, bytes } of copies) bucket.plant(key, bytes)
    queue.script.run(5_000)
    assert.deepEqual([worker.fetch(500, [], { maxBytes: 1 }), worker.fetch()], ["0-1#1", "2-3#1"])
  })

  it("passes deleted records, markers and aborted records, and stops at an open transaction", () => {
    const queue = new JobQueue({ "share.isolation.level": "read_committed" })
    const [worker, transactionalId] = [queue.join(0), "writer"]
    queue.add(5)
    assert.equal(worker.fetch(1), "0-0#1")
    queue.request(DeleteRecords, 2, {
      topics: [{ name: TOPIC, partitions: [{ partitionIndex: 0, offset: 4 }] }],
      timeoutMs: 5_000
    })
    const { producerId, producerEpoch } = queue.request(InitProducerId, 4, {
      transactionalId,
      transactionTimeoutMs: 60_000
    })
    queue.add(5_000, { transactionalId, producerId, producerEpoch, baseSequence: 0, isTransactional: true })
    queue.add(1)
    assert.deepEqual([worker.fetch(500, [[0, 0, RELEASE]]), worker.fetch(500, [[4, 4, ACCEPT]])], ["4-4#1", ""])
    queue.request(EndTxn, 5, { transactionalId, producerId, producerEpoch, committed: false })
    assert.deepEqual([worker.fetch(1), worker.fetch(1, [[5_005, 5_005, ACCEPT]])], ["5005-5005#1", ""])
    assert.deepEqual(queue.progress(), [5_007, 0])
  })

  it.each([
    ["latest", "2-2#1"],
    ["by_duration:PT4S", "1-1#1 2-2#1"]
  ])("starts at %s, but at 0 in an added partition", (reset, expected) => {
    const queue = new JobQueue({ "share.auto.offset.reset": reset })
    const worker = queue.join(1)
    queue.add(1)
    queue.script.run(5_000)
    queue.add(1)
    const first = worker.fetch()
    queue.add(1)
    assert.equal(`${first} ${worker.fetch()}`.trim(), expected)
    queue.request(CreatePartitions, 3, {
      topics: [{ name: TOPIC, count: 4, assignments: null }],
      timeoutMs: 5_000,
      validateOnly: false
    })
    if (reset === "latest") {
      queue.join(0)
      assert.deepEqual(queue.progress(3), [0, 0], "a new member is the first to see the partition")
    }
    assert.deepEqual(worker.heartbeat().assignment.topicPartitions[0].partitions, [0, 1, 2, 3])
    assert.deepEqual(
      [queue.progress(2), queue.progress(3)],
      [
        [-1, -1],
        [0, 0]
      ]
    )
  })

  it("is reset only after its members have timed out, and then ignores their acknowledgements", () => {
    const queue = new JobQueue({ "share.record.lock.duration.ms": "60000" })
    const worker = queue.join(2)
    const topics = [{ topicName: TOPIC, partitions: [{ partitionIndex: 0, startOffset: 1 }] }]
    const reset = () => errorName(queue.request(AlterShareGroupOffsets, 0, { groupId: GROUP, topics }).errorCode)
    queue.add(4)
    worker.fetch()
    queue.script.run(40_000)
    assert.equal(reset(), "NON_EMPTY_GROUP")
    queue.script.run(8_000)
    assert.deepEqual([reset(), errorName(worker.heartbeat().errorCode)], ["NONE", "UNKNOWN_MEMBER_ID"])
    assert.deepEqual([worker.acknowledge([0, 3, ACCEPT]), queue.progress()], ["INVALID_RECORD_STATE", [1, 3]])
    assert.equal(queue.request(DeleteGroups, 2, { groupsNames: [GROUP] }).results[0].errorCode, 0)
    assert.deepEqual(queue.state.shares.usage, { groups: 0, groupBytes: 0, partitions: 0, ranges: 0 })
  })

  it.each([
    ["a backlog", 1, 9_000],
    ["a trickle", 40, 5]
  ])("gives each region at least a fifth of %s", (_, batches, jobs) => {
    const queue = new JobQueue()
    const regions = [0, 1, 2].map((region) => Array.from({ length: 4 }, () => queue.join(region)))
    for (const worker of regions.flat()) worker.work(10)
    queue.script.run(1_000)
    for (let batch = 0; batch < batches; batch++) queue.add(jobs)
    queue.script.run(13_000)
    const counts = regions.map((workers) => workers.reduce((sum, { accepted }) => sum + accepted, 0))
    assert.equal(counts[0] + counts[1] + counts[2], batches * jobs)
    assert.isAtLeast(Math.min(...counts), (batches * jobs) / 5, counts.join())
  })
})
