/**
 * Goal: a topic that a recovery has held accepts no write until an operator confirms its owner, and then works again.
 * Method: scripts on simulated agents and a simulated source.
 */
import { assert, it } from "vitest"
import { MIRROR_CONFIG } from "#core/model/mirror-config.ts"
import { changeOwnership } from "#replication/mirror/topic-changes.ts"
import { ScriptedMirror } from "./scripted-mirror.ts"

/** Leaves the topic as a recovery does. */
const setUpHeld = () => {
  const m = new ScriptedMirror()
  const [orders] = m.topic("old-orders")
  m.until("the cluster has level 5", () => m.cluster.agents.every(({ running }) => running.log.state.formatLevel >= 5))
  m.write(orders, 3)
  m.apply({ forward: true, reverse: true, topics: { include: ["*"], rename: { "old-orders": "orders" } } })
  m.until("the topic is copied", () => m.endOf("orders") === 3)
  m.ask("promote", { allowsActiveClients: true })
  m.ask("end-feed")
  const topic = m.state.topicByName("orders")
  m.run(changeOwnership(m.agent.log, [topic], () => ({ kind: "recover", mirror: "old", mayHaveReturned: true })))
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
  assert.throws(() => m.ask("confirm-owner", { owner: "kafka" }), /owner: must be meridian or source/)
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
  m.run(changeOwnership(m.agent.log, [later], () => ({ kind: "recover", mirror: "old", mayHaveReturned: true })))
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
  m.ask("restart", { topicIds: [m.state.topicByName("clicks").topicId] })
  const { topics, problems } = m.ask("plan")
  assert.deepEqual(
    topics.shown.map(({ topic, step }) => `${topic} ${step}`),
    ["orders none"]
  )
  assert.match(problems[0], /has yet to copy clicks/)
})
