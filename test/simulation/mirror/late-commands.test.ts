/**
 * Goal: what an agent decided for a mirror before it froze does no harm when it reaches the sequencer after a promotion or deletion.
 * Method: scripts on simulated agents, whose first command of a kind is held back until the script delivers it.
 */
import { assert, describe, it } from "vitest"
import { beginAsking, holdBack } from "./delayed-commands.ts"
import { ScriptedMirror } from "./scripted-mirror.ts"

const withOrders = (fields = {}) => {
  const m = new ScriptedMirror({ mirrorOpenAccess: "old:write", hasAclMode: true })
  const [orders] = m.topic("orders")
  m.write(orders, 10)
  m.source.acls = []
  m.apply(fields)
  m.untilCopied()
  return { m, orders, copy: m.state.topicByName("orders") }
}

const promoteNow = (m: ScriptedMirror) => m.ask("promote", { isWithoutSource: true })
const resourcesOf = (m: ScriptedMirror) => m.state.configured("broker").filter(({ name }) => name.startsWith("mirror/"))

describe("a command that arrives after the promotion", () => {
  it("does not delete the topic, and `restart` says so", () => {
    const { m, copy } = withOrders()
    let outcome
    const deliver = holdBack(
      m,
      /delete-topic/,
      () => (outcome = beginAsking(m, "restart", { topicIds: [copy.topicId] }))
    )
    promoteNow(m)
    assert.strictEqual(m.produce("orders").baseOffset, 10)
    deliver()
    assert.strictEqual(m.endOf("orders"), 11)
    assert.match(outcome(), /orders was promoted meanwhile/)
  })

  it("does not delete its records, add partitions, or change its ACLs", () => {
    const { m, orders, copy } = withOrders({ acls: {} })
    const who = { principal: "User:shop", host: "*", permissionType: "Allow", operation: "Write" }
    const acl = { resourceType: "Topic", resourceName: "orders", patternType: "Literal", ...who }
    const deliveries = [
      holdBack(m, /delete-records/, () => [orders.deleteBefore(5), m.source.changed()]),
      holdBack(m, /change-security/, () => (m.source.acls = [acl])),
      holdBack(m, /create-partitions/, () => m.source.addPartition(m.source.topics.get("orders"), 0))
    ]
    promoteNow(m)
    for (const deliver of deliveries) deliver()
    const [{ logStartOffset }, ...added] = copy.partitions
    assert.deepEqual([logStartOffset, added.length, m.state.security.acls.rows.size], [0, 0, 0])
  })
})

describe("the deletion of a mirror", () => {
  it("leaves no copy whose creation was on its way", () => {
    const m = new ScriptedMirror()
    m.topic("orders")
    const deliver = holdBack(m, /create-topic/, () => m.apply())
    m.ask("delete")
    deliver()
    assert.isUndefined(m.state.topicByName("orders")?.name)
  })

  it("leaves no note of a promotion that a second agent was finishing", () => {
    const { m } = withOrders()
    const deliver = holdBack(m, /"configure","resource":\{[^}]*promoted\//, () =>
      beginAsking(m, "promote", { isWithoutSource: true })
    )
    promoteNow(m)
    m.ask("delete")
    deliver()
    assert.isEmpty(resourcesOf(m))
  })

  it("is refused where the mirror has made a copy since, also if it is paused again", () => {
    const { m } = withOrders()
    promoteNow(m)
    let outcome
    const deliver = holdBack(
      m,
      /"name":"mirror\/old"\},"before".*"after":\[\]/,
      () => (outcome = beginAsking(m, "delete"))
    )
    m.topic("logs")
    m.ask("resume")
    m.untilCopied()
    m.ask("pause")
    deliver()
    assert.lengthOf(m.ask("list"), 1)
    assert.match(outcome(), /was resumed or recreated meanwhile/)
  })
})
