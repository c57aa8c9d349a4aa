/**
 * Goal: a topic that a recovery has held accepts no write until an operator confirms its owner, and then works again.
 * Method: scripts on simulated agents and a simulated source.
 */
import { assert, describe, it, onTestFinished } from "vitest"
import { changeConfigs } from "#core/log/change-configs.ts"
import { firstUnfedOffsetOf } from "#core/log/features/feeds/feed-progress.ts"
import { MIRROR_CONFIG } from "#core/model/mirror-config.ts"
import { changeOwnership } from "#replication/mirror/ownership/topic-changes.ts"
import { changeLimits } from "../../support/limits.ts"
import { REGIONS } from "../cluster/regions.ts"
import { EPOCH_MS } from "../engine/world.ts"
import { holdBack } from "./delayed-commands.ts"
import { ScriptedMirror } from "./scripted-mirror.ts"

const batchOf = (value: string) => ({ timestampMs: EPOCH_MS, records: [{ key: null, value: Buffer.from(value) }] })

/** Leaves the topic as a recovery does. Each letter is a record that is written before or after the feed's last progress. */
const setUpHeld = ({ fed = "", later = "", pinnedTo = "" } = {}) => {
  const m = new ScriptedMirror()
  const [orders] = m.topic("old-orders")
  m.write(orders, 3)
  m.apply({ forward: true, reverse: true, topics: { include: ["*"], rename: { "old-orders": "orders" } } })
  m.until("the topic is copied", () => m.endOf("orders") === 3)
  m.ask("promote", { allowsActiveClients: true })
  m.pass(1_000)
  for (const value of fed) m.produce("orders", batchOf(value))
  m.until(
    "the records are fed",
    () => firstUnfedOffsetOf(m.state, m.state.topicByName("orders").partitions[0]) === 3 + fed.length
  )
  m.ask("end-feed")
  m.pass(2_000)
  for (const value of later) m.produce("orders", batchOf(value))
  const topic = m.state.topicByName("orders")
  if (pinnedTo !== "") {
    const resource = { type: "topic", name: topic.topicId }
    m.run(
      changeConfigs(m.agent, resource, (configs) => new Map(configs).set("meridian.placement", `local:${pinnedTo}`))
    )
  }
  m.run(changeOwnership(m.agent.log, [topic], () => ({ kind: "recover", mirror: "old" })))
  m.pass(1_000)
  return { m, orders, topic }
}

it("refuses writes and reports the topic until Meridian is confirmed as the owner", () => {
  const { m } = setUpHeld()
  const command = /meridian mirror confirm-owner old --topic orders/
  // An ordinary hold would have expired by then.
  m.pass(21_000)
  const { error, errorMessage } = m.produce("orders")
  assert.strictEqual(error, "NOT_ENOUGH_REPLICAS")
  assert.match(errorMessage, command)
  assert.match(m.statusText(), command)
  assert.include(m.ask("plan").topics.shown[0], { stage: "unconfirmed", step: "confirm-owner" })
  assert.throws(() => m.ask("delete"), command)
  assert.throws(() => m.ask("confirm-owner", { owner: "kafka" }), /owner: must be "meridian" \| "source"/)
  for (const owner of ["meridian", "source"]) assert.deepEqual(m.ask("confirm-owner-preview", { owner }), ["orders"])
  assert.deepEqual(m.ask("confirm-owner", { owner: "meridian" }), ["orders"])
  m.pass(1_000)
  assert.include(m.produce("orders"), { error: "NONE", baseOffset: 3 })
  assert.notMatch(m.statusText(), command)
  assert.deepEqual(m.ask("confirm-owner", { owner: "source" }), [])
  assert.strictEqual(m.endOf("orders"), 4)
})

it("the plan lists a held topic that was never promoted, and does not advise deleting the mirror", () => {
  const { m } = setUpHeld()
  m.ask("confirm-owner", { owner: "meridian" })
  const topicId = m.agent.mirrors.services.entropy.uuid()
  m.run(m.agent.log.submit({ kind: "create-topic", topicId, name: "later", partitions: 1, configs: [] }))
  const later = m.state.topicById(topicId)
  m.run(changeOwnership(m.agent.log, [later], () => ({ kind: "recover", mirror: "old" })))
  m.pass(10_000)
  const { shown } = m.ask("plan").topics
  assert.deepEqual(
    shown.map(({ topic, step }) => `${topic} ${step}`),
    ["later confirm-owner", "orders none"]
  )
  assert.isNull(shown[0].sourceProducers)
  m.topic("later")
  assert.throws(() => m.ask("confirm-owner", { owner: "source" }), /id of later at the source is unknown/)
})

