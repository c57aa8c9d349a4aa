/** Goal: a partition sends only what is safe, and stores exactly what the log lacks. Method: calls in scripted order. */
import { assert, describe, it } from "vitest"
import { logLimits } from "#core/log/limits.ts"
import { FedPartition } from "#replication/mirror/reverse/fed-partition.ts"
import { feedLimits } from "#replication/mirror/reverse/limits.ts"
import { feedUpdateOf, promotionRecordOf } from "../../../log/features/feeds/feed-builders.ts"
import { stateWithTopic, TOPIC } from "../../../log/log-builders.ts"

const ROUTE = { leader: { host: "old", port: 1 }, topicId: TOPIC }

const positionAt = (offset: number) => ({ offset, sourceOffset: offset, records: offset })

/** Returns a partition that was confirmed at time 0, and has queued ten batches of one record. */
const partitionInSync = (): FedPartition => {
  const state = stateWithTopic().topicById(TOPIC)!.partitions[0]!
  const partition = new FedPartition(state, promotionRecordOf(), 1, feedUpdateOf({ revision: 0 }).progress)
  partition.confirm(ROUTE, 0)
  partition.enqueue(
    Array.from({ length: 10 }, (_, at) => ({ bytes: Buffer.of(at), to: positionAt(at + 1), jumps: [] }))
  )
  return partition
}

const sendAll = (partition: FedPartition, nowMs: number): ReadonlyArray<Buffer> => {
  const sent: Array<Buffer> = []
  for (let batch; (batch = partition.nextBatch(nowMs)) !== undefined; partition.sent++) sent.push(batch)
  return sent
}

describe("a fed partition", () => {
  it("sends one batch after a check, and a full window after its acknowledgement", () => {
    const partition = partitionInSync()
    const first = sendAll(partition, 0)
    assert.lengthOf(first, 1)
    assert.isTrue(partition.acknowledge(first[0]!, 0, 0))
    assert.lengthOf(sendAll(partition, 1), feedLimits.batchesInFlight)
  })

  it("sends nothing after a freeze, even if an acknowledgement has waited in the socket", () => {
    const partition = partitionInSync()
    partition.acknowledge(sendAll(partition, 0)[0]!, 0, 0)
    assert.isEmpty(sendAll(partition, feedLimits.confirmedMs))
    partition.confirm(ROUTE, feedLimits.confirmedMs)
    assert.lengthOf(sendAll(partition, feedLimits.confirmedMs), 1)
  })

  it("does not advance on an acknowledgement with an unexpected offset", () => {
    const partition = partitionInSync()
    assert.isFalse(partition.acknowledge(sendAll(partition, 0)[0]!, 1, 0))
    assert.isUndefined(partition.update())
  })

  it("keeps the jumps that it finds while an update is being stored", () => {
    const partition = partitionInSync()
    partition.passForeign(2, "")
    const first = partition.update()!
    partition.passForeign(3, "")
    partition.noteStored(first)
    const { jumps, progress } = partition.update()!
    assert.deepEqual([jumps, progress.revision], [[{ offset: 0, sourceOffset: 5 }], 2])
    assert.deepEqual(progress.foreign, [{ offset: 0, sourceOffset: 0, count: 5 }])
  })

  it("does not skip a foreign range if the log has no room to record it", () => {
    const partition = partitionInSync()
    const passed = Array.from({ length: logLimits.feedForeignRangesMax + 1 }, () => {
      const { offset, sourceOffset, records } = partition.position
      partition.advance({ to: { offset: offset + 1, sourceOffset: sourceOffset + 1, records: records + 1 }, jumps: [] })
      return partition.passForeign(1, "")
    })
    assert.equal(passed.indexOf(false), logLimits.feedForeignRangesMax)
    assert.equal(partition.position.sourceOffset, 2 * logLimits.feedForeignRangesMax + 1)
  })

  it("stops only if the source reports a problem continuously", () => {
    const [partition, stop] = [partitionInSync(), { kind: "diverged", detail: "truncated" } as const]
    partition.doubt(stop, 0)
    partition.confirm(ROUTE, 1)
    partition.doubt(stop, feedLimits.doubtMs)
    assert.isUndefined(partition.stop)
    partition.doubt(stop, 2 * feedLimits.doubtMs)
    assert.deepEqual(partition.stop, stop)
  })
})
