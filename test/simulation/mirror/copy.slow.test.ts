/**
 * Goal: a mirror copies what its document says, at the pace that it says, and never hides a difference from its source.
 * Method: scripts on simulated agents and a simulated source. Times and rates are simulated, so they are the same on every machine.
 */
import { assert, describe, it } from "vitest"
import { previewText } from "../../../bin/commands/mirror/text.ts"
import { divergedOf } from "#replication/mirror/mirrored-topic.ts"
import { ScriptedMirror } from "./scripted-mirror.ts"

const TWO_CHOICES = /truncated.*mirror restart old --topic orders.*promote old --without-source --topic orders/

describe("a mirror", () => {
  it("tells what it would do, and copies under new names, with the defaults of the source's brokers", () => {
    const m = new ScriptedMirror()
    const [orders] = m.topic("orders", 1, { "confluent.tier.enable": "true" })
    m.write(m.topic("payments")[0], 1, { transaction: { producerId: 7, state: "open" } })
    for (const name of ["test-1", "__own"]) m.topic(name)
    m.source.defaults.set("retention.ms", "-1")
    m.write(orders, 5)
    m.commit("readers", orders, 3)
    const wrong = m.apply({ topics: { include: ["Orders"] }, groups: { include: ["nobody"] } })
    assert.deepEqual(
      wrong.preview.problems.map(({ path }) => path),
      ["topics.include", "groups.include"]
    )
    const topics = { include: ["*"], exclude: ["test-*"], rename: { "o*": "old.o*" } }
    const text = previewText(m.apply({ topics }, { isDryRun: true }).preview)
    assert.match(text, /orders +1 +will be copied as old\.orders\npayments +1 +will be copied; has transactional/)
    assert.match(text, /__own: only a pattern.*\n +test-1: excluded by "test-\*"[^]*topic\/confluent\.tier\.enable/)
    assert.isEmpty(m.ask("list"))

    m.apply({ topics })
    m.until("the group follows", () => m.committedOffsetOf("readers", "old.orders") === 3)
    assert.strictEqual(m.state.topicByName("old.orders").configs.get("retention.ms"), "-1")
    assert.include(m.ask("verify", { topic: "old.orders", partition: 0 }), { records: 5, differsAt: undefined })
    m.untilStatus(/old\.orders +1 +0 .*from orders[^]*payments .*has transactional[^]*readers +synced +\d s ago/)
    m.apply()
    m.write(orders, 1)
    m.until("the copy keeps its name", () => m.endOf("old.orders") === 6 && m.endOf("test-1") === 0)
    assert.isUndefined(m.endOf("orders"))
  })

  it("names what its source lacks, and copies the rest", () => {
    const m = new ScriptedMirror()
    m.source.lacking.add("DescribeConfigs").add("ListGroups")
    m.write(m.topic("orders")[0], 5)
    assert.throws(
      () => m.apply({ source: { bootstrap: "old-1:1" } }),
      /^cannot connect to the source's broker old-1:1: /
    )
    const security = {
      protocol: "SASL_SSL",
      mechanism: "PLAIN",
      username: "${env:BUCKET_KEY}",
      password: "${env:MIRROR_X}"
    }
    assert.throws(
      () => m.apply({ source: { bootstrap: m.source.bootstrap, security } }),
      /username: mirrors may not send/
    )
    m.apply()
    m.untilCopied()
    m.untilStatus(/(?=[^]*topics are not compared)(?=[^]*not support ListGroups)/)
    assert.isEmpty(m.ask("promote").promoted)
    m.apply({ accept: ["brokers", "groups", "topics"].map((part) => `not-compared/${part}`) })
    assert.lengthOf(m.ask("promote").promoted, 1)
  })

  it("begins at `latest` once, and tells of a loss in a partition that was empty", () => {
    const m = new ScriptedMirror()
    const [full, empty, purged] = m.topic("orders", 3)
    m.write(full, 5)
    m.apply({ start: "latest" })
    m.untilCopied()
    m.whilePaused(() => {
      for (const log of [full, empty, purged]) m.write(log, 4)
      purged.deleteBefore(3)
    })
    m.untilCopied()
    const verified = [0, 1, 2].map((partition) => m.ask("verify", { topic: "orders", partition }).records)
    assert.deepEqual(verified, [4, 4, 1])
    assert.deepEqual(m.ask("status").missed.ranges, [
      { topic: "orders", partition: 2, fromOffset: 0, nextOffset: 3, kind: "lost" }
    ])
    assert.strictEqual(m.state.topicByName("orders").partitions[0].logStartOffset, 5)
  })

  it("stops partitions that were truncated, also where they have grown again unseen, until they are copied anew", () => {
    const m = new ScriptedMirror()
    const logs = m.topic("orders", 4)
    const [seen, between, unseen, sound] = logs
    for (const log of logs) m.write(log, 10)
    m.apply()
    m.untilCopied()
    for (const log of [seen, between]) log.truncate(5)
    m.write(between, 10)
    m.untilStatus(/orders\/0,1: the source has truncated/)
    m.whilePaused(() => {
      unseen.truncate(5)
      for (const log of [seen, unseen, sound]) m.write(log, 10)
      // Nothing is left to compare.
      seen.deleteBefore(10)
    })
    m.untilStatus(/orders\/0,1,2: the source has truncated/)
    m.pass(3_000)
    assert.deepEqual(
      logs.map(({ partition }) => m.endOf("orders", partition)),
      [10, 10, 10, 20]
    )
    assert.strictEqual(m.ask("verify", { topic: "orders", partition: 2 }).differsAt, 5)
    assert.match(m.ask("promote").refusals[0], TWO_CHOICES)
    m.ask("restart", { topicIds: m.ask("topics").map(({ topicId }) => topicId) })
    m.untilCopied()
    assert.notMatch(m.statusText(), TWO_CHOICES)
  })

  it("goes on where only a broker was behind, and keeps its records where the topic is made anew", () => {
    const m = new ScriptedMirror()
    const [orders] = m.topic("orders")
    m.write(orders, 10)
    m.apply()
    m.untilCopied()
    orders.nextOffset = 5
    m.untilStatus(TWO_CHOICES)
    orders.nextOffset = 10
    m.write(orders, 1)
    m.untilCopied()
    m.whilePaused(() => {
      const [other] = m.topic("orders")
      m.write(other, 30)
      other.deleteBefore(20)
    })
    m.until("the partition has stopped", () => divergedOf(m.state.topicByName("orders")).includes(0))
    m.untilStatus(/orders: .*truncated or recreated/)
    m.ask("promote", { isWithoutSource: true })
    assert.include(m.state.topicByName("orders").partitions[0], { logStartOffset: 0, highWatermark: 11 })
  })

  it.each([1, 9])(
    "keeps its byte limit with %i busy partitions, tells their lag, and lets quiet ones pass",
    (count) => {
      const [bytesPerSecond, seconds] = [200_000, 10]
      const m = new ScriptedMirror()
      const quiet = m.topic("quiet", 6)
      for (const log of m.topic("busy", count)) m.write(log, 1_800 / count, { bytes: 3_930 })
      const writtenAtMs = m.world.nowMs
      m.apply({ limits: { bytesPerSecond } })
      m.pass(8_000)
      const copied = () => m.state.topicByName("busy").partitions.reduce((sum, each) => sum + each.writtenBytes, 0)
      const before = copied()
      m.pass(seconds * 1_000)
      assert.closeTo((copied() - before) / seconds, bytesPerSecond, bytesPerSecond * 0.05)

      const [{ lag, secondsLeft, partitions }] = m.ask("status").topics
      const left = 1_800 * 4_000 - copied()
      assert.strictEqual(new Set(partitions.map(({ agent }) => agent)).size > 1, count > 1, "several agents share it")
      assert.closeTo(lag.bytes, left, bytesPerSecond)
      assert.closeTo(lag.seconds, (m.world.nowMs - writtenAtMs) / 1_000, 1)
      assert.closeTo(secondsLeft, left / bytesPerSecond, 3)
      for (const log of quiet) m.write(log, 1)
      const lagMs = m.until("they are copied", () => quiet.every(({ partition }) => m.endOf("quiet", partition) === 1))
      assert.isBelow(lagMs, 2_000)
    }
  )
})
