/**
 * Goal: no part of a mirror takes a recreated source topic for the original.
 * Method: the topic is replaced between two requests. It keeps its leader and its epoch, so only its id reveals the change.
 */
import { assert, describe, it } from "vitest"
import { feedProgressOf } from "#core/log/state/feed-progress.ts"
import { divergedOf } from "#replication/mirror/mirrored-topic.ts"
import { ScriptedMirror } from "./scripted-mirror.ts"
import { AT_ONCE } from "./two-way-mirror.ts"

describe.for([true, false])("a recreated source topic (requests have topic ids: %s)", (isById) => {
  const setUp = (fields = {}) => {
    const m = new ScriptedMirror()
    Object.assign(m.source, { fetchesById: isById, producesById: isById })
    const [[orders], [other]] = [m.topic("orders"), m.topic("other")]
    other.leader = orders.leader
    m.until("the cluster can forward", () => m.state.formatLevel >= 5)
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
    return { m, other, recreate, topic: m.state.topicByName("orders") }
  }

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

  it("is not carried over by a command that has already started", () => {
    const { m, recreate } = setUp()
    m.ask("promote", AT_ONCE)
    recreate(10)
    const request = { topic: "orders", partition: 0, fromOffset: 0, endOffset: 5, isDryRun: false }
    assert.throws(() => m.ask("carry-over", request), /deleted or recreated/)
    assert.strictEqual(m.endOf("orders"), 3)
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
