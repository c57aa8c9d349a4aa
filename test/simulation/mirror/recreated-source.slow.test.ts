/**
 * Goal: no part of a mirror takes a recreated source topic for the original.
 * Method: the topic is replaced between two requests. It keeps its leader and its epoch, so only its id or its records reveal the change.
 */
import { assert, describe, it, onTestFinished, vi } from "vitest"
import { feedProgressOf } from "#core/log/features/feeds/feed-progress.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { divergedOf } from "#replication/mirror/mirrored-topic.ts"
import { changeLimits } from "../../support/limits.ts"
import { EPOCH_MS } from "../engine/world.ts"
import { ScriptedMirror } from "./scripted-mirror.ts"
import { AT_ONCE, promote, record, rollBack } from "./two-way-mirror.ts"

const setUpSource = (version: object, fields: object) => {
  const m = new ScriptedMirror()
  Object.assign(m.source, version)
  const [[orders], [other]] = [m.topic("orders"), m.topic("other")]
  other.leader = orders.leader
  m.write(orders, 3)
  m.apply({ forward: true, ...fields })
  m.untilCopied()
  const recreate = (records: number) => {
    m.pass(2_000)
    const [log] = m.topic("orders")
    log.leader = orders.leader
    for (let count = 0; count < records; count++) m.write(log, 1)
    return log
  }
  return { m, orders, other, recreate, topic: m.state.topicByName("orders") }
}

const untilStartsAt = (m: ScriptedMirror, offset: number) =>
  m.until("the log start follows", () => m.state.topicByName("orders")?.partitions[0].logStartOffset === offset)

describe.for([true, false])("a recreated source topic (requests have topic ids: %s)", (isById) => {
  const setUp = (fields = {}) => setUpSource({ fetchesById: isById, producesById: isById }, fields)

  it("is copied only after a restart, and does not stop other topics", () => {
    const { m, other, recreate, topic } = setUp()
    recreate(10)
    m.write(other, 2)
    m.pass(3_000)
    assert.deepEqual([m.endOf("orders"), divergedOf(topic), m.endOf("other")], [3, [0], 2])
    m.ask("restart", { topicIds: [topic.topicId] })
    m.until("the new topic is copied", () => m.endOf("orders") === 10)
  })

  it("does not delete copied records with its log start offset", () => {
    const { m, recreate, topic } = setUp()
    recreate(3).startOffset = 3
    m.pass(5_000)
    assert.strictEqual(topic.partitions[0].logStartOffset, 0)
  })

  it.each([true, false])("is not carried over by a command that has already started (forward: %s)", (forward) => {
    const { m, recreate } = setUp({ forward })
    m.ask("promote", AT_ONCE)
    recreate(10)
    const request = { topic: "orders", partition: 0, fromOffset: 0, endOffset: 5, isDryRun: false }
    assert.throws(() => m.ask("carry-over", request), /deleted or recreated/)
    assert.strictEqual(m.endOf("orders"), 3)
  })

  it("is reported after a promotion, even if it ends at the same offset", () => {
    const { m, recreate } = setUp({ forward: false })
    m.ask("promote", AT_ONCE)
    recreate(3)
    m.untilStatus(/recreated these promoted topics.*: orders/)
    assert.strictEqual(m.ask("plan").topics.shown[0].step, "inspect")
    assert.match(m.ask("late-partitions").problems[0], /recreated/)
  })

  it("has no late records for the reverse feed", () => {
    const { m, recreate, topic } = setUp({ reverse: true })
    m.ask("promote", AT_ONCE)
    recreate(10)
    m.untilStatus(/because the source has recreated/)
    assert.deepInclude(feedProgressOf(m.state, topic.partitions[0]), { sourceOffset: 3, foreign: [] })
  })

  it("stops the reverse feed, even if it ends at the expected offset", () => {
    const { m, recreate } = setUp({ reverse: true })
    m.ask("promote", AT_ONCE)
    const log = recreate(3)
    for (let count = 0; count < 4; count++) {
      m.produce("orders")
      m.pass(500)
    }
    assert.strictEqual(log.nextOffset, isById ? 3 : 4)
  })
})

