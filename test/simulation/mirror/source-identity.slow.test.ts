/**
 * Goal: a mirror never takes another cluster or another topic for its source, and recovers when the real one is back.
 * Method: a second simulated cluster has a topic and a group with the same names as the source's.
 */
import { assert, describe, it } from "vitest"
import { changeConfigs } from "#core/log/change-configs.ts"
import { mirrorResource, sourceClusterIdOf } from "#replication/mirror/mirrors-in-log.ts"
import { SourceCluster } from "../outside/source/source-cluster.ts"
import { beginAsking, holdBack } from "./delayed-commands.ts"
import { ScriptedMirror } from "./scripted-mirror.ts"
import { record, rollBack, setUp, setUpPromoted, verify } from "./two-way-mirror.ts"

const OTHER_CLUSTER = /leads to cluster staging, .*--replace-source=staging/

const startStaging = (m: ScriptedMirror) => {
  const staging = new SourceCluster(m.world, m.cluster.network, ["staging-1"], "staging")
  staging.clusterId = "staging"
  staging.start()
  const [log] = ["orders", "extra"].map((name) => staging.addPartition(staging.createTopic(name, []), 0))
  m.write(log, 5)
  staging.groupNamed("billing").commit(log, { offset: 2, metadata: "" })
  return { staging, log, file: { source: { bootstrap: staging.bootstrap }, forward: true, reverse: true } }
}

/** Changes the address without any check, as a change of DNS does. Version 0.3.0 also stores no cluster id. */
const redirect = (m: ScriptedMirror, { bootstrap }: SourceCluster, { hasClusterId }): void => {
  const change = (current) => {
    const document = { ...JSON.parse(current.get("document")), source: { bootstrap } }
    const configs = new Map(current).set("document", JSON.stringify(document))
    if (!hasClusterId) configs.delete("clusterId")
    return configs
  }
  m.run(changeConfigs(m.agent, mirrorResource("old"), change))
}

const restart = (m: ScriptedMirror) => m.ask("restart", { topicIds: [m.state.topicByName("orders").topicId] })

describe.for([true, false])("a wrong address (the cluster id is stored: %s)", (hasClusterId) => {
  it("is refused by apply and its dry run", () => {
    const { m } = setUp()
    const { file } = startStaging(m)
    m.ask("pause")
    redirect(m, m.source, { hasClusterId })
    for (const isDryRun of [true, false]) assert.throws(() => m.apply(file, { isDryRun }), OTHER_CLUSTER)
    assert.isDefined(m.apply({ ...file, source: { bootstrap: m.source.bootstrap[1] } }).applied)
    assert.strictEqual(m.ask("status").sourceClusterId, "old-kafka")
  })

  it("gets no forwarded write, and provides no topic, record or offset", () => {
    const { m } = setUp()
    const { staging, log } = startStaging(m)
    redirect(m, staging, { hasClusterId })
    m.untilStatus(OTHER_CLUSTER)
    assert.throws(() => restart(m), OTHER_CLUSTER)
    assert.match(m.produce("orders").errorMessage, OTHER_CLUSTER)
    assert.deepEqual([log.nextOffset, m.endOf("orders"), m.endOf("extra")], [5, 3, undefined])
    assert.isUndefined(m.committedOffsetOf("billing", "orders"))
    redirect(m, m.source, { hasClusterId })
    m.pass(3_000)
    assert.strictEqual(sourceClusterIdOf(m.state, "old"), "old-kafka")
    assert.strictEqual(m.produce("orders").baseOffset, 3)
  })

  it("does not end the way back", () => {
    const { m, orders } = setUpPromoted()
    const { staging, log } = startStaging(m)
    redirect(m, staging, { hasClusterId })
    m.pass(1_000)
    m.produce("orders")
    m.pass(20_000)
    assert.isUndefined(m.ask("status").fedBack[0].partitions[0].stop)
    redirect(m, m.source, { hasClusterId })
    assert.deepEqual([rollBack(m).exitCode, orders.nextOffset, log.nextOffset], [0, 4, 5])
  })
})

