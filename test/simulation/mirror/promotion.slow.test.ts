/**
 * Goal: at a promotion producers, groups, transactions and ACLs come over without a loss, whatever happens to the agent that does it.
 * Method: scripts on simulated agents and a simulated source.
 */
import { assert, describe, it, onTestFinished } from "vitest"
import { offsetCommitApi } from "#core/agent/handlers/08-offset-commit.ts"
import { changeSecurityRows } from "#core/security/authorization/table-changes.ts"
import { MIRROR_CLIENT_HOST, MIRROR_CONFIG } from "#core/model/mirror-config.ts"
import { aclKey } from "#core/security/rules/acl-codes.ts"
import { ANONYMOUS } from "#core/security/rules/principal.ts"
import { isSealed } from "#replication/mirror/mirrored-topic.ts"
import { promotionText } from "../../../bin/commands/mirror/promote.ts"
import { changeLimits } from "../../support/limits.ts"
import { ScriptedMirror } from "./scripted-mirror.ts"

describe("a promotion", () => {
  it("holds producers back in their order, takes one entry, can be repeated, and names late writers", () => {
    const m = new ScriptedMirror()
    const [[orders], [logs]] = [m.topic("orders"), m.topic("logs")]
    m.apply({ limits: { bytesPerSecond: 100_000 } })
    m.untilCopied()
    assert.throws(() => m.ask("promote", { topics: ["order"] }), /"order" matches no topic/)
    assert.lengthOf(m.ask("promote", { isDryRun: true }).pending, 2)
    const refused = m.produce("orders")
    assert.match(`${refused.error} ${refused.errorMessage}`, /POLICY_VIOLATION .*mirror old/)
    m.write(orders, 50, { bytes: 10_000 })
    assert.isEmpty(m.ask("promote").promoted)
    const send = (baseSequence) => m.produce("orders", { producerId: 1, producerEpoch: 0, baseSequence })
    m.untilCopied()
    assert.strictEqual(send(0).error, "NOT_ENOUGH_REPLICAS")

    const mirrored = new Set()
    m.agent.log.onApplied(() =>
      mirrored.add(m.state.topics().filter(({ configs }) => configs.has(MIRROR_CONFIG)).length)
    )
    m.source.addPartition(m.source.topics.get("logs"), 0)
    const text = promotionText(m.ask("promote"))
    assert.strictEqual(
      text,
      "logs is writable here, from offsets 0, 0 on\norders is writable here, from offset 50 on\n" +
        "for up to 7 days from now, share groups without a start offset start at the earliest offset of logs, orders\n"
    )
    assert.deepEqual([...mirrored], [2, 0])
    assert.deepEqual(
      [send(1), send(0), send(1)].map(({ baseOffset }) => baseOffset),
      [-1, 50, 51]
    )
    assert.strictEqual(promotionText(m.ask("promote")), text)

    m.whilePaused(() => m.write(logs, 2, { producerId: 4711 }))
    m.untilStatus(/logs\/0: 2 records written to the source after the promotion by producer id 4711/)
    m.ask("delete")
    assert.isEmpty(m.state.configured("broker").filter(({ name }) => name.startsWith("mirror/")))
  })

  it("is refused while a transaction is open, and aborts it with --allow-transactional even if its agent dies", () => {
    const m = new ScriptedMirror()
    m.topic("orders")
    m.write(m.topic("payments")[0], 3, { transaction: { producerId: 7, state: "open" } })
    m.apply()
    m.untilCopied()
    const { refusals, promoted } = m.ask("promote")
    assert.match(refusals.join(), /^topic payments: a transaction by producer id 7 is open .*--allow-transactional/)
    assert.isEmpty(promoted)
    const { process, running } = m.cluster.agents[2]
    process.fork(running.changeMirror({ action: "promote", name: "old", allowsTransactional: true }))
    const payments = m.state.topicByName("payments")
    m.until("it is sealed", () => isSealed(payments))
    m.cluster.agents[2].kill("reset")
    m.until("it is promoted", () => payments.configs.size === 0)
    assert.deepEqual(payments.partitions[0].transactions.aborted, [{ producerId: 7, firstOffset: 0, lastOffset: 3 }])
    assert.match(
      promotionText(m.ask("promote")),
      /payments is writable here, from offset 4 on; 1 open transaction aborted/
    )
  })

  it("needs no flag for a transactional topic once the source has written all markers of the last transaction", () => {
    const m = new ScriptedMirror()
    const [[input], [output], [other]] = [m.topic("input"), m.topic("output"), m.topic("other")]
    const transaction = { producerId: 7, state: "open" }
    m.write(input, 5)
    m.write(output, 3, { transaction })
    m.commit("app", other, 0).pending.add(other)
    const { pending } = m.commit("app", input, 2)
    pending.add(input)
    output.end(Object.assign(transaction, { state: "committed" }), 0)
    m.apply({ topics: { include: ["input", "output"] } })
    m.until(
      "the last committed offset is copied",
      () => m.endOf("input") === 5 && m.committedOffsetOf("app", "input") === 2
    )
    assert.match(m.ask("promote").refusals.join(), /^group app: it has offsets in a transaction that is open/)
    pending.delete(input)
    m.commit("app", input, 5)
    assert.match(promotionText(m.ask("promote")), /output is writable here, from offset 4 on\n/)
    assert.strictEqual(m.committedOffsetOf("app", "input"), 5)
  })

  it("aborts open transactions without the source, and warns that transactions may be incomplete", () => {
    const m = new ScriptedMirror()
    m.write(m.topic("payments")[0], 1, { transaction: { producerId: 7, state: "open" } })
    m.apply()
    m.untilCopied()
    const text = promotionText(m.ask("promote", { isWithoutSource: true }))
    assert.match(text, /1 open transaction aborted[^]*payments: its last transactions may be copied only in part/)
  })

  it("keeps share groups from skipping jobs, even at the limit on config resources", () => {
    const m = new ScriptedMirror()
    m.write(m.topic("orders")[0], 1)
    m.apply()
    m.untilCopied()
    onTestFinished(changeLimits({ configResourcesMax: m.state.configs.count }))
    const text = promotionText(m.ask("promote"))
    assert.match(text, /orders is writable here[^]*7 days/)
    assert.notInclude(text, "may skip jobs")
  })

  it("brings the last positions of 4,000 groups within one command", () => {
    const m = new ScriptedMirror()
    const [orders] = m.topic("orders")
    m.write(orders, 100)
    m.apply()
    m.untilCopied()
    const numbers = Array.from({ length: 4_000 }, (_, number) => number)
    for (const number of numbers) m.commit(`group-${number}`, orders, number % 100)
    const startMs = m.world.nowMs
    assert.match(promotionText(m.ask("promote")), /groups: 4000 synced\n/)
    assert.isBelow(m.world.nowMs - startMs, 10_000)
    assert.isEmpty(numbers.filter((number) => m.committedOffsetOf(`group-${number}`, "orders") !== number % 100))
  })

  it("finds a group that was ahead of the copy at the copy's end", () => {
    const m = new ScriptedMirror()
    const [orders] = m.topic("orders")
    m.write(orders, 10)
    m.commit("readers", orders, 25)
    m.apply()
    m.until("it has the position", () => m.committedOffsetOf("readers", "orders") === 10)
    m.untilStatus(/readers +waiting/)
  })

  it("finds positions that neither went back nor expired", () => {
    const m = new ScriptedMirror({ offsetsRetentionMinutes: 0.1, offsetsRetentionCheckIntervalMs: 500 })
    const [orders] = m.topic("orders")
    m.write(orders, 10)
    m.commit("readers", orders, 7)
    m.apply()
    m.untilStatus(/readers +synced/)
    // As an agent would send it that stood still for a while.
    const partitions = [{ partitionIndex: 0, committedOffset: 3, committedLeaderEpoch: -1, committedMetadata: "" }]
    const nobody = { generationIdOrMemberEpoch: -1, memberId: "", groupInstanceId: null, retentionTimeMs: -1 }
    const late = { groupId: "readers", ...nobody, topics: [{ name: "orders", partitions }] }
    m.ask("pause")
    m.pass(1_000)
    const client = { apiVersion: 9, clientId: "", principal: ANONYMOUS, clientHost: MIRROR_CLIENT_HOST }
    m.run(m.agent.mirrors.services.coordinator.submit(offsetCommitApi, late, client, () => {}))
    m.pass(15_000)
    m.ask("promote", { isWithoutSource: true })
    m.pass(2_000)
    assert.strictEqual(m.committedOffsetOf("readers", "orders"), 7)
    m.until("it expires like any other", () => m.committedOffsetOf("readers", "orders") === undefined)
  })

  it("ends the following of its topics' ACLs, which came and went with the source's and left local ones alone", () => {
    const m = new ScriptedMirror({ mirrorOpenAccess: "old:write", hasAclMode: true })
    const acl = (resourceName, operation) => {
      const who = { principal: "User:shop", host: "*", permissionType: "Allow" }
      return { resourceType: "Topic", resourceName, patternType: "Literal", operation, ...who }
    }
    const [writes, reads, ofLogs, local] = [
      acl("orders", "Write"),
      acl("orders", "Read"),
      acl("logs", "Read"),
      acl("logs", "All")
    ]
    const rows = () => m.state.security.acls.rows
    const untilAcls = (...acls) =>
      m.until("the ACLs follow", () => rows().size === acls.length && acls.every((each) => rows().has(aclKey(each))))
    for (const name of ["orders", "logs"]) m.topic(name)
    m.run(changeSecurityRows(m.agent.log, "acls", [[aclKey(local), ""]]))
    assert.throws(() => m.apply({ acls: {} }), /SECURITY_DISABLED.*needs an authorizer/)
    m.source.acls = [writes, reads, ofLogs, local]
    m.apply()
    m.pass(3_000)
    assert.strictEqual(rows().size, 1, "only where the document asks for it")
    m.apply({ acls: {} })
    untilAcls(writes, reads, ofLogs, local)
    m.source.acls = undefined
    m.untilStatus(/ACLs: 3 from the source[^]*following ACLs failed/)
    m.source.acls = [writes, ofLogs]
    m.ask("promote", { topics: ["orders"] })
    m.source.acls = []
    untilAcls(writes, local)
    m.ask("promote")
    m.ask("delete")
    assert.deepEqual([...rows().values()], ["", ""])
  })
})