describe("a source without topic ids", () => {
  const setUp = (fields = {}) => setUpSource({ hasTopicIds: false }, fields)
  const LATE = { topic: "orders", partition: 0, fromOffset: 0, endOffset: 5, isDryRun: false }

  it.each([false, true])("is not copied from a recreated topic (the last copied offset is compacted: %s)", (isGone) => {
    const { m, recreate, topic } = setUp()
    const log = recreate(10)
    if (isGone) log.compact(log.present[2], "whole")
    m.pass(3_000)
    assert.deepEqual([m.endOf("orders"), divergedOf(topic)], [3, [0]])
  })

  it("keeps a forwarded write to a recreated topic, which is not promoted without it", () => {
    const { m, recreate, topic } = setUp()
    recreate(3)
    assert.strictEqual(m.produce("orders", record("key", "new")).error, "NONE")
    assert.match(m.ask("promote", AT_ONCE).refusals.join(), /recreated/)
    m.ask("restart", { topicIds: [topic.topicId] })
    m.until("the new topic is copied", () => m.endOf("orders") === 4)
    assert.strictEqual(m.fetch("orders").get(3), "new")
  })

  it.each([true, false])("refuses to promote a recreated topic with the same end (dry run: %s)", (dryRun) => {
    const { m, recreate } = setUp({ forward: false })
    recreate(3)
    assert.match(promote(m, { dryRun }).output, /orders: the source has truncated or recreated/)
    assert.isEmpty(m.ask("status").promoted)
  })

  it("reports a recreated topic after a promotion, and does not carry it over", () => {
    const { m, recreate } = setUp({ forward: false })
    m.ask("promote", AT_ONCE)
    const log = recreate(2)
    m.untilStatus(/recreated these promoted topics/)
    m.write(log, 3)
    assert.throws(() => m.ask("carry-over", LATE), /deleted or recreated/)
  })

  it.each([
    ["mirrored", 2],
    ["mirrored", 10],
    ["fed back", 2],
    ["fed back", 10]
  ])("gives a topic that is %s no offset of a recreated one with %i records", (stage, records) => {
    const { m, orders, recreate } = setUp({ reverse: true })
    const group = m.commit("billing", orders, 1)
    if (stage === "fed back") m.ask("promote", AT_ONCE)
    m.pass(3_000)
    m.whilePaused(() => {
      group.committed.clear()
      m.commit("billing", recreate(records), 2)
    })
    m.pass(5_000)
    assert.strictEqual(m.committedOffsetOf("billing", "orders"), 1)
  })

  it("acknowledges a switched producer's batch at a copied offset only if it is stored there", () => {
    onTestFinished(changeLimits({ sourceProducersMax: 0 }))
    const { m, orders, recreate } = setUp()
    const batch = { ...record("key", "old"), producerId: 7, producerEpoch: 0, baseSequence: 0, timestampMs: EPOCH_MS }
    orders.append(batch)
    m.write(orders, 1)
    m.untilCopied()
    m.pass(500)
    assert.deepInclude(m.produce("orders", batch), { error: "NONE", baseOffset: 3 })
    const log = recreate(0)
    const { error } = m.produce("orders", { ...batch, ...record("key", "new"), baseSequence: 1 })
    assert.strictEqual(log.nextOffset, 1)
    assert.notStrictEqual(error, "NONE")
  })

  it.each(["before", "after"])("is not copied from a recreated topic if it expired %s the mirror started", (when) => {
    const { m, orders, recreate } = setUp()
    orders.deleteBefore(3)
    if (when === "before") m.ask("restart", { topicIds: [m.state.topicByName("orders").topicId] })
    untilStartsAt(m, 3)
    m.whilePaused(() => void (recreate(5).leaderEpoch = 0))
    m.pass(3_000)
    assert.deepEqual([m.endOf("orders"), divergedOf(m.state.topicByName("orders"))], [3, [0]])
  })

  it("is still copied if a new leader has records that its predecessor had deleted", () => {
    const { m, orders } = setUp()
    orders.deleteBefore(3)
    untilStartsAt(m, 3)
    m.whilePaused(() => {
      m.source.moveLeader(orders)
      orders.startOffset = 0
      m.write(orders, 2)
    })
    m.untilCopied()
  })

  it.each(["latest", "earliest"])("is still copied after a start at its end (start is now: %s)", (start) => {
    const { m, orders } = setUp({ start: "latest" })
    untilStartsAt(m, 3)
    m.apply({ forward: true, start })
    m.whilePaused(() => {
      orders.leaderEpoch = 0
      m.write(orders, 2)
    })
    m.untilCopied()
  })

  it.each([true, false])(
    "refuses to promote a topic that is recreated in the quiet period (forward: %s)",
    (forward) => {
      const { m, recreate } = setUp({ forward })
      const { since } = m.ask("promote", { since: "now" }).watch
      recreate(3)
      assert.match(m.ask("promote", { since }).refusals.join(), /recreated/)
    }
  )

  it("refuses to promote a recreated topic in a mirror that is too large for a full comparison", () => {
    onTestFinished(changeLimits({ mirrorHistoryPartitionsMax: 0 }))
    const { m, recreate } = setUp({ forward: false })
    m.whilePaused(() => recreate(3))
    assert.match(m.ask("promote", AT_ONCE).refusals.join(), /recreated/)
  })

  it("refuses to promote a recreated topic whose first partition has the same records", () => {
    const { m } = setUp({ forward: false })
    const load = (values: Array<string>) =>
      m.topic("pair", 2).forEach((log, at) => log.append({ ...record("key", values[at]), timestampMs: EPOCH_MS }))
    load(["same", "old"])
    m.untilCopied()
    m.whilePaused(() => load(["same", "new"]))
    assert.match(m.ask("promote", AT_ONCE).refusals.join(), /pair: .*recreated/)
  })

  it.each([3, 10])("keeps the copied records below the log start of a recreated topic with %i records", (records) => {
    const { m, recreate, topic } = setUp()
    recreate(records).deleteBefore(2)
    m.pass(4_000)
    assert.deepEqual([topic.partitions[0].logStartOffset, divergedOf(topic)], [0, [0]])
  })

  it("does not resume the feed into a recreated topic that ends at the expected offset", () => {
    const { m, recreate } = setUp({ reverse: true })
    m.ask("promote", AT_ONCE)
    m.whilePaused(() => recreate(3))
    m.produce("orders")
    m.pass(2_000)
    assert.strictEqual(m.source.topics.get("orders").partitions[0].nextOffset, 3)
    m.untilStatus(/because the source has recreated/)
  })

  it("does not resume the feed into a recreated topic while the database fails to return an index page", () => {
    const { m, recreate, topic } = setUp({ reverse: true })
    m.ask("promote", AT_ONCE)
    const isPaged = () => topic.partitions[0].residentOffset >= 3
    const faults = vi
      .spyOn(m.cluster.database.faults, "draw")
      .mockImplementation((_, { operation }) =>
        isPaged() && /^(find|read)IndexPage/.test(operation) ? "refused" : undefined
      )
    m.whilePaused(() => {
      m.until("the runs are in an index page", isPaged)
      recreate(3)
    })
    m.produce("orders")
    m.pass(3_000)
    assert.strictEqual(m.source.topics.get("orders").partitions[0].nextOffset, 3)
    faults.mockRestore()
    m.untilStatus(/because the source has recreated/)
  })

  /** Promotes a topic whose partition 0 is empty, and whose partition 1 has a batch for each of three records. */
  const promoteWithEmptyPartition = () => {
    const m = new ScriptedMirror()
    m.source.hasTopicIds = false
    const [{ leader }] = m.topic("other")
    const create = (records: number) => {
      const [empty, used] = m.topic("orders", 2)
      empty.leader = used.leader = leader
      for (let count = 0; count < records; count++) m.write(used, 1)
      return { empty, used }
    }
    const partitions = create(3)
    m.apply({ reverse: true })
    m.untilCopied()
    m.ask("promote", AT_ONCE)
    return { m, create, ...partitions }
  }

  it.each([3, 0])("does not resume the feed of an empty partition if another is recreated with %i records", (count) => {
    const { m, create } = promoteWithEmptyPartition()
    m.whilePaused(() => create(count))
    assert.strictEqual(m.produce("orders").error, "NONE")
    m.pass(10_000)
    assert.strictEqual(m.source.topics.get("orders").partitions[0].nextOffset, 0)
    m.untilStatus(/because the source has recreated/)
  })

  it("does not resume the feed of an empty partition if another is recreated with only its first batch", () => {
    const { m, create, used } = promoteWithEmptyPartition()
    const [first] = used.batches
    m.whilePaused(() => {
      const reloaded = create(1).used
      reloaded.batches[0] = first
      reloaded.leaderEpoch = 0
    })
    m.produce("orders")
    m.untilStatus(/because the source has recreated the topic orders(?!, or)/)
    assert.strictEqual(m.source.topics.get("orders").partitions[0].nextOffset, 0)
  })

  it("reports both causes if another partition has lost all records that could be compared", () => {
    const { m, empty, used } = promoteWithEmptyPartition()
    m.whilePaused(() => used.truncate(0))
    m.produce("orders")
    m.untilStatus(/has recreated the topic orders, or has truncated its partition 1/)
    assert.strictEqual(empty.nextOffset, 0)
  })

  it("resumes the feed of an empty partition if another is only truncated", () => {
    const { m, empty, used } = promoteWithEmptyPartition()
    m.whilePaused(() => used.truncate(2))
    m.produce("orders")
    m.until("the record is fed", () => empty.nextOffset === 1)
  })

  it.each([true, false])("resumes the feed if the oldest records cannot be decoded (valid CRC: %s)", (hasValidCrc) => {
    const { m, orders } = setUp({ reverse: true })
    m.ask("promote", AT_ONCE)
    m.whilePaused(() => {
      const bytes = Buffer.from(orders.batches[0].bytes).fill(0xff, 61)
      if (hasValidCrc) bytes.writeUInt32BE(crc32c(bytes.subarray(21)), 17)
      orders.batches[0].bytes = bytes
    })
    m.produce("orders")
    m.until("the record is fed", () => orders.nextOffset === 4)
    assert.strictEqual(rollBack(m).exitCode, 0)
  })

  it("resumes the feed if the source has given the fed records its own timestamps", () => {
    const { m, orders } = setUp({ reverse: true })
    m.ask("promote", AT_ONCE)
    m.produce("orders", record("key", "fed"))
    m.pass(2_000)
    m.whilePaused(() => {
      orders.deleteBefore(3)
      orders.batches[3].bytes = buildBatch({ ...record("key", "fed"), baseOffset: 3, timestampMs: EPOCH_MS })
    })
    m.produce("orders")
    m.until("the record is fed", () => orders.nextOffset === 5)
  })

  it("supports every step of a migration with the original topic", () => {
    const { m, orders } = setUp({ reverse: true })
    for (let term = 0; term < 2; term++) {
      m.produce("orders")
      assert.strictEqual(promote(m).exitCode, 0)
      m.write(orders, 2)
      m.produce("orders")
      const [late] = m.ask("late-partitions").partitions
      assert.strictEqual(m.ask("carry-over", { ...LATE, ...late }).records, 2)
      m.commit("billing", orders, term + 1)
      m.until("the offset is copied", () => m.committedOffsetOf("billing", "orders") === term + 1)
      assert.strictEqual(rollBack(m).exitCode, 0)
    }
  })
})
