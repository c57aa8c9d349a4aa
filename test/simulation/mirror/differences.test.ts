/**
 * Goal: a difference from the source blocks the promotion of the topics that it concerns, until it is fixed or accepted.
 * Method: the program's code on simulated agents and a simulated source.
 */
import { assert, it, onTestFinished } from "vitest"
import { nameOfQuotaEntity } from "#core/config/client-quota.ts"
import { changeConfigs } from "#core/log/change-configs.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { planText } from "../../../bin/commands/mirror/plan-text.ts"
import { aclOf } from "../../samples/acls.ts"
import { changeLimits } from "../../support/limits.ts"
import { ScriptedMirror } from "./scripted-mirror.ts"

const TIMEOUT = "transaction.max.timeout.ms"

const promote = (m: ScriptedMirror, topic: string, args: object = {}) =>
  m.ask("promote", { topics: [topic], allowsActiveClients: true, ...args })
const blocking = (m: ScriptedMirror, topic: string): ReadonlyArray<string> => {
  const { refusals, promoted } = promote(m, topic)
  assert.lengthOf(promoted, refusals.length === 0 ? 1 : 0)
  return refusals.flatMap((refusal) => /`accept` in the mirror file: (.*)/.exec(refusal)![1]!.split(", "))
}

it("blocks a promotion until each difference is fixed or accepted by name", () => {
  const m = new ScriptedMirror()
  const [orders, clicks] = [m.topic("orders")[0]!, m.topic("clicks", 1, { "vendor.validation": "true" })[0]!]
  m.topic("ignored", 1, { "vendor.other": "true" })
  m.commit("counter", clicks, 0).type = "streams"
  Object.assign(m.commit("billing", orders, 0), { type: "consumer" }).configs.set(
    "consumer.session.timeout.ms",
    "50000"
  )
  m.source.brokerConfigs = { 2: { [TIMEOUT]: "3600000" } }
  m.source.features.set("vendor.version", 1)
  m.source.quotas = [[{ user: "ann" }, { producer_byte_rate: 100 }]]
  const topics = { include: ["orders", "clicks"] }
  const ofCluster = [`broker/${TIMEOUT}`, "feature/vendor.version", "quota/producer_byte_rate"]
  const [ofOrders, ofClicks] = [
    ["group/consumer.session.timeout.ms"],
    ["group/protocol.streams", "topic/vendor.validation"]
  ]
  const { differences } = m.apply({ topics }).preview
  assert.sameMembers(
    differences!.map(({ name }) => name),
    [...ofCluster, ...ofOrders, ...ofClicks]
  )
  m.untilStatus(/differences from the source/)

  const plan = m.ask("plan", { topics: ["orders"] })
  assert.match(
    planText(plan, { verbose: false }),
    /Flink's sink\n +fix: meridian dynamic-config set .*timeout.ms=3600000\n/
  )
  assert.match(plan.topics.shown[0]!.blockers.join(), /broker\/transaction.*group\/consumer/)
  assert.notInclude(JSON.stringify(plan), "vendor.validation")
  assert.sameMembers(blocking(m, "orders"), [...ofCluster, ...ofOrders])

  m.run(changeConfigs(m.agent, ALL_BROKERS, (configs) => new Map(configs).set(TIMEOUT, "3600000")))
  m.apply({ topics, quotas: {}, accept: ["feature/vendor.version", ...ofOrders] })
  assert.isEmpty(blocking(m, "orders"))
  assert.sameMembers(blocking(m, "clicks"), ofClicks)
  assert.lengthOf(promote(m, "clicks", { isWithoutSource: true }).promoted, 1)
})

it("takes nothing for equal that the source denies", () => {
  const m = new ScriptedMirror()
  m.topic("orders")
  assert.isEmpty(m.apply().preview.differences)
  m.untilCopied()
  Object.assign(m.source, { brokerConfigs: undefined, quotas: undefined })
  assert.deepEqual(blocking(m, "orders"), ["not-compared/brokers", "not-compared/quotas"])
  m.untilStatus(/brokers are not compared: .*CLUSTER_AUTHORIZATION_FAILED\n.*\n.*DescribeConfigs on the cluster/)
})

