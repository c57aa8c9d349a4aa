/**
 * Goal: the source gets a transaction only after its marker is archived, and that wait blocks no rollback.
 * Method: scripts on simulated agents and a simulated source.
 */
import { assert, describe, it } from "vitest"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { mirrorLimits } from "#replication/mirror/limits.ts"
import { record, setUpPromoted } from "./two-way-mirror.ts"

const setUp = () => {
  const { m, orders, topic } = setUpPromoted()
  const transactionalId = "app"
  const submit = (command) => m.run(m.agent.log.submit({ transactionalId, seenSeq: m.state.seq, ...command }))
  submit({ kind: "init-producer", owner: 0, timeoutMs: 60_000, current: undefined })
  const [{ producerId, producerEpoch }] = [...m.state.transactions.values()]
  const producer = { producerId, producerEpoch }
  const markerSeqs: Array<number> = []
  const commit = () => {
    const partitions = [{ topicId: topic.topicId, partition: 0 }]
    submit({ kind: "extend-transaction", ...producer, partitions, groupIds: [] })
    m.pass(200)
    const header = { ...producer, baseSequence: markerSeqs.length, timestampMs: Math.floor(m.agent.log.nowMs()) }
    const records = buildBatch({ ...record("k", "v"), ...header, isTransactional: true })
    const topicData = [{ name: "orders", partitionData: [{ index: 0, records }] }]
    const { responses } = m.request(Produce, 9, { transactionalId, acks: -1, timeoutMs: 30_000, topicData })
    assert.equal(responses[0].partitionResponses[0].errorCode, 0)
    submit({ kind: "end-transaction", ...producer, outcome: "committed", bumpsEpoch: false })
    markerSeqs.push(topic.partitions[0].lastSeq)
  }
  const archivedSeq = () =>
    Math.max(...m.cluster.agents.map(({ running }) => running?.archive.progress.archivedSeq ?? 0))
  const archivedCount = () => markerSeqs.filter((seq) => seq <= archivedSeq()).length
  return { m, orders, commit, archivedCount, fedCount: () => orders.nextOffset - 3 }
}

describe("the reverse feed of transactions", () => {
  it("follows the archive while transactions continue, and lets the first request of a rollback succeed", () => {
    const { m, commit, archivedCount, fedCount } = setUp()
    const untilMs = m.world.nowMs + 4 * mirrorLimits.mirrorSettleMs
    let count = 0
    for (; m.world.nowMs < untilMs; count++) {
      commit()
      assert.isAtMost(fedCount(), archivedCount())
    }
    assert.isAbove(fedCount(), count / 2)
    m.until("all markers are archived", () => archivedCount() === count)
    commit()
    assert.lengthOf(m.ask("rollback").rolledBack, 1)
    assert.equal(fedCount(), count + 1)
  })

  it("feeds the offsets of a busy group, but none before the markers of its earlier output are archived", () => {
    const { m, orders, commit, archivedCount } = setUp()
    const group = m.commit("app", orders, 1)
    // The metadata counts the transactions. The offset stays within the records that the source already has.
    const fedCount = () => Number(group.committed.get(orders).at(-1).metadata || 0)
    m.until("the offset is copied", () => m.committedOffsetOf("app", "orders") === 1)
    const untilMs = m.world.nowMs + 6 * mirrorLimits.mirrorSettleMs
    let count = 0
    while (m.world.nowMs < untilMs) {
      commit()
      const partitions = [{ partitionIndex: 0, committedOffset: 2, committedMetadata: String(++count) }]
      const topics = [{ name: "orders", partitions }]
      m.request(OffsetCommit, 8, { groupId: "app", generationIdOrMemberEpoch: -1, memberId: "", topics })
      assert.isAtMost(fedCount(), archivedCount())
    }
    assert.isAbove(fedCount(), count / 2)
    assert.notInclude(m.ask("rollback").warnings.join(), "group app")
    assert.equal(fedCount(), count)
  })
})