it("mirrors the topic again, and forwards its writes, if the source is confirmed as the owner", () => {
  const { m, orders, topic } = setUpHeld()
  m.write(orders, 2)
  assert.deepEqual(m.ask("confirm-owner", { owner: "source", topics: ["orders"] }), ["orders"])
  m.until("the topic is copied again", () => m.endOf("orders") === 5)
  const copy = m.state.topicByName("orders")
  assert.notStrictEqual(copy.topicId, topic.topicId)
  assert.strictEqual(copy.configs.get(MIRROR_CONFIG), "old")
  m.pass(1_000)
  assert.include(m.produce("orders"), { error: "NONE", baseOffset: 5 })
  assert.strictEqual(orders.nextOffset, 6)
})

it("the plan does not advise deleting the mirror while its last mirror topic restarts", () => {
  const { m } = setUpHeld()
  m.ask("confirm-owner", { owner: "meridian" })
  m.write(m.topic("clicks")[0], 1)
  m.until("the topic is copied", () => m.endOf("clicks") === 1)
  m.pass(10_000)
  holdBack(m, /create-topic/, () => m.ask("restart", { topicIds: [m.state.topicByName("clicks").topicId] }))
  const { topics, problems } = m.ask("plan")
  assert.deepEqual(
    topics.shown.map(({ topic, step }) => `${topic} ${step}`),
    ["orders none"]
  )
  assert.match(problems[0], /has yet to copy clicks/)
})

describe("with the source as the owner", () => {
  /** The topic has the records a, a, b and c at offsets 4 to 7, and the log does not show that they were fed. */
  const setUp = (atSource: string, limits = {}) => {
    onTestFinished(changeLimits({ mirrorMatchBytes: 1, ...limits }))
    const { m, orders } = setUpHeld({ fed: "a", later: "aabc" })
    for (const value of atSource) orders.append(batchOf(value))
    return { m, orders, confirm: (args = {}) => m.ask("confirm-owner", { owner: "source", ...args }) }
  }

  it.each([
    ["none of the records", "", "4 to 7"],
    ["the first records", "aa", "6 to 7"],
    ["as many other records", "wxyz", "4 to 7"],
    ["one of two equal records", "abc", "5 to 5"]
  ])("lists the offsets and requires --without-source if the source has %s", (_, atSource, range) => {
    const { m, confirm } = setUp(atSource)
    assert.throws(confirm, new RegExp(`orders/0 offsets ${range}; .--owner meridian.*add --without-source`))
    assert.strictEqual(m.endOf("orders"), 8)
    assert.deepEqual(confirm({ isWithoutSource: true }), ["orders"])
  })

  it("needs no flag if the source has all records, in any order", () => {
    assert.deepEqual(setUp("cxabay").confirm(), ["orders"])
  })

  it("compares the records of a pinned topic only in its region", () => {
    const confirm = (pinnedTo: string) => {
      const { m, orders } = setUpHeld({ later: "a", pinnedTo })
      orders.append(batchOf("a"))
      return m.ask("confirm-owner", { owner: "source" })
    }
    assert.throws(() => confirm(REGIONS[2]), `orders is pinned to ${REGIONS[2]}, so only an agent there can read it`)
    assert.deepEqual(confirm(REGIONS[0]), ["orders"])
  })

  it("lists copied and fed records that the source no longer has", () => {
    const { orders, confirm } = setUp("aabc")
    orders.deleteBefore(2)
    assert.throws(confirm, "orders/0 offsets 0 to 1;")
    orders.truncate(3)
    assert.throws(confirm, "orders/0 offsets 0 to 7; the source has truncated")
  })

  it.each([
    [{ mirrorUnmatchedMax: 1 }, "4 to 7"],
    [{ mirrorMatchMs: 0 }, "0 to 7"]
  ])("lists the records that it cannot compare within %o", (limits, range) => {
    assert.throws(setUp("cbaa", limits).confirm, `orders/0 offsets ${range}; the comparison has reached its limit`)
  })
})