describe("a replaced source", () => {
  it("is noticed on a new connection to the same address, and continues if it has the same topics", () => {
    const { m, orders } = setUp()
    m.produce("orders")
    m.source.clusterId = "staging"
    for (const { name } of m.source.brokers) m.source.kill(name, "reset")()
    m.untilStatus(OTHER_CLUSTER)
    assert.deepEqual([m.produce("orders").error, orders.nextOffset], ["NOT_ENOUGH_REPLICAS", 4])
    m.apply({ forward: true }, { replacement: "staging" })
    m.pass(1_000)
    assert.strictEqual(m.produce("orders").baseOffset, 4)
    m.untilCopied()
  })

  it("is accepted only under its id, and its topics only after a restart", () => {
    const { m } = setUp()
    const { file, log } = startStaging(m)
    assert.throws(() => m.apply(file, { replacement: "third" }), /leads to cluster staging, not third/)
    assert.match(m.apply(file, { replacement: "staging" }).preview.warnings.join(), /no longer copied.*: orders/)
    m.untilStatus(/mirror restart old --topic orders/)
    assert.deepEqual([m.produce("orders").error, log.nextOffset, m.endOf("orders")], ["NOT_ENOUGH_REPLICAS", 5, 3])
    restart(m)
    m.until("the new topic is copied", () => m.endOf("orders") === 5)
  })

  it("is refused if the topics have no ids", () => {
    const m = new ScriptedMirror()
    m.source.hasTopicIds = false
    m.topic("orders")
    m.apply()
    m.untilCopied()
    const { source } = startStaging(m).file
    assert.throws(() => m.apply({ source }, { replacement: "staging" }), /without topic ids, .*: orders: /)
  })

  it("is not replaced again by a delayed apply", () => {
    const { m } = setUp()
    const document = { name: "old", source: { bootstrap: m.source.bootstrap }, topics: { include: ["ord*"] } }
    let outcome
    const deliver = holdBack(m, /ord\*/, () => (outcome = beginAsking(m, "apply", { document })))
    m.apply(startStaging(m).file, { replacement: "staging" })
    deliver()
    assert.match(outcome(), /another command has changed the source/)
    assert.strictEqual(sourceClusterIdOf(m.state, "old"), "staging")
  })
})

describe("another source topic of the same name", () => {
  it("gets no forwarded write until the mirror topic is restarted", () => {
    const { m, orders } = setUp()
    m.produce("orders")
    m.topic("orders")[0].leader = orders.leader
    assert.notStrictEqual(m.produce("orders").error, "NONE")
    restart(m)
    m.pass(3_000)
    assert.strictEqual(m.produce("orders").error, "NONE")
    m.untilCopied()
  })

  it("stops the feed only until the promoted topic is back", () => {
    const { m, orders } = setUpPromoted()
    const real = m.source.topics.get("orders")
    m.source.topics.set("orders", { ...real, topicId: m.source.createTopic("orders", []).topicId })
    assert.match(verify(m).output, /orders: differs/)
    m.produce("orders")
    m.untilStatus(/stopped permanently, because the source has recreated/)
    m.whilePaused(() => m.source.topics.set("orders", real))
    m.until("the feed continues", () => orders.nextOffset === 4)
    m.pass(2_000)
    assert.strictEqual(rollBack(m).exitCode, 0)
  })
})

it.each([
  ["has Produce v13", {}, 10],
  ["lacks Produce v13", { producesById: false }, 10],
  ["has no topic ids", { hasTopicIds: false }, 0]
])("a write to a recreated topic is not acknowledged if the source %s", (_, version, refilled) => {
  const m = new ScriptedMirror()
  Object.assign(m.source, version)
  const [before] = m.topic("orders")
  m.apply({ forward: true })
  m.untilCopied()
  assert.strictEqual(m.produce("orders").error, "NONE")
  m.pass(1_000)
  m.source.topics.delete("orders")
  const [after] = m.topic("orders")
  after.leader = before.leader
  m.write(after, refilled)
  assert.strictEqual(m.produce("orders", record("key", "new")).error, "NOT_ENOUGH_REPLICAS_AFTER_APPEND")
})
