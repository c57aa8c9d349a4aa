/** Goal: a mirror's status reports each problem once, and with a fix that fits. Method: a script on a simulated source. */
import { assert, it } from "vitest"
import { ScriptedMirror } from "./scripted-mirror.ts"

it("names a deleted topic once, and does not blame rights for a source that is away", () => {
  const m = new ScriptedMirror({ mirrorOpenAccess: "old:write", hasAclMode: true })
  m.source.acls = []
  m.write(m.topic("orders")[0]!, 1)
  m.apply({ acls: {} })
  m.until("it is copied", () => m.state.topicByName("orders")?.partitions[0]?.highWatermark === 1)
  m.source.topics.delete("orders")
  m.pass(15_000)
  assert.lengthOf(m.statusText().match(/has deleted the topic/g) ?? [], 1)
  for (const { name } of m.source.brokers) m.source.kill(name, "reset")
  m.pass(20_000)
  assert.include(m.statusText(), "following ACLs")
  assert.notInclude(m.statusText(), "authorizer")
})

it("changes the placement of a topic that the source has deleted", () => {
  const m = new ScriptedMirror()
  for (const name of ["orders", "other"]) m.write(m.topic(name)[0]!, 1)
  m.apply({ settings: { "retention.ms": "-1" } })
  m.untilCopied()
  m.source.topics.delete("orders")
  m.untilStatus(/has deleted the topic/)
  m.apply({ settings: { "meridian.placement": "async" } })
  const configOf = (name: string) => m.state.topicByName("orders")!.configs.get(name)
  m.until("the placement changes", () => configOf("meridian.placement") === "async")
  assert.equal(configOf("retention.ms"), "-1")
})

it("truncates a very long group name of the source in the status", () => {
  const m = new ScriptedMirror()
  const [orders] = m.topic("orders")
  m.write(orders!, 1)
  m.commit("g".repeat(32_000), orders!, 1)
  m.apply()
  m.untilStatus(/^g{200,256}~[0-9a-f]{12}…/m)
})

it("stops at a topic that is recreated between two fetches, although the source has no topic ids", () => {
  const m = new ScriptedMirror()
  m.source.hasTopicIds = false
  m.write(m.topic("orders")[0]!, 5)
  m.apply()
  m.untilCopied()
  m.source.topics.delete("orders")
  m.source.changed()
  // One fetch fails, which is too few for the reader to report the topic as missing.
  m.pass(100)
  m.write(m.topic("orders")[0]!, 10, { bytes: 20 })
  m.untilStatus(/truncated or recreated/)
  assert.strictEqual(m.endOf("orders"), 5)
})