it("can mirror and promote if the source fails to describe its brokers and quotas", () => {
  const m = new ScriptedMirror()
  m.topic("orders")
  Object.assign(m.source, { brokerConfigs: undefined, quotas: undefined, refusal: "UNKNOWN_SERVER_ERROR" })
  assert.isEmpty(m.apply().preview.differences!.flatMap(({ fixes }) => fixes))
  m.untilCopied()
  const accept = blocking(m, "orders")
  assert.deepEqual(accept, ["not-compared/brokers", "not-compared/quotas"])
  m.apply({ accept })
  assert.isEmpty(blocking(m, "orders"))
})

it("advises a retention for the topics of a source without DescribeConfigs", () => {
  const m = new ScriptedMirror()
  m.source.lacking.add("DescribeConfigs")
  m.topic("orders")
  const { description, fixes } = m.apply().preview.differences!.find(({ name }) => name === "not-compared/topics")!
  assert.include(description, "the source does not support the request")
  assert.match(fixes.join(), /retention\.ms.* under `settings`/)
  m.apply({ settings: { "retention.ms": -1 } })
  m.until("the topic has that retention", () => m.state.topicByName("orders")?.configs.get("retention.ms") === "-1")
})

it("can promote beside a listed broker that does not respond, once that is accepted", () => {
  const m = new ScriptedMirror()
  m.topic("orders")
  const groups = { include: [] }
  m.apply({ groups })
  m.untilCopied()
  const { brokers } = m.source
  m.source.kill("old-2", "reset")
  Object.defineProperty(m.source, "brokers", { value: brokers })
  onTestFinished(changeLimits({ mirrorQueryMs: 1_000 }))
  assert.throws(() => promote(m, "orders"), /old-2/)
  m.apply({ groups, accept: ["not-compared/brokers"] })
  assert.isEmpty(blocking(m, "orders"))
})

it("warns before a fix that would shorten the retention of this cluster's topics", () => {
  const m = new ScriptedMirror()
  m.topic("orders", 1, { "retention.ms": "3600000" })
  const fixFor = (hours: number) => {
    m.source.brokerConfigs = { 1: { "log.retention.hours": String(hours) } }
    return m.apply().preview.differences![0]!.fixes[0]!
  }
  assert.match(fixFor(1), /^meridian dynamic-config/)
  m.topic("clicks")
  m.until("both topics exist", () => m.state.topicByName("clicks") !== undefined)
  assert.match(
    fixFor(1),
    /^first set retention.ms on clicks, or records there are deleted; then meridian dynamic-config/
  )
  assert.match(fixFor(1_000), /^meridian dynamic-config/)
})

it("lists a quota that only this cluster has", () => {
  const m = new ScriptedMirror()
  m.topic("orders")
  const resource = { type: "quota", name: nameOfQuotaEntity(new Map([["user", "ann"]])) }
  m.run(changeConfigs(m.agent, resource, () => new Map([["producer_byte_rate", "100"]])))
  const [added, ...others] = m.apply().preview.differences!
  assert.deepEqual([added!.name, added!.affected, others], ["quota/added.producer_byte_rate", "user=ann", []])
  assert.match(added!.fixes[0]!, /^meridian quotas remove --user=ann producer_byte_rate$/)
  m.source.quotas = [[{ user: "ann" }, { producer_byte_rate: 100 }]]
  assert.isEmpty(m.apply().preview.differences!)
})

it("copies the ACLs that cannot apply, and blocks the promotion of their topics", () => {
  const m = new ScriptedMirror({ mirrorOpenAccess: "old:write", hasAclMode: true })
  for (const name of ["orders", "clicks", "views"]) m.topic(name)
  m.source.acls = [
    aclOf("Deny ann Write Topic ord+ batch.example.com"),
    { ...aclOf("Deny ann Write Topic clicks"), principal: "Group:contractors" },
    aclOf("Deny ann Write Topic views 10.0.0.0/8"),
    aclOf("Allow excluded Write Topic views batch.example.com")
  ]
  const acls = { include: ["*"], exclude: ["User:excluded"] }
  assert.include(m.apply({ acls }).preview.differences![0]!.description, 'Deny ACL for the host "batch.example.com"')
  m.untilCopied()
  m.until("the ACLs are copied", () => m.state.security.acls.rows.size === 3)
  assert.deepEqual(
    ["orders", "clicks", "views"].map((topic) => blocking(m, topic)),
    [["acl/host"], ["acl/principal"], []]
  )
  m.apply({ acls, accept: ["acl/host"] })
  assert.isEmpty(blocking(m, "orders"))
})
